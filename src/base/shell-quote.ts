/** Quotes text as a single shell word. */
import { bytesOf } from "./escaped-bytes.ts";
import { printableText } from "./printable-text.ts";

/** For a command that the operator pastes. Control and invisible characters need the `$'...'` form. */
export function shellQuote(text: string): string {
  if (printableText(text) === text) return portableQuote(text);
  const octal = (part: string): string =>
    [...bytesOf(part)].map((byte) => `\\${byte.toString(8).padStart(3, "0")}`).join("");
  return `$'${text.replace(/(?! )[\p{C}\p{Z}'\\!]/gu, octal)}'`;
}

/** For a command that a program runs, in a shell that may lack `$'...'`. */
export function portableQuote(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
