/** Latency metrics of the gRPC services. */
import type { Histogram } from "../../base/histogram.ts";
import type { Services } from "../../server/services/register.ts";
import type { MetricsRegistry } from "./registry.ts";

export function registerServiceMetrics(registry: MetricsRegistry, { metrics }: Services): void {
  registry.histogram(
    "etcd_mvcc_hash_duration_seconds",
    "The latency distribution of storage hash operation.",
    () => metrics.hashSeconds,
  );
  registry.histogram(
    "etcd_mvcc_hash_rev_duration_seconds",
    "The latency distribution of storage hash by revision operation.",
    () => metrics.hashRevisionSeconds,
  );
  const sendLoop = (name: string, help: string, read: () => Histogram): void =>
    registry.histogram(`etcd_debugging_server_watch_send_loop_${name}_seconds`, help, read);
  sendLoop(
    "watch_stream_duration",
    "The total duration in seconds of running through the send loop watch stream response all events.",
    () => metrics.watchSendSeconds,
  );
  sendLoop(
    "watch_stream_duration_per_event",
    "The average duration in seconds of running through the send loop watch stream response, per event.",
    () => metrics.watchSendSecondsPerEvent,
  );
  sendLoop(
    "control_stream_duration",
    "The total duration in seconds of running through the send loop control stream response.",
    () => metrics.watchControlSeconds,
  );
  sendLoop(
    "progress_duration",
    "The total duration in seconds of running through the progress loop control stream response.",
    () => metrics.watchProgressSeconds,
  );
  registry.histogram("etcd_server_range_duration_seconds", "The latency distributions of txn.Range", () =>
    [
      { labels: { success: "false" }, histogram: metrics.rangeFailureSeconds },
      { labels: { success: "true" }, histogram: metrics.rangeSeconds },
    ].filter(({ histogram }) => histogram.count > 0),
  );
}
