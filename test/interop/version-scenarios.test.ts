/** Upstream 3.7 passes the scenarios that `test/process` runs on quorate. */
import { describe, test } from "vitest";
import {
  expectGatesAreSet,
  expectPreviousVersionIsZero,
  expectProxyRejectsRangeStream,
} from "../process/version-scenarios.ts";
import { goEtcd, requireGoEtcd, titleFor } from "./go-etcd.ts";

describe.skipIf(goEtcd("3.6") === undefined || goEtcd("3.7") === undefined)(titleFor("3.7", "new behavior"), () => {
  test("after an upgrade, etcd_cluster_version reports 0 for the previous version", () =>
    expectPreviousVersionIsZero(requireGoEtcd("3.6").etcd, requireGoEtcd("3.7").etcd));

  test("feature gates are set by flags, the environment and the configuration file", () =>
    expectGatesAreSet(requireGoEtcd("3.7").etcd));

  test("the gRPC proxy rejects RangeStream", () =>
    expectProxyRejectsRangeStream(requireGoEtcd("3.7").etcd, requireGoEtcd("3.7").etcdctl));
});
