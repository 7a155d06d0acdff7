/**
 * The output, input and environment of a command, passed as an object so that tests can capture the output. Output is
 * bytes: keys and values are printed unchanged.
 */
import { fstatSync, readSync } from "node:fs";
import { isatty } from "node:tty";
import { emptyBytes } from "../../base/bytes.ts";
import { FileTooLargeError } from "../../base/file-limits.ts";
import { processEnvironment } from "./argument-bytes.ts";
import { observeStandardWrites, writeStandard, writeUnobserved } from "./standard-streams.ts";
import { type InputLine, inputLines } from "./input-lines.ts";
import { Progress } from "./progress.ts";

/** Takes text (as UTF-8) or bytes, in order. */
export interface Sink {
  write(part: string | Uint8Array): void;
}

export interface Terminal {
  readonly output: Sink;
  readonly error: Sink;
  /** Standard output for the program's own escape sequences, which `output` may escape. */
  readonly control: Sink;
  /** All of standard input, to its end. @throws {Error} when it is longer than `bytesMax`. */
  readInput(bytesMax: number): Uint8Array;
  /** Reads lines of standard input asynchronously, so that signals and streams are still handled. */
  lines(): AsyncIterableIterator<InputLine>;
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** Only if standard error is a terminal. */
  readonly progress?: Progress | undefined;
  /** Writes the buffered output. */
  flush(): void;
}

/** The output buffer size: one system call for a typical response, and bounded memory for a large one. */
const flushBytes = 64 * 1024;

/** A buffered writer for a file descriptor. */
class DescriptorSink implements Sink {
  readonly #descriptor: 1 | 2;
  #parts: Uint8Array[] = [];
  #size = 0;

  constructor(descriptor: 1 | 2) {
    this.#descriptor = descriptor;
  }

  write(part: string | Uint8Array): void {
    const bytes = typeof part === "string" ? Buffer.from(part, "utf8") : part;
    this.#parts.push(bytes);
    this.#size += bytes.length;
    if (this.#size >= flushBytes) this.flush();
  }

  flush(): void {
    if (this.#size === 0) return;
    const bytes = this.#parts.length === 1 ? this.#parts[0] : Buffer.concat(this.#parts);
    this.#parts = [];
    this.#size = 0;
    writeStandard(this.#descriptor, bytes);
  }
}

/** Standard output, error and input of this process. */
export function processTerminal(): Terminal {
  const progress = isatty(2) ? terminalProgress() : undefined;
  const output = new DescriptorSink(1);
  const error = new DescriptorSink(2);
  return {
    progress,
    output,
    control: output,
    error: {
      // Errors are unbuffered, and follow any output written before them.
      write(part) {
        output.flush();
        error.write(part);
        error.flush();
      },
    },
    readInput: (bytesMax) => readDescriptor(0, bytesMax),
    lines: () => (progress === undefined ? inputLines(process.stdin) : linesEndingPrompts(progress)),
    environment: processEnvironment(),
    flush() {
      output.flush();
      error.flush();
    },
  };
}

function terminalProgress(): Progress {
  const progress = new Progress((text) => writeUnobserved(2, Buffer.from(text)));
  const isOutputShown = isatty(1);
  // A pipe may lead to the terminal too, but its reader decides where the cursor stays.
  observeStandardWrites((descriptor, bytes) =>
    progress.interrupt(bytes.at(-1) === 0x0a || (descriptor === 1 && !isOutputShown)),
  );
  return progress;
}

async function* linesEndingPrompts(progress: Progress): AsyncIterableIterator<InputLine> {
  for await (const line of inputLines(process.stdin)) {
    progress.interrupt(true);
    yield line;
  }
}

const readChunkBytes = 64 * 1024;

function readDescriptor(descriptor: number, bytesMax: number): Uint8Array {
  const parts: Uint8Array[] = [];
  try {
    fstatSync(descriptor);
  } catch {
    return emptyBytes; // closed by the parent: nothing to read
  }
  const chunk = Buffer.allocUnsafe(readChunkBytes);
  for (let total = 0; ;) {
    let size: number;
    try {
      size = readSync(descriptor, chunk, 0, readChunkBytes, null);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === "EOF") break;
      if (code !== "EAGAIN") throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
      continue;
    }
    if (size === 0) break;
    total += size;
    if (total > bytesMax) throw new FileTooLargeError("standard input", bytesMax);
    parts.push(Buffer.from(chunk.subarray(0, size)));
  }
  return Buffer.concat(parts);
}
