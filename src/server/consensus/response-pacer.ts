/**
 * Delays the responses to writes that were applied ahead of the WAL, so that this member's clients do not outrun its disk.
 *
 * Without apply-ahead, a client that waits for its responses is paced by the disk. With it, that client would write as fast as the peers
 * commit, and everything that needs this member's WAL would wait for that backlog. So an early response costs the size of its write in
 * credit, which is earned by time and by the bytes that reach the WAL. A response without credit is sent at the first of:
 *
 *     its entry is in the WAL ── as without the flag, so it is never later
 *     its delay has elapsed ──── the disk hangs, or writes the backlog of a hang
 *     the request timeout
 *
 * Applying is not delayed, so reads, watches and small writes do not wait for a large write. See docs/decisions/0021-apply-ahead.md.
 */
import { clamp } from "../../base/clamp.ts";
import { EtcdError } from "../../wire/errors.ts";
import type { ApplyAhead } from "./apply-ahead.ts";
import type { LogBacklog } from "./log-backlog.ts";

/** Credit accumulates for this long, within these bounds. That is the backlog that a writer of any speed adds before it is paced. */
const BURST_MS = 1_000;
const BURST_BYTES_MIN = 128 << 10;
const BURST_BYTES_MAX = 512 << 10;
/** The bounds of the rate of credit, in bytes per millisecond. A disk that hangs cannot be measured, and usually has the upper one. */
const RATE_MAX = 2_000;
const RATE_MIN = 32;
/** The share of the WAL's measured rate that is granted. The database writes the same bytes again, and the backlog must shrink. */
const RATE_SHARE = 1 / 4;
/** A WAL write shows the disk's latency if it is smaller than this, or has fewer bytes per second. */
const SLOW_WRITE_BYTES = 64 << 10;
/**
 * A write shows the bandwidth if it exceeds the latency by this much. On ext4 an fsync takes one to four flushes: two for its own
 * journal commit, after two for that of the database's fsync.
 */
const EXCESS = { latencies: 3.5, msMin: 500, msMax: 7_000 };
/** The rate returns to its maximum with the first fast write this long after the last slow one. */
const RECOVERY_MS = 30_000;
/** Added to each delay. Otherwise a writer that has used up the credit would continue at the full rate on a disk that is not yet measured. */
const DELAY_MS_MIN = 2_000;
/** A client with several endpoints also writes at the peers, so a write pays for the entries before it, up to this many of its size. */
const SPREAD_MAX = 5;
/** The WAL record of a request, besides the request. */
const RECORD_OVERHEAD_BYTES = 64;

export interface ResponsePacerParts {
  readonly ahead: Pick<ApplyAhead, "isDurable">;
  readonly backlog: Pick<LogBacklog, "unsavedBytes" | "savedBytes">;
  readonly timeoutMs: number;
}

interface Waiter {
  readonly index: number;
  readonly sinceMs: number;
  readonly bytes: number;
  /** The bytes of this response and of those that were waiting before it. Infinity if it must not precede the WAL. */
  readonly queuedBytes: number;
  readonly resolve: (isDurable: boolean) => void;
}

export class ResponsePacer {
  readonly #parts: ResponsePacerParts;
  /** In index order. Each belongs to an entry of the lead, whose bound therefore limits them. */
  #waiters: Waiter[] = [];
  #waitingBytes = 0;
  #creditBytes = BURST_BYTES_MAX;
  #rate = RATE_MAX;
  #lastIndex = 0;
  #nowMs = 0;
  #savedBytes = 0;
  /** The position in the backlog's count of bytes up to which early responses have paid for the entries. */
  #paidBytes = 0;
  #writeStartedMs = 0;
  #latencyMs = 0;
  #slowWriteEndedMs = -Infinity;

  constructor(parts: ResponsePacerParts) {
    this.#parts = parts;
  }

  /** Call while the entry of a write is applied. @returns when to send its response; undefined for immediately. Never rejects. */
  delay(index: number, requestBytes: number): Promise<unknown> | undefined {
    const spread = Math.min(SPREAD_MAX, index - this.#lastIndex);
    this.#lastIndex = index;
    if (this.#parts.ahead.isDurable(index)) return undefined;
    const bytes = requestBytes + RECORD_OVERHEAD_BYTES;
    // A write leaves credit for smaller ones.
    if (2 * bytes > this.#creditBytes) return this.#wait(index, bytes, this.#waitingBytes + bytes);
    const { savedBytes, unsavedBytes } = this.#parts.backlog;
    const paidBytes = Math.max(this.#paidBytes, savedBytes);
    const costBytes = clamp(savedBytes + unsavedBytes - paidBytes, bytes, spread * bytes);
    this.#paidBytes = paidBytes + costBytes;
    this.#creditBytes = Math.max(bytes, this.#creditBytes - costBytes);
    return undefined;
  }

  /** Call while an entry is applied. @returns a promise that resolves when it is in the WAL, unless it is. @throws {EtcdError} `timeout`. */
  whenDurable(index: number): Promise<void> | undefined {
    if (this.#parts.ahead.isDurable(index)) return undefined;
    return this.#wait(index, 0, Infinity).then((isDurable) => {
      if (!isDurable) throw new EtcdError("timeout");
    });
  }

  /** Call at the start of each cycle of the Raft loop, after it has noted the completed WAL writes. */
  beginCycle(nowMs: number): void {
    const { ahead, backlog } = this.#parts;
    const writtenBytes = backlog.savedBytes - this.#savedBytes;
    const earnedBytes = this.#rate * (nowMs - this.#nowMs) + writtenBytes;
    this.#savedBytes = backlog.savedBytes;
    this.#nowMs = nowMs;
    if (writtenBytes > 0) this.#measure(writtenBytes, nowMs - this.#writeStartedMs);
    const burstBytes = clamp(this.#rate * BURST_MS, BURST_BYTES_MIN, BURST_BYTES_MAX);
    this.#creditBytes = Math.min(burstBytes, this.#creditBytes + earnedBytes);
    if (writtenBytes > 0 || backlog.unsavedBytes === 0) this.#writeStartedMs = nowMs;
    if (this.#waiters.length > 0 && ahead.isDurable(this.#waiters[0].index)) this.#release(() => false);
  }

  tick(nowMs: number): void {
    const { timeoutMs } = this.#parts;
    if (this.#waiters.length === 0) return;
    this.#release(
      ({ sinceMs, queuedBytes }) => nowMs - sinceMs >= Math.min(timeoutMs, DELAY_MS_MIN + queuedBytes / this.#rate),
    );
  }

  /** Call at shutdown. */
  releaseAll(): void {
    this.#release(() => true);
  }

  #measure(bytes: number, tookMs: number): void {
    const rate = clamp((RATE_SHARE * bytes) / tookMs, RATE_MIN, RATE_MAX);
    if (bytes < SLOW_WRITE_BYTES * Math.max(1, tookMs / 1000)) this.#latencyMs = tookMs;
    if (tookMs - this.#latencyMs >= clamp(EXCESS.latencies * this.#latencyMs, EXCESS.msMin, EXCESS.msMax)) {
      this.#rate = rate;
      this.#slowWriteEndedMs = this.#nowMs;
    } else {
      this.#rate = this.#nowMs - this.#slowWriteEndedMs >= RECOVERY_MS ? RATE_MAX : Math.max(this.#rate, rate);
    }
  }

  #wait(index: number, bytes: number, queuedBytes: number): Promise<boolean> {
    this.#waitingBytes += bytes;
    return new Promise((resolve) => this.#waiters.push({ index, sinceMs: this.#nowMs, bytes, queuedBytes, resolve }));
  }

  /** Releases the waiters whose entry is durable, and those that are due. */
  #release(isDue: (waiter: Waiter) => boolean): void {
    this.#waiters = this.#waiters.filter((waiter) => {
      const isDurable = this.#parts.ahead.isDurable(waiter.index);
      if (!isDurable && !isDue(waiter)) return true;
      this.#waitingBytes -= waiter.bytes;
      waiter.resolve(isDurable);
      return false;
    });
  }
}
