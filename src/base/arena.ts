/** Allocates byte arrays that are all released at the same time, from pooled buffers. */
import { bufferPool } from "./buffer-pool.ts";

const blockBytes = 256 << 10;
const sharedBytesMax = blockBytes / 4;

export class Arena {
  readonly #buffers: Uint8Array[] = [];
  #block: ArrayBufferLike | undefined;
  #used = 0;

  /** The contents are arbitrary. If all sizes are multiples of 4, so are the offsets. */
  allocate(size: number): Uint8Array {
    if (size > sharedBytesMax) return new Uint8Array(this.#take(size), 0, size);
    if (this.#block === undefined || this.#used + size > blockBytes) {
      this.#block = this.#take(blockBytes);
      this.#used = 0;
    }
    this.#used += size;
    return new Uint8Array(this.#block, this.#used - size, size);
  }

  copy(source: Uint8Array): Uint8Array {
    const copy = this.allocate(source.length);
    copy.set(source);
    return copy;
  }

  /** Invalidates all arrays. The arena can be used again. */
  release(): void {
    for (const bytes of this.#buffers) bufferPool.release(bytes);
    this.#buffers.length = 0;
    this.#block = undefined;
  }

  #take(size: number): ArrayBufferLike {
    const bytes = bufferPool.take(size);
    this.#buffers.push(bytes);
    return bytes.buffer;
  }
}
