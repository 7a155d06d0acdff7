/** `quorate/client` against upstream's members and upstream's etcdctl. */
import { describe } from "vitest";
import { describeScenarios } from "../client/scenarios.ts";
import { upstreamEtcd, releases, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

for (const release of releases) {
  describe.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "quorate/client"), () => {
    describeScenarios(() => requireUpstreamEtcd(release));
  });
}
