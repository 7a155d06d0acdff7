/** Generates the schedule of faults that affect machines, disks, the network and the membership. */
import type { FailpointName } from "../../src/base/failpoints.ts";
import type { SeededRandom } from "../../src/platform/virtual/index.ts";
import { exponentialDelay, pick } from "./distributions.ts";
import type { Fault, FaultKind, Target } from "./plan.ts";

/** Backup store faults, read faults, WAL stalls and failovers are drawn from separate random streams. */
export type ClusterFaultKind = Exclude<
  FaultKind,
  "storeFault" | "badReads" | "stalledWal" | "proxyRestart" | "overQuota" | "split"
>;

export interface FaultOptions {
  /** Only these kinds of faults. */
  readonly faults?: readonly ClusterFaultKind[] | undefined;
  /** Only these failpoints, each of which crashes the process. */
  readonly failpoints?: readonly FailpointName[] | undefined;
  /** How often a failpoint may be passed before it acts; 7 by default. */
  readonly failpointPassesMax?: number | undefined;
  /** The mean time between faults, and their maximum duration. */
  readonly pace?: { readonly meanMs: number; readonly longestMs: number } | undefined;
}

/** The relative frequency of each kind of fault. */
const weights: Readonly<Record<ClusterFaultKind, number>> = {
  powerFailure: 6,
  powerFailureAtWrite: 12,
  blackout: 2,
  kill: 6,
  stop: 4,
  pause: 6,
  slow: 3,
  drift: 2,
  clockJump: 2,
  isolate: 8,
  cut: 6,
  badNetwork: 5,
  reset: 4,
  slowDisk: 4,
  stalledDisk: 4,
  fullDisk: 2,
  failedSync: 2,
  bitFlip: 1,
  lostFile: 1,
  lostDisk: 1,
  failpoint: 8,
  moveLeader: 4,
  defragment: 3,
  compact: 3,
  snapshot: 2,
  grow: 3,
  shrink: 3,
  replace: 2,
  compareHashes: 5,
  downgrade: 0.5,
  sleepAlone: 4,
  slicedApply: 10,
  lostVolume: 3,
  fullWriteBuffer: 3,
};

/** Failpoints at which a member may crash in any state. At `slowPoints` it may sleep. */
const fatalPoints: readonly FailpointName[] = [
  "afterCommit",
  "afterStartDBTxn",
  "afterWritebackBuf",
  "applyAfterOpenSnapshot",
  "applyBeforeOpenSnapshot",
  "beforeApplyOneConfChange",
  "beforeApplyOneEntryNormal",
  "beforeCommit",
  "beforeStartDBTxn",
  "beforeWritebackBuf",
  "commitAfterPreCommitHook",
  "commitBeforePreCommitHook",
  "compactAfterCommitBatch",
  "compactAfterCommitScheduledCompact",
  "compactAfterSetFinishedCompact",
  "compactBeforeCommitBatch",
  "compactBeforeCommitScheduledCompact",
  "compactBeforeSetFinishedCompact",
  "defragBeforeCopy",
  "defragBeforeRename",
  "raftAfterApplySnap",
  "raftAfterSave",
  "raftAfterSaveSnap",
  "raftAfterWALRelease",
  "raftBeforeAdvance",
  "raftBeforeApplySnap",
  "raftBeforeFollowerSend",
  "raftBeforeLeaderSend",
  "raftBeforeSave",
  "raftBeforeSaveSnap",
  "raftBeforeWALSaveSnaphot",
  "walAfterSync",
  "walBeforeSync",
];
const slowPoints: readonly FailpointName[] = [
  "afterIsMemberExist",
  "applyAfterOpenSnapshot",
  "beforeApplyOneEntryNormal",
  "beforeCheckpointInLeaseRenew",
  "beforeCommit",
  "beforeSendWatchResponse",
  "beforeWritebackBuf",
  "commitBeforePreCommitHook",
  "compactBeforeCommitBatch",
  "compactBeforeSetFinishedCompact",
  "raftAfterSave",
  "raftBeforeAdvance",
  "raftBeforeApplySnap",
  "raftBeforeFollowerSend",
  "raftBeforeLeaderSend",
  "raftBeforeSave",
  "walBeforeSync",
];

/** The mean time between faults within a burst. Each run picks one value. */
const faultMeansMs = [700, 1_500, 2_500];
/** No fault starts before this time. */
export const firstFaultMs = 1_500;

/**
 * Bursts of faults, with pauses in which the cluster can catch up. Each run uses a subset of the kinds, so that runs
 * differ.
 */
export function drawFaults(random: SeededRandom, durationMs: number, members: number, options: FaultOptions): Fault[] {
  const drawn = (Object.keys(weights) as ClusterFaultKind[]).filter(() => random.float() < 0.6);
  const kinds = options.faults === undefined ? drawn : [...options.faults];
  const meanMs = options.pace?.meanMs ?? pick(random, faultMeansMs);
  if (kinds.length === 0) kinds.push("powerFailure");
  const total = kinds.reduce((sum, kind) => sum + weights[kind], 0);
  const faults: Fault[] = [];
  let now = firstFaultMs;
  while (now < durationMs) {
    const burstEnd = now + 5_000 + random.float() * 25_000;
    for (
      now += exponentialDelay(random, meanMs);
      now < burstEnd && now < durationMs;
      now += exponentialDelay(random, meanMs)
    ) {
      let draw = random.float() * total;
      const kind = kinds.find((one) => (draw -= weights[one]) < 0) ?? kinds[0];
      faults.push(drawFault(random, kind, { atMs: Math.round(now), members, options }));
    }
    now = burstEnd + random.float() * 15_000;
  }
  return faults;
}

interface Draw {
  readonly atMs: number;
  readonly members: number;
  readonly options: FaultOptions;
}

function drawFault(random: SeededRandom, kind: ClusterFaultKind, { atMs, members, options }: Draw): Fault {
  const target: Target = random.float() < 0.4 ? "leader" : random.below(members);
  const other = random.below(members);
  /** Mostly short, sometimes longer than elections, leases and request timeouts. */
  const drawnMs = random.float() < 0.7 ? 100 + random.float() * 3_000 : 3_000 + random.float() * 12_000;
  const forMs = Math.round(Math.min(drawnMs, options.pace?.longestMs ?? Infinity));
  switch (kind) {
    case "powerFailure":
    case "kill":
    case "stop":
    case "pause":
    case "stalledDisk":
      return { kind, atMs, target, forMs };
    case "sleepAlone":
      return { kind, atMs, target: "leader", forMs, aloneMs: Math.round(random.float() * 4_000) };
    case "powerFailureAtWrite":
      return { kind, atMs, target, operation: 1 + random.below(60), forMs };
    case "blackout":
    case "downgrade":
      return { kind, atMs, forMs };
    case "slicedApply":
      return {
        kind,
        atMs,
        target,
        unitsPerStep: pick(random, [0.125, 1, 2]),
        pauseMs: pick(random, [1, 10, 60]),
        crashAtStep: pick(random, [0, 1 + random.below(20)]),
        forMs,
      };
    case "slow":
      return {
        kind,
        atMs,
        target,
        turnCostMs: pick(random, [0, 0.05, 0.5, 3]),
        lookCostMs: pick(random, [0, 0.02, 0.3, 2]),
        forMs,
      };
    case "drift":
      return { kind, atMs, target, rate: 0.98 + random.float() * 0.04 };
    case "clockJump":
      return { kind, atMs, target, byMs: Math.round((random.float() - 0.5) * 7_200_000) };
    case "isolate":
      return {
        kind,
        atMs,
        target,
        way: pick(random, ["both", "both", "in", "out"]),
        fromClients: random.below(3) === 0,
        forMs,
      };
    case "cut":
      return {
        kind,
        atMs,
        from: other,
        to: (other + 1 + random.below(members - 1)) % members,
        isOneWay: random.below(2) === 0,
        forMs,
      };
    case "badNetwork": {
      const delayMs = pick(random, [1, 20, 150]);
      return {
        kind,
        atMs,
        target,
        delayMs,
        jitterMs: delayMs * random.float(),
        lossRate: pick(random, [0, 0.02, 0.2]),
        forMs,
      };
    }
    case "reset":
    case "lostDisk":
    case "snapshot":
    case "shrink":
    case "replace":
      return { kind, atMs, target };
    case "lostVolume": {
      const peers = pick(random, ["up", "oneDown", "lagging", "lagging", "allDown"] as const);
      return { kind, atMs, target, state: pick(random, ["unchanged", "existing"]), peers, forMs: forMs % 3_000 };
    }
    case "fullWriteBuffer":
      return { kind, atMs, target: "leader", to: other, forMs: 500 + (forMs % 3_000) };
    case "slowDisk":
      return { kind, atMs, target, syncMs: pick(random, [5, 50, 400, 1_500]), forMs };
    case "fullDisk":
      return { kind, atMs, target, spareBytes: random.below(200_000), forMs };
    case "failedSync":
      return { kind, atMs, target, count: 1 + random.below(20), forMs };
    case "bitFlip":
      return { kind, atMs, target, where: random.float(), forMs };
    case "lostFile":
      return { kind, atMs, target, file: pick(random, ["database", "snapshot"]), forMs };
    case "defragment":
    case "compact":
      return { kind, atMs, target, failsAt: random.below(2) * (1 + random.below(40)), forMs };
    case "failpoint": {
      const skip = random.below((options.failpointPassesMax ?? 7) + 1);
      const before = skip === 0 ? "" : `${skip}*off->`;
      if (options.failpoints === undefined && random.float() < 0.25)
        return {
          kind,
          atMs,
          target,
          name: pick(random, slowPoints),
          terms: `${before}3*sleep(${50 + random.below(1_500)})`,
          forMs,
        };
      return {
        kind,
        atMs,
        target,
        name: pick(random, options.failpoints ?? fatalPoints),
        terms: `${before}1*panic`,
        forMs,
      };
    }
    case "moveLeader":
      return { kind, atMs, to: other };
    case "grow":
      return { kind, atMs, learnsForMs: random.below(2) * forMs };
    case "compareHashes":
      return { kind, atMs };
  }
}
