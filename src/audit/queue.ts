/**
 * Collects encoded records in one buffer while the previous batch is written. A batch that cannot be written is retried,
 * so records are lost only when the buffer is full. The batch that lacks them ends with a gap record.
 *
 * Each pool has its own limit, so routine traffic cannot displace denials or administration. Within a pool, an identity
 * may use no more than remains free: at most half, and a flood leaves space for the others.
 */
import { messageOf } from "../base/errors.ts";
import type { Clock, Timer } from "../platform/clock.ts";
import type { Logger } from "../platform/logger.ts";
import type { AuditCounters } from "../server/contract/audit.ts";
import { ascii, quoted, RecordBuffer } from "./record-buffer.ts";

export const Pool = { routine: 0, denials: 1, administration: 2 } as const;
export type Pool = (typeof Pool)[keyof typeof Pool];

const mebibyte = 1024 * 1024;
const poolBytesMax = [16 * mebibyte, 2 * mebibyte, 2 * mebibyte];
/** Strict mode exceeds the pools for requests that it has admitted, up to this size of a batch. */
const admittedBytesMax = 64 * mebibyte;
/** An upper bound for one record. */
const recordBytesMax = 56 * 1024;
const shareCount = 4096;
const flushDelayMs = 100;
/** A batch of this size is written without further delay. It is well below what one identity may queue. */
const flushBytes = mebibyte / 4;
/** At a stop, the server log gets the oldest unwritten records up to this size. */
const loggedBytesMax = mebibyte / 4;
const retryDelayMs = 1000;
/** A write that takes longer counts as failing. */
const hungAfterMs = 5000;
const stopTimeoutMs = 3000;
const recordEnd = ascii("}\n");

/** Identities are accounted in a table of fixed size; those with the same hash share an allowance. */
export function shareOf(identity: string): number {
  let hash = 0x811c9dc5;
  for (let index = 0; index < identity.length; index++) hash = Math.imul(hash ^ identity.charCodeAt(index), 0x01000193);
  return (hash >>> 0) % shareCount;
}

export interface AuditSink {
  /** Why records that were written may be missing. */
  readonly warning?: string | undefined;
  /**
   * Appends some or all of `lines`, which are borrowed until it settles.
   *
   * @returns the bytes that need not be written again: zero or more whole lines. If it rejects, that is zero.
   */
  write(lines: Uint8Array): Promise<number>;
  /** Makes the written lines durable. */
  sync(): Promise<void>;
  close(): Promise<void>;
}

export interface QueueOptions {
  readonly sink: AuditSink;
  readonly clock: Clock;
  readonly log: Logger;
  readonly memberName: string;
  /** Writes and fsyncs without delay. */
  readonly isStrict: boolean;
}

export class AuditQueue implements AuditCounters {
  written = 0;
  lost = 0;
  refused = 0;
  isFailing = false;
  readonly #options: QueueOptions;
  #filling = new RecordBuffer();
  #fillingRecords = 0;
  /** The batch that is being written, and how much of it is. */
  #batch = new RecordBuffer();
  #batchRecords = 0;
  #batchOffset = 0;
  readonly #poolBytes = [0, 0, 0];
  readonly #shareBytes = new Int32Array(shareCount * poolBytesMax.length);
  /** The losses that no gap record reports yet. */
  #gap: { readonly sinceMs: number; readonly lost: number[] } | undefined;
  #sequence = 0;
  #recordStart = 0;
  /** `{"time":"…","member":"…","sequence":` for the millisecond `#headMs`. */
  #head = ascii("");
  #headMs = -Infinity;
  #timer: Timer | undefined;
  #flushing: Promise<void> | undefined;
  #hangTimer: Timer | undefined;
  #isStopped = false;

  constructor(options: QueueOptions) {
    this.#options = options;
  }

  get queuedBytes(): number {
    return this.#filling.length + this.#batch.length - this.#batchOffset;
  }

  /** Whether the file can be written, and a record of this identity can be queued. */
  accepts(share: number): boolean {
    return !this.isFailing && this.hasSpace(share);
  }

  /** Whether every pool has space for a record of this identity. */
  hasSpace(share: number): boolean {
    for (let pool = 0; pool < poolBytesMax.length; pool++) if (!this.#fits(pool, share, recordBytesMax)) return false;
    return true;
  }

  /** Starts a record. The caller appends JSON members, each after a comma, and then calls {@link end}. */
  begin(): RecordBuffer {
    const buffer = this.#filling;
    this.#recordStart = buffer.length;
    buffer.append(this.#headAt(Math.floor(this.#options.clock.now())));
    buffer.integer(++this.#sequence);
    return buffer;
  }

  /** Queues the record, or counts it as lost. @param isAdmitted - strict mode has promised to record this request. */
  end(pool: Pool, share: number, isAdmitted = false): void {
    const buffer = this.#filling;
    buffer.append(recordEnd);
    const size = buffer.length - this.#recordStart;
    const fits = this.#fits(pool, share, size);
    if (!this.#isStopped && (fits || (isAdmitted && buffer.length <= admittedBytesMax))) {
      // An excess must not cause the refusal of other identities.
      if (fits) this.#poolBytes[pool] += size;
      this.#shareBytes[pool * shareCount + share] += size;
      this.#fillingRecords++;
    } else {
      buffer.length = this.#recordStart;
      this.#lose(pool);
    }
    this.#schedule();
  }

  /** Queues a record about the log itself, regardless of the limits. @param members - JSON, each after a comma. */
  note(event: "start" | "stop" | "gap", members = ""): void {
    this.begin().text(`,"event":"${event}"${members}}\n`);
    this.#fillingRecords++;
  }

  /** Writes what is queued. Resolves when that is done or has failed. */
  flush(): Promise<void> {
    this.#timer?.cancel();
    this.#timer = undefined;
    return (this.#flushing ??= this.#writeBatch().finally(() => {
      this.#flushing = undefined;
      this.#schedule();
    }));
  }

  /** Writes the remaining records and the stop record. The server log reports those that cannot be written in time. */
  async stop(): Promise<void> {
    if (this.#isStopped) return;
    let timer: Timer | undefined;
    const timeout = new Promise<void>((resolve) => (timer = this.#options.clock.setTimer(resolve, stopTimeoutMs)));
    await Promise.race([this.#finish(), timeout]);
    timer?.cancel();
    this.abandon();
  }

  /** Stops without writing, and reports the unwritten records in the server log. */
  abandon(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#timer?.cancel();
    this.#hangTimer?.cancel();
    const unwritten = this.#fillingRecords + this.#batchRecords;
    if (unwritten > 0 || this.#gap !== undefined) {
      this.#options.log.error("stopped the audit log with unwritten records", {
        unwritten,
        "lost-since-start": this.lost,
      });
    }
    this.#logUnwritten();
    this.#gap = undefined;
    void Promise.resolve(this.#flushing)
      .then(() => this.#options.sink.close())
      .catch((error: unknown) => this.#fail(error));
  }

  /** In strict mode the oldest are those of requests that were served before the failure was known. */
  #logUnwritten(): void {
    const parts = [this.#batch.content.subarray(this.#batchOffset), this.#filling.content];
    const bytes = Buffer.concat(parts, Math.min(this.queuedBytes, loggedBytesMax));
    for (const record of bytes.toString("latin1").split("\n").slice(0, -1)) {
      this.#options.log.warn("unwritten audit record", { record });
    }
  }

  async #finish(): Promise<void> {
    await this.#flushing;
    // A batch that awaits a retry precedes the records that are still being collected.
    await this.flush();
    if (this.#isStopped) return;
    this.#noteGap();
    this.note("stop");
    do await this.flush();
    while (this.#hasWork && !this.isFailing && !this.#isStopped);
    if (!this.isFailing) await this.#options.sink.sync().catch((error: unknown) => this.#fail(error));
  }

  get #hasWork(): boolean {
    return this.#filling.length > 0 || this.#batch.length > 0 || this.#gap !== undefined;
  }

  #fits(pool: number, share: number, size: number): boolean {
    return this.#shareBytes[pool * shareCount + share] + size <= poolBytesMax[pool] - this.#poolBytes[pool];
  }

  #lose(pool: Pool): void {
    const { clock, log } = this.#options;
    this.lost++;
    if (this.#gap === undefined) {
      log.error("losing audit records", { reason: this.#isStopped ? "the log has stopped" : "the queue is full" });
      this.#gap = { sinceMs: clock.now(), lost: [0, 0, 0] };
    }
    this.#gap.lost[pool]++;
  }

  #noteGap(): void {
    if (this.#gap === undefined) return;
    const { sinceMs, lost } = this.#gap;
    this.#gap = undefined;
    const counts = Object.entries(Pool).map(([name, pool]) => `"${name}":${lost[pool]}`);
    this.note("gap", `,"since":"${new Date(sinceMs).toISOString()}","lost":{${counts.join(",")}}`);
  }

  #schedule(): void {
    if (this.#flushing !== undefined || this.#isStopped || !this.#hasWork) return;
    if (!this.isFailing && this.#filling.length >= flushBytes) return void this.flush();
    if (this.#timer !== undefined) return;
    const { clock, isStrict } = this.#options;
    const delayMs = this.isFailing ? retryDelayMs : isStrict ? 0 : flushDelayMs;
    this.#timer = clock.setTimer(() => void this.flush(), delayMs);
  }

  async #writeBatch(): Promise<void> {
    const { sink, clock, log, isStrict } = this.#options;
    if (this.#isStopped || !this.#hasWork) return;
    if (this.#batch.length === 0) this.#swap();
    const lines = this.#batch.content;
    this.#hangTimer = clock.setTimer(() => this.#fail(`a write has hung for ${hungAfterMs / 1000} s`), hungAfterMs);
    try {
      while (this.#batchOffset < lines.length) this.#batchOffset += await sink.write(lines.subarray(this.#batchOffset));
      if (isStrict) await sink.sync();
    } catch (error) {
      return this.#fail(error);
    } finally {
      this.#hangTimer.cancel();
    }
    if (this.isFailing) log.info("the audit log can be written again");
    this.isFailing = false;
    this.written += this.#batchRecords;
    this.#batchRecords = this.#batchOffset = 0;
    this.#batch.clear();
  }

  #swap(): void {
    this.#noteGap();
    [this.#batch, this.#filling] = [this.#filling, this.#batch];
    this.#batchRecords = this.#fillingRecords;
    this.#fillingRecords = 0;
    this.#poolBytes.fill(0);
    this.#shareBytes.fill(0);
  }

  #fail(error: unknown): void {
    if (!this.isFailing) this.#options.log.error("cannot write the audit log", { error: messageOf(error) });
    this.isFailing = true;
  }

  /** Formats a date once per second, and otherwise replaces the milliseconds. */
  #headAt(nowMs: number): Uint8Array {
    if (nowMs === this.#headMs) return this.#head;
    const milliseconds = nowMs % 1000;
    if (nowMs - milliseconds === this.#headMs - (this.#headMs % 1000)) {
      const at = '{"time":"2000-01-01T00:00:00.'.length;
      this.#head[at] = 0x30 + Math.floor(milliseconds / 100);
      this.#head[at + 1] = 0x30 + (Math.floor(milliseconds / 10) % 10);
      this.#head[at + 2] = 0x30 + (milliseconds % 10);
    } else {
      const time = new Date(nowMs).toISOString();
      this.#head = ascii(`{"time":"${time}","member":${quoted(this.#options.memberName)},"sequence":`);
    }
    this.#headMs = nowMs;
    return this.#head;
  }
}
