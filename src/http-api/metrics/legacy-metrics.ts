/**
 * Metrics that upstream exports for features that a quorate member lacks: the v2 store and the gRPC proxy. Dashboards
 * query some of these names, so they are exported as zero.
 */
import type { MetricsRegistry } from "./registry.ts";

export function registerLegacyMetrics(registry: MetricsRegistry): void {
  const never = (): number => 0;
  registry.counter("etcd_debugging_store_expires_total", "Total number of expired keys.", never);
  registry.counter(
    "etcd_debugging_store_watch_requests_total",
    "Total number of incoming watch requests (new or reestablished).",
    never,
  );
  registry.gauge("etcd_debugging_store_watchers", "Count of currently active watchers.", never);
  registry.counter(
    "etcd_debugging_store_reads_total",
    "Total number of reads action by (get/getRecursive), local to this member.",
    () => [{ labels: { action: "getRecursive" }, value: 0 }],
  );
  registry.counter(
    "etcd_debugging_store_writes_total",
    "Total number of writes (e.g. set/compareAndDelete) seen by this member.",
    () => [
      { labels: { action: "create" }, value: 0 },
      { labels: { action: "set" }, value: 0 },
    ],
  );
  registry.gauge("etcd_grpc_proxy_cache_hits_total", "Total number of cache hits", never);
  registry.gauge("etcd_grpc_proxy_cache_keys_total", "Total number of keys/ranges cached", never);
  registry.gauge("etcd_grpc_proxy_cache_misses_total", "Total number of cache misses", never);
  registry.counter("etcd_grpc_proxy_events_coalescing_total", "Total number of events coalescing", never);
  registry.gauge("etcd_grpc_proxy_watchers_coalescing_total", "Total number of current watchers coalescing", never);
}
