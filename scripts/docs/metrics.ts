/** docs/reference/metrics.md: every metric that a member registers. */
import { MetricsHandler } from "../../src/http-api/metrics/metrics-handler.ts";
import type { MetricDefinition, Sample } from "../../src/http-api/metrics/registry.ts";
import { code, page, plain, table } from "./markdown.ts";
import { placeholder } from "./placeholder.ts";

const introduction = `A member serves these metrics at \`/metrics\` on its client URLs and on \`--listen-metrics-urls\`. A metric with labels may be absent
until it has a sample. During startup, only the version, role, health and process metrics are served.

Metrics whose names do not start with \`quorate_\` have the names, types and labels of etcd's. Those marked **Constant** or **Approximated**
exist so that dashboards written for etcd keep working; do not alert on them. See [Monitoring](../operations/monitoring.md).`;

/** A metric belongs to the first group that matches its name. */
const groups: readonly (readonly [title: string, pattern: RegExp])[] = [
  ["quorate only", /^quorate_/],
  ["Server", /^etcd_(server|cluster)_/],
  ["Storage", /^etcd_(disk|mvcc|snap)_/],
  ["Network and gRPC", /^(etcd_network|grpc)_/],
  ["Debugging", /^etcd_debugging_/],
  ["gRPC proxy", /^etcd_grpc_proxy_/],
  ["Go runtime", /^go_/],
  ["Process", /^/],
];

/** The first match applies. */
const notes: readonly (readonly [pattern: RegExp, note: string])[] = [
  [/^etcd_debugging_store_/, "**Constant** 0: there is no v2 store."],
  [/^etcd_grpc_proxy_/, "**Constant** 0 on a member; `etcd grpc-proxy` reports actual values."],
  [/^etcd_debugging_mvcc_pending_events_total$/, "**Constant** 0."],
  [/_commit_rebalance_duration_/, "**Constant**: empty, because rebalancing is part of the spill phase."],
  [/^(go_info|etcd_server_go_version)$/, "The label holds the Node.js version."],
  [/^go_goroutines$/, "**Constant** 1."],
  [/^go_threads$/, "**Constant** 5."],
  [/^go_gc_gogc_percent$/, "**Constant** -1."],
  [/^go_memstats_(buck_hash|gc_sys|heap_objects|heap_released|mcache|mspan|stack|frees|mallocs)/, "**Constant** 0."],
  [/^go_(gc|memstats)_/, "**Approximated** from the statistics of V8."],
  [/^process_network_/, "Counts the whole network namespace. Linux only."],
  [/^(process_virtual_memory_|process_.*_fds$|os_fd_)/, "Linux only."],
  [/^grpc_server_handling_seconds$/, "Requires `--metrics=extensive`."],
  [/^quorate_usage_prefix_/, "Only for [some scrapers](../operations/monitoring.md#key-prefixes)."],
];

/** Label names that reading the placeholder does not reveal. */
const declaredLabels: readonly (readonly [pattern: RegExp, labels: readonly string[]])[] = [
  [/^etcd_server_request_duration_seconds$/, ["success", "type"]],
  [/^quorate_network_duplicate_peers$/, ["Local", "Remote", "urls"]],
  [/^quorate_usage_prefix_/, ["prefix"]],
  [/^quorate_(memory_anonymous|space_wal_volume_free)_bytes$/, []],
  [/^quorate_certificate_expiry_/, ["source", "use"]],
  [/^quorate_certificate_files_/, ["use"]],
  [/^quorate_certificate_presented_/, ["listener"]],
];

export function metricsPage(): string {
  const handler = new MetricsHandler(placeholder);
  handler.setSources(placeholder);
  const metrics = handler
    .registry()
    .definitions()
    .toSorted((a, b) => (a.name < b.name ? -1 : 1));
  const tables = groups.flatMap((group) => {
    const members = metrics.filter(({ name }) => groups.find(([, pattern]) => pattern.test(name)) === group);
    return [`## ${group[0]}`, table(["Name", "Type", "Labels", "Description"], members.map(metricRow))];
  });
  return page("Metrics", "src/http-api/metrics", [introduction, ...tables]);
}

function metricRow(metric: MetricDefinition): string[] {
  const note = notes.find(([pattern]) => pattern.test(metric.name))?.[1] ?? "";
  const description = `${plain(metric.help).replace(/\.?$/, ".")} ${note}`.trim();
  return [code(metric.name), metric.type, labelsOf(metric).map(code).join(", "), description];
}

function labelsOf({ name, read }: MetricDefinition): readonly string[] {
  const declared = declaredLabels.find(([pattern]) => pattern.test(name));
  if (declared !== undefined) return declared[1];
  const samples = read({ showsPrefixes: false });
  if (!Array.isArray(samples)) return [];
  if (samples.length === 0) throw new Error(`add the labels of ${name} to declaredLabels in scripts/docs/metrics.ts`);
  return [...new Set(samples.flatMap(({ labels }: Sample) => Object.keys(labels ?? {})))].sort();
}
