/** Formats the report of a run: violations, events and member logs. */
import { describeFault, type Plan } from "../plan/plan.ts";
import type { SimulationResult } from "../run/simulation-result.ts";

const logLinesMax = 12;

export function formatReport(plan: Plan, { violations, eventLog, logs }: SimulationResult, isVerbose: boolean): string {
  const lines: string[] = [];
  for (const { checker, message, details } of isVerbose ? violations : violations.slice(0, 3)) {
    lines.push(`${checker}: ${message}`, ...details.map((line) => `    ${line}`));
  }
  if (violations.length > 3 && !isVerbose) lines.push(`... and ${violations.length - 3} more`);
  lines.push(
    "",
    `${plan.members} members, ${plan.clients.length} clients, ${plan.watchers.length} watchers, ${plan.keepers.length} lease keepers, ` +
      `${plan.libraryUsers.length} client library users`,
  );
  lines.push(`flags: ${plan.flags.join(" ")}`);
  if (plan.load !== undefined) {
    const { load, memory, applyAhead } = plan;
    lines.push(`load: ${JSON.stringify({ ...load, operations: undefined, memory, applyAhead })}`);
  }
  lines.push(
    "events:",
    ...(eventLog.length > 0 ? eventLog : plan.faults.map(describeFault)).map((line) => `  ${line}`),
  );
  for (const [name, log] of logs) {
    if (log.length === 0) continue;
    lines.push(
      `the last log lines of ${name}:`,
      ...log.slice(isVerbose ? 0 : -logLinesMax).map((line) => `  ${line.slice(0, 300)}`),
    );
  }
  return lines.join("\n");
}
