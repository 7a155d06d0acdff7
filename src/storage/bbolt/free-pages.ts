/**
 * A set of page IDs that finds the lowest run of any length in logarithmic time.
 *
 * The pages are bits. A complete binary tree over blocks of bits has the lengths of three runs in each node's range: the
 * run at its start, the run at its end, and the longest. Node 1 is the root, and node n has the children 2n and 2n + 1.
 * A change only marks nodes as stale, so that the next search recomputes each of them once.
 */

const blockPages = 256;

export class FreePages {
  /** The nodes and words that all searches have visited. */
  work = 0;
  /** A power of two. Block b is node `#blocks + b`. */
  #blocks = 1;
  #bits = new Int32Array(blockPages / 32);
  #leading = new Uint32Array(2);
  #trailing = new Uint32Array(2);
  #longest = new Uint32Array(2);
  /** Invariant: the parent of a stale node is stale. */
  #stale = new Uint8Array(2);

  has(id: number): boolean {
    return (this.#bits[id >>> 5] & (1 << (id & 31))) !== 0;
  }

  add(id: number): void {
    this.#bits[id >>> 5] |= 1 << (id & 31);
    this.#markStale(id);
  }

  delete(id: number): void {
    this.#bits[id >>> 5] &= ~(1 << (id & 31));
    this.#markStale(id);
  }

  /** Allows the IDs below `limit`. */
  grow(limit: number): void {
    if (limit <= this.#blocks * blockPages) return;
    while (limit > this.#blocks * blockPages) this.#blocks *= 2;
    const bits = new Int32Array((this.#blocks * blockPages) / 32);
    bits.set(this.#bits);
    this.#bits = bits;
    const nodes = 2 * this.#blocks;
    this.#leading = new Uint32Array(nodes);
    this.#trailing = new Uint32Array(nodes);
    this.#longest = new Uint32Array(nodes);
    this.#stale = new Uint8Array(nodes).fill(1);
  }

  /** The first page of the lowest run of `count` pages, if there is such a run. */
  lowestRun(count: number): number | undefined {
    let pages = this.#blocks * blockPages;
    this.#refresh(1, pages);
    if (this.#longest[1] < count) return undefined;
    let start = 0;
    for (let node = 1; node < this.#blocks; this.work++) {
      node *= 2;
      pages /= 2;
      if (this.#longest[node] >= count) continue;
      start += pages;
      if (this.#trailing[node] + this.#leading[node + 1] >= count) return start - this.#trailing[node];
      node++;
    }
    const blockEnd = start + blockPages;
    for (let end = start; end - start < count && end < blockEnd;) {
      start = this.#next(true, end, blockEnd);
      end = this.#next(false, start, blockEnd);
    }
    return start;
  }

  /** The first page of the run that ends before `end`; `end` if the preceding page is not in the set. */
  runStart(end: number): number {
    let start = end;
    while (start > 0 && this.has(start - 1))
      start -= (start & 31) === 0 && this.#bits[(start >>> 5) - 1] === -1 ? 32 : 1;
    return start;
  }

  #markStale(id: number): void {
    const stale = this.#stale;
    for (let node = this.#blocks + Math.floor(id / blockPages); node > 0 && stale[node] === 0; node >>>= 1)
      stale[node] = 1;
  }

  /** @param pages - the size of the node's range. */
  #refresh(node: number, pages: number): void {
    if (this.#stale[node] === 0) return;
    this.#stale[node] = 0;
    this.work++;
    if (node >= this.#blocks) return this.#refreshBlock(node);
    const left = 2 * node;
    const right = left + 1;
    const half = pages / 2;
    this.#refresh(left, half);
    this.#refresh(right, half);
    const leading = this.#leading;
    const trailing = this.#trailing;
    leading[node] = leading[left] === half ? half + leading[right] : leading[left];
    trailing[node] = trailing[right] === half ? half + trailing[left] : trailing[right];
    this.#longest[node] = Math.max(this.#longest[left], this.#longest[right], trailing[left] + leading[right]);
  }

  #refreshBlock(node: number): void {
    const blockStart = (node - this.#blocks) * blockPages;
    const blockEnd = blockStart + blockPages;
    let start = blockStart;
    let end = this.#next(false, start, blockEnd);
    let longest = end - start;
    this.#leading[node] = longest;
    while (end < blockEnd) {
      start = this.#next(true, end, blockEnd);
      end = this.#next(false, start, blockEnd);
      longest = Math.max(longest, end - start);
    }
    this.#trailing[node] = end - start;
    this.#longest[node] = longest;
  }

  /** The first page from `from` on that is free, or that is not; `blockEnd` if there is none. */
  #next(isFree: boolean, from: number, blockEnd: number): number {
    for (let id = from; id < blockEnd; id += 32 - (id & 31)) {
      this.work++;
      const word = this.#bits[id >>> 5];
      const matches = (isFree ? word : ~word) >> (id & 31);
      if (matches !== 0) return id + 31 - Math.clz32(matches & -matches);
    }
    return blockEnd;
  }
}
