/** Generates a plan with a steady load from a seed. Its only faults are bottlenecks, which have a margin over the write rate. */
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import { pick } from "./distributions.ts";
import { corruptCheckMs } from "./draw.ts";
import type { Bottleneck, Load, LoadOperation, LoadOperationKind } from "./load.ts";
import type { Plan } from "./plan.ts";

/**
 * - `link`, `disk`, `fsync`: that is slow, and the budgets are small.
 * - `saturatedDisk`: a bulk writer uses all the bandwidth of its member's disk, and no operation runs.
 * - `lag`: a follower with slow fsyncs lags by several MiB, within the default budgets. Its bytes make the run expensive.
 * - `quota`: nothing is slow, the database takes most of its quota, and a follower misses more writes than the rest holds.
 */
export type LoadProfile = "link" | "disk" | "fsync" | "saturatedDisk" | "lag" | "quota";

export interface LoadOptions {
  readonly seed: number;
  readonly minutes: number;
  readonly members: number | undefined;
  /** These are drawn when left out. */
  readonly profile?: LoadProfile | undefined;
  readonly operations?: readonly LoadOperationKind[] | undefined;
  readonly applyAhead?: boolean | undefined;
}

const KiB = 1 << 10;
const MiB = 1 << 20;
/** Tests and CI steps name lower seeds for what their runs contain. */
const firstSeed = 3_000;
const operationsPerMinute = 10;
/** A value reaches the disk in the WAL, as zeros ahead of the WAL, and in whole pages of the database. */
const writeAmplification = 3.5;
/** What database commits write for the other clients. */
const backgroundBytesPerMs = 400;
/** The write buffer holds the running commit and the next one, of two fsyncs each. A smaller one limits the rate, whatever the bandwidth. */
const fsyncsPerBuffer = 4;
const bufferMargin = 3;
const profiles: readonly LoadProfile[] = [
  ...Array<LoadProfile>(4).fill("link"),
  ...Array<LoadProfile>(3).fill("disk"),
  "fsync",
  "fsync",
  "saturatedDisk",
  "saturatedDisk",
  "lag",
  "quota",
];
/** The share of its quota that a database takes. Behind a bottleneck, a snapshot or backup pins pages for as long as it runs. */
const quotaShares = { quota: 0.6, bottleneck: 0.25 };
const compactionIntervalMs = 1_000;
/** The intervals of history that a database holds: two between compactions, and one while a compaction runs. */
const historyIntervals = 3;
/** A join can only be the first operation. */
const kinds: readonly LoadOperationKind[] = [
  "restart",
  "restart",
  "snapshot",
  "compaction",
  "defragmentation",
  "backup",
  "verification",
  "lockCleanUp",
];

/** One seed in four has such a plan instead of faults. */
export function isLoadSeed(seed: number): boolean {
  return seed >= firstSeed && new SeededRandom(seed ^ 0x10ad).below(4) === 0;
}

export function drawLoadPlan(options: LoadOptions): Plan {
  const { seed, minutes } = options;
  const random = new SeededRandom(seed ^ 0x57ead);
  const profile = options.profile ?? pick(random, profiles);
  const isSaturated = profile === "saturatedDisk";
  const members = options.members ?? pick(random, profile === "link" || profile === "disk" ? [1, 3, 3, 3] : [3]);
  const drawn = isSaturated
    ? drawSaturation(random, members)
    : profile === "lag"
      ? drawLag(random, members)
      : profile === "quota"
        ? drawNearQuota(random, options, members)
        : drawLoad(random, { ...options, profile }, members);
  const hasQuota = profile === "quota" || (profile === "link" && new SeededRandom(seed ^ 0x9007a).below(2) === 0);
  const load = hasQuota ? { ...drawn, compactionIntervalMs } : drawn;
  const hasBackup = load.operations.some(({ kind }) => kind === "backup" || kind === "verification");
  const appliesAhead = options.applyAhead ?? (profile !== "lag" && random.below(3) < (isSaturated ? 2 : 1));
  // Only a leader keeps entries for a follower that lags. Its successor has the catch-up entries, as in etcd.
  const needsCatchUpEntries = profile === "fsync" && load.operations.some(({ kind }) => kind === "restart");
  return {
    seed,
    members,
    durationMs: isSaturated ? Math.round(minutes * 60_000) : 0,
    load,
    faults: [],
    clients: [random.uint32()],
    watchers: [random.uint32()],
    keepers: [random.uint32()],
    libraryUsers: [],
    fillers: [],
    hasBackup,
    applyAhead: [appliesAhead],
    memory: profile === "lag" ? undefined : drawMemory(random, load, isSaturated),
    // A cut takes several fsyncs.
    segmentSize: load.bottlenecks.at(0)?.syncMs !== undefined ? 64 * MiB : pick(random, [256 * KiB, MiB]),
    flags: [
      `--snapshot-count=${pick(random, [50, 100_000])}`,
      `--snapshot-catchup-entries=${pick(random, [needsCatchUpEntries ? 5_000 : 20, 5_000])}`,
      `--compaction-batch-limit=${pick(random, [10, profile === "quota" ? 10 : 1_000])}`,
      `--max-wals=${pick(random, [1, 5])}`,
      `--corrupt-check-time=${2 * corruptCheckMs}ms`,
      ...(hasBackup ? ["--quorate-backup-url=s3://simulated"] : []),
      ...(hasQuota ? quotaFlags(load, quotaShares[profile === "quota" ? "quota" : "bottleneck"]) : []),
    ],
  };
}

function quotaFlags({ keys, valueBytes, bytesPerMs }: Load, share: number): string[] {
  const quotaBytes = Math.ceil((keys * valueBytes + historyIntervals * compactionIntervalMs * bytesPerMs) / share);
  return [
    `--quota-backend-bytes=${quotaBytes}`,
    `--quorate-space-reserve-bytes=${Math.ceil(quotaBytes / 20)}`,
    "--quorate-space-compact=false",
  ];
}

/**
 * The Raft log has at least twice the size of one message, as in production, or followers would drop appends. Apart from that, a few
 * seconds of the load exceed each budget.
 */
function drawMemory(random: SeededRandom, load: Load, isSaturated: boolean): Plan["memory"] {
  const raftLogBytes = isSaturated ? 8 * MiB : 2 * MiB;
  const bufferBytesMin = bufferMargin * fsyncsPerBuffer * (load.bottlenecks.at(0)?.syncMs ?? 0) * load.bytesPerMs;
  return {
    raftLogBytes,
    writeBufferBytes: isSaturated ? raftLogBytes : Math.max(bufferBytesMin, pick(random, [MiB, 2 * MiB])),
    walReplayBytes: pick(random, [MiB, 4 * MiB]),
    pageCacheBytes: pick(random, [128 * KiB, 2 * MiB]),
  };
}

function drawSaturation(random: SeededRandom, members: number): Load {
  const machine = random.below(members);
  return {
    keys: 8,
    valueBytes: pick(random, [128 * KiB, 256 * KiB]),
    bytesPerMs: 0,
    bulkWriterAt: machine,
    leader: random.below(4) === 0 ? machine : (machine + 1) % members,
    bottlenecks: [{ machine, diskBytesPerMs: pick(random, [700, 1_000, 1_500]) }],
    operations: [],
  };
}

function drawLag(random: SeededRandom, members: number): Load {
  const machine = random.below(members);
  return {
    keys: 2,
    valueBytes: 500_000,
    bytesPerMs: 3_200,
    leader: (machine + 1) % members,
    bottlenecks: [{ machine, syncMs: 1_500 }],
    operations: [{ kind: "lockCleanUp", machine }],
  };
}

/** A lag is as large as the database or smaller, so a snapshot never is the cheaper way to catch up. */
function drawNearQuota(random: SeededRandom, { minutes, operations }: LoadOptions, members: number): Load {
  const [keys, valueBytes, bytesPerMs] = [500, 15_000, 600];
  const machine = random.below(members);
  const drawLagMs = (): number => Math.ceil((pick(random, [0.15, 0.5, 0.9, 1]) * keys * valueBytes) / bytesPerMs);
  const operationOf = (kind: LoadOperationKind): LoadOperation => {
    if (kind === "stall") return { kind, machine, of: pick(random, ["process", "disk"] as const), forMs: drawLagMs() };
    return { kind: "restart", machine, how: "kill", forMs: 6_000, installMs: drawLagMs() };
  };
  const count = Math.ceil(minutes * operationsPerMinute);
  const drawn = Array.from({ length: count }, () => pick(random, ["stall", "stall", "restart"] as const));
  return {
    keys,
    valueBytes,
    bytesPerMs,
    leader: (machine + 1) % members,
    bottlenecks: [],
    // Otherwise the cluster has no quorum meanwhile.
    operations: members < 3 ? [] : (operations ?? drawn).map(operationOf),
  };
}

function drawLoad(random: SeededRandom, options: LoadOptions, members: number): Load {
  const { minutes, profile } = options;
  const bytesPerMs = pick(random, [250, 400]);
  const margin = pick(random, [2, 3]);
  const valueBytes = pick(random, [15_000, 60_000]);
  const count = Math.ceil(minutes * operationsPerMinute);
  const joins = members < 3 || (profile !== "fsync" && random.below(2) === 0);
  const drawn = Array.from({ length: count }, (_, at) => (joins && at === 0 ? "join" : pick(random, kinds)));
  const chosen = options.operations ?? (profile === "fsync" ? ["lockCleanUp", ...drawn.slice(1)] : drawn);
  const slow = chosen[0] === "join" ? members : random.below(members);
  const isUniform = profile !== "fsync" && random.below(3) === 0;
  const limit: Omit<Bottleneck, "machine"> =
    profile === "link"
      ? { linkBytesPerMs: margin * bytesPerMs }
      : profile === "disk"
        ? { diskBytesPerMs: margin * (writeAmplification * bytesPerMs + backgroundBytesPerMs) }
        : { syncMs: pick(random, [300, 600]) };
  const size = chosen[0] === "join" ? members + 1 : members;
  const transfers = new SeededRandom(options.seed ^ 0x7a5f);
  const operationOf = (kind: LoadOperationKind, at: number): LoadOperation[] => {
    const machine = kind === "join" ? members : at === 0 || random.below(3) > 0 ? slow : random.below(size);
    if (kind === "snapshot") return [{ kind, machine, linkBytesPerMs: margin * bytesPerMs }];
    if (kind === "stall") return [];
    if (kind !== "restart" && kind !== "join") return [{ kind, machine }];
    const transferAfterMs = transfers.below(3) === 0 ? transfers.below(20_000) : undefined;
    if (kind === "join") return [{ kind, machine, transferAfterMs }];
    const how = pick(random, ["stop", "kill", "powerFail"] as const);
    // Otherwise the cluster has no quorum meanwhile.
    if (size < 3) return [];
    return [{ kind, machine, transferAfterMs, how, forMs: pick(random, [2_000, Math.ceil((3 * MiB) / bytesPerMs)]) }];
  };
  return {
    keys: Math.ceil(pick(random, [MiB, 6 * MiB]) / valueBytes),
    valueBytes,
    bytesPerMs,
    leader: profile === "fsync" ? (slow + 1) % members : random.below(members),
    bottlenecks: (isUniform ? Array.from({ length: size }, (_, machine) => machine) : [slow]).map((machine) => ({
      machine,
      ...limit,
    })),
    operations: chosen.flatMap(operationOf),
  };
}
