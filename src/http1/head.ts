/**
 * Parses and encodes the head of an HTTP/1.1 message (RFC 9112 sections 2-5): the start line, the header fields and an
 * empty line. No I/O happens here.
 */
import { asBuffer, copyBytes, emptyBytes } from "../base/bytes.ts";
import { headBytesMax } from "./limits.ts";

/** The remote end sent invalid or oversized HTTP/1.1. `status` is the status that a server responds with. */
export class HttpSyntaxError extends Error {
  override readonly name = "HttpSyntaxError";
  readonly status: number;
  constructor(message: string, status = 400) {
    super(message);
    this.status = status;
  }
}

/** Names are lowercase. The values of a repeated field are joined with `, `. */
export type Fields = ReadonlyMap<string, string>;

export interface RequestHead {
  readonly method: string;
  /** The request target as received: path and query, or an absolute URL. */
  readonly target: string;
  /** Minor version of HTTP/1. */
  readonly minor: number;
  readonly fields: Fields;
}

export interface ResponseHead {
  readonly status: number;
  /** Status code and reason phrase as received, such as `404 Not Found`. */
  readonly statusLine: string;
  readonly fields: Fields;
}

/** Buffers bytes until a message head is complete. Reusable for consecutive messages. */
export class HeadReader {
  #bytes: Uint8Array = emptyBytes;
  #lines: string[] = [];

  /**
   * Reads `chunk` from `position` on.
   *
   * @returns the offset of the body in `chunk`, or -1 if the head is incomplete.
   * @throws {HttpSyntaxError} if the head is too large.
   */
  push(chunk: Uint8Array, position: number): number {
    const before = this.#bytes.length;
    const view = chunk.subarray(position);
    this.#bytes = before === 0 ? copyBytes(view) : Buffer.concat([this.#bytes, view]);
    const end = endOfHead(asBuffer(this.#bytes), Math.max(0, before - 2));
    if ((end < 0 ? this.#bytes.length : end) > headBytesMax) throw new HttpSyntaxError("head too large", 431);
    if (end < 0) return -1;
    this.#lines = asBuffer(this.#bytes).toString("latin1", 0, end).split(/\r?\n/).slice(0, -2);
    this.#bytes = emptyBytes;
    return position + end - before;
  }

  /** The head that {@link push} completed. @throws {HttpSyntaxError} */
  request(): RequestHead {
    const match = /^([!#$%&'*+.^_`|~0-9A-Za-z-]+) (\S+) HTTP\/1\.(\d)$/.exec(this.#lines[0]);
    if (match === null) throw new HttpSyntaxError("malformed HTTP request");
    return { method: match[1], target: match[2], minor: Number(match[3]), fields: parseFields(this.#lines) };
  }

  /** The head that {@link push} completed. @throws {HttpSyntaxError} */
  response(): ResponseHead {
    const match = /^HTTP\/1\.\d ((\d{3})(?: .*)?)$/.exec(this.#lines[0]);
    if (match === null)
      throw new HttpSyntaxError(`malformed HTTP response ${JSON.stringify(this.#lines[0].slice(0, 64))}`);
    return { status: Number(match[2]), statusLine: match[1], fields: parseFields(this.#lines) };
  }
}

/**
 * The offset after the first empty line, or -1. Lines may end with CRLF or, as in hand-typed requests, a bare LF (RFC
 * 9112 section 2.2).
 *
 * @param from - where to start searching for the line end that precedes the empty line.
 */
function endOfHead(bytes: Buffer, from: number): number {
  const crlf = bytes.indexOf("\n\r\n", from);
  const bare = (crlf < 0 ? bytes : bytes.subarray(0, crlf + 1)).indexOf("\n\n", from);
  if (bare >= 0) return bare + 2;
  return crlf < 0 ? -1 : crlf + 3;
}

/** Trims spaces and tabs. A regular expression would take quadratic time on a long run of spaces. */
function trimWhitespace(text: string): string {
  let start = 0;
  let end = text.length;
  while (start < end && (text[start] === " " || text[start] === "\t")) start++;
  while (end > start && (text[end - 1] === " " || text[end - 1] === "\t")) end--;
  return text.slice(start, end);
}

function parseFields(lines: readonly string[]): Fields {
  const fields = new Map<string, string>();
  for (let index = 1; index < lines.length; index++) {
    const match = /^([!#$%&'*+.^_`|~0-9A-Za-z-]+):(.*)$/.exec(lines[index]);
    if (match === null) throw new HttpSyntaxError("malformed header field");
    const name = match[1].toLowerCase();
    const earlier = fields.get(name);
    const value = trimWhitespace(match[2]);
    fields.set(name, earlier === undefined ? value : `${earlier}, ${value}`);
  }
  return fields;
}

/** Encodes a start line and fields. The caller guarantees that they contain no line breaks. */
export function encodeHead(startLine: string, fields: Iterable<readonly [string, string]>): Buffer {
  let text = `${startLine}\r\n`;
  for (const [name, value] of fields) text += `${name}: ${value}\r\n`;
  return Buffer.from(`${text}\r\n`, "latin1");
}

const statusTexts: Readonly<Record<number, string>> = {
  200: "OK",
  204: "No Content",
  307: "Temporary Redirect",
  400: "Bad Request",
  403: "Forbidden",
  404: "Not Found",
  405: "Method Not Allowed",
  408: "Request Timeout",
  410: "Gone",
  412: "Precondition Failed",
  413: "Request Entity Too Large",
  431: "Request Header Fields Too Large",
  500: "Internal Server Error",
  501: "Not Implemented",
};

/** The reason phrase that Go's net/http uses; empty for statuses that are not used here. */
export function statusText(status: number): string {
  return statusTexts[status] ?? "";
}
