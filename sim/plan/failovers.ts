/** Sequences of faults that change the leader while proposals are pending. Independent faults rarely coincide closely enough. */
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import type { Fault } from "./plan.ts";

const firstMs = 2_500;
const overQuotaMs = 4_000;
const intervalMs = { least: 2_000, spread: 3_000 };

const failovers = {
  leaderKilled: (atMs, random) => [{ kind: "kill", atMs, target: "leader", forMs: 50 + random.below(1_500) }],
  proxyRestart: (atMs, random) => {
    const way = random.below(3) === 0 ? "in" : "both";
    return [{ kind: "proxyRestart", atMs, target: "leader", way, forMs: 50 + random.below(1_500) }];
  },
  /** A follower's proposals reach the leader after its term. */
  lateProposals: (atMs, random) => [
    { kind: "cut", atMs, from: "firstFollower", to: "leader", isOneWay: true, forMs: 500 + random.below(1_000) },
    { kind: "moveLeader", atMs: atMs + 400, to: "lastFollower" },
  ],
  /** A follower's proposals are committed, and it receives them from the next leader, as entries or in a snapshot. */
  missedCommits: (atMs, random) => {
    const forMs = 300 + random.below(2_000);
    return [
      { kind: "isolate", atMs, target: "firstFollower", way: "in", fromClients: false, forMs },
      { kind: "moveLeader", atMs: atMs + forMs - 100, to: "lastFollower" },
      // Discards the appends that the partition has delayed.
      { kind: "proxyRestart", atMs: atMs + forMs - 101, target: "firstFollower", way: "both", forMs: 101 },
    ];
  },
  /** A broken connection loses a follower's proposals. Its later ones are committed, and then the leader changes. */
  lostProposals: (atMs) => [
    { kind: "cut", atMs, from: "firstFollower", to: "leader", isOneWay: true, forMs: 300 },
    { kind: "proxyRestart", atMs: atMs + 280, target: "firstFollower", way: "both", forMs: 21 },
    { kind: "moveLeader", atMs: atMs + 1_200, to: "lastFollower" },
  ],
  /** The followers' proposals are lost with the leader, and their later ones are queued until the election ends. */
  stalledLeaderKilled: (atMs, random) => [
    { kind: "pause", atMs, target: "leader", forMs: 300 },
    { kind: "kill", atMs: atMs + 250, target: "leader", forMs: 500 + random.below(1_000) },
  ],
  /** Clients give up their calls to the leader and continue at other members, before it returns with their proposals. */
  leaderIsolated: (atMs, random) => [
    { kind: "isolate", atMs, target: "leader", way: "both", fromClients: false, forMs: 2_000 + random.below(1_000) },
  ],
  /** The leader keeps one follower, whose clients read while the others elect a leader and write. */
  leaderInMinority: (atMs, random) => [{ kind: "split", atMs, forMs: 2_000 + random.below(1_000) }],
  overQuota: (atMs) => [{ kind: "overQuota", atMs, forMs: overQuotaMs }],
} satisfies Record<string, (atMs: number, random: SeededRandom) => Fault[]>;

export type Failover = keyof typeof failovers;

const forPipelines: readonly Failover[] = ["lostProposals", "stalledLeaderKilled"];

/** The properties of a plan that decide which failovers it may have. */
export interface FailoverClients {
  /** A client relies on the space reserve, so no fault may raise NOSPACE. */
  readonly hasReserve: boolean;
  readonly hasPipelines: boolean;
  readonly hasLocks: boolean;
  /** Two members are not a quorum. */
  readonly hasMinorityPair: boolean;
}

/** One run in two has failovers. They use a separate random stream, so the rest of the plan is unaffected. */
export function drawFailovers(
  seed: number,
  durationMs: number,
  { hasReserve, hasPipelines, hasLocks, hasMinorityPair }: FailoverClients,
  requested: readonly Failover[] | undefined,
): Fault[] {
  const random = new SeededRandom(seed ^ 0xfa11);
  const kinds = new Set(requested ?? (random.below(2) === 0 ? (Object.keys(failovers) as Failover[]) : []));
  if (!hasPipelines) for (const kind of forPipelines) kinds.delete(kind);
  if (!hasLocks) kinds.delete("leaderIsolated");
  if (!hasMinorityPair) kinds.delete("leaderInMinority");
  const endsOverQuota = kinds.delete("overQuota") && !hasReserve && (requested !== undefined || random.below(2) === 0);
  // It comes last, because the alarm rejects writes for the rest of the run.
  const endMs = endsOverQuota ? Math.max(0, durationMs - overQuotaMs) : durationMs;
  const faults: Fault[] = endsOverQuota ? failovers.overQuota(endMs) : [];
  for (let now = firstMs; now < endMs && kinds.size > 0; now += intervalMs.least + random.below(intervalMs.spread)) {
    faults.push(...failovers[[...kinds][random.below(kinds.size)]](now, random));
  }
  return faults.filter(({ atMs }) => atMs < durationMs);
}
