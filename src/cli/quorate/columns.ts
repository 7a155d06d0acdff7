/** Plain text tables. */
import { textWidth } from "./text-width.ts";

export type Rows = readonly (readonly string[])[];

export const columnGap = 2;

/**
 * @param rows - the first is the header. A header alone gives "".
 * @param textColumns - how many columns, from the left, are aligned left; the others are numbers.
 */
export function columns(rows: Rows, textColumns = 1): string {
  if (rows.length <= 1) return "";
  return `${alignedLines(rows, textColumns).join("\n")}\n`;
}

/** One line for each row. */
export function alignedLines(rows: Rows, textColumns: number): string[] {
  const widths = columnWidths(rows);
  const pad = (cell: string, column: number): string => {
    const padding = " ".repeat(widths[column] - textWidth(cell));
    return column < textColumns ? cell + padding : padding + cell;
  };
  return rows.map((row) => row.map(pad).join(" ".repeat(columnGap)).trimEnd());
}

export function columnWidths(rows: Rows): number[] {
  return rows[0].map((_, column) => Math.max(...rows.map((row) => textWidth(row[column]))));
}
