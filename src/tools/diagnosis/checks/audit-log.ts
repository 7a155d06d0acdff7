/** An audit log that cannot be written, or has lost records. */
import type { Observation } from "../observation.ts";
import { counted } from "../text.ts";
import type { Draft } from "./remedies.ts";

export function checkAuditLog({ members }: Observation): Draft[] {
  return members.flatMap((member): Draft[] => {
    const count = (name: string): number => member.metrics?.value(`quorate_audit_${name}`) ?? 0;
    const [lost, refused] = [count("lost_records_total"), count("refused_requests_total")];
    const isFailing = count("failing") === 1;
    if (!isFailing && lost === 0) return [];
    return [
      {
        check: "audit-log",
        severity: isFailing && refused > 0 ? "critical" : "warning",
        summary: `${member.name} ${isFailing ? "cannot write its audit log" : "has lost audit records"}`,
        members: [member.name],
        evidence: [`since its start: ${counted(lost, "record")} lost, ${counted(refused, "request")} refused`],
        advice:
          "Its server log has the error. Check the volume of --quorate-audit-log, or exclude busy clients with rules." +
          (isFailing ? " Do not restart the member: its queued records are only in memory." : ""),
        steps: [],
      },
    ];
  });
}
