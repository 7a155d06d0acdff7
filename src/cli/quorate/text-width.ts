/** Measures, shortens and wraps text by terminal columns. */
import { displayWidth } from "../shared/text-table.ts";

/** Wide characters that etcdctl's tables count as narrow: emoji, and the ideographs outside the basic plane. */
const alsoWide =
  /[\p{Emoji_Presentation}\u{16fe0}-\u{1b2ff}\u{1f200}-\u{1f2ff}\u{20000}-\u{3fffd}\ua960-\ua97f\ufe10-\ufe19]/u;
/** Turns the preceding narrow symbol into an emoji. */
const emojiSelector = "\ufe0f";

/** A joined emoji sequence counts as the sum of its parts, which is how some terminals draw it. */
export function textWidth(text: string): number {
  if (/^[ -~]*$/.test(text)) return text.length;
  let width = 0;
  for (const character of text) {
    width += character === emojiSelector ? 1 : alsoWide.test(character) ? 2 : displayWidth(character);
  }
  return width;
}

/** The longest prefix that fits. */
function headOf(text: string, width: number): string {
  let [head, used] = ["", 0];
  for (const character of text) {
    if ((used += textWidth(character)) > width) break;
    head += character;
  }
  return head;
}

/** Replaces the end with `~` if the text does not fit. */
export function truncate(text: string, width: number): string {
  return textWidth(text) <= width ? text : `${headOf(text, width - 1)}~`;
}

/** Replaces the middle with `~` if the text does not fit, for names that differ at either end. */
export function truncateMiddle(text: string, width: number): string {
  if (textWidth(text) <= width) return text;
  const head = headOf(text, Math.floor((width - 1) / 2));
  const reversed = (part: string): string => Array.from(part).reverse().join("");
  const tail = reversed(headOf(reversed(text), width - 1 - textWidth(head)));
  return `${head}~${tail.replace(/^\p{M}+/u, "")}`;
}

/** Breaks at spaces, and inside a word only if it is wider than a line. */
export function wrap(text: string, width: number): string[] {
  const lines: string[] = [];
  let line = "";
  for (const [, space, word] of text.matchAll(/(\s*)(\S+)/g)) {
    const joined = line === "" ? word : line + space.replaceAll("\n", " ") + word;
    if (textWidth(joined) <= width) {
      line = joined;
      continue;
    }
    if (line !== "") lines.push(line);
    for (line = word; textWidth(line) > width;) {
      const head = headOf(line, width) || Array.from(line)[0];
      lines.push(head);
      line = line.slice(head.length);
    }
  }
  return line === "" && lines.length > 0 ? lines : [...lines, line];
}
