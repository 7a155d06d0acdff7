/** Fits a load report into a terminal of a given size. */
import type { LoadReport } from "../../../tools/diagnosis/types.ts";
import { truncate, wrap } from "../text-width.ts";
import { singleLines, type Table } from "./layout.ts";
import { headline, type Selection, tablesOf } from "./text.ts";

export interface ScreenSize {
  readonly columns: number;
  readonly rows: number;
}

/** @param footer - the last line. @returns at most `size.rows` lines of at most `size.columns` columns. */
export function screenLines(report: LoadReport, selection: Selection, footer: string, size: ScreenSize): string[] {
  const tables = tablesOf(report, selection);
  const head = [headline(report), ...report.limitations].flatMap((line) => wrap(line, size.columns));
  const heights = allocateRows(
    tables.map(({ rows }) => rows.length + 1),
    size.rows - head.length - 2,
  );
  const body = tables.flatMap((table, index) => {
    const firstRows = (each: Table): Table => ({ ...each, rows: each.rows.slice(0, heights[index] - 1) });
    const visible = { ...firstRows(table), ...(table.compact && { compact: firstRows(table.compact) }) };
    // A blank line, the header and at least one row.
    return heights[index] < 3 ? [] : ["", ...singleLines(visible, size.columns)];
  });
  const lines = [...head, ...(tables.length === 0 ? ["", "Nothing to show."] : body)].slice(
    0,
    Math.max(size.rows - 2, 1),
  );
  return [...lines, "", footer].slice(0, size.rows).map((line) => truncate(line, size.columns));
}

/** Divides `total` rows evenly among the tables, and gives the rows that a short table does not need to the others. */
function allocateRows(wanted: readonly number[], total: number): number[] {
  const given = [...wanted];
  while (given.reduce((sum, each) => sum + each, 0) > Math.max(total, 0))
    given[given.lastIndexOf(Math.max(...given))]--;
  return given;
}
