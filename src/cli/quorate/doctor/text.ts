/** Formats a diagnosis as text: the verdict, the findings, then the members. */
import { summaryRows } from "../../../base/backup-summary.ts";
import { counted, size } from "../../../tools/diagnosis/text.ts";
import type { Diagnosis, Finding, MemberSummary, Severity, Step } from "../../../tools/diagnosis/types.ts";
import { columns } from "../columns.ts";

const labelWidth = 10;
const unknown = "?";

export function diagnosisText({ findings, members, limitations, comparedRevision, backups }: Diagnosis): string {
  const compared =
    comparedRevision === undefined ? [] : [`Compared the voters' hashes up to revision ${comparedRevision}.`];
  const notes = [...compared, ...limitations];
  const header = ["MEMBER", "ENDPOINT", "ROLE", "PROGRAM", "VERSION", "LAG", "DB SIZE", "IN USE"];
  return [
    `${verdict(findings)}\n`,
    ...findings.map((finding, at) => findingText(finding, findings.slice(0, at))),
    columns([header, ...members.map(memberRow)], 5),
    ...backups.map((summary) => {
      const rows = summaryRows(summary).map(([label, text]) => `  ${label}: ${text}\n`);
      return `Backup: ${summary.source}\n${rows.join("")}`;
    }),
    ...(notes.length === 0 ? [] : [notes.map((line) => `${line}\n`).join("")]),
  ].join("\n");
}

function verdict(findings: readonly Finding[]): string {
  const count = (wanted: Severity): number => findings.filter(({ severity }) => severity === wanted).length;
  const [critical, warnings] = [count("critical"), count("warning")];
  if (critical + warnings === 0) return "No problems found.";
  const parts = [
    critical > 0 ? counted(critical, "critical finding") : "",
    warnings > 0 ? counted(warnings, "warning") : "",
  ];
  return `${parts.filter((part) => part !== "").join(" and ")}.`;
}

function findingText(
  { check, severity, summary, evidence, advice, steps }: Finding,
  earlier: readonly Finding[],
): string {
  const same = earlier.find((other) => JSON.stringify(other.steps) === JSON.stringify(steps));
  const remedy =
    same === undefined || steps.length === 0 ? steps.flatMap(stepLines) : [`Follow the steps under "${same.summary}".`];
  const details = [...evidence.map((line) => `- ${line}`), advice, ...remedy];
  const indented = details.map((line) => `${" ".repeat(labelWidth)}${line}\n`).join("");
  return `${severity.toUpperCase().padEnd(labelWidth)}${summary} [${check}]\n${indented}`;
}

function stepLines({ action, risk, consequence, host, commands }: Step, index: number): string[] {
  const effect = risk === "none" || risk === "low" ? consequence : `${risk.toUpperCase()}: ${consequence}`;
  return [`${index + 1}. On ${host}: ${action}`, `   ${effect}`, ...commands.map((command) => `   $ ${command}`)];
}

function memberRow(member: MemberSummary): string[] {
  const { name, endpoint = "-", role, isReachable, version = unknown, lagEntries, dbBytes, dbBytesInUse } = member;
  const sizes = [dbBytes, dbBytesInUse].map((bytes) => (bytes === undefined ? unknown : size(bytes)));
  const program = `${member.product ?? unknown} ${member.quorateVersion ?? ""}`.trimEnd();
  return [name, endpoint, isReachable ? role : "unreachable", program, version, `${lagEntries ?? unknown}`, ...sizes];
}
