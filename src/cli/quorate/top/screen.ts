/** Fits a load report into a terminal of a given size. */
import type { LoadReport } from "../../../tools/diagnosis/types.ts";
import { columns } from "../columns.ts";
import { headline, type Table, tableOf, type View } from "./text.ts";

const textWidthMin = 6;
const gap = 2;

export interface ScreenSize {
  readonly columns: number;
  readonly rows: number;
}

/** @param footer - the last line. @returns at most `size.rows` lines of at most `size.columns` characters. */
export function screenLines(report: LoadReport, shown: readonly View[], footer: string, size: ScreenSize): string[] {
  const tables = shown.map((view) => tableOf(report, view)).filter(({ rows }) => rows.length > 1);
  const head = [headline(report), ...report.limitations];
  const heights = allocateRows(
    tables.map(({ rows }) => rows.length + 1),
    size.rows - head.length - 2,
  );
  const body = tables.flatMap((table, index) => {
    const rows = narrowed({ ...table, rows: table.rows.slice(0, Math.max(heights[index] - 1, 1)) }, size.columns);
    return rows.length === 1 ? [] : ["", ...columns(rows, table.textColumns).trimEnd().split("\n")];
  });
  const lines = [...head, ...(tables.length === 0 ? ["", "Nothing to show."] : body)].slice(
    0,
    Math.max(size.rows - 2, 1),
  );
  return [...lines, "", footer].slice(0, size.rows).map((line) => cut(line, size.columns));
}

/** Divides `total` rows evenly among the tables, and gives the rows that a short table does not need to the others. */
function allocateRows(wanted: readonly number[], total: number): number[] {
  const given = [...wanted];
  while (given.reduce((sum, each) => sum + each, 0) > Math.max(total, 0))
    given[given.lastIndexOf(Math.max(...given))]--;
  return given;
}

/** Shortens the widest text columns until the table fits. */
function narrowed({ rows, textColumns }: Table, width: number): string[][] {
  const widths = rows[0].map((_, column) => Math.max(...rows.map((row) => row[column].length)));
  for (let excess = widths.reduce((sum, each) => sum + each + gap, -gap) - width; excess > 0; excess--) {
    const widest = Math.max(...widths.slice(0, textColumns));
    if (widest <= textWidthMin) break;
    widths[widths.indexOf(widest)]--;
  }
  return rows.map((row) => row.map((cell, column) => cut(cell, widths[column])));
}

function cut(text: string, width: number): string {
  return text.length <= width ? text : `${text.slice(0, width - 1).replace(/[\ud800-\udbff]$/, "")}~`;
}
