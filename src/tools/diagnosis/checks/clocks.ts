/** Members whose wall clock differs from the cluster's median. The local clock only breaks a tie. */
import { clockDriftMaxMs } from "../../../peer/limits.ts";
import type { Observation } from "../observation.ts";
import { duration } from "../text.ts";
import { change, type Draft, hostOf } from "./remedies.ts";

export function checkClocks({ members }: Observation): Draft[] {
  const clocks = members
    .flatMap((member) =>
      member.clockOffset ? [{ name: member.name, host: hostOf(member), ...member.clockOffset }] : [],
    )
    .sort((one, other) => one.ms - other.ms);
  if (clocks.length < 2) return [];
  const [lower, upper] = [clocks[(clocks.length - 1) >> 1], clocks[clocks.length >> 1]];
  const median = Math.abs(lower.ms) <= Math.abs(upper.ms) ? lower : upper;
  return clocks
    .filter(({ ms, errorMs }) => Math.abs(ms - median.ms) - errorMs - median.errorMs > clockDriftMaxMs)
    .map(({ name, host, ms, errorMs }) => ({
      check: "clock-drift",
      severity: "warning",
      summary: `The clock of ${name} is ${duration(Math.abs(ms - median.ms))} ${ms > median.ms ? "fast" : "slow"}`,
      members: [name],
      evidence: [`compared with ${median.name}, accurate to ${duration(errorMs + median.errorMs)}`],
      advice: `Certificates, tokens and backup times depend on it. Enable time synchronization on ${name}.`,
      steps: [
        change(
          "low",
          host,
          "Enable time synchronization.",
          "The clock may jump. Elections and leases do not depend on it.",
          "timedatectl set-ntp true",
        ),
      ],
    }));
}
