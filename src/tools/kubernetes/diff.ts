/** Line differences between two versions of a value, as view.ts shows them. */
import { createHash } from "node:crypto";
import { structuredPatch, type StructuredPatchHunk } from "diff";
import { equalBytes } from "../../base/bytes.ts";
import { decodeStored } from "./decode.ts";
import { dumpBytesMax, type StoredValue, type ViewOptions, viewValue } from "./view.ts";

export interface DiffLine {
  readonly type: "context" | "added" | "removed";
  readonly text: string;
  /** Set on the last line of a text without a final line feed, if the other text has one. */
  readonly lacksNewline?: true;
}

/** Line numbers start at 1. */
export interface DiffHunk {
  readonly oldStart: number;
  readonly oldLines: number;
  readonly newStart: number;
  readonly newLines: number;
  readonly lines: readonly DiffLine[];
}

/** The search takes time quadratic in the number of changed lines. Beyond this, the whole text is shown as replaced. */
const changedLinesMax = 1000;
const contextLines = 3;
const signs = { context: " ", added: "+", removed: "-" } as const;
const noNewline = "\\ No newline at end of value";

/** An undefined side means that the key was absent. `resourceVersion`, which always differs, is left out. */
export function diffValues(
  before: StoredValue | undefined,
  after: StoredValue | undefined,
  options: ViewOptions = {},
): DiffHunk[] {
  if (before !== undefined && after !== undefined && equalBytes(before.value, after.value)) return [];
  return diffText(sideText(before, after, "before", options), sideText(after, before, "after", options));
}

function sideText(
  side: StoredValue | undefined,
  other: StoredValue | undefined,
  suffix: string,
  options: ViewOptions,
): string {
  if (side === undefined) return "";
  const decoded = other === undefined ? undefined : decodeStored(other, options.decryptor);
  const counterpart = decoded && { object: "object" in decoded ? decoded.object : undefined, suffix };
  const view = viewValue({ ...side, modRevision: 0n }, options, counterpart);
  const digest = (): string => createHash("sha256").update(side.value).digest("hex").slice(0, 12);
  if (view.format === "encrypted") return `${view.label}, SHA-256 of the ciphertext ${digest()}\n`;
  if (view.isMasked) return view.text.replace(/\n?$/, "\n");
  const isCut = view.format === "binary" && view.size > dumpBytesMax;
  return isCut ? `${view.text}SHA-256 of the whole value ${digest()}\n` : view.text;
}

export function diffText(before: string, after: string): DiffHunk[] {
  // Many values have no final line feed, so its absence is marked only where the sides differ in it.
  const marksEnd = before !== "" && after !== "" && before.endsWith("\n") !== after.endsWith("\n");
  const [oldText, newText] = [before, after].map((text) =>
    marksEnd || text === "" || text.endsWith("\n") ? text : `${text}\n`,
  );
  const options = { context: contextLines, maxEditLength: changedLinesMax };
  const patch = structuredPatch("", "", oldText, newText, undefined, undefined, options);
  return (patch?.hunks ?? [replacement(oldText, newText)]).map(({ lines, ...position }) => ({
    ...position,
    lines: lines.flatMap((line, at): DiffLine[] => {
      if (line[0] === "\\") return [];
      const type = line[0] === "+" ? "added" : line[0] === "-" ? "removed" : "context";
      return [{ type, text: line.slice(1), ...(lines.at(at + 1)?.[0] === "\\" && { lacksNewline: true }) }];
    }),
  }));
}

function replacement(before: string, after: string): StructuredPatchHunk {
  const [oldLines, newLines] = [before, after].map((text) => (text === "" ? [] : text.replace(/\n$/, "").split("\n")));
  const end = (text: string): string[] => (text === "" || text.endsWith("\n") ? [] : [noNewline]);
  const lines = [
    ...oldLines.map((line) => `-${line}`),
    ...end(before),
    ...newLines.map((line) => `+${line}`),
    ...end(after),
  ];
  return { oldStart: 1, oldLines: oldLines.length, newStart: 1, newLines: newLines.length, lines };
}

/** The unified format, without file names. Not escaped. */
export function formatDiff(hunks: readonly DiffHunk[]): string {
  const span = (start: number, count: number): string => `${count === 0 ? start - 1 : start},${count}`;
  return hunks
    .flatMap(({ oldStart, oldLines, newStart, newLines, lines }) => [
      `@@ -${span(oldStart, oldLines)} +${span(newStart, newLines)} @@\n`,
      ...lines.map(({ type, text, lacksNewline }) => `${signs[type]}${text}\n${lacksNewline ? `${noNewline}\n` : ""}`),
    ])
    .join("");
}
