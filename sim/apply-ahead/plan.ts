/** Plans in which one of three members has a slow disk, and its clients keep writing. */
import { SeededRandom } from "../../src/platform/virtual/index.ts";

export interface DiskPhase {
  readonly forMs: number;
  /** 0 for a hang. */
  readonly bytesPerMs: number;
  /** Replaces the plan's. */
  readonly syncMs?: number;
}

/** Each writer waits for its response, and then pauses. */
export interface Writers {
  readonly count: number;
  readonly valueBytes: number;
  readonly pauseMs: number;
  /** `all`: round-robin, as a client with every endpoint. */
  readonly at: "slow" | "peer" | "all";
}

export interface SlowDiskPlan {
  readonly role: "leader" | "follower";
  /** The disk is healthy before and after them. */
  readonly phases: readonly DiskPhase[];
  readonly syncMs: number;
  readonly writers: Writers;
  /** When another follower crashes, after which every commit needs the slow disk. */
  readonly crashAtMs?: number | undefined;
}

/** The writers stop at this total, which limits the cost of a run. It exceeds the leader's window for a follower. */
export const writtenBytesMax = 80e6;
const slowMsMax = 30_000;

export function drawSlowDiskPlan(seed: number): SlowDiskPlan {
  const random = new SeededRandom(seed);
  const pick = <T>(choices: readonly T[]): T => choices[random.below(choices.length)];
  const logUniform = (min: number, max: number): number => Math.round(min * (max / min) ** random.float());
  const bytesPerMs = logUniform(200, 50_000);
  const slow = { forMs: Math.min(slowMsMax, Math.round(writtenBytesMax / bytesPerMs)), bytesPerMs };
  const hang = { forMs: 1_000 + random.below(12_000), bytesPerMs: 0 };
  const step = (factor: number): DiskPhase => ({ forMs: Math.round(slow.forMs / 16), bytesPerMs: factor * bytesPerMs });
  const phases = pick([[slow], [slow], [hang, slow], [slow, hang], [...[8, 6, 4, 2].map(step), slow]]);
  const valueBytes = logUniform(4_000, 1_400_000);
  const count = Math.min(pick([1, 1, 4, 16]), Math.ceil(4e6 / valueBytes));
  // Writers without a pause saturate any disk. The others cannot be told from the load during a hang.
  const pauseMs = pick([0, Math.round((count * valueBytes) / logUniform(100, 4_000))]);
  const writers = { count, valueBytes, pauseMs, at: pick(["slow", "slow", "slow", "all", "peer"] as const) };
  const crashAtMs = pick([undefined, random.below(durationOf(phases))]);
  return { role: pick(["leader", "follower"] as const), phases, syncMs: pick([1, 1, 20, 100]), writers, crashAtMs };
}

export function durationOf(phases: readonly DiskPhase[]): number {
  return phases.reduce((sum, { forMs }) => sum + forMs, 0);
}
