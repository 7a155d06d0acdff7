/** `quorate/client` against quorate's own processes. */
import { program } from "../support/process.ts";
import { describeScenarios } from "./scenarios.ts";

describeScenarios(() => ({ etcd: program("etcd"), etcdctl: program("etcdctl") }));
