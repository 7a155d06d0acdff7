/** Checks guarantee 5 of docs/decisions/0021-apply-ahead.md: runs a plan with and without the flag, and compares the waits. */
import type { SlowDiskPlan } from "./plan.ts";
import { runSlowDiskPlan, type Waits } from "./run.ts";

/** The documented limits of early responses. Rates are in bytes per millisecond. */
const burstBytes = 512 << 10;
const steadyRateMax = 2_000;
const burstIntervalMs = 2_000;
/** The zeros that the WAL writes ahead make even a small write this large. */
const firstWriteBytes = 512 << 10;
const roundTripMs = 2;
/** The two runs differ in their batches and in where the probes' pauses fall. */
const noise = { factor: 1.25, ms: 300 };

export interface Comparison {
  readonly waiting: Waits;
  readonly ahead: Waits;
  readonly problems: readonly string[];
}

export async function compareWithWaiting(plan: SlowDiskPlan): Promise<Comparison> {
  const waiting = await runSlowDiskPlan(plan, false);
  const ahead = await runSlowDiskPlan(plan, true);
  const problems = Object.entries(limitsOf(plan, waiting)).flatMap(([name, limitMs]) => {
    const client = name as keyof Waits;
    const message = `${client} waits ${ahead[client]} ms with the flag, and ${waiting[client]} ms without`;
    return ahead[client] > limitMs ? [`${message}; the limit is ${Math.round(limitMs)} ms`] : [];
  });
  return { waiting, ahead, problems };
}

function limitsOf(plan: SlowDiskPlan, waiting: Waits): Waits {
  const noWorse = (ms: number): number => noise.factor * ms + noise.ms;
  const afterBacklog = (ms: number): number => 2 * ms + backlogMs(plan) + noise.ms;
  const write = plan.crashAtMs === undefined ? noWorse : afterBacklog;
  // Both wait for the same entries to be applied.
  const localMs = Math.max(waiting.put, waiting.get);
  return {
    put: write(localMs),
    get: noWorse(localMs),
    peerPut: write(waiting.peerPut),
    writer: afterBacklog(waiting.writer),
  };
}

/** How long the disk needs for what may be acknowledged early before its speed is known, in the WAL and in the database. */
function backlogMs({ phases, writers }: SlowDiskPlan): number {
  if (writers.at === "peer") return 0;
  const diskRate = Math.min(...phases.map(({ bytesPerMs }) => bytesPerMs || Infinity));
  const unmeasuredMs = (phases[0].bytesPerMs === 0 ? phases[0].forMs : 0) + firstWriteBytes / diskRate;
  const roundBytes = writers.count * writers.valueBytes;
  const offeredRate = roundBytes / (writers.pauseMs + roundTripMs);
  // A writer far above the steady rate uses up the burst at once, and is then delayed.
  const isBursty = offeredRate > 4 * steadyRateMax;
  const rate = isBursty ? (burstBytes + roundBytes) / burstIntervalMs : Math.min(offeredRate, steadyRateMax);
  return (2 * (burstBytes + rate * unmeasuredMs)) / diskRate;
}
