/**
 * Keeps a running compaction ahead of writes. Each written byte adds to a *debt*, and scanning several bytes repays one. In debt,
 * the compaction stops pausing. If the debt still reaches a part of the free quota, this member's proposals wait for the scan,
 * each for at most a second.
 */
import type { Store } from "../../mvcc/store.ts";
import { rowWorkBytes } from "../../mvcc/compaction.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Backend } from "../../storage/backend/backend.ts";

/** Bytes to scan for each written byte. The ratio rises once more of the quota is used than free. */
const scanRatio = { min: 4, max: 16 } as const;
/** A smaller debt is not worth the latency of longer slices. */
const toleratedBytes = 256 << 10;
const debtShareOfFreeQuota = 1 / 8;
const debtLimitBytesMin = 4 << 20;
/** The longest wait of a proposal at a full quota. It is shorter in proportion while less is used. */
const waitMsMax = 1_000;
/** Passes in any case, because the debt may come from the clients of other members. */
const guaranteed = { bytes: 512 << 10, intervalMs: 100 } as const;
const warningIntervalMs = 60_000;
/** Waiting does not help a compaction whose disk hangs. */
const stalledAfterMs = 3_000;

export interface CompactionDebtParts {
  readonly store: Pick<Store, "counters">;
  readonly backend: Pick<Backend, "sizeNeeded">;
  readonly clock: Clock;
  readonly log: Logger;
  readonly quotaBytes: number;
  /** Proposals that were held back may have capacity now. */
  readonly onCapacity: () => void;
}

export class CompactionDebt {
  readonly #parts: CompactionDebtParts;
  /** The value of `#writtenBytes` up to which the debt is repaid; undefined unless a compaction is running. */
  #repaidBytes: number | undefined;
  #progressMs = 0;
  #warnedMs = -Infinity;
  /** Runs after the guaranteed bytes were admitted. */
  #timer: Timer | undefined;

  constructor(parts: CompactionDebtParts) {
    this.#parts = parts;
  }

  get isBehind(): boolean {
    return this.#bytes > toleratedBytes;
  }

  /** Call after each step of a compaction. */
  repay(scannedBytes: number): void {
    const { backend, clock, onCapacity } = this.#parts;
    const ratio = Math.min(scanRatio.min * Math.max(backend.sizeNeeded / this.#freeBytes, 1), scanRatio.max);
    this.#repaidBytes = this.#writtenBytes - Math.min(this.#bytes, 2 * this.#limitBytes) + scannedBytes / ratio;
    this.#progressMs = clock.monotonic();
    if (this.#timer !== undefined) onCapacity();
  }

  /** Call when no compaction can run. */
  clear(): void {
    this.#repaidBytes = undefined;
    if (this.#timer === undefined) return;
    this.#timer.cancel();
    this.#retry();
  }

  /** How many bytes of proposals may be in flight now. @param queuedMs - when the oldest waiting one arrived. */
  admit(queuedMs: number): number {
    if (this.#repaidBytes === undefined) return Infinity;
    const { clock, backend, quotaBytes, log } = this.#parts;
    const nowMs = clock.monotonic();
    const waitMs = waitMsMax * Math.min(backend.sizeNeeded / quotaBytes, 1);
    if (nowMs - queuedMs >= waitMs || nowMs - this.#progressMs > stalledAfterMs) return Infinity;
    const capacity = this.#limitBytes - this.#bytes;
    if (capacity > 0 || this.#timer !== undefined) return capacity;
    this.#timer = clock.setTimer(this.#retry, guaranteed.intervalMs);
    if (nowMs - this.#warnedMs >= warningIntervalMs) {
      this.#warnedMs = nowMs;
      log.warn("slowing writes that outpace a compaction", { "free-quota-bytes": this.#freeBytes });
    }
    return guaranteed.bytes;
  }

  readonly #retry = (): void => {
    this.#timer = undefined;
    this.#parts.onCapacity();
  };

  get #bytes(): number {
    return this.#repaidBytes === undefined ? 0 : this.#writtenBytes - this.#repaidBytes;
  }

  get #limitBytes(): number {
    return Math.max(this.#freeBytes * debtShareOfFreeQuota, debtLimitBytesMin);
  }

  get #freeBytes(): number {
    return Math.max(this.#parts.quotaBytes - this.#parts.backend.sizeNeeded, 1);
  }

  get #writtenBytes(): number {
    const { putBytes, puts } = this.#parts.store.counters;
    return putBytes + puts * rowWorkBytes;
  }
}
