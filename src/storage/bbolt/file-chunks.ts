/** Reads a file that nothing writes to, from its start. Chunks are read ahead, directly into the memory that the visitor sees. */
import { asError } from "../../base/errors.ts";
import type { Steps } from "../../base/steps.ts";
import { Wait } from "../../base/waits.ts";
import type { DiskFile } from "../../platform/disk.ts";

const readsMax = 3;

type ReadableFile = Pick<DiskFile, "read" | "readSync">;

/** @param visit - borrows bytes that begin at the start of their buffer. Each call is one step. */
export function* visitChunks(
  file: ReadableFile,
  totalBytes: number,
  chunkBytes: number,
  visit: (bytes: Uint8Array, position: number) => void,
): Steps<void> {
  const queue: ChunkRead[] = [];
  let spare: Uint8Array | undefined;
  for (let position = 0; position < totalBytes || queue.length > 0;) {
    for (; position < totalBytes && queue.length < readsMax; position += chunkBytes) {
      const length = Math.min(chunkBytes, totalBytes - position);
      queue.push(new ChunkRead(file, spare?.subarray(0, length) ?? new Uint8Array(length), position, queue));
      spare = undefined;
    }
    const [read] = queue;
    yield read;
    queue.shift();
    visit(read.result(), read.position);
    spare = read.target;
  }
}

class ChunkRead extends Wait {
  isDone = false;
  error: Error | undefined;
  target: Uint8Array;
  readonly position: number;
  readonly #file: ReadableFile;
  readonly #queue: readonly ChunkRead[];
  #reading: Promise<void> | undefined;
  #length = 0;
  #resume: (() => void) | undefined;

  /** @param queue - the reads that begin together with this read. */
  constructor(file: ReadableFile, target: Uint8Array, position: number, queue: readonly ChunkRead[]) {
    super();
    this.#file = file;
    this.target = target;
    this.position = position;
    this.#queue = queue;
  }

  begin(resume: () => void): void {
    this.#resume = resume;
    for (const read of this.#queue) read.#reading ??= read.#read();
    void this.#reading?.then(() => {
      const waiting = this.#resume;
      this.release();
      waiting?.();
    });
  }

  release(): void {
    this.#resume = undefined;
  }

  /** Blocks if the runner has not waited. */
  result(): Uint8Array {
    if (this.error !== undefined) throw this.error;
    if (this.isDone) return this.target.subarray(0, this.#length);
    // A read in flight still writes to the old memory.
    if (this.#reading !== undefined) this.target = new Uint8Array(this.target.length);
    return this.target.subarray(0, this.#file.readSync(this.target, this.position));
  }

  async #read(): Promise<void> {
    try {
      this.#length = await this.#file.read(this.target, this.position);
    } catch (error) {
      this.error = asError(error);
    }
    this.isDone = true;
  }
}
