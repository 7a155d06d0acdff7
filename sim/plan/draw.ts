/** Generates a random plan from a seed. */
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import { collidingToken } from "../world/colliding-ids.ts";
import { drawApplyAhead } from "./apply-ahead.ts";
import { drawFaults, type FaultOptions, firstFaultMs } from "./cluster-faults.ts";
import { exponentialDelay, pick } from "./distributions.ts";
import { drawFailovers, type Failover } from "./failovers.ts";
import type { Collisions, Fault, Plan } from "./plan.ts";

export interface DrawOptions extends FaultOptions {
  readonly seed: number;
  readonly minutes: number;
  readonly members: number | undefined;
  /** Only these failovers; drawn when left out, unless `faults` is set. */
  readonly failovers?: readonly Failover[] | undefined;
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

/** A small cluster may grow, and faults should reach its new members too. */
const targetsMin = 3;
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
    hasMinorityPair: size > 3 && (seed >= firstOldSeed || options.failovers !== undefined),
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
  // The reserve user relies on the compaction of recent history.
  flags.push("--quorate-space-compact=true");
  // A lagging member may admit a write beyond the limit.
  const reserveUser = { seed: random.uint32(), liveBytesMax: quotaBytes - reserveBytes * 0.9 };
  return { fillers: seeds(random, fills === "reserve" ? 0 : random.below(2)), reserveUser, flags };
}

function seeds(random: SeededRandom, count: number): number[] {
  return Array.from({ length: count }, () => random.uint32());
}
