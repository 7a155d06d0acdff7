/** Backend latency histograms, in seconds, with the buckets of etcd's metrics. */
import { exponentialBounds, Histogram } from "../../base/histogram.ts";

export class BackendMetrics {
  /** Whole commits. */
  readonly commitSeconds = new Histogram(exponentialBounds(0.001, 2, 14));
  /** The part of a commit that merges the writes into the tree. */
  readonly mergeSeconds = new Histogram(exponentialBounds(0.001, 2, 14));
  /** The part of a commit that writes and fsyncs pages. */
  readonly writeSeconds = new Histogram(exponentialBounds(0.001, 2, 14));
  readonly defragmentSeconds = new Histogram(exponentialBounds(0.1, 2, 13));
  /** Sending the database to a client; recorded by the sender. */
  readonly snapshotSeconds = new Histogram(exponentialBounds(0.01, 2, 17));
}
