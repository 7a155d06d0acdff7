/**
 * Virtual time: a queue of events that run one at a time, ordered by time and then by creation. Time jumps from event
 * to event, so nothing waits in real time.
 *
 * Determinism: promises resolve in real microtasks, which the queue does not see. After each event the scheduler waits
 * for one real macrotask, so that all resulting promise reactions have run before the next event. A run therefore
 * depends only on the events, provided that the code under test uses no real timers, files or sockets, which the layer
 * check forbids above the platform.
 */
import type { Timer } from "../clock.ts";

/** An event that fires at a virtual time; a binary heap orders them. */
interface Event {
  readonly atMs: number;
  readonly sequence: number;
  callback: (() => void) | undefined;
}

/** A run with more events is considered stuck. */
const EVENTS_MAX = 5_000_000;

export class Scheduler {
  /** Virtual milliseconds since the scheduler was created. */
  nowMs = 0;
  /** Events run so far. */
  eventCount = 0;
  /** Called before each event; its arguments are the same in every run of one seed. */
  onEvent: ((atMs: number, sequence: number) => void) | undefined;
  readonly #heap: Event[] = [];
  #sequence = 0;

  at(atMs: number, callback: () => void): Timer {
    const event: Event = { atMs: Math.max(atMs, this.nowMs), sequence: this.#sequence++, callback };
    push(this.#heap, event);
    return {
      cancel() {
        event.callback = undefined;
      },
    };
  }

  after(delayMs: number, callback: () => void): Timer {
    return this.at(this.nowMs + Math.max(0, delayMs), callback);
  }

  /**
   * Runs events until `promise` settles, and returns its result.
   *
   * @throws {Error} on a deadlock: no event is left and the promise has not settled.
   */
  async run<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    const settle = (): void => void (isSettled = true);
    promise.then(settle, settle);
    await this.runUntil(() => isSettled);
    return promise;
  }

  /** Runs events until `isDone`, which is checked after every event, returns true. @throws {Error} if no event is left. */
  async runUntil(isDone: () => boolean): Promise<void> {
    const eventLimit = this.eventCount + EVENTS_MAX;
    await settlePromises();
    while (!isDone()) {
      if (this.eventCount >= eventLimit) throw new Error(`still not done after ${EVENTS_MAX} events`);
      if (!this.#step()) throw new Error(`deadlock: no events are left at ${this.nowMs} ms`);
      await settlePromises();
    }
  }

  /** Advances virtual time by `durationMs`. */
  async runFor(durationMs: number): Promise<void> {
    let isOver = false;
    this.after(durationMs, () => (isOver = true));
    await this.runUntil(() => isOver);
  }

  /** Number of events that have neither run nor been cancelled. */
  get pendingCount(): number {
    return this.#heap.filter((event) => event.callback !== undefined).length;
  }

  /** Runs the next event if it is due by `limitMs`. Otherwise moves time to `limitMs` and returns false. */
  stepUntil(limitMs: number): boolean {
    if (this.#step(limitMs)) return true;
    this.nowMs = Math.max(this.nowMs, limitMs);
    return false;
  }

  #step(limitMs = Infinity): boolean {
    for (;;) {
      if (this.#heap.length > 0 && this.#heap[0].atMs > limitMs) return false;
      const event = pop(this.#heap);
      if (event === undefined) return false;
      const { callback } = event;
      if (callback === undefined) continue;
      event.callback = undefined;
      this.nowMs = event.atMs;
      this.eventCount += 1;
      this.onEvent?.(event.atMs, event.sequence);
      callback();
      return true;
    }
  }
}

/** A macrotask begins only when no microtask is left. */
function settlePromises(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

function isBefore(a: Event, b: Event): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.sequence < b.sequence);
}

function push(heap: Event[], event: Event): void {
  let index = heap.length;
  heap.push(event);
  while (index > 0) {
    const parent = (index - 1) >> 1;
    if (!isBefore(event, heap[parent])) break;
    heap[index] = heap[parent];
    index = parent;
  }
  heap[index] = event;
}

function pop(heap: Event[]): Event | undefined {
  const first = heap[0];
  const last = heap.pop();
  if (heap.length === 0 || last === undefined) return first;
  let index = 0;
  for (let child = 1; child < heap.length; child = 2 * index + 1) {
    if (child + 1 < heap.length && isBefore(heap[child + 1], heap[child])) child += 1;
    if (!isBefore(heap[child], last)) break;
    heap[index] = heap[child];
    index = child;
  }
  heap[index] = last;
  return first;
}
