/**
 * Tracks which revision was current at each recent time, and how often the store is compacted. Every member samples
 * this every few seconds, so that a new leader already has the history.
 */

/** The interval between samples. */
const SAMPLE_MS = 5_000;
/** Number of intervals between compactions that are retained; the longest counts as the usual interval. */
const GAPS_KEPT = 4;
/** Assumed until two compactions have been seen. Kubernetes compacts every five minutes. */
const USUAL_INTERVAL_MS = 300_000;

interface Sample {
  readonly atMs: number;
  readonly revision: number;
  /** The bytes that a compaction at this revision frees, plus the bytes freed before the sample. */
  readonly supersededBytes: number;
}

export class RevisionHistory {
  /** Older revisions may be compacted. */
  readonly retentionMs: number;
  /** Ascending. Once any sample is older than the retention period, the first is the newest such sample. */
  readonly #samples: Sample[] = [];
  readonly #gapsMs: number[] = [];
  #compactRevision: number | undefined;
  #compactedMs = 0;
  #historyBytes = 0;
  /** Bytes freed by all compactions so far. */
  #freedBytes = 0;
  #hasSeenCompaction = false;

  constructor(retentionMs: number) {
    this.retentionMs = retentionMs;
  }

  /** @param atMs - monotonic, never less than before. */
  observe(atMs: number, revision: number, compactRevision: number, historyBytes = 0): void {
    this.#freedBytes += Math.max(0, this.#historyBytes - historyBytes);
    this.#historyBytes = historyBytes;
    this.#observeCompaction(atMs, compactRevision);
    const last = this.#samples.at(-1);
    if (last === undefined || atMs - last.atMs >= Math.min(SAMPLE_MS, this.retentionMs / 4)) {
      this.#samples.push({ atMs, revision, supersededBytes: this.#freedBytes + historyBytes });
    }
    const oldestNeeded = atMs - this.retentionMs;
    while (this.#samples.length > 1 && this.#samples[1].atMs <= oldestNeeded) this.#samples.shift();
  }

  /** A revision that was the newest {@link retentionMs} ago or earlier; 0 while none is known to be that old. */
  oldRevision(nowMs: number): number {
    const first = this.#samples.at(0);
    return first !== undefined && nowMs - first.atMs >= this.retentionMs ? first.revision : 0;
  }

  /** How long until more than `bytes` of the present history are old enough to be compacted. */
  msUntilCompactable(nowMs: number, bytes: number): number {
    const sample = this.#samples.find(({ supersededBytes }) => supersededBytes - this.#freedBytes > bytes);
    return Math.max(0, (sample?.atMs ?? nowMs) + this.retentionMs - nowMs);
  }

  /**
   * Whether there has been no compaction for twice the usual interval. A store that was never compacted has no usual
   * interval, and its history may be needed.
   */
  isCompactionOverdue(nowMs: number): boolean {
    if (this.#compactRevision === undefined || this.#compactRevision <= 0) return false;
    const usualMs = this.#gapsMs.length === 0 ? USUAL_INTERVAL_MS : Math.max(...this.#gapsMs);
    return nowMs - this.#compactedMs >= 2 * usualMs;
  }

  #observeCompaction(atMs: number, compactRevision: number): void {
    if (compactRevision === this.#compactRevision) return;
    const isFirstSample = this.#compactRevision === undefined;
    this.#compactRevision = compactRevision;
    if (!isFirstSample) {
      if (this.#hasSeenCompaction) this.#gapsMs.push(atMs - this.#compactedMs);
      if (this.#gapsMs.length > GAPS_KEPT) this.#gapsMs.shift();
      this.#hasSeenCompaction = true;
    }
    this.#compactedMs = atMs;
  }
}
