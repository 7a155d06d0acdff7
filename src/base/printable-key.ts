/**
 * Formats keys for log lines, tables and labels. A key of printable ASCII is unchanged. Any other key is quoted like
 * Go's `%q`, which neutralizes control characters and exposes lookalikes.
 */
import { asBuffer } from "./bytes.ts";
import { quoteBytes } from "./quote.ts";

const charactersMax = 100;
const trailingHighSurrogate = /[\ud800-\udbff]$/;
const plain = /^[\x21\x23-\x5b\x5d-\x7e]+$/;

/** @returns at most `max` characters and an ellipsis; always valid Unicode. */
export function printableKey(key: Uint8Array, max: number = charactersMax): string {
  const head = key.subarray(0, max);
  const latin1 = asBuffer(head).toString("latin1");
  const text = plain.test(latin1) ? latin1 : quoteBytes(head);
  const isTruncated = key.length > max || text.length > max;
  return isTruncated ? `${text.slice(0, max).replace(trailingHighSurrogate, "")}...` : text;
}
