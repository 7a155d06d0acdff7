/**
 * Makes untrusted text of several lines, such as JSON, YAML or a report, safe for a terminal. For a name that must stay on one
 * line and be distinguishable from a similar one, use printable-text.ts.
 */

/** Control characters except tab and line feed, bidirectional controls, line separators, the byte-order mark, lone surrogates. */
const unsafe = /(?![\t\n])[\p{Cc}\p{Bidi_Control}\p{Surrogate}\u2028\u2029\ufeff]/gu;

/** Replaces each character that a terminal would interpret with `\uXXXX`, which is also its JSON and YAML escape. */
export function terminalText(text: string): string {
  return text.replace(unsafe, (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`);
}
