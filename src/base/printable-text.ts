/** Text from a client or another member, made safe for a terminal. */
import { quote } from "./quote.ts";

const unprintable = /[^\p{L}\p{M}\p{N}\p{P}\p{S} ]/gu;

/** Escapes control, format and invisible characters as Go's `%q` does. Idempotent. */
export function printableText(text: string): string {
  return text.replace(unprintable, (character) => quote(character).slice(1, -1));
}
