/** The comparison of compaction hashes, which the chart and the unit enable, during a migration from upstream. */
import { test } from "vitest";
import { expectNoFalseAlarm } from "../support/hash-check-rollout.ts";
import { requireUpstreamEtcd, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

for (const release of ["3.5", "3.6", "3.7"] as const) {
  test.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "a migration raises no false alarm"), () =>
    expectNoFalseAlarm(requireUpstreamEtcd(release).etcd, release === "3.5"),
  );
}
