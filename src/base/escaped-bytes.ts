/** Arbitrary bytes as a string: UTF-8, in which each invalid byte is the lone surrogate U+DC00 + byte. */
import { sequenceLength } from "./quote.ts";

const escapeBase = 0xdc00;

/** Decodes bytes losslessly; the inverse of {@link bytesOf}. */
export function textOf(bytes: Uint8Array): string {
  let text = "";
  for (let index = 0; index < bytes.length;) {
    const size = sequenceLength(bytes, index);
    if (size === 0) text += String.fromCharCode(escapeBase + bytes[index++]);
    else {
      text += Buffer.from(bytes.buffer, bytes.byteOffset + index, size).toString("utf8");
      index += size;
    }
  }
  return text;
}

/** Any other lone surrogate becomes U+FFFD. */
export function bytesOf(text: string): Uint8Array<ArrayBuffer> {
  if (!/\p{Surrogate}/u.test(text)) return Buffer.from(text, "utf8");
  const parts: Uint8Array[] = [];
  for (const character of text) {
    const code = character.codePointAt(0) ?? 0;
    const isByte = code >= escapeBase + 0x80 && code <= escapeBase + 0xff;
    parts.push(isByte ? Uint8Array.of(code - escapeBase) : Buffer.from(character, "utf8"));
  }
  return Buffer.concat(parts);
}
