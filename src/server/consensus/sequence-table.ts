/**
 * A map keyed by consecutive, increasing sequence numbers (see RequestIds), from which values are removed in roughly
 * insertion order.
 *
 * It is an open-addressing hash table with linear probing in two plain arrays. Consecutive sequences occupy adjacent
 * slots, so probes rarely take a second step. While no entry is displaced from its home slot, which is almost always,
 * removal skips the backward-shift scan. That scan visits every pending entry and cost 10% of a put's CPU time with
 * 1,000 clients.
 *
 * A `Map` would burden the garbage collector. When repeatedly filled and emptied, it is rehashed every few hundred
 * entries, and each old table keeps the next one and its contents alive. Once the first is promoted to the old
 * generation, so are a third of all pending proposals with their calls and requests: 240 bytes per put until the next
 * full collection.
 */

/** Initial number of slots; a power of two. */
const INITIAL_SLOTS = 256;

export class SequenceTable<Value> {
  /** No entry has a lower sequence. */
  #oldest = 0;
  /** One more than the highest sequence added. */
  #end = 0;
  #count = 0;
  /** Number of entries that are not in their home slot. */
  #displaced = 0;
  /** Invariant: the table is at most half full, so every probe terminates. */
  #sequences = new Float64Array(INITIAL_SLOTS);
  #values: (Value | undefined)[] = Array.from({ length: INITIAL_SLOTS }, () => undefined);

  get size(): number {
    return this.#count;
  }

  /** @param sequence - greater than every sequence added before. */
  add(sequence: number, value: Value): void {
    if (this.#count * 2 >= this.#values.length) this.#grow();
    if (this.#count === 0) this.#oldest = sequence;
    this.#end = sequence + 1;
    this.#count++;
    this.#put(sequence, value);
  }

  has(sequence: number): boolean {
    return this.#slotOf(sequence) >= 0;
  }

  /** Removes and returns a value, or returns undefined. */
  take(sequence: number): Value | undefined {
    const slot = this.#slotOf(sequence);
    if (slot < 0) return undefined;
    const value = this.#values[slot];
    this.#count--;
    if (this.#displaced === 0) this.#values[slot] = undefined;
    else this.#close(slot);
    return value;
  }

  /** The lowest sequence in the table, or -1. Amortized O(1). */
  oldest(): number {
    if (this.#count === 0) return -1;
    while (this.#oldest < this.#end && !this.has(this.#oldest)) this.#oldest++;
    return this.#oldest;
  }

  get(sequence: number): Value | undefined {
    const slot = this.#slotOf(sequence);
    return slot < 0 ? undefined : this.#values[slot];
  }

  /** A copy, in ascending order of sequences. */
  values(): Value[] {
    const values: Value[] = [];
    for (let sequence = this.oldest(); values.length < this.#count; sequence++) {
      const value = this.get(sequence);
      if (value !== undefined) values.push(value);
    }
    return values;
  }

  #slotOf(sequence: number): number {
    const mask = this.#values.length - 1;
    for (let slot = sequence & mask; this.#values[slot] !== undefined; slot = (slot + 1) & mask) {
      if (this.#sequences[slot] === sequence) return slot;
    }
    return -1;
  }

  #put(sequence: number, value: Value): void {
    const mask = this.#values.length - 1;
    let slot = sequence & mask;
    while (this.#values[slot] !== undefined) slot = (slot + 1) & mask;
    if (slot !== (sequence & mask)) this.#displaced++;
    this.#sequences[slot] = sequence;
    this.#values[slot] = value;
  }

  /** Empties a slot and shifts later displaced entries back, so that probes still find them. */
  #close(slot: number): void {
    const mask = this.#values.length - 1;
    let hole = slot;
    if ((this.#sequences[slot] & mask) !== slot) this.#displaced--;
    for (let at = (hole + 1) & mask; this.#values[at] !== undefined; at = (at + 1) & mask) {
      const home = this.#sequences[at] & mask;
      // Skip an entry whose home slot is after the hole.
      if (((at - home) & mask) < ((at - hole) & mask)) continue;
      if (home === hole) this.#displaced--;
      this.#sequences[hole] = this.#sequences[at];
      this.#values[hole] = this.#values[at];
      hole = at;
    }
    this.#values[hole] = undefined;
  }

  #grow(): void {
    const sequences = this.#sequences;
    const values = this.#values;
    this.#displaced = 0;
    this.#sequences = new Float64Array(values.length * 2);
    this.#values = Array.from({ length: values.length * 2 }, () => undefined);
    for (const [slot, value] of values.entries()) if (value !== undefined) this.#put(sequences[slot], value);
  }
}
