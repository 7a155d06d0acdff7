/** Calls that wait for memory in a member's client budget, and clients that a member has evicted. */
import { pointsCovering } from "../../../server/statistics/metric-history.ts";
import type { Observation, ObservedMember } from "../observation.ts";
import { counted, duration, listNames, size } from "../text.ts";
import { change, type Draft, logStep, reconfigureStep } from "./remedies.ts";
import { checkErrors, checkLatency, topStep } from "./symptoms.ts";

export function checkClientBudget(observation: Observation): Draft[] {
  const affected = observation.members
    .map((member) => pressureOn(member, observation.load.seconds))
    .filter(({ waiters, evictions }) => waiters + evictions > 0);
  if (affected.length === 0) return [];
  const names = affected.map(({ member }) => member.name);
  const effects = [
    ...(affected.some(({ waiters }) => waiters > 0) ? ["waited for memory"] : []),
    ...(affected.some(({ evictions }) => evictions > 0) ? ["were evicted"] : []),
  ];
  // A member absorbs a burst by making calls wait, which alone is no problem.
  const hasSymptoms = checkLatency(observation).length + checkErrors(observation).length > 0;
  return [
    {
      check: "client-budget",
      severity: hasSymptoms ? "warning" : "info",
      summary: `Calls ${effects.join(" or ")} on ${listNames(names)}`,
      members: names,
      evidence: affected.map(({ evidence }) => evidence),
      advice:
        "Short waits are normal in a burst. Otherwise, clients have stopped reading or sending, or too many large calls run concurrently. " +
        'The server log names the address and the reason in "evicted a client that holds resources needed by others". ' +
        'If the reason is "database", raise the quota instead of the memory limit.',
      steps: [
        topStep(observation, "See whose calls wait (QUEUE) and who reads slowly (SEND).", "--by slow"),
        ...affected.map(({ member }) => logStep(member, observation)),
        change(
          "disruptive",
          "the clients' hosts",
          "Fix or restart stalled clients. Have the others page large lists and run fewer large calls concurrently.",
          "A restarted client must repeat its calls and resume its watches.",
        ),
        reconfigureStep(
          observation,
          "a higher --quorate-memory-limit",
          "Helps only if the clients are healthy. Calls get half of a limit up to 1 GiB, 512 MiB up to 2 GiB, and a quarter of a higher limit or, without one, of the machine. The container or machine must have that memory.",
        ),
      ],
    },
  ];
}

interface Pressure {
  readonly member: ObservedMember;
  readonly waiters: number;
  readonly evictions: number;
  readonly evidence: string;
}

function pressureOn(member: ObservedMember, seconds: number): Pressure {
  const { name, metrics } = member;
  const points = pointsCovering(member.points, seconds);
  const waiting = metrics?.value("quorate_client_memory_waiters") ?? 0;
  const waiters = Math.max(waiting, ...points.map(({ memoryWaiters = 0 }) => memoryWaiters));
  const evictions = points.reduce((sum, point) => sum + (point.evictions ?? 0), 0);
  const period = duration(1000 * points.reduce((sum, point) => sum + point.seconds, 0));
  // Points sampled from `/metrics` have neither figure.
  const total = (metrics?.samples("quorate_client_evictions_total") ?? []).reduce((sum, { value }) => sum + value, 0);
  const past =
    points.at(-1)?.evictions === undefined
      ? `${counted(total, "eviction")} since its start`
      : `up to ${counted(waiters, "waiting call")} and ${counted(evictions, "eviction")} in the last ${period}`;
  const held = size(metrics?.value("quorate_client_held_bytes") ?? 0);
  const evidence = `${name}: ${counted(waiting, "waiting call")} and ${held} held for clients now; ${past}`;
  return { member, waiters, evictions, evidence };
}
