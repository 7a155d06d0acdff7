/** Whether there is a backup to return to: in `--dir`, or else as the members report it. */
import { type BackupSummary, summaryRows } from "../../../base/backup-summary.ts";
import { concernsOf } from "../../../tools/diagnosis/backup-concerns.ts";
import type { BackupDirectory } from "../../../tools/diagnosis/checks/backups.ts";
import type { Finding } from "./finding.ts";

export function checkDirectory(
  { path, summary, readError }: BackupDirectory,
  nowMs: number,
  ageMaxMs: number,
): Finding[] {
  if (summary !== undefined) return checkSummary({ ...summary, source: `the backup in ${path}` }, nowMs, ageMaxMs);
  return [{ verdict: "FAIL", text: readError ?? `there is no directory ${path}: take a backup (quorate backup save)` }];
}

/** One backup that passes is enough. */
export function checkReported(summaries: readonly BackupSummary[], nowMs: number, ageMaxMs: number): Finding[] {
  const results = summaries.map((summary) => checkSummary(summary, nowMs, ageMaxMs));
  const unknown = "no backup is known: take one (quorate backup save), and pass its directory in --dir";
  const passed = results.find((findings) => findings.every(({ verdict }) => verdict !== "FAIL"));
  return passed ?? (results.length > 0 ? results.flat() : [{ verdict: "FAIL", text: unknown }]);
}

function checkSummary(summary: BackupSummary, nowMs: number, ageMaxMs: number): Finding[] {
  const findings = [...concernsOf(summary, nowMs, ageMaxMs)].map(({ isFailure, text, evidence }): Finding => ({
    verdict: isFailure ? "FAIL" : "warn",
    text: [text, ...evidence].join(": "),
  }));
  if (findings.some(({ verdict }) => verdict === "FAIL")) return findings;
  const rows = summaryRows(summary).map(([label, text]) => `${label.toLowerCase()}: ${text}`);
  return [{ verdict: "ok", text: `${summary.source}: ${rows.join("; ")}` }, ...findings];
}
