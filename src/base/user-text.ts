/**
 * Decodes user-written text files: UTF-8, or UTF-16 with a byte-order mark, with LF, CRLF or CR line endings. Every reader of
 * such a file uses this module. Data, such as the value of `put`, stays bytes and is not decoded.
 */
import { getBOMEncoding } from "@exodus/bytes/encoding-lite.js";

/** The encoding of a text that begins with these bytes. */
export function encodingOf(start: Uint8Array): "utf-8" | "utf-16le" | "utf-16be" {
  return getBOMEncoding(start) ?? "utf-8";
}

/**
 * Removes the byte-order mark and normalizes line endings to `\n`.
 *
 * @param name - of the file, for the error.
 * @param comments - a global pattern for the parts that may be in any code page.
 * @throws {Error} for any other encoding.
 */
export function decodeUserText(bytes: Uint8Array, name: string, comments?: RegExp): string {
  try {
    const text = decode(bytes, comments === undefined);
    const isGarbled = comments !== undefined && text.replace(comments, "").includes("\ufffd");
    // UTF-16 without a mark, and UTF-32, are decoded without an error, but with NUL characters.
    if (!isGarbled && !text.includes("\0")) return text;
  } catch {
    // The decoder's error names neither the file nor a remedy.
  }
  throw new Error(`${name} is not UTF-8 text: save it as UTF-8`);
}

/**
 * Cleans the value of an environment variable that came from a file: Docker's `--env-file` keeps enclosing quotes, and
 * CRLF line endings leave a trailing carriage return.
 */
export function variableText(value: string): string {
  const text = value.replace(/\r$/, "");
  return /^(["'])((?!\1).)*\1$/s.test(text) ? text.slice(1, -1) : text;
}

/** Decodes a PEM file leniently, because comments around the blocks may be in any code page. */
export function pemText(bytes: Uint8Array): string {
  return decode(bytes, false);
}

/**
 * Extracts age recipients or identities from a list, skipping comments. Keys may be surrounded by other text, such as
 * spreadsheet columns. A line without a key is returned whole, so that the caller rejects it instead of omitting a
 * recipient.
 */
export function keysOfLines(text: string): string[] {
  return text
    .split("\n")
    .filter((line) => !/^[\s\u200b]*#/u.test(line))
    .flatMap((line) => {
      const keys = line.match(/(?<![\p{L}\p{N}-])(age1|AGE-)[\p{L}\p{N}-]+/gu);
      return keys ?? line.replace(/^[^\p{L}\p{N}]+|[^\p{L}\p{N}]+$/gu, "");
    })
    .filter((word) => word !== "");
}

function decode(bytes: Uint8Array, fatal: boolean): string {
  return new TextDecoder(encodingOf(bytes), { fatal }).decode(bytes).replace(/\r\n?/g, "\n");
}
