/**
 * Allocates small byte arrays with similar lifetimes from a shared buffer. An array with its own buffer costs a malloc,
 * a free and garbage collection work, several times the cost of filling it.
 */
const slabBytes = 64 << 10;
const sharedBytesMax = slabBytes / 8;

export class Slab {
  #memory = new ArrayBuffer(0);
  #used = 0;

  /**
   * Returns a zeroed array. A slab stays allocated while any of its arrays is reachable. Large arrays get their own
   * buffer.
   */
  allocate(size: number): Uint8Array {
    if (size > sharedBytesMax) return new Uint8Array(size);
    if (this.#used + size > this.#memory.byteLength) {
      this.#memory = new ArrayBuffer(slabBytes);
      this.#used = 0;
    }
    const bytes = new Uint8Array(this.#memory, this.#used, size);
    this.#used += size;
    return bytes;
  }
}
