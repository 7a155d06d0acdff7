/**
 * Text files as people save them: UTF-8 and UTF-16 with or without a byte-order mark, with the line ends of Unix,
 * Windows and old Macs. Every reader of a file that users write decodes it here. Values that are data (what `put` reads)
 * stay bytes and never come here.
 */

/** The file is not text that can be read without guessing. The message says where and what to do. */
export class TextEncodingError extends Error {
  override readonly name = "TextEncodingError";
}

export type TextEncoding = "utf-8" | "utf-16le" | "utf-16be";

/**
 * What the first bytes say: a mark, or else the zero bytes that UTF-16 has beside every Latin character. A text in UTF-8
 * holds no zero byte.
 *
 * @returns the encoding, and the size of the mark.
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
 * The text of a file that a user wrote, without mark, every line ending in `\n`.
 *
 * @throws {TextEncodingError} for a file in a legacy code page, with the line of the first such character.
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
 * A variable without what its file left on it: Docker keeps the quotes around a value (`--env-file`), and a file with the line
 * ends of Windows the return behind it.
 */
export function variableText(value: string): string {
  const text = value.replace(/\r$/, "");
  return /^(["'])((?!\1).)*\1$/s.test(text) ? text.slice(1, -1) : text;
}

/** A PEM file, where nothing but the blocks matters: notes around them may be in any code page. */
export function pemText(bytes: Uint8Array): string {
  const { encoding, markBytes } = detectEncoding(bytes);
  return new TextDecoder(encoding).decode(bytes.subarray(markBytes)).replace(/\r\n?/g, "\n");
}

/**
 * The keys of a list of age recipients or identities, without comments. They may stand among other things, as in the columns
 * of a spreadsheet. A line without a key is given whole: whoever wants keys refuses it, rather than leave somebody out.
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

/** The decoder says only that there is one: it is where the readable part ends. */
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
