/**
 * Applied entries that are kept for lagging followers. They live for thousands of writes, so as objects they would reach V8's old
 * generation, and their buffers would be freed only by a full collection. Here their data is copied into blocks that are reused.
 *
 * Entries are addressed by position, the oldest at 0.
 */
import { copyShortLived } from "../base/bytes.ts";
import type { Entry, EntryType } from "../wire/raft/types.ts";

const blockBytes = 256 << 10;
/** Larger data is kept in its own buffer. */
const copiedBytesMax = blockBytes / 8;
const spareBlocksMax = 16;

export class EntryArchive {
  readonly #types: EntryType[] = [];
  readonly #terms: number[] = [];
  /** The block that holds the data, or the data itself. */
  readonly #buffers: Uint8Array[] = [];
  readonly #starts: number[] = [];
  readonly #sizes: number[] = [];
  /** Oldest first. The last is being filled. */
  readonly #blocks: Uint8Array[] = [];
  readonly #spares: Uint8Array[] = [];
  #used = 0;

  get length(): number {
    return this.#terms.length;
  }

  termAt(position: number): number | undefined {
    return this.#terms[position];
  }

  sizeAt(position: number): number {
    return this.#sizes[position];
  }

  /** The returned entry stays valid after its block is reused. */
  entryAt(position: number, index: number): Entry {
    const buffer = this.#buffers[position];
    const start = this.#starts[position];
    const size = this.#sizes[position];
    const data = size > copiedBytesMax ? buffer : copyShortLived(buffer.subarray(start, start + size));
    return { type: this.#types[position], term: this.#terms[position], index, data };
  }

  push({ type, term, data }: Entry): void {
    const isCopied = data.length <= copiedBytesMax;
    const buffer = isCopied ? this.#blockWithSpace(data.length) : data;
    this.#types.push(type);
    this.#terms.push(term);
    this.#buffers.push(buffer);
    this.#starts.push(this.#used);
    this.#sizes.push(data.length);
    if (!isCopied) return;
    buffer.set(data, this.#used);
    this.#used += data.length;
  }

  dropOldest(count: number): void {
    for (const column of [this.#types, this.#terms, this.#buffers, this.#starts, this.#sizes]) column.splice(0, count);
    const firstCopied = this.#sizes.findIndex((size) => size <= copiedBytesMax);
    const unused = firstCopied < 0 ? this.#blocks.length : this.#blocks.indexOf(this.#buffers[firstCopied]);
    this.#spares.push(...this.#blocks.splice(0, unused).slice(0, spareBlocksMax - this.#spares.length));
  }

  #blockWithSpace(size: number): Uint8Array {
    if (this.#blocks.length === 0 || this.#used + size > blockBytes) {
      this.#blocks.push(this.#spares.pop() ?? new Uint8Array(blockBytes));
      this.#used = 0;
    }
    return this.#blocks[this.#blocks.length - 1];
  }
}
