/** Writes that wait until it is known whether they fit: for the commit of writes in flight, or for a compaction. */
import type { Clock, Timer } from "../../platform/clock.ts";
import { EtcdError } from "../../wire/errors.ts";
import type { RejectedWrite, SpaceDemand } from "../contract/space.ts";

const POLL_MS = 10;
const WRITES_MAX = 5_000;
const BYTES_MAX = 128 << 20;
/** Bounds on the work of one event loop iteration. */
const WRITES_PER_POLL = 256;
const BYTES_PER_POLL = 2 << 20;

interface Deferred extends RejectedWrite {
  readonly demand: SpaceDemand;
  readonly deadlineMs: number;
}

export class DeferredWrites {
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #mustWait: (demand: SpaceDemand) => boolean;
  /** In order of arrival. */
  readonly #writes = new Set<Deferred>();
  #bytes = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock, timeoutMs: number, mustWait: (demand: SpaceDemand) => boolean) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    this.#mustWait = mustWait;
  }

  add(demand: SpaceDemand, write: RejectedWrite): void {
    const { request } = write;
    if (this.#writes.size >= WRITES_MAX || this.#bytes + request.length > BYTES_MAX) {
      return write.fail(new EtcdError("tooManyRequests"));
    }
    const deadlineMs = this.#clock.monotonic() + this.#timeoutMs;
    this.#writes.add({ ...write, request: Buffer.from(request), demand, deadlineMs });
    this.#bytes += request.length;
    this.#schedule();
  }

  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    for (const write of this.#writes) {
      this.#remove(write);
      write.fail(new EtcdError("stopped"));
    }
  }

  #poll(): void {
    this.#timer = undefined;
    const nowMs = this.#clock.monotonic();
    let [count, bytes] = [0, 0];
    for (const write of this.#writes) {
      const isExpired = nowMs >= write.deadlineMs;
      if (!isExpired && this.#mustWait(write.demand)) continue;
      this.#remove(write);
      if (isExpired) write.fail(new EtcdError("timeout"));
      else write.retry(write.request);
      bytes += write.request.length;
      if (++count >= WRITES_PER_POLL || bytes >= BYTES_PER_POLL) break;
    }
    this.#schedule();
  }

  #remove(write: Deferred): void {
    this.#writes.delete(write);
    this.#bytes -= write.request.length;
  }

  #schedule(): void {
    if (this.#writes.size > 0) this.#timer ??= this.#clock.setTimer(() => this.#poll(), POLL_MS);
  }
}
