/**
 * Makes a name or message from a client or another member safe to show within one line, with nothing invisible in it. For a
 * document, which keeps its lines and must still parse, use terminal-text.ts.
 */
import { quote } from "./quote.ts";

const unprintable = /[^\p{L}\p{M}\p{N}\p{P}\p{S} ]/gu;

/** Escapes control, format and invisible characters as Go's `%q` does. Idempotent. */
export function printableText(text: string): string {
  return text.replace(unprintable, (character) => quote(character).slice(1, -1));
}
