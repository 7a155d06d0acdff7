/** Plain text tables. */

/**
 * @param rows - the first is the header. A header alone gives "".
 * @param textColumns - how many columns, from the left, are aligned left; the others are numbers.
 */
export function columns(rows: readonly (readonly string[])[], textColumns = 1): string {
  if (rows.length <= 1) return "";
  const widths = rows[0].map((_, column) => Math.max(...rows.map((row) => row[column].length)));
  const pad = (cell: string, column: number): string =>
    column < textColumns ? cell.padEnd(widths[column]) : cell.padStart(widths[column]);
  return rows.map((row) => `${row.map(pad).join("  ").trimEnd()}\n`).join("");
}
