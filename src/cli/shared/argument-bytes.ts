/**
 * On Linux, arguments are bytes and may hold keys that are not UTF-8, but Node.js decodes them and replaces invalid
 * bytes with U+FFFD. In that case the original bytes are read from /proc. Each invalid byte is then represented as the
 * lone surrogate U+DC00 + byte, which {@link bytesOf} converts back.
 */
import { readFileSync } from "node:fs";
import { sequenceLength } from "../../base/quote.ts";

const escapeBase = 0xdc00;

/** The arguments after the script name. */
export function processArguments(): string[] {
  const decoded = process.argv.slice(2);
  if (!decoded.some((argument) => argument.includes("\ufffd"))) return decoded;
  try {
    const raw = readFileSync("/proc/self/cmdline");
    const parts: string[] = [];
    for (let start = 0; start < raw.length;) {
      const end = raw.indexOf(0, start);
      const stop = end < 0 ? raw.length : end;
      parts.push(textOf(raw.subarray(start, stop)));
      start = stop + 1;
    }
    // Node.js's own flags come first; the program's arguments are last.
    return parts.length >= decoded.length ? parts.slice(parts.length - decoded.length) : decoded;
  } catch {
    return decoded; // without /proc, the original bytes are lost
  }
}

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

/** The original bytes of an argument. */
export function bytesOf(text: string): Uint8Array {
  if (!/\p{Surrogate}/u.test(text)) return Buffer.from(text, "utf8");
  const parts: Uint8Array[] = [];
  for (const character of text) {
    const code = character.codePointAt(0) ?? 0;
    const isByte = code >= escapeBase + 0x80 && code <= escapeBase + 0xff;
    parts.push(isByte ? Uint8Array.of(code - escapeBase) : Buffer.from(character, "utf8"));
  }
  return Buffer.concat(parts);
}
