/**
 * Reuses the buffers of reads, scans and commits. V8 counts every new buffer toward its next full collection, so a job that
 * allocates as much as it reads spends more time on marking the heap than on its work.
 *
 * Large buffers beyond the pool's limit are held weakly: they occupy memory until a collection anyway, and are reused until then.
 */
import { assert, isVerified } from "./assert.ts";

const sizeMin = 4 << 10;
const largeBytesMin = 64 << 10;
/** Larger buffers are rare, and are left to the garbage collector. */
const pooledBytesMax = 16 << 20;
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

/** The released buffers of one size. */
interface SizeClass {
  readonly size: number;
  readonly idle: Uint8Array[];
  readonly surplus: WeakRef<Uint8Array>[];
}

export class BufferPool {
  /** Limits the released buffers that are kept from the garbage collector. */
  idleBytesMax = 4 << 20;
  readonly #classes = new Map<number, SizeClass>();
  #idleBytes = 0;

  /** A whole buffer of at least `size` bytes, with arbitrary contents. Releasing it is optional. */
  take(size: number): Uint8Array {
    if (size > pooledBytesMax) return new Uint8Array(size);
    const sizeClass = this.#classOf(size);
    return this.#pop(sizeClass) ?? popSurplus(sizeClass) ?? new Uint8Array(sizeClass.size);
  }

  /** Exactly `size` bytes of a buffer that waits for the garbage collector, if there is one. They are never released. */
  takeSurplus(size: number): Uint8Array | undefined {
    if (size < largeBytesMin || size > pooledBytesMax) return undefined;
    return popSurplus(this.#classOf(size))?.subarray(0, size);
  }

  /** @param bytes - from {@link take}. No view of it may be used afterward. */
  release(bytes: Uint8Array): void {
    poison(bytes);
    if (bytes.length > pooledBytesMax) return;
    if (isVerified("assert")) this.#verifyRelease(bytes);
    this.#classOf(bytes.length).idle.push(bytes);
    this.#idleBytes += bytes.length;
    while (this.#idleBytes > this.idleBytesMax) {
      const fullest = this.#classWithMostBytes();
      const dropped = this.#pop(fullest)!;
      if (fullest.size >= largeBytesMin) fullest.surplus.push(new WeakRef(dropped));
    }
  }

  #classOf(bytes: number): SizeClass {
    const size = roundUp(bytes);
    let sizeClass = this.#classes.get(size);
    if (sizeClass === undefined) this.#classes.set(size, (sizeClass = { size, idle: [], surplus: [] }));
    return sizeClass;
  }

  #pop({ idle }: SizeClass): Uint8Array | undefined {
    const bytes = idle.pop();
    if (bytes !== undefined) this.#idleBytes -= bytes.length;
    return bytes;
  }

  #classWithMostBytes(): SizeClass {
    let most = this.#classOf(sizeMin);
    for (const each of this.#classes.values())
      if (each.idle.length * each.size > most.idle.length * most.size) most = each;
    return most;
  }

  #verifyRelease(bytes: Uint8Array): void {
    const { size, idle } = this.#classOf(bytes.length);
    assert(bytes.length === size && !idle.includes(bytes), "buffer pool: a buffer must be released whole and once");
    let total = 0;
    for (const each of this.#classes.values()) total += each.idle.length * each.size;
    assert(total === this.#idleBytes, "buffer pool: the account must equal the idle buffers");
  }
}

function popSurplus({ surplus }: SizeClass): Uint8Array | undefined {
  let bytes: Uint8Array | undefined;
  while (bytes === undefined && surplus.length > 0) bytes = surplus.pop()?.deref();
  return bytes;
}

/** Small sizes are powers of two. Large sizes have four steps per doubling, and so waste at most a fifth. */
function roundUp(size: number): number {
  if (size <= sizeMin) return sizeMin;
  const step = 1 << ((size > largeBytesMin ? 29 : 32) - Math.clz32(size - 1));
  return (size + step - 1) & -step;
}

export const bufferPool: BufferPool = new BufferPool();
