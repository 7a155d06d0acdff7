/**
 * Reuses the buffers of reads, scans and commits. V8 counts every new buffer toward its next full collection, so a job that
 * allocates as much as it reads spends more time on marking the heap than on its work.
 */
const sizeShiftMin = 12;
/** Larger buffers are rare, and are left to the garbage collector. */
const pooledBytesMax = 1 << 20;
const poisonByte = 0xdb;

let isPoisoning = false;

/** For tests: released memory is overwritten, so that a stale view of it yields wrong results. */
export function setPoisoning(isEnabled: boolean): void {
  isPoisoning = isEnabled;
}

/** Call for memory that must not be read before it is written again. */
export function poison(bytes: Uint8Array, start = 0, end: number = bytes.length): void {
  if (isPoisoning) bytes.fill(poisonByte, start, end);
}

export class BufferPool {
  /** Limits the released buffers that are kept. */
  idleBytesMax = 4 << 20;
  /** Released buffers, by the logarithm of their size. */
  readonly #idle = Array.from({ length: shiftOf(pooledBytesMax) + 1 }, (): Uint8Array[] => []);
  #idleBytes = 0;

  /** A whole buffer of at least `size` bytes, with arbitrary contents. Releasing it is optional. */
  take(size: number): Uint8Array {
    if (size > pooledBytesMax) return new Uint8Array(size);
    const shift = shiftOf(size);
    return this.#pop(shift) ?? new Uint8Array(1 << shift);
  }

  /** @param bytes - from {@link take}. No view of it may be used afterward. */
  release(bytes: Uint8Array): void {
    poison(bytes);
    if (bytes.length > pooledBytesMax) return;
    this.#idle[shiftOf(bytes.length)].push(bytes);
    this.#idleBytes += bytes.length;
    while (this.#idleBytes > this.idleBytesMax) this.#pop(this.#shiftWithMostBytes());
  }

  #pop(shift: number): Uint8Array | undefined {
    const bytes = this.#idle[shift].pop();
    if (bytes !== undefined) this.#idleBytes -= bytes.length;
    return bytes;
  }

  #shiftWithMostBytes(): number {
    const idle = this.#idle;
    let most = sizeShiftMin;
    for (let shift = most + 1; shift < idle.length; shift++) {
      if (idle[shift].length << shift > idle[most].length << most) most = shift;
    }
    return most;
  }
}

function shiftOf(size: number): number {
  return size <= 1 << sizeShiftMin ? sizeShiftMin : 32 - Math.clz32(size - 1);
}

export const bufferPool: BufferPool = new BufferPool();
