/** Snapshot save latencies, in seconds, with the buckets of etcd's metrics. */
import { exponentialBounds, Histogram } from "../../base/histogram.ts";

export class SnapMetrics {
  /** Encoding a `.snap` file. */
  readonly encodeSeconds = new Histogram(exponentialBounds(0.001, 2, 14));
  /** The fsync of the file. */
  readonly fsyncSeconds = new Histogram(exponentialBounds(0.001, 2, 14));
  /** The whole save. */
  readonly totalSeconds = new Histogram(exponentialBounds(0.001, 2, 14));
}
