import { expect, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { parseVersion, defaultVersion } from "../../membership/version.ts";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { VersionMonitor, type VersionMonitorParts } from "./version-monitor.ts";

/** The requests that a 3.6 leader proposes within ten seconds, during a downgrade of the cluster to `target`. */
async function proposedWith(target: string, peerVersions: readonly string[]): Promise<string[]> {
  const clock = new ManualClock();
  const proposed: string[] = [];
  const monitor = new VersionMonitor({
    memberId: 1n,
    membership: {
      clusterVersion: parseVersion(target),
      downgrade: { enabled: true, targetVersion: target },
      members: () => [{ id: 1n }, { id: 2n }, { id: 3n }],
    },
    backend: { get: () => undefined, put: () => undefined },
    clock,
    log: createStderrLogger("fatal"),
    own: { current: defaultVersion, blocksDowngrade: false },
    downgradeCheckTimeMs: 1_000,
    isLeader: () => true,
    serverVersions: () => Promise.resolve(peerVersions.map(parseVersion)),
    propose: (kind: string) => proposed.push(kind),
  } as unknown as VersionMonitorParts);
  for (let second = 0; second < 10; second++) {
    clock.advance(1_000);
    await new Promise((resolve) => setImmediate(resolve));
  }
  monitor.stop();
  return proposed;
}

test.each([
  ["two of three run the older version", ["3.5.30", "3.5.30"]],
  ["one member runs the older version", ["3.5.30", "3.6.17"]],
  ["all members run the newer version again", ["3.6.17", "3.6.17"]],
  ["one member is unreachable", ["3.5.30", ""]],
])("a downgrade stays enabled and the cluster version is unchanged when %s", async (_what, peerVersions) => {
  expect(await proposedWith("3.5.0", peerVersions)).toEqual([]);
});

test("a downgrade ends when every member runs the older version", async () => {
  expect(await proposedWith("3.6.0", ["3.6.17", "3.6.1"])).toContain("downgradeInfoSet");
  expect(await proposedWith("3.6.0", ["3.6.17", "3.7.0"])).toEqual([]);
});

test("the storage version is lowered only once the older etcd can read the WAL", () => {
  let written: string | undefined = "3.6.0";
  const monitor = new VersionMonitor({
    memberId: 1n,
    membership: { clusterVersion: parseVersion("3.5.0"), downgrade: { enabled: true, targetVersion: "3.5.0" } },
    backend: {
      get: () => written && Buffer.from(written),
      put: (_bucket: unknown, _key: unknown, value: Uint8Array) => (written = Buffer.from(value).toString()),
      delete: () => (written = undefined),
    },
    clock: new ManualClock(),
    log: createStderrLogger("fatal"),
    own: { current: defaultVersion, blocksDowngrade: false },
    downgradeCheckTimeMs: 0,
    isLeader: () => false,
  } as unknown as VersionMonitorParts);
  monitor.isLogReady = () => false;
  monitor.check();
  expect(written).toBe("3.6.0");
  monitor.isLogReady = () => true;
  monitor.check();
  expect(written).toBeUndefined();
  monitor.stop();
});
