/**
 * The latency of requests in upstream's `/metrics`. Every release has it with `--metrics=extensive`, and 3.7 has it for key-value
 * and lease requests without that flag. The apply and range durations are no substitute: they omit the WAL and replication.
 */
import type { Metrics } from "../../base/metrics-reader.ts";
import { printableText } from "../../base/printable-text.ts";

/** By gRPC method. */
export type RequestTimes = ReadonlyMap<string, { readonly count: number; readonly seconds: number }>;

const sources = [
  { name: "grpc_server_handling_seconds", label: "grpc_method" },
  { name: "etcd_server_request_duration_seconds", label: "type" },
];

/** The request types whose gRPC method has another name. */
const methodOfType = new Map([
  ["ReadonlyTxn", "Txn"],
  ["Compaction", "Compact"],
]);

/** Undefined if the member does not time requests. */
export function requestTimesOf(metrics: Metrics): RequestTimes | undefined {
  const source = sources.find(({ name }) => metrics.value(`${name}_count`) !== undefined);
  if (source === undefined) return undefined;
  const times = new Map<string, { count: number; seconds: number }>();
  for (const [suffix, figure] of [
    ["count", "count"],
    ["sum", "seconds"],
  ] as const) {
    for (const { labels, value } of metrics.samples(`${source.name}_${suffix}`)) {
      if (value === 0) continue;
      const name = printableText(labels[source.label] ?? "");
      const method = methodOfType.get(name) ?? name;
      const time = times.get(method) ?? { count: 0, seconds: 0 };
      time[figure] += value;
      times.set(method, time);
    }
  }
  return times;
}

export function timesSince(later: RequestTimes, earlier: RequestTimes | undefined): RequestTimes {
  return new Map(
    [...later].map(([method, { count, seconds }]) => {
      const before = earlier?.get(method) ?? { count: 0, seconds: 0 };
      return [method, { count: count - before.count, seconds: seconds - before.seconds }];
    }),
  );
}
