/**
 * Deadlines of in-flight calls. Nearly every call finishes long before its deadline, so adding and removing must be
 * cheap and allocate nothing: this is a timing wheel of intrusive linked lists. A deadline may expire up to one step
 * late, never early. The timer runs only while the queue is non-empty.
 */
import type { Clock } from "../platform/clock.ts";

const stepMs = 16;
const slotCount = 512;

/** The fields that an entry needs to be linked into the queue. */
export interface Deadline {
  /** Monotonic, milliseconds. */
  deadlineMs: number;
  deadlineNext: Deadline | undefined;
  deadlinePrevious: Deadline | undefined;
  /** Its slot in the wheel; -1 if it is not queued. */
  deadlineSlot: number;
  expire(): void;
}

export class DeadlineQueue {
  readonly #clock: Clock;
  readonly #heads: (Deadline | undefined)[] = Array.from<Deadline | undefined>({ length: slotCount }).fill(undefined);
  #count = 0;
  /** The last step whose slot was processed. */
  #lastStep = 0;
  #ticking = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get count(): number {
    return this.#count;
  }

  /** @param nowMs - monotonic, now or a little earlier. */
  add(entry: Deadline, nowMs: number): void {
    if (!this.#ticking) {
      this.#ticking = true;
      this.#lastStep = Math.floor(nowMs / stepMs);
      this.#clock.setTimer(this.#tick, stepMs);
    }
    // Use the step after the deadline, so that the deadline has passed when the slot is processed.
    const step = Math.max(Math.floor(entry.deadlineMs / stepMs), this.#lastStep) + 1;
    const slot = step % slotCount;
    const head = this.#heads[slot];
    entry.deadlineSlot = slot;
    entry.deadlineNext = head;
    entry.deadlinePrevious = undefined;
    if (head !== undefined) head.deadlinePrevious = entry;
    this.#heads[slot] = entry;
    this.#count++;
  }

  remove(entry: Deadline): void {
    if (entry.deadlineSlot < 0) return;
    const { deadlineNext: next, deadlinePrevious: previous } = entry;
    if (next !== undefined) next.deadlinePrevious = previous;
    if (previous === undefined) this.#heads[entry.deadlineSlot] = next;
    else previous.deadlineNext = next;
    entry.deadlineSlot = -1;
    entry.deadlineNext = undefined;
    entry.deadlinePrevious = undefined;
    this.#count--;
  }

  readonly #tick = (): void => {
    const nowMs = this.#clock.monotonic();
    const step = Math.floor(nowMs / stepMs);
    const first = Math.max(this.#lastStep + 1, step - slotCount + 1);
    for (let at = first; at <= step; at++) this.#expireSlot(at % slotCount, nowMs);
    this.#lastStep = Math.max(step, this.#lastStep);
    this.#ticking = this.#count > 0;
    if (this.#ticking) this.#clock.setTimer(this.#tick, stepMs);
  };

  #expireSlot(slot: number, nowMs: number): void {
    // Collect first, because `expire` may remove other entries from this list.
    const due: Deadline[] = [];
    for (let entry = this.#heads[slot]; entry !== undefined; entry = entry.deadlineNext) {
      if (entry.deadlineMs <= nowMs) due.push(entry);
    }
    for (const entry of due) {
      if (entry.deadlineSlot < 0) continue;
      this.remove(entry);
      entry.expire();
    }
  }
}
