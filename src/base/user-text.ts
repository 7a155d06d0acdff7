/**
 * Decodes user-written text files: UTF-8 or UTF-16, with or without a byte-order mark (BOM), with LF, CRLF or CR line
 * endings. Every reader of such a file uses this module. Data, such as the value of `put`, stays bytes and is not
 * decoded.
 */

/** The file cannot be decoded without guessing its encoding. The message gives the location and a remedy. */
export class TextEncodingError extends Error {
  override readonly name = "TextEncodingError";
}

export type TextEncoding = "utf-8" | "utf-16le" | "utf-16be";

/**
 * Detects the encoding from the BOM, or else from the zero byte that UTF-16 has in every Latin character. UTF-8 text
 * contains no zero bytes.
 *
 * @returns the encoding and the size of the BOM.
 */
export function detectEncoding(start: Uint8Array): { readonly encoding: TextEncoding; readonly markBytes: number } {
  const [first, second] = start;
  if (first === 0xef && second === 0xbb && start[2] === 0xbf) return { encoding: "utf-8", markBytes: 3 };
  if (first === 0xff && second === 0xfe) return { encoding: "utf-16le", markBytes: 2 };
  if (first === 0xfe && second === 0xff) return { encoding: "utf-16be", markBytes: 2 };
  if (start.length > 1 && first === 0 && second !== 0) return { encoding: "utf-16be", markBytes: 0 };
  if (start.length > 1 && first !== 0 && second === 0) return { encoding: "utf-16le", markBytes: 0 };
  return { encoding: "utf-8", markBytes: 0 };
}

/**
 * Decodes a user-written file, removes the BOM and normalizes line endings to `\n`.
 *
 * @throws {TextEncodingError} for a file in a legacy code page, with the line of the first invalid byte.
 */
export function decodeUserText(bytes: Uint8Array): string {
  const { encoding, markBytes } = detectEncoding(bytes);
  const body = bytes.subarray(markBytes);
  let text: string;
  try {
    text = new TextDecoder(encoding, { fatal: true, ignoreBOM: true }).decode(body);
  } catch (cause) {
    throw new TextEncodingError(describeFailure(encoding, body), { cause });
  }
  return text.replace(/\r\n?/g, "\n");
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
  const { encoding, markBytes } = detectEncoding(bytes);
  return new TextDecoder(encoding).decode(bytes.subarray(markBytes)).replace(/\r\n?/g, "\n");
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

function describeFailure(encoding: TextEncoding, body: Uint8Array): string {
  if (encoding !== "utf-8") return "the file is truncated or corrupt: it begins as UTF-16 but is not valid UTF-16";
  const { line, byte } = firstBadByte(body);
  const hex = byte.toString(16).toUpperCase().padStart(2, "0");
  return `line ${line} is not UTF-8 (byte 0x${hex}): the file is in another encoding, such as Windows-1252 or Latin-1; save it as UTF-8`;
}

/** Locates the first invalid byte line by line, because TextDecoder reports no position. */
function firstBadByte(body: Uint8Array): { line: number; byte: number } {
  let line = 1;
  let start = 0;
  const isReadable = (end: number): boolean => {
    try {
      new TextDecoder("utf-8", { fatal: true }).decode(body.subarray(start, end));
      return true;
    } catch {
      return false;
    }
  };
  for (let index = 0; index <= body.length; index++) {
    const isEnd = index === body.length || body[index] === 0x0a || body[index] === 0x0d;
    if (!isEnd) continue;
    if (!isReadable(index)) return { line, byte: body.subarray(start, index).find((each) => each >= 0x80) ?? 0 };
    if (body[index] === 0x0d && body[index + 1] === 0x0a) index++;
    start = index + 1;
    line++;
  }
  return { line, byte: 0 };
}
