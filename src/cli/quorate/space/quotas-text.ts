/** The prefix quotas in the output of `quorate space`. */
import { humanSize } from "../../../base/human-size.ts";
import {
  amountText,
  limitsDifferences,
  limitsOfMembers,
  limitsReport,
} from "../../../tools/diagnosis/prefix-quotas.ts";
import type { QuotaReport } from "../../../tools/diagnosis/quota-types.ts";
import type { MemberSpace } from "../../../tools/diagnosis/space.ts";
import { columns } from "../columns.ts";

const header = ["PREFIX QUOTAS", "NAME", "MODE", "USED", "LIVE", "KEYS", "HISTORY", "WRITES BEYOND"];

/** @returns paragraphs; none if no member has a limits file. */
export function quotasText(members: readonly MemberSpace[]): string[] {
  const all = limitsOfMembers(members);
  const reports = all.flatMap(({ name, limits }) => (limits === undefined ? [] : { name, ...limitsReport(limits) }));
  const paragraphs = reports.flatMap(({ name, fileError }) =>
    fileError === undefined ? [] : `${name} keeps its previous limits: ${fileError}\n`,
  );
  const differences = limitsDifferences(all);
  const shown = reports.find(({ quotas }) => quotas.length > 0);
  if (differences.length > 0) {
    const lines = differences.map((line) => `  ${line}\n`).join("");
    paragraphs.push(`The members enforce different prefix quotas; the table shows ${shown?.name}.\n${lines}`);
  }
  if (shown === undefined) return paragraphs;
  const agreeing = reports
    .filter(({ fingerprint }) => fingerprint === shown.fingerprint)
    .flatMap(({ quotas }) => quotas);
  const writesBeyond = (quota: QuotaReport): number =>
    agreeing.reduce((sum, other) => sum + (isSame(quota, other) ? other.exceededWrites : 0), 0);
  return [...paragraphs, columns([header, ...shown.quotas.flatMap((quota) => rowsOf(quota, writesBeyond(quota)))], 3)];
}

/** Names may differ between members with the same limits. */
function isSame(a: QuotaReport, b: QuotaReport): boolean {
  return a.prefix === b.prefix && a.mode === b.mode && (a.children === undefined) === (b.children === undefined);
}

function rowsOf({ name, prefix, mode, children, usage }: QuotaReport, writesBeyond: number): string[][] {
  const figures = usage.map(({ share, bytes, keys, history }) => [
    `${Math.round(share * 100)} %`,
    amountText(bytes, humanSize),
    amountText(keys, String),
    amountText(history, humanSize),
  ]);
  if (children === undefined) return figures.map((cells) => [prefix, name, mode, ...cells, `${writesBeyond}`]);
  return [
    [`each child of ${prefix} (${children})`, name, mode, "", "", "", "", `${writesBeyond}`],
    ...figures.map((cells, at) => [`  ${usage[at].prefix}`, "", "", ...cells, ""]),
  ];
}
