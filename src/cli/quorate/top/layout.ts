/** The two ways in which a table of `quorate top` is made to fit a width. */
import { alignedLines, columnGap, columnWidths, type Rows } from "../columns.ts";
import { textWidth, truncateMiddle, wrap } from "../text-width.ts";

export interface Table {
  /** The first row is the header. */
  readonly rows: Rows;
  /** How many columns, from the left, hold text. */
  readonly textColumns: number;
  /** The headers of the columns that may be omitted, least important first. */
  readonly optional: readonly string[];
  /** A form with fewer columns, for a screen that is too narrow for this one. */
  readonly compact?: Table;
}

/** Columns are omitted before a name is shortened to less than this. */
const nameWidthWanted = 18;
const nameWidthMin = 3;

/** For a report: names are never shortened. If they do not fit, they get their own lines above the figures. */
export function wrappedLines(table: Table, width: number): string[] {
  if (totalWidth(columnWidths(table.rows)) <= width) return alignedLines(table.rows, table.textColumns);
  const figuresWidth = ({ rows, textColumns }: Table): number => totalWidth(columnWidths(rows).slice(textColumns));
  const optional = table.optional.filter((header) => table.rows[0].indexOf(header) >= table.textColumns);
  const narrowed = omitUntil({ ...table, optional }, (each) => figuresWidth(each) <= width);
  const { rows, textColumns } = narrowed;
  const names = rows.map((row) => row.slice(0, textColumns));
  const aligned = alignedLines(names, textColumns);
  const figures = alignedLines(
    rows.map((row) => row.slice(textColumns)),
    0,
  );
  const indent = Math.max(width - figuresWidth(narrowed), 0);
  const isAligned = aligned.every((line) => textWidth(line) <= width);
  return rows.flatMap((_, index) => {
    const lines = isAligned ? [aligned[index]] : packedLines(names[index], width);
    const last = lines[lines.length - 1];
    const padding = indent - textWidth(last);
    if (padding >= columnGap) return [...lines.slice(0, -1), last + " ".repeat(padding) + figures[index]];
    return [...lines, " ".repeat(indent) + figures[index]];
  });
}

/** As many cells on a line as fit. The following lines are indented, so that the start of a row stands out. */
function packedLines(cells: readonly string[], width: number): string[] {
  const gap = " ".repeat(columnGap);
  const lines: string[] = [];
  for (const cell of cells.filter((each) => each !== "")) {
    const joined = `${lines.at(-1)}${gap}${cell}`;
    if (lines.length > 0 && textWidth(joined) <= width) lines[lines.length - 1] = joined;
    else for (const part of wrap(cell, width - columnGap)) lines.push(lines.length === 0 ? part : gap + part);
  }
  return lines.length === 0 ? [""] : lines;
}

/** For a screen: one line for each row, with fewer columns and shortened names. */
export function singleLines(table: Table, width: number): string[] {
  const fits = ({ rows, textColumns }: Table): boolean =>
    totalWidth(columnWidths(rows).map((each, at) => (at < textColumns ? Math.min(each, nameWidthWanted) : each))) <=
    width;
  const { rows, textColumns } = omitUntil(fits(table) ? table : (table.compact ?? table), fits);
  const widths = columnWidths(rows);
  for (let excess = totalWidth(widths) - width; excess > 0; excess--) {
    const widest = Math.max(...widths.slice(0, textColumns));
    if (widest <= nameWidthMin) break;
    widths[widths.indexOf(widest)]--;
  }
  const shortened = rows.map((row) => row.map((cell, column) => shorten(cell, widths[column])));
  return alignedLines(shortened, textColumns);
}

/** A client loses its user agent first, because its address identifies it better. */
function shorten(cell: string, width: number): string {
  if (textWidth(cell) <= width) return cell;
  return truncateMiddle(cell.replace(/(?<=[.:][\da-f]*) \(.*\)$/, ""), width);
}

function omitUntil(table: Table, fits: (table: Table) => boolean): Table {
  if (fits(table) || table.optional.length === 0) return table;
  const [header, ...optional] = table.optional;
  const omitted = table.rows[0].indexOf(header);
  const rows = table.rows.map((row) => row.filter((_, column) => column !== omitted));
  return omitUntil({ rows, optional, textColumns: table.textColumns - (omitted < table.textColumns ? 1 : 0) }, fits);
}

function totalWidth(widths: readonly number[]): number {
  return widths.reduce((sum, each) => sum + each + columnGap, -columnGap);
}
