/** Line differences between two versions of a value, as view.ts shows them. */
import { createHash } from "node:crypto";
import { structuredPatch } from "diff";
import { equalBytes } from "../../base/bytes.ts";
import { decodeValue } from "./decode.ts";
import { type StoredValue, type ViewOptions, viewValue } from "./view.ts";

export interface DiffLine {
  readonly type: "context" | "added" | "removed";
  readonly text: string;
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
  const decoded = other === undefined ? undefined : decodeValue(other.value);
  const counterpart = decoded && { object: "object" in decoded ? decoded.object : undefined, suffix };
  const view = viewValue({ ...side, modRevision: 0n }, options, counterpart);
  if (view.format !== "encrypted") return view.text;
  return `${view.label}, SHA-256 of the ciphertext ${createHash("sha256").update(side.value).digest("hex").slice(0, 12)}`;
}

export function diffText(before: string, after: string): DiffHunk[] {
  const [oldLines, newLines] = [linesOf(before), linesOf(after)];
  const [oldText, newText] = [oldLines, newLines].map((lines) => lines.map((line) => `${line}\n`).join(""));
  const options = { context: contextLines, maxEditLength: changedLinesMax };
  const patch = structuredPatch("", "", oldText, newText, undefined, undefined, options);
  if (patch === undefined) {
    const lines = [
      ...oldLines.map((text): DiffLine => ({ type: "removed", text })),
      ...newLines.map((text): DiffLine => ({ type: "added", text })),
    ];
    return [{ oldStart: 1, oldLines: oldLines.length, newStart: 1, newLines: newLines.length, lines }];
  }
  return patch.hunks.map((hunk) => ({
    ...hunk,
    lines: hunk.lines.map((line) => ({
      type: line[0] === "+" ? "added" : line[0] === "-" ? "removed" : "context",
      text: line.slice(1),
    })),
  }));
}

function linesOf(text: string): string[] {
  return text === "" ? [] : text.replace(/\n$/, "").split("\n");
}

/** The unified format, without file names. Not escaped. */
export function formatDiff(hunks: readonly DiffHunk[]): string {
  const span = (start: number, count: number): string => `${count === 0 ? start - 1 : start},${count}`;
  return hunks
    .flatMap(({ oldStart, oldLines, newStart, newLines, lines }) => [
      `@@ -${span(oldStart, oldLines)} +${span(newStart, newLines)} @@\n`,
      ...lines.map(({ type, text }) => `${signs[type]}${text}\n`),
    ])
    .join("");
}
