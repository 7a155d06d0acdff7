import { test } from "vitest";
import { program } from "../support/process.ts";
import { expectProxyRejectsRangeStream } from "./version-scenarios.ts";

test("the gRPC proxy rejects RangeStream", () => expectProxyRejectsRangeStream(program("etcd"), program("etcdctl")));
