/** Splits a line of `txn` or of an interactive `watch` into words: `"..."` with Go's escapes, `'...'` verbatim. */
import { isOpeningQuote, oddCharacterHint } from "../../base/odd-characters.ts";
import { textOf } from "../../base/escaped-bytes.ts";
import { CommandFailure, ExitCode } from "../shared/failure.ts";
import { unquotePrefix } from "../shared/go-quote.ts";

const word = /"(?:[^"\\]|\\.)*"|'[^']*'|[^'"\s]\S*[^'"\s]?/g;

/**
 * @throws {CommandFailure} for an invalid escape in a double-quoted word, and for typographic quotes, which would
 * otherwise become part of a key or value.
 */
export function splitWords(line: string): string[] {
  return (line.match(word) ?? []).map((text) => {
    if (text.startsWith("'")) return text.slice(1, -1);
    if (isOpeningQuote(text[0])) {
      const hint = oddCharacterHint(text[0]);
      throw new CommandFailure(ExitCode.InvalidInput, `quotes that the shell does not recognize${hint}: ${line}`);
    }
    if (!text.startsWith('"')) return text;
    const literal = unquotePrefix(text);
    if (literal === undefined) throw new CommandFailure(ExitCode.InvalidInput, "invalid syntax");
    return textOf(literal.value);
  });
}
