/** Generates a random plan from a seed. */
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import type { FailpointName } from "../../src/base/failpoints.ts";
import { collidingToken } from "../world/colliding-ids.ts";
import { drawApplyAhead } from "./apply-ahead.ts";
import { drawFailovers, type Failover } from "./failovers.ts";
import type { Collisions, Fault, FaultKind, Plan, Target } from "./plan.ts";

/** Backup store faults, read faults, WAL stalls and failovers are drawn from separate random streams. */
export type ClusterFaultKind = Exclude<
  FaultKind,
  "storeFault" | "badReads" | "stalledWal" | "proxyRestart" | "overQuota"
>;

export interface DrawOptions {
  readonly seed: number;
  readonly minutes: number;
  readonly members: number | undefined;
  /** Only these kinds of faults. */
  readonly faults?: readonly ClusterFaultKind[] | undefined;
  /** Only these failovers; drawn when left out, unless `faults` is set. */
  readonly failovers?: readonly Failover[] | undefined;
  /** Only these failpoints, each of which crashes the process. */
  readonly failpoints?: readonly FailpointName[] | undefined;
  /** The mean time between faults, and their maximum duration. */
  readonly pace?: { readonly meanMs: number; readonly longestMs: number } | undefined;
  /** Whether the database fills, or fills with live data up to a reserve; drawn when left out. */
  readonly fills?: boolean | "reserve" | undefined;
  /** Whether the members back up continuously; drawn when left out. */
  readonly backup?: boolean | undefined;
  /** Whether the members have very little memory, and their reads are disturbed; drawn when left out. */
  readonly scarceMemory?: boolean | undefined;
  /** The kind of collision in addition to two colliding member IDs; chosen at random if omitted. */
  readonly collisions?: Collisions | "none" | undefined;
  /** Whether clients use the Lock and Election services; drawn when left out. */
  readonly locks?: boolean | undefined;
  /** Whether clients pipeline puts and probe the terms in response headers; drawn when left out. */
  readonly ordering?: boolean | undefined;
  /** Whether a client replays backlogs and resumes from response headers; drawn when left out. */
  readonly backlog?: boolean | undefined;
  /** Whether members apply ahead of their WAL, and it stalls; drawn when left out. */
  readonly applyAhead?: boolean | undefined;
  /** Whether the cluster starts old; drawn when left out. */
  readonly old?: boolean | undefined;
  /** Member flags that override the generated flags. */
  readonly flags?: readonly string[] | undefined;
}

/** The interval of the leader's corruption check. */
export const corruptCheckMs = 5_000;

export const version37Flag = "--quorate-etcd-version=3.7";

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
/** A small cluster may grow, and faults should reach its new members too. */
const targetsMin = 3;
/** No fault starts before this time. */
const firstFaultMs = 1_500;
/** Tests and CI steps name lower seeds for what their runs contain, which an old start or a backlog would change. */
const firstOldSeed = 1_000;

export function drawPlan(options: DrawOptions): Plan {
  const { seed, minutes, members, flags = [] } = options;
  const random = new SeededRandom(seed);
  const size = members ?? pick(random, [1, 2, 2, 3, 3, 3, 4, 5]);
  const durationMs = Math.round(minutes * 60_000);
  const filling = drawFilling(seed, options.fills);
  const backup = drawBackup(seed, durationMs, options.backup);
  const identity = drawIdentity(seed, options.collisions);
  const scarcity = drawScarcity(seed, durationMs, options.scarceMemory);
  const ahead = drawApplyAhead(seed, durationMs, options.applyAhead);
  const ordering = drawOrdering(seed, filling.flags.length > 0, options.ordering);
  const locks = drawLocks(seed, options.locks);
  const clients = {
    hasReserve: filling.reserveUser !== undefined,
    hasPipelines: ordering.pipeliners !== undefined,
    hasLocks: locks.lockUsers !== undefined,
  };
  const failovers = options.failovers ?? (options.faults && []);
  return {
    seed,
    memory: scarcity.memory,
    members: size,
    durationMs,
    clients: seeds(random, 3 + random.below(5)),
    watchers: seeds(random, 2 + random.below(3)),
    faults: [
      ...drawFaults(random, durationMs, Math.max(size, targetsMin), options),
      ...backup.faults,
      ...scarcity.faults,
      ...ahead.faults,
      ...drawFailovers(seed, durationMs, clients, failovers),
    ].sort((a, b) => a.atMs - b.atMs),
    hasBackup: backup.hasBackup,
    applyAhead: ahead.applyAhead,
    flags: [...drawFlags(random), ...filling.flags, ...backup.flags, ...identity.flags, ...flags],
    segmentSize: pick(random, [64 << 10, 256 << 10, 64 << 20]),
    keepers: seeds(random, 1 + random.below(2)),
    libraryUsers: seeds(random, 1),
    errorProbes: seeds(random, 1),
    lateKeepers: seeds(random, 1),
    collisions: identity.collisions,
    fillers: filling.fillers,
    reserveUser: filling.reserveUser,
    ...locks,
    ...ordering,
    ...drawBacklog(seed, filling.flags.length > 0, options.backlog),
    ...drawAge(seed, durationMs, options.old),
  };
}

/** One run in three whose quota is large has this client. It uses a separate random stream, so the rest of the plan is unaffected. */
function drawBacklog(seed: number, fills: boolean, requested: boolean | undefined): Pick<Plan, "backlogWatchers"> {
  const random = new SeededRandom(seed ^ 0xb106);
  const isDrawn = random.below(3) === 0 && seed >= firstOldSeed;
  return (requested ?? isDrawn) && !fills ? { backlogWatchers: seeds(random, 1) } : {};
}

/** One run in three starts old. It uses a separate random stream, so the rest of the plan is unaffected. */
function drawAge(seed: number, durationMs: number, requested: boolean | undefined): Pick<Plan, "age"> {
  const random = new SeededRandom(seed ^ 0xa6ed);
  const isDrawn = random.below(3) === 0 && seed >= firstOldSeed;
  if (!(requested ?? isDrawn)) return {};
  const below = (distanceMax: number): number => pick(random, [2 ** 31, 2 ** 32]) - 1 - random.below(distanceMax);
  // Few enough that a cluster with frequent outages still makes them.
  const writes = Math.ceil(durationMs / 200);
  return {
    age: {
      revision: below(writes),
      index: below(writes),
      requestSequence: below(50),
      streamId: 2 ** 31 - 1 - 2 * (5 + random.below(20)),
      monotonicMs: below(durationMs),
    },
  };
}

/** One run in three has locks and elections. It uses a separate random stream, so the rest of the plan is unaffected. */
function drawLocks(
  seed: number,
  requested: boolean | undefined,
): Pick<Plan, "lockUsers" | "candidates" | "impatientWaiters"> {
  const random = new SeededRandom(seed ^ 0x10c5);
  const isDrawn = random.below(3) === 0;
  if (!(requested ?? isDrawn)) return {};
  return {
    lockUsers: seeds(random, 2 + random.below(2)),
    candidates: seeds(random, 2),
    impatientWaiters: seeds(random, 1),
  };
}

/**
 * One run in three has these clients. It uses a separate random stream, so the rest of the plan is unaffected.
 *
 * @param fills - a put may wait for space before it is proposed, while a later one is admitted.
 */
function drawOrdering(
  seed: number,
  fills: boolean,
  requested: boolean | undefined,
): Pick<Plan, "pipeliners" | "termProbes"> {
  const random = new SeededRandom(seed ^ 0x02de2);
  const isDrawn = random.below(3) === 0;
  if (!(requested ?? isDrawn)) return {};
  return { termProbes: seeds(random, 1), pipeliners: fills ? undefined : seeds(random, 2) };
}

/** One run in four has colliding member IDs, and one in three has cluster version 3.7. */
function drawIdentity(seed: number, requested: DrawOptions["collisions"]): Pick<Plan, "collisions" | "flags"> {
  const random = new SeededRandom(seed ^ 0x1d5);
  const flags = random.below(3) === 0 ? [version37Flag] : [];
  const drawn = random.below(4) === 0 ? pick(random, ["clocks", "counters", "counters"] as const) : "none";
  const kind = requested ?? drawn;
  if (kind === "none") return { flags };
  return {
    collisions: { seed: random.uint32(), kind },
    flags: [...flags, `--initial-cluster-token=${collidingToken}`],
  };
}

/** One run in three has continuous backup. It uses a separate random stream, so the rest of the plan is unaffected. */
function drawBackup(
  seed: number,
  durationMs: number,
  requested: boolean | undefined,
): Pick<Plan, "hasBackup" | "faults" | "flags"> {
  const random = new SeededRandom(seed ^ 0xbac4);
  const isDrawn = random.below(3) === 0;
  if (!(requested ?? isDrawn)) return { hasBackup: false, faults: [], flags: [] };
  const faults: Fault[] = [];
  for (let now = exponentialDelay(random, 4_000); now < durationMs; now += exponentialDelay(random, 6_000)) {
    const fault = pick(random, ["down", "hung", "slow", "lostResponses", "staleListing"] as const);
    faults.push({ kind: "storeFault", atMs: Math.floor(now), fault, forMs: 500 + random.below(10_000) });
  }
  const flags = [
    "--quorate-backup-url=s3://simulated",
    `--quorate-backup-interval=${pick(random, [100, 1_000])}ms`,
    `--quorate-backup-base-interval=${pick(random, ["8s", "6h"])}`,
    `--quorate-backup-retention=${pick(random, ["", "", "2", "20s"])}`,
  ];
  return { hasBackup: true, faults, flags };
}

/** One run in two has scarce memory. It uses a separate random stream, so the rest of the plan is unaffected. */
function drawScarcity(
  seed: number,
  durationMs: number,
  requested: boolean | undefined,
): Pick<Plan, "memory" | "faults"> {
  const random = new SeededRandom(seed ^ 0x4ead);
  const isDrawn = random.below(2) === 0;
  if (!(requested ?? isDrawn)) return { faults: [] };
  const memory = {
    pageCacheBytes: pick(random, [0, 16 << 10, 128 << 10]),
    writeBufferBytes: pick(random, [4 << 10, 64 << 10, 4 << 20]),
    raftLogBytes: pick(random, [16 << 10, 4 << 20]),
  };
  const faults: Fault[] = [];
  for (
    let now = firstFaultMs + exponentialDelay(random, 2_000);
    now < durationMs;
    now += exponentialDelay(random, 2_000)
  ) {
    faults.push({
      kind: "badReads",
      atMs: Math.floor(now),
      target: random.below(3) === 0 ? "leader" : random.below(5),
      delayMs: pick(random, [1, 10, 250]),
      atRead: random.below(2) * (1 + random.below(30)),
      outcome: pick(random, ["hangs", "hangs", "fails"]),
      forMs: 200 + random.below(4_000),
    });
  }
  return { memory, faults };
}

function drawFlags(random: SeededRandom): string[] {
  return [
    `--snapshot-count=${pick(random, [20, 100, 1_000])}`,
    `--snapshot-catchup-entries=${pick(random, [5, 20, 100])}`,
    `--compaction-batch-limit=${pick(random, [3, 10, 1_000])}`,
    `--backend-batch-limit=${pick(random, [5, 50, 10_000])}`,
    `--max-wals=${pick(random, [1, 5])}`,
    `--pre-vote=${pick(random, [true, true, true, false])}`,
    "--watch-progress-notify-interval=2s",
    "--downgrade-check-time=1s",
    `--corrupt-check-time=${corruptCheckMs}ms`,
    "--feature-gates=CompactHashCheck=true",
    "--compact-hash-check-time=7s",
  ];
}

/**
 * In one run in five the quota suffices for the live data, but history fills it within half a minute. It uses a
 * separate random stream, so the rest of the plan is unaffected.
 */
function drawFilling(seed: number, fills: DrawOptions["fills"]): Pick<Plan, "fillers" | "reserveUser" | "flags"> {
  const random = new SeededRandom(seed ^ 0x5bace);
  const isDrawn = random.below(5) === 0;
  if (!(fills ?? isDrawn)) return { fillers: [], flags: [] };
  const [quotaBytes, reserveBytes] = [pick(random, [500_000, 800_000]), 200_000];
  const hasReserve = random.below(2) === 0 || fills === "reserve";
  const flags = [
    `--quota-backend-bytes=${quotaBytes}`,
    `--quorate-space-reserve-bytes=${hasReserve ? reserveBytes : -1}`,
    `--quorate-space-history=${pick(random, [2, 10])}s`,
  ];
  if (!hasReserve) return { fillers: seeds(random, 1 + random.below(2)), flags };
  // A lagging member may admit a write beyond the limit.
  const reserveUser = { seed: random.uint32(), liveBytesMax: quotaBytes - reserveBytes * 0.9 };
  return { fillers: seeds(random, fills === "reserve" ? 0 : random.below(2)), reserveUser, flags };
}

/**
 * Bursts of faults, with pauses in which the cluster can catch up. Each run uses a subset of the kinds, so that runs
 * differ.
 */
function drawFaults(random: SeededRandom, durationMs: number, members: number, options: DrawOptions): Fault[] {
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

function exponentialDelay(random: SeededRandom, meanMs: number): number {
  return -Math.log(1 - random.float()) * meanMs;
}

interface Draw {
  readonly atMs: number;
  readonly members: number;
  readonly options: DrawOptions;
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
      const skip = random.below(8);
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

function seeds(random: SeededRandom, count: number): number[] {
  return Array.from({ length: count }, () => random.uint32());
}

export function pick<T>(random: SeededRandom, values: readonly T[]): T {
  return values[random.below(values.length)];
}
