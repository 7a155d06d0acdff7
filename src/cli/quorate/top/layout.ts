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
  return rows.flatMap((_, index) => {
    const text = textWidth(aligned[index]) <= width ? aligned[index] : names[index].join(" ".repeat(columnGap));
    const padding = indent - textWidth(text);
    if (padding >= columnGap) return [text + " ".repeat(padding) + figures[index]];
    return [...wrap(text, width), " ".repeat(indent) + figures[index]];
  });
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
  const shortened = rows.map((row) => row.map((cell, column) => truncateMiddle(cell, widths[column])));
  return alignedLines(shortened, textColumns);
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
