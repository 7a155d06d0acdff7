/** Guarantee: on every path that frees space, a member discards only history that Kubernetes or the operator has given up. */
import { describe, expect, test } from "vitest";
import { outcomeOf, type ServedCluster, startServedCluster } from "../../../test/support/served-cluster.ts";
import { methods } from "../../client/methods.ts";
import type { AutoCompaction, MemberConfig } from "../contract/config.ts";
import { type SpaceConfig, spaceConfigDefaults } from "../contract/space.ts";
import type { CompactableHistory } from "./compaction-rule.ts";

const historyMs = 20_000;
const lock = "/registry/leases/kube-system/leader";

interface Path {
  readonly path: string;
  readonly quotaBackendBytes: number;
  readonly reserveBytes: number;
  readonly historyLimit?: number;
  /** Whether locks are renewed until the reserve is low. */
  readonly usesReserve?: true;
}

interface Setting {
  readonly setting: string;
  readonly isKubernetes?: true;
  readonly space?: Partial<SpaceConfig>;
  readonly autoCompaction?: AutoCompaction;
  readonly discards: CompactableHistory;
}

const paths: Path[] = [
  { path: "NOSPACE", quotaBackendBytes: 1_500_000, reserveBytes: -1 },
  { path: "the limit of ordinary writes", quotaBackendBytes: 800_000, reserveBytes: 200_000 },
  { path: "a low reserve", quotaBackendBytes: 800_000, reserveBytes: 200_000, usesReserve: true },
  { path: "a prefix's history limit", quotaBackendBytes: 0, reserveBytes: 0, historyLimit: 300_000 },
];

const anHour = { mode: "periodic", retentionMs: 3_600_000 } as const;
const settings: Setting[] = [
  { setting: "the defaults", discards: "none" },
  { setting: "Kubernetes", isKubernetes: true, discards: "all" },
  { setting: "Kubernetes and compact=false", isKubernetes: true, space: { compacts: false }, discards: "none" },
  { setting: "Kubernetes and a long retention", isKubernetes: true, autoCompaction: anHour, discards: "none" },
  { setting: "compact=true", space: { compacts: true }, discards: "all" },
  { setting: "an explicit history", space: { isHistoryExplicit: true }, discards: "old" },
  { setting: "a long retention", autoCompaction: anHour, discards: "none" },
  { setting: "few retained revisions", autoCompaction: { mode: "revision", retentionRevisions: 2 }, discards: "old" },
  {
    setting: "many retained revisions",
    autoCompaction: { mode: "revision", retentionRevisions: 1e6 },
    discards: "none",
  },
];

function configOf({ quotaBackendBytes, reserveBytes }: Path, setting: Partial<Setting>): Partial<MemberConfig> {
  const space = { ...spaceConfigDefaults, historyMs, reserveBytes, ...setting.space };
  return {
    quotaBackendBytes,
    space,
    maxRequestBytes: 32_000,
    autoCompaction: setting.autoCompaction ?? { mode: "off" },
  };
}

function write({ leader }: ServedCluster, key: string, value: string): Promise<string> {
  return outcomeOf(leader.call(methods.put, { key: Buffer.from(key), value: Buffer.from(value) }));
}

/** Rewrites a key, one commit per write, until a write is rejected or the store is compacted. */
async function fill(served: ServedCluster, key: string, bytes: number): Promise<void> {
  for (let count = 0; count < 100; count++) {
    const outcome = await write(served, key, "v".repeat(bytes));
    if (outcome !== "ok") return expect(outcome).toContain("database space exceeded");
    if (served.leader.member.store.compactRevision > 0) return;
    await served.cluster.scheduler.runFor(110);
  }
  throw new Error("the quota was not reached");
}

describe.each(paths)("at $path", (path) => {
  test.each(settings)("a cluster with $setting discards $discards", async (setting) => {
    const served = await startServedCluster(configOf(path, setting));
    const { cluster, leader, members } = served;
    const limits = { keys: Infinity, liveBytes: Infinity, historyBytes: path.historyLimit ?? Infinity };
    const quotas = [{ name: "app", prefix: Buffer.from("/app/"), isPerChild: false, isEnforced: true, limits }];
    if (path.historyLimit !== undefined) {
      for (const { member } of members) member.prefixQuotas.configure({ quotas, fingerprint: "" });
    }
    const namespaces = setting.isKubernetes ? ["default", "kube-system"] : [];
    for (const name of namespaces) await write(served, `/custom/namespaces/${name}`, "k8s\0");
    await write(served, lock, "v");
    await cluster.scheduler.runFor(1_000);
    const { store } = leader.member;
    const startRevision = store.currentRevision;

    await fill(served, "/app/document", 30_000);
    if (path.usesReserve) await fill(served, lock, 3_900);
    await cluster.scheduler.runFor(2_000);
    const isRecentLost = store.compactRevision > startRevision;
    await cluster.scheduler.runFor(2 * historyMs);
    expect({ isRecentLost, isOldLost: store.compactRevision > 0 }).toEqual({
      isRecentLost: setting.discards === "all" && path.usesReserve === true,
      isOldLost: setting.discards !== "none",
    });
    if (setting.discards !== "none") return;
    expect(await write(served, "/app/document", "v".repeat(30_000))).toContain("database space exceeded");
    expect(
      leader.virtual.lines
        .join()
        .match(/"to-end-it-now":"[^"]*/g)
        ?.at(-1),
    ).toContain("compaction");
  });
});

test("a follower with a shorter retention does not shorten the leader's", async () => {
  const served = await startServedCluster(configOf(paths[0], { autoCompaction: anHour }));
  await served.follower.restart({ autoCompaction: { mode: "off" } });
  await fill(served, "/app/document", 30_000);
  await served.cluster.scheduler.runFor(3 * historyMs);
  expect([served.leader.virtual.isLeader, served.leader.member.store.compactRevision]).toEqual([true, -1]);
});
