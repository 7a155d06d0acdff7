/** Metrics of the gRPC server, with the names of Go's grpc-prometheus. */
import type { MethodStats } from "../../grpc/calls.ts";
import { type ClientBudget, evictionReasons } from "../../client-budget/client-budget.ts";
import { Code } from "../../wire/errors.ts";
import type { MetricsRegistry, Sample } from "./registry.ts";

const codeNames = Object.entries(Code);

export interface GrpcCounters {
  readonly methods: readonly MethodStats[];
  readonly receivedBytes: number;
  readonly sentBytes: number;
  readonly budget: Pick<ClientBudget, "bytes" | "evictions" | "waitingCount">;
}

/**
 * @param isPreinitialized - whether all methods and codes of a service are exported from the start, as zeros. Otherwise
 * only those that have occurred are exported.
 */
export function registerGrpcMetrics(
  registry: MetricsRegistry,
  server: GrpcCounters,
  isPreinitialized: (service: string) => boolean,
): void {
  // All methods are registered by now. Their labels make up most of the output, so they are built once.
  const labelled = server.methods.map((stats) => {
    const labels = methodLabels(stats);
    return {
      stats,
      labels,
      byCode: codeNames.map(([grpc_code, code]) => ({ code, labels: { grpc_code, ...labels } })),
      isPreinitialized: isPreinitialized(stats.service),
    };
  });
  const perMethod = (read: (stats: MethodStats) => number) => (): Sample[] =>
    labelled
      .filter(({ stats, isPreinitialized }) => isPreinitialized || read(stats) > 0)
      .map(({ stats, labels }) => ({ labels, value: read(stats) }));
  registry.counter(
    "grpc_server_started_total",
    "Total number of RPCs started on the server.",
    perMethod((stats) => stats.started),
  );
  registry.counter(
    "grpc_server_handled_total",
    "Total number of RPCs completed on the server, regardless of success or failure.",
    () =>
      labelled.flatMap(({ stats, byCode, isPreinitialized }) =>
        byCode
          .filter(({ code }) => isPreinitialized || stats.handled[code] > 0)
          .map(({ code, labels }) => ({ labels, value: stats.handled[code] })),
      ),
  );
  const measured = labelled.flatMap(({ stats: { handlingSeconds }, labels, isPreinitialized }) =>
    handlingSeconds === undefined ? [] : [{ labels, histogram: handlingSeconds, isPreinitialized }],
  );
  if (measured.length > 0) {
    registry.histogram(
      "grpc_server_handling_seconds",
      "Histogram of response latency (seconds) of gRPC that had been application-level handled by the server.",
      () => measured.filter(({ histogram, isPreinitialized }) => isPreinitialized || histogram.count > 0),
    );
  }
  registry.counter(
    "grpc_server_msg_received_total",
    "Total number of RPC stream messages received on the server.",
    perMethod((stats) => stats.messagesReceived),
  );
  registry.counter(
    "grpc_server_msg_sent_total",
    "Total number of gRPC stream messages sent by the server.",
    perMethod((stats) => stats.messagesSent),
  );
  registry.counter(
    "etcd_network_client_grpc_received_bytes_total",
    "The total number of bytes received from grpc clients.",
    () => server.receivedBytes,
  );
  registry.counter(
    "etcd_network_client_grpc_sent_bytes_total",
    "The total number of bytes sent to grpc clients.",
    () => server.sentBytes,
  );
  registry.gauge(
    "quorate_client_held_bytes",
    "Memory held for incomplete requests and unread responses.",
    () => server.budget.bytes,
  );
  registry.gauge(
    "quorate_client_memory_waiters",
    "Requests and responses that wait for memory in the client budget.",
    () => server.budget.waitingCount,
  );
  registry.counter(
    "quorate_client_evictions_total",
    "Streams and connections that were ended because other clients needed their memory, database pages or stream slots.",
    () => evictionReasons.map((reason) => ({ labels: { reason }, value: server.budget.evictions[reason] })),
  );
}

function methodLabels(stats: MethodStats): Record<string, string> {
  return { grpc_method: stats.method, grpc_service: stats.service, grpc_type: stats.type };
}
