/**
 * When recent proposals and log entries passed each stage of a write. The Raft loop adds one mark per batch, so a request costs
 * nothing here unless it turns out to be slow and is looked up.
 *
 *     proposed ─► submitted to Raft ─► appended to the WAL ─► fsynced ─► committed ─► applied
 */

/** Marks closer together than this are merged, so the ring covers at least 8 s: more than a request timeout. */
const resolutionMs = 2;
const marksMax = 4096;

/** A position that grows over time. */
export class Marks {
  readonly #positions = new Float64Array(marksMax);
  readonly #times = new Float64Array(marksMax);
  /** Invariant: positions ascend from `#start` to `#end`, which are taken modulo `marksMax`. */
  #start = 0;
  #end = 0;

  /** 0 before the first mark. */
  get position(): number {
    return this.#end === this.#start ? 0 : this.#positions[(this.#end - 1) % marksMax];
  }

  /** A position that was reached before replaces the earlier marks: a new leader has overwritten those entries. */
  reach(position: number, nowMs: number): void {
    while (this.#end > this.#start && this.position >= position) this.#end--;
    if (this.#end === this.#start || nowMs - this.#times[(this.#end - 1) % marksMax] >= resolutionMs) {
      this.#times[this.#end++ % marksMax] = nowMs;
      if (this.#end - this.#start > marksMax) this.#start++;
    }
    this.#positions[(this.#end - 1) % marksMax] = position;
  }

  /** @returns when `position` was reached, or the oldest known time after that; Infinity if it was not reached. */
  timeOf(position: number): number {
    let [low, high] = [this.#start, this.#end];
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if (this.#positions[middle % marksMax] < position) low = middle + 1;
      else high = middle;
    }
    return low === this.#end ? Infinity : this.#times[low % marksMax];
  }
}

/** Times are monotonic. */
export class WriteTimeline {
  /** By proposal sequence number. */
  readonly submitted = new Marks();
  /** By log index. */
  readonly appended = new Marks();
  readonly synced = new Marks();
  readonly committed = new Marks();
  /** When the Raft loop last read the clock. */
  nowMs = 0;
  /** The sequence number of the proposal whose callback is running, or -1. */
  settling = -1;
  /** Whether that proposal's entry is being applied. Otherwise the proposal has failed. */
  isApplying = false;

  /** How long the oldest unfinished WAL write has been waiting. */
  walWaitMs(nowMs: number): number {
    return Math.max(0, nowMs - this.appended.timeOf(this.synced.position + 1));
  }
}
