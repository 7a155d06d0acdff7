/** Quotes bytes like Go's `%q`: a double-quoted string with escapes, from which every byte can be recovered. */

const escapes = new Map<number, string>([
  [0x07, "\\a"],
  [0x08, "\\b"],
  [0x0c, "\\f"],
  [0x0a, "\\n"],
  [0x0d, "\\r"],
  [0x09, "\\t"],
  [0x0b, "\\v"],
  [0x5c, "\\\\"],
  [0x22, '\\"'],
]);

/** The characters that Go does not escape: letters, marks, numbers, punctuation, symbols and U+0020. */
const printable = /^[\p{L}\p{M}\p{N}\p{P}\p{S} ]$/u;

/** Like Go's `%q` for a string. */
export function quote(text: string): string {
  return quoteBytes(new TextEncoder().encode(text));
}

/** The quoted form of each byte that is not part of a longer UTF-8 sequence. */
const singleBytes = Array.from({ length: 256 }, (_, byte) => {
  const isPlain = byte >= 0x20 && byte < 0x7f;
  return escapes.get(byte) ?? (isPlain ? String.fromCharCode(byte) : `\\x${hexDigits(byte, 2)}`);
});

export function quoteBytes(bytes: Uint8Array): string {
  // No escape is longer than four times its bytes.
  const text = Buffer.allocUnsafe(4 * bytes.length);
  let end = 0;
  for (let position = 0; position < bytes.length;) {
    const length = sequenceLength(bytes, position);
    if (length > 1) {
      end += text.write(quoteCharacter(decoder.decode(bytes.subarray(position, position + length))), end);
      position += length;
    } else {
      const quoted = singleBytes[bytes[position++]];
      for (let index = 0; index < quoted.length; index++) text[end++] = quoted.charCodeAt(index);
    }
  }
  return `"${text.toString("utf8", 0, end)}"`;
}

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

function quoteCharacter(character: string): string {
  const code = character.codePointAt(0) ?? 0;
  if (printable.test(character)) return character;
  return code < 0x1_0000 ? `\\u${hexDigits(code, 4)}` : `\\U${hexDigits(code, 8)}`;
}

function hexDigits(value: number, count: number): string {
  return value.toString(16).padStart(count, "0");
}

/** The length of the UTF-8 sequence at `position`; 0 if it is stray, truncated, overlong, a surrogate or out of range. */
export function sequenceLength(bytes: Uint8Array, position: number): number {
  const first = bytes[position];
  if (first < 0x80) return 1;
  if (first < 0xc2 || first > 0xf4) return 0;
  const length = first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
  if (position + length > bytes.length) return 0;
  const second = bytes[position + 1];
  const low = first === 0xe0 ? 0xa0 : first === 0xf0 ? 0x90 : 0x80;
  const high = first === 0xed ? 0x9f : first === 0xf4 ? 0x8f : 0xbf;
  if (second < low || second > high) return 0;
  for (let i = 2; i < length; i++) if ((bytes[position + i] & 0xc0) !== 0x80) return 0;
  return length;
}
