/** Upstream 3.7 passes the scenarios that `test/process` runs on quorate. */
import { describe, test } from "vitest";
import {
  expectGatesAreSet,
  expectPreviousVersionIsZero,
  expectProxyRejectsRangeStream,
} from "../process/version-scenarios.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

describe.skipIf(upstreamEtcd("3.6") === undefined || upstreamEtcd("3.7") === undefined)(
  titleFor("3.7", "new behavior"),
  () => {
    test("after an upgrade, etcd_cluster_version reports 0 for the previous version", () =>
      expectPreviousVersionIsZero(requireUpstreamEtcd("3.6").etcd, requireUpstreamEtcd("3.7").etcd));

    test("feature gates are set by flags, the environment and the configuration file", () =>
      expectGatesAreSet(requireUpstreamEtcd("3.7").etcd));

    test("the gRPC proxy rejects RangeStream", () =>
      expectProxyRejectsRangeStream(requireUpstreamEtcd("3.7").etcd, requireUpstreamEtcd("3.7").etcdctl));
  },
);
