/** Members that are ready to run but get no CPU: throttled, suspended, or on an overloaded machine. */
import type { Observation, ObservedMember } from "../observation.ts";
import { counted, duration, percent } from "../text.ts";
import { change, type Draft, hostOf, inspect, moveLeaderSteps, withProcessId } from "./remedies.ts";

/** The leader reports a heartbeat as late after this many intervals. */
const lateHeartbeats = 2;
const stallsMin = 3;
const stalledShareMax = 0.02;
const runQueueShareMax = 0.5;
/** Startup is CPU-heavy, so a shorter observation is not representative. */
const observedSecondsMin = 10;

export function checkCpu(observation: Observation): Draft[] {
  const starved = observation.members
    .map((member) => ({ member, evidence: evidenceOf(member) }))
    .filter(({ evidence }) => evidence.length > 0);
  const affected = starved.map(({ member }) => member);
  return starved.map(({ member, evidence }) => ({
    check: "cpu-starvation",
    severity: "warning",
    summary: `${member.name} does not get enough CPU time`,
    members: [member.name],
    evidence,
    advice:
      "Remove its CPU limit or move other work off the machine, and check for swapping. " +
      `A higher ${observation.shell.pod === undefined ? "priority" : "resources.requests.cpu"} helps on a shared machine.`,
    steps: [
      inspect(hostOf(member), "Look for waiting processes (r), swapping (si, so) and stolen time (st).", "vmstat 1 3"),
      ...moveLeaderSteps(member, observation, affected),
      change(
        "low",
        hostOf(member),
        "Raise the member's priority until its next restart.",
        "Other processes on the machine get less CPU time. A CPU limit still applies.",
        withProcessId(member, "renice -n -10 -p"),
      ),
    ],
  }));
}

function evidenceOf({ health, points }: ObservedMember): string[] {
  if (health === undefined) return [];
  const periodMs = 1000 * points.reduce((sum, { seconds }) => sum + seconds, 0);
  const period = `in the last ${duration(periodMs)}`;
  const evidence: string[] = [];
  const stalls = health.stalls
    .filter(({ at, durationMs, cpuMs }) => at > health.now - periodMs && cpuMs < durationMs / 2)
    .map(({ durationMs }) => durationMs)
    .filter((ms) => ms >= lateHeartbeats * health.heartbeatIntervalMs);
  const stalledMs = stalls.reduce((sum, ms) => sum + ms, 0);
  if (stalls.length >= stallsMin && stalledMs >= periodMs * stalledShareMax) {
    const times = `${duration(stalledMs)} in total, at most ${duration(Math.max(...stalls))}`;
    evidence.push(`${counted(stalls.length, "event loop stall")} with little CPU use ${period}: ${times}`);
  }
  const waitShare = points.reduce((sum, { cpuWaitMs = 0 }) => sum + cpuWaitMs, 0) / periodMs;
  if (periodMs >= observedSecondsMin * 1000 && waitShare >= runQueueShareMax) {
    evidence.push(`it waited for a CPU for ${percent(waitShare)} of the time ${period}`);
  }
  return evidence;
}
