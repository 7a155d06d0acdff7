/** Compaction pause and total durations, in milliseconds as in etcd. */
import { exponentialBounds, Histogram } from "../../base/histogram.ts";

export class CompactionMetrics {
  /** Slices over the index. */
  readonly indexPauseMs = new Histogram(exponentialBounds(0.5, 2, 14));
  /** Slices over the rows. */
  readonly rowsPauseMs = new Histogram(exponentialBounds(1, 2, 13));
  /** From the first slice to the last, pauses included; compactions that run back to back count as one. */
  readonly totalMs = new Histogram(exponentialBounds(100, 2, 14));
}
