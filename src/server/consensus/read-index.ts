/**
 * Linearizable reads with ReadIndex. Raft returns the commit index from a moment at which the leader confirmed its
 * leadership. Once that index is applied locally, the store may be read.
 *
 *     waiting ──start()──► attempt ──confirmed by raft──► confirmed at index i ──applied >= i──► called back
 *
 * One attempt runs at a time and serves all reads that were waiting when it started; later reads join the next attempt.
 * An attempt without a response is retried with a new ID, because Raft drops requests that it cannot serve. No step
 * waits for the disk. A read times out by its own age, whereas in etcd it can wait for the timeouts of two attempts. Source: etcd server/etcdserver/v3_server.go, `linearizableReadLoop` and `requestCurrentIndex`.
 */
import { formatDuration } from "../../base/duration.ts";
import type { Logger } from "../../platform/logger.ts";
import { EtcdError, type ReasonName } from "../../wire/errors.ts";
import type { RequestIds } from "./ids.ts";
import type { LeadershipRound } from "./leader-lease.ts";
import type { ReadCallback, ReadTimeout, RequestOwner } from "../contract/member.ts";

const RETRY_MS = 500;

interface Read {
  readonly callback: ReadCallback;
  readonly owner: RequestOwner | undefined;
  readonly timeout: ReadTimeout;
  /** The time of the first tick after its arrival, which saves reading the clock for each read. */
  sinceMs: number | undefined;
}

interface Attempt {
  reads: Read[];
  /** Callers that need only confirmation of the leader. */
  checks: ReadCallback[];
  /** Sequences of all requests sent for this attempt. A response to any of them completes it. */
  readonly sequences: Set<number>;
  readonly startedMs: number;
  round: LeadershipRound;
  sentMs: number;
}

interface Confirmed {
  readonly index: number;
  reads: Read[];
}

export interface ReadIndexOptions {
  readonly ids: RequestIds;
  readonly log: Logger;
  readonly timeoutMs: number;
  /** Steps MsgReadIndex; `context` is 8 bytes. */
  readonly requestIndex: (context: Uint8Array) => void;
  /** Hooks for the leader lease, which depends on the term and time at which a round began. */
  readonly beginRound: () => LeadershipRound;
  readonly roundConfirmed: (round: LeadershipRound) => void;
}

export class ReadIndex {
  readonly #options: ReadIndexOptions;
  #waiting: Read[] = [];
  #waitingChecks: ReadCallback[] = [];
  #attempt: Attempt | undefined;
  /** Ascending by index. */
  #confirmed: Confirmed[] = [];
  /** Counter of stale responses and timed-out attempts. */
  slow = 0;
  /** Counter of failed attempts. */
  failed = 0;

  constructor(options: ReadIndexOptions) {
    this.#options = options;
  }

  /** Queues a read. The caller must ensure that {@link start} runs in this cycle. */
  add(callback: ReadCallback, owner?: RequestOwner, timeout: ReadTimeout = "confirmed"): void {
    this.#waiting.push({ callback, owner, timeout, sinceMs: undefined });
  }

  /** Like {@link add}, but calls back as soon as Raft confirms the leader, regardless of the applied index. */
  addCheck(callback: ReadCallback): void {
    this.#waitingChecks.push(callback);
  }

  /** Whether reads wait for the next attempt. */
  get hasWaiting(): boolean {
    return this.#waiting.length + this.#waitingChecks.length > 0;
  }

  /** Starts an attempt for all waiting reads, unless one is in flight. */
  start(nowMs: number): void {
    const [reads, checks] = [this.#waiting, this.#waitingChecks];
    if (this.#attempt !== undefined || !this.hasWaiting) return;
    const round = this.#options.beginRound();
    this.#attempt = { reads, checks, sequences: new Set(), startedMs: nowMs, round, sentMs: nowMs };
    this.#waiting = [];
    this.#waitingChecks = [];
    this.#send(this.#attempt, nowMs);
  }

  /** Handles a ReadState from Raft. */
  confirm(context: Uint8Array, index: number): void {
    const attempt = this.#attempt;
    const view = new DataView(context.buffer, context.byteOffset, context.byteLength);
    const sequence = context.length === 8 ? this.#options.ids.sequenceOf(view.getUint32(0), view.getUint32(4)) : -1;
    if (attempt === undefined || !attempt.sequences.has(sequence)) {
      this.slow++;
      this.#options.log.warn(
        "ignored out-of-date read index response; local node read indexes queueing up and waiting to be in sync with leader",
        { "received-request-id": Buffer.from(context).toString("hex") },
      );
      return;
    }
    this.#attempt = undefined;
    this.#options.roundConfirmed(attempt.round);
    this.#confirmed.push({ index, reads: attempt.reads });
    for (const callback of attempt.checks) callback(undefined);
  }

  /** Completes the reads whose read index has been applied. */
  release(appliedIndex: number): void {
    while (this.#confirmed.length > 0 && this.#confirmed[0].index <= appliedIndex) {
      const { reads } = this.#confirmed.shift()!;
      for (const { callback } of reads) callback(undefined);
    }
  }

  /**
   * Discards responses from the old leader and retries with the new one. Leadership checks fail with `leaderChanged`.
   * etcd also fails the reads, which ends its Go client's watches, because the client reads from a member before
   * resuming them there.
   */
  leaderChanged(nowMs: number): void {
    const attempt = this.#attempt;
    if (attempt === undefined) return;
    const { checks } = attempt;
    attempt.checks = [];
    attempt.sequences.clear();
    attempt.round = this.#options.beginRound();
    this.#send(attempt, nowMs);
    for (const callback of checks) callback(new EtcdError("leaderChanged"));
  }

  /** Call when the request was probably dropped: with a connection, or by a leader that had not committed in its term yet. */
  retry(nowMs: number): void {
    if (this.#attempt !== undefined) this.#send(this.#attempt, nowMs);
  }

  tick(nowMs: number): void {
    this.#dropEnded(nowMs);
    const attempt = this.#attempt;
    if (attempt === undefined) return;
    if (nowMs - attempt.startedMs >= this.#options.timeoutMs) {
      this.slow++;
      this.#options.log.warn("timed out waiting for read index response (local node might have slow network)", {
        timeout: formatDuration(this.#options.timeoutMs),
      });
      this.#failAttempt("timeout");
    } else if (nowMs - attempt.sentMs >= RETRY_MS) {
      this.#options.log.warn("waiting for ReadIndex response took too long, retrying", {
        "retry-timeout": formatDuration(RETRY_MS),
      });
      this.#send(attempt, nowMs);
    }
  }

  /** Fails all pending reads at shutdown. */
  failAll(reason: ReasonName): void {
    this.#failAttempt(reason);
    const confirmed = this.#confirmed.flatMap((batch) => batch.reads);
    const callbacks = [...callbacksOf(confirmed), ...callbacksOf(this.#waiting), ...this.#waitingChecks];
    this.#confirmed = [];
    this.#waiting = [];
    this.#waitingChecks = [];
    for (const callback of callbacks) callback(new EtcdError(reason));
  }

  /** Fails the reads that are cancelled or have timed out. */
  #dropEnded(nowMs: number): void {
    const { timeoutMs } = this.#options;
    const ended: Read[] = [];
    const remaining = (reads: Read[], isConfirmed = false): Read[] =>
      reads.filter((read) => {
        read.sinceMs ??= nowMs;
        const isInTime = nowMs - read.sinceMs < timeoutMs || (isConfirmed && read.timeout === "confirmed");
        if (isInTime && read.owner?.cancelled !== true) return true;
        ended.push(read);
        return false;
      });
    this.#waiting = remaining(this.#waiting);
    if (this.#attempt !== undefined) this.#attempt.reads = remaining(this.#attempt.reads);
    for (const confirmed of this.#confirmed) confirmed.reads = remaining(confirmed.reads, true);
    if (ended.length === 0) return;
    this.#confirmed = this.#confirmed.filter(({ reads }) => reads.length > 0);
    const [cancelled, timedOut] = [new EtcdError("contextCanceled"), new EtcdError("timeout")];
    for (const { callback, owner } of ended) callback(owner?.cancelled === true ? cancelled : timedOut);
  }

  #failAttempt(reason: ReasonName): void {
    const attempt = this.#attempt;
    if (attempt === undefined) return;
    this.#attempt = undefined;
    this.failed++;
    for (const callback of [...callbacksOf(attempt.reads), ...attempt.checks]) callback(new EtcdError(reason));
  }

  #send(attempt: Attempt, nowMs: number): void {
    const { ids } = this.#options;
    const sequence = ids.next();
    attempt.sequences.add(sequence);
    attempt.sentMs = nowMs;
    const context = new Uint8Array(8);
    const view = new DataView(context.buffer);
    view.setUint32(0, ids.high(sequence));
    view.setUint32(4, ids.low(sequence));
    this.#options.requestIndex(context);
  }
}

function callbacksOf(reads: readonly Read[]): ReadCallback[] {
  return reads.map(({ callback }) => callback);
}
