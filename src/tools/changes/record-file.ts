/** An append-only temporary file of records, each a u32 length and its bytes. Small contents stay in memory. */
import type { TemporaryFiles } from "../../offline/inspect/temporary-files.ts";
import { DiskError, type DiskFile } from "../../platform/disk.ts";

const lengthBytes = 4;
const bufferBytes = 4 << 20;
const readAheadBytes = 8 << 10;

export class RecordFile {
  readonly #createFile: TemporaryFiles;
  #file: DiskFile | undefined;
  #fileBytes = 0;
  /** The records after those in the file. */
  #buffer = Buffer.allocUnsafe(bufferBytes);
  #used = 0;
  /** The part of the file that was read last. */
  readonly #block = { bytes: Buffer.allocUnsafe(readAheadBytes), start: 0, end: 0 };

  constructor(createFile: TemporaryFiles) {
    this.#createFile = createFile;
  }

  /** @returns the offset of the record, which consists of all the parts. */
  append(...parts: readonly Uint8Array[]): number {
    const length = parts.reduce((sum, part) => sum + part.length, 0);
    if (this.#used + lengthBytes + length > this.#buffer.length) this.#flush(lengthBytes + length);
    const offset = this.#fileBytes + this.#used;
    this.#used = this.#buffer.writeUInt32LE(length, this.#used);
    for (const part of parts) {
      this.#buffer.set(part, this.#used);
      this.#used += part.length;
    }
    return offset;
  }

  /** @returns an owned copy of the record, or of its first `bytesMax` bytes. */
  read(offset: number, bytesMax = Infinity): Buffer {
    const length = this.#view(offset, lengthBytes).readUInt32LE();
    return Buffer.from(this.#view(offset + lengthBytes, Math.min(length, bytesMax)));
  }

  *records(): Generator<Buffer> {
    for (let offset = 0; offset < this.#fileBytes + this.#used;) {
      const record = this.read(offset);
      offset += lengthBytes + record.length;
      yield record;
    }
  }

  close(): void {
    this.#file?.close();
    this.#file = undefined;
  }

  /** Valid until the next call. A record lies either in the file or in the buffer. */
  #view(offset: number, length: number): Buffer {
    if (offset >= this.#fileBytes) return this.#buffer.subarray(offset - this.#fileBytes).subarray(0, length);
    if (offset < this.#block.start || offset + length > this.#block.end) {
      if (length > this.#block.bytes.length) this.#block.bytes = Buffer.allocUnsafe(length);
      const count = this.#file?.readSync(this.#block.bytes.subarray(0, Math.max(length, readAheadBytes)), offset) ?? 0;
      [this.#block.start, this.#block.end] = [offset, offset + count];
      if (count < length) throw new Error("the temporary file is closed or truncated");
    }
    return this.#block.bytes.subarray(offset - this.#block.start, offset - this.#block.start + length);
  }

  #flush(neededBytes: number): void {
    try {
      (this.#file ??= this.#createFile()).writeSync(this.#buffer.subarray(0, this.#used), this.#fileBytes);
    } catch (cause) {
      if (!(cause instanceof DiskError)) throw cause;
      throw new Error(`cannot store the selected writes (${cause.code}): set TMPDIR to a larger disk`, { cause });
    }
    this.#fileBytes += this.#used;
    this.#used = 0;
    if (neededBytes > this.#buffer.length) this.#buffer = Buffer.allocUnsafe(neededBytes);
  }
}
