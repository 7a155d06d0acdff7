/** Detects from the recent WAL writes that the disk's bandwidth is the limit. See docs/decisions/0002-wal-preallocation.md. */

/** The number of writes per verdict. Large and small batches alternate under load, so one write shows little. */
const WINDOW_WRITES = 16;
/** An fsync that allocates blocks writes about 20 KiB to ext4's journal. Smaller batches write less with zeros than without. */
const MEAN_BYTES_MIN = 32 << 10;
/** The fastest write approximates the disk's latency. Where the others take little longer, fewer bytes would not shorten them. */
const SLOWDOWN_MIN = 4;

export class BandwidthDetector {
  /** The verdict of the last complete window. */
  isLimited = false;
  #writes = 0;
  #bytes = 0;
  #totalMs = 0;
  #fastestMs = Infinity;

  /** @param bytes - of the records, without zeros. @param tookMs - including the fsync. */
  record(bytes: number, tookMs: number): void {
    this.#bytes += bytes;
    this.#totalMs += tookMs;
    this.#fastestMs = Math.min(this.#fastestMs, tookMs);
    if (++this.#writes < WINDOW_WRITES) return;
    this.isLimited =
      this.#bytes / WINDOW_WRITES >= MEAN_BYTES_MIN && this.#totalMs / WINDOW_WRITES > SLOWDOWN_MIN * this.#fastestMs;
    this.#writes = this.#bytes = this.#totalMs = 0;
    this.#fastestMs = Infinity;
  }
}
