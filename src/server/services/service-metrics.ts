/** Metrics recorded by the gRPC services and read by /metrics. */
import { exponentialBounds, Histogram } from "../../base/histogram.ts";
import type { Clock } from "../../platform/clock.ts";
import { Sampler } from "./sampler.ts";

/** etcd's histogram buckets for watch stream sends. */
const sendBounds = exponentialBounds(0.001, 2, 14);

export class ServiceMetrics {
  /** Hashes of the whole database. */
  readonly hashSeconds = new Histogram(exponentialBounds(0.01, 2, 15));
  /** Hashes of the keys at a revision. */
  readonly hashRevisionSeconds = new Histogram(exponentialBounds(0.01, 2, 15));
  /** Range evaluation time, excluding the ReadIndex wait. */
  readonly rangeSeconds = new Histogram(exponentialBounds(0.0001, 2, 20));
  readonly rangeFailureSeconds = new Histogram(exponentialBounds(0.0001, 2, 20));
  /** Failed stream requests: `watch` or `lease-keepalive` → count. */
  readonly streamFailures = new Map<string, number>();
  /** Which ranges are timed. */
  readonly ranges = new Sampler();
  /** Samples which responses with events are timed. */
  readonly watchSends = new Sampler();
  readonly watchSendSeconds = new Histogram(sendBounds);
  readonly watchSendSecondsPerEvent = new Histogram(sendBounds);
  /** Latency of responses to requests on a watch stream. */
  readonly watchControlSeconds = new Histogram(sendBounds);
  /** Latency of progress notifications. */
  readonly watchProgressSeconds = new Histogram(sendBounds);

  streamFailed(api: "watch" | "lease-keepalive"): void {
    this.streamFailures.set(api, (this.streamFailures.get(api) ?? 0) + 1);
  }

  /** @param startedMs - the monotonic time at which the evaluation began. */
  rangeEvaluated(clock: Clock, startedMs: number, isOk: boolean): void {
    const histogram = isOk ? this.rangeSeconds : this.rangeFailureSeconds;
    histogram.observe((clock.monotonic() - startedMs) / 1000, this.ranges.weight);
  }

  /** @param startedMs - what {@link watchSends} returned when sending the events to one watcher began. */
  eventsSent(clock: Clock, startedMs: number, eventCount: number): void {
    if (startedMs < 0) return;
    const seconds = (clock.monotonic() - startedMs) / 1000;
    this.watchSendSeconds.observe(seconds, this.watchSends.weight);
    this.watchSendSecondsPerEvent.observe(seconds / eventCount, this.watchSends.weight);
  }
}
