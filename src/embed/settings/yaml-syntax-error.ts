/** Explains YAML syntax errors in plain terms, and tolerates input that Go's parser accepts but the library rejects. */
import type { LineCounter, YAMLParseError } from "yaml";
import { oddCharacterHint } from "../../base/odd-characters.ts";

/** Invalid YAML. `line` starts at 1. */
export class YamlSyntaxError extends Error {
  override readonly name = "YamlSyntaxError";
  readonly line: number;
  constructor(line: number, reason: string, options?: ErrorOptions) {
    super(reason, options);
    this.line = line;
  }
}

// oxlint-disable-next-line no-control-regex -- this check is for control characters
const control = /[\u0000-\u0008\u000b\u000c\u000e-\u001f\u007f-\u0084\u0086-\u009f]/;

/** @throws {YamlSyntaxError} */
export function rejectControlCharacters(text: string): void {
  const at = text.search(control);
  if (at < 0) return;
  const code = text.charCodeAt(at).toString(16).toUpperCase().padStart(4, "0");
  const line = text.slice(0, at).split("\n").length;
  throw new YamlSyntaxError(line, `control characters are not allowed (found U+${code})`);
}

/**
 * Whether a parser error can be ignored: yaml-tree.ts resolves tags itself, a leading `@` or `%` is reserved but
 * unambiguous, and Go's parser needs no space between a quoted string and a comment.
 */
export function isHarmless({ code, pos }: YAMLParseError, text: string): boolean {
  const character = text[pos[0]] ?? "";
  return (
    code === "TAG_RESOLVE_FAILED" ||
    (code === "BAD_SCALAR_START" && /[@%]/.test(character)) ||
    (code === "MISSING_CHAR" && character === "#")
  );
}

const openQuote = /^Missing closing (["'])/;
const openBracket = /^Flow .* must be sufficiently indented and end with a (.)/;

/** For an unclosed quote or bracket, the offset of the unindented line on which it may continue. */
export function continuedLineAt({ message, pos }: YAMLParseError, text: string): number | undefined {
  if (!openQuote.test(message) && !openBracket.test(message)) return undefined;
  const start = text[pos[0]] === "\n" ? pos[0] + 1 : text.lastIndexOf("\n", pos[0] - 1) + 1;
  return start > 0 && start < text.length ? start : undefined;
}

export function syntaxErrorOf(failure: YAMLParseError, text: string, lines: LineCounter): YamlSyntaxError {
  const { at, reason } = explain(failure, text);
  const { line } = lines.linePos(at);
  const hint = oddCharacterHint(text.split("\n")[line - 1] ?? "");
  return new YamlSyntaxError(line, `${reason}${hint}`, { cause: failure });
}

/** Replaces the library's messages that require knowledge of the YAML grammar. */
const reasons: Partial<Record<string, string>> = {
  BAD_SCALAR_START: "a value begins with a character that is reserved in YAML: put the value in quotes",
  TAB_AS_INDENT: "a tab cannot indent a line: use spaces",
  BLOCK_AS_IMPLICIT_KEY: "a colon within the value: put the value in quotes, or indent the next line as this one",
  MISSING_CHAR: "a key without a colon and a space after it, or a quote or bracket that is not closed",
  MULTILINE_IMPLICIT_KEY: "a key without a colon and a space after it",
  BAD_INDENT: "the line is not aligned with the other lines of its block: indent it as they are",
};

function explain({ code, message, pos: [at] }: YAMLParseError, text: string): { at: number; reason: string } {
  const quote = openQuote.exec(message)?.[1];
  if (quote !== undefined) {
    return { at: Math.max(0, text.lastIndexOf(quote, at - 1)), reason: "the quote that begins here is not closed" };
  }
  const bracket = openBracket.exec(message)?.[1];
  if (bracket !== undefined) return { at, reason: `a bracket is open here, and no ${bracket} closes it` };
  if (code === "UNEXPECTED_TOKEN") {
    const isLineStart = text.slice(text.lastIndexOf("\n", at - 1) + 1, at).trim() === "";
    const reason = isLineStart
      ? "the line is indented less than the lines above it: keys of one section must be aligned"
      : "unexpected text after the value: put the whole value in quotes, or # before a comment";
    return { at, reason };
  }
  return { at, reason: reasons[code] ?? message };
}
