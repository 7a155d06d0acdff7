/** Parses Go string literals, as used in transaction lines and double-quoted arguments. */

const escapes: Readonly<Record<string, number>> = {
  a: 7,
  b: 8,
  f: 12,
  n: 10,
  r: 13,
  t: 9,
  v: 11,
  "\\": 92,
  '"': 34,
};

/**
 * Reads a Go double-quoted or backquoted literal at the start of `text`.
 *
 * @returns its bytes and the number of characters consumed; undefined when there is no complete literal.
 */
export function unquotePrefix(text: string): { value: Uint8Array; length: number } | undefined {
  if (text.startsWith("`")) {
    const end = text.indexOf("`", 1);
    return end < 0 ? undefined : { value: Buffer.concat(Array.from(text.slice(1, end), bytesOfRune)), length: end + 1 };
  }
  if (!text.startsWith('"')) return undefined;
  const parts: Uint8Array[] = [];
  let index = 1;
  while (index < text.length) {
    const character = text[index];
    if (character === '"') return { value: Buffer.concat(parts), length: index + 1 };
    if (character === "\n") return undefined;
    if (character !== "\\") {
      const rune = String.fromCodePoint(text.codePointAt(index) ?? 0);
      parts.push(bytesOfRune(rune));
      index += rune.length;
      continue;
    }
    const escape = readEscape(text, index + 1);
    if (escape === undefined) return undefined;
    parts.push(escape.value);
    index = escape.next;
  }
  return undefined;
}

/** A byte that is not valid UTF-8 is represented as U+DC00 + byte (base/escaped-bytes.ts). */
function bytesOfRune(rune: string): Uint8Array {
  const code = rune.codePointAt(0) ?? 0;
  return code >= 0xdc80 && code <= 0xdcff ? Uint8Array.of(code - 0xdc00) : Buffer.from(rune, "utf8");
}

function readEscape(text: string, index: number): { value: Uint8Array; next: number } | undefined {
  const kind = text[index];
  const simple = Object.hasOwn(escapes, kind ?? "") ? escapes[kind] : undefined;
  if (simple !== undefined) return { value: Uint8Array.of(simple), next: index + 1 };
  const octal = /^[0-3][0-7]{2}/.exec(text.slice(index))?.[0];
  if (octal !== undefined) return { value: Uint8Array.of(Number.parseInt(octal, 8)), next: index + 3 };
  const width = { x: 2, u: 4, U: 8 }[kind];
  if (width === undefined) return undefined;
  const digits = text.slice(index + 1, index + 1 + width);
  if (digits.length !== width || !/^[0-9a-fA-F]+$/.test(digits)) return undefined;
  const code = Number.parseInt(digits, 16);
  const next = index + 1 + width;
  if (kind === "x") return { value: Uint8Array.of(code), next };
  if (code > 0x10_ffff || (code >= 0xd800 && code <= 0xdfff)) return undefined;
  return { value: Buffer.from(String.fromCodePoint(code), "utf8"), next };
}
