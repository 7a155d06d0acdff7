/**
 * A real Prometheus scrapes a cluster. Every metric that etcd's alerts and dashboard use must yield values under the
 * functions that they apply to it. Needs `prometheus` in `PATH` or among the peers.
 */
import { expect, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import { defaultTimeoutMs } from "../support/process.ts";
import { readMetrics, type ReadMetric, exercisedCluster } from "../support/mixin.ts";
import { isPrometheusMissing, Prometheus, type QueryResult } from "../support/prometheus.ts";

/** Queries a metric as the alerts and panels do: the rate of a counter, a quantile of a histogram, or a plain gauge. */
function expressionOf(name: string, { type, labels }: ReadMetric): string {
  const selector = '{job=~".*etcd.*"}';
  if (type === "histogram") {
    return `histogram_quantile(0.99, sum(rate(${name}_bucket${selector}[1m])) by (instance, le))`;
  }
  if (type === "gauge") return `${name}${selector}`;
  return labels.length === 0 ? `rate(${name}${selector}[1m])` : `sum(rate(${name}${selector}[1m])) by (instance)`;
}

test.skipIf(isPrometheusMissing)(
  "Prometheus has values for every metric of etcd's alerts and dashboard",
  { timeout: 5 * defaultTimeoutMs },
  async () => {
    const cluster = await exercisedCluster();
    const targets = cluster.members.map(({ endpoint }) => endpoint);
    const prometheus = await Prometheus.launch(cluster.folder, { "kube-etcd": targets });
    /** Retries while Prometheus starts and while the result is empty: a rate needs two scrapes. */
    const waitForResult = (expression: string): Promise<QueryResult[]> =>
      eventually(
        `${expression} has a result`,
        async () => {
          const result = await prometheus.query(expression);
          return result.length > 0 && result;
        },
        { limitMs: 2 * defaultTimeoutMs, pauseMs: 100 },
      );
    const expectCount = (expression: string, count: number): Promise<void> =>
      eventually(`${expression} has ${count} series`, async () =>
        expect(await prometheus.query(expression)).toHaveLength(count),
      );
    try {
      for (const [name, metric] of Object.entries(readMetrics())) await waitForResult(expressionOf(name, metric));
      // The killed member is down, and its peers have a leader.
      await expectCount('up{job=~".*etcd.*"} == bool 0', 3);
      await expectCount('up{job=~".*etcd.*"} == 0', 1);
      await expectCount('etcd_server_has_leader{job=~".*etcd.*"} == 1', 2);
      await waitForResult(
        '100 * sum(rate(grpc_server_handled_total{grpc_code=~"FailedPrecondition|Unavailable"}[5m])) without (grpc_type, grpc_code)',
      );
      await waitForResult(
        "predict_linear(etcd_mvcc_db_total_size_in_bytes[4h], 4*60*60) < etcd_server_quota_backend_bytes",
      );
    } finally {
      await prometheus.kill();
      await cluster.close();
    }
  },
);
