/** Distinguishes text from binary data. */
import { isUtf8 } from "node:buffer";
import { asBuffer } from "../../base/bytes.ts";

/** @param prefix - one character for each byte. */
export function startsWith(bytes: Uint8Array, prefix: string): boolean {
  return asBuffer(bytes).toString("latin1", 0, prefix.length) === prefix;
}

/** The bytes as a string, if they are UTF-8 without control characters other than white space and escape. */
export function plainText(bytes: Uint8Array): string | undefined {
  const isControl = (byte: number): boolean => byte < 0x20 && ![0x09, 0x0a, 0x0d, 0x1b].includes(byte);
  return isUtf8(bytes) && !bytes.some(isControl) ? asBuffer(bytes).toString("utf8") : undefined;
}
