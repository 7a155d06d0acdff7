/** `quorate/client` against upstream's members and upstream's etcdctl. */
import { describe } from "vitest";
import { describeScenarios } from "../client/scenarios.ts";
import { goEtcd, releases, requireGoEtcd, titleFor } from "./go-etcd.ts";

for (const release of releases) {
  describe.skipIf(goEtcd(release) === undefined)(titleFor(release, "quorate/client"), () => {
    describeScenarios(() => requireGoEtcd(release));
  });
}
