import { test } from "vitest";
import { program } from "../support/process.ts";
import { expectPreviousVersionIsZero } from "./version-scenarios.ts";

test("after an upgrade, etcd_cluster_version reports 0 for the previous version", () =>
  expectPreviousVersionIsZero(program("etcd"), program("etcd"), ["--quorate-etcd-version=3.7"]));
