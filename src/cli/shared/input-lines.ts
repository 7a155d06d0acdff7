/**
 * Reads standard input line by line, from a terminal or a file. The text may be UTF-8, or UTF-16 with a
 * byte-order mark. Keys and values may be binary, so invalid bytes in UTF-8 input are preserved (base/escaped-bytes.ts).
 */
import { encodingOf } from "../../base/user-text.ts";
import { textOf } from "../../base/escaped-bytes.ts";

/** A line without its newline; `complete` is false for a last line that has no newline. */
export interface InputLine {
  readonly text: string;
  readonly complete: boolean;
}

/** A longer line is an error, which bounds memory. */
const lineBytesMax = 64 * 1024 * 1024;

/** The longest byte-order mark. */
const utf8Mark = Buffer.from("\ufeff");

const newline = 0x0a;

export async function* inputLines(chunks: AsyncIterable<Uint8Array>): AsyncIterableIterator<InputLine> {
  let reader: LineReader | undefined;
  let start = Buffer.alloc(0);
  for await (const chunk of chunks) {
    if (reader !== undefined) {
      yield* reader.push(chunk);
      continue;
    }
    start = Buffer.concat([start, chunk]);
    if (start.length < utf8Mark.length && !start.includes(newline)) continue;
    reader = createReader(start);
    yield* reader.push(start);
  }
  if (reader === undefined) {
    reader = createReader(start);
    yield* reader.push(start);
  }
  yield* reader.end();
}

interface LineReader {
  push(chunk: Uint8Array): Iterable<InputLine>;
  end(): Iterable<InputLine>;
}

function createReader(start: Uint8Array): LineReader {
  const encoding = encodingOf(start);
  if (encoding === "utf-8")
    return new ByteLines(utf8Mark.equals(start.subarray(0, utf8Mark.length)) ? utf8Mark.length : 0);
  const decoder = new TextDecoder(encoding);
  const lines = new ByteLines(0);
  return {
    push: (chunk) => lines.push(Buffer.from(decoder.decode(chunk, { stream: true }), "utf8")),
    end: () => lines.end(),
  };
}

class ByteLines implements LineReader {
  #skip: number;
  /** The chunks of the current, incomplete line. */
  #pending: Uint8Array[] = [];
  #pendingBytes = 0;
  #hasNewline = false;

  constructor(skip: number) {
    this.#skip = skip;
  }

  *push(chunk: Uint8Array): Iterable<InputLine> {
    let rest = chunk.subarray(this.#skip);
    this.#skip = 0;
    for (let end = rest.indexOf(newline); end >= 0; end = rest.indexOf(newline)) {
      this.#hasNewline = true;
      this.#append(rest.subarray(0, end));
      yield { text: this.#take(), complete: true };
      rest = rest.subarray(end + 1);
    }
    this.#append(rest);
  }

  *end(): Iterable<InputLine> {
    if (this.#pendingBytes === 0) return;
    const text = this.#take();
    // Input with carriage returns but no newline at all has classic Mac OS line endings.
    const lines = this.#hasNewline ? [text] : text.split("\r");
    const last = lines.pop() ?? "";
    for (const line of lines) yield { text: line, complete: true };
    if (last !== "") yield { text: last, complete: false };
  }

  #append(chunk: Uint8Array): void {
    if (chunk.length === 0) return;
    this.#pending.push(chunk);
    this.#pendingBytes += chunk.length;
    if (this.#pendingBytes > lineBytesMax) throw new Error(`input line is longer than ${lineBytesMax} bytes`);
  }

  #take(): string {
    const text = textOf(Buffer.concat(this.#pending));
    this.#pending = [];
    this.#pendingBytes = 0;
    return text;
  }
}
