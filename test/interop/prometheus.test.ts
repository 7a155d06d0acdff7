/**
 * A real Prometheus scrapes a cluster. Every metric that etcd's alerts and dashboard use must yield values under the
 * functions that they apply to it. Needs `prometheus` in `PATH` or among the peers.
 */
import { spawn, spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import { freePorts, defaultTimeoutMs, externalProgram } from "../support/process.ts";
import { readMetrics, type ReadMetric, exercisedCluster } from "../support/mixin.ts";

const inPath = spawnSync("prometheus", ["--version"]).error === undefined;
const prometheus = externalProgram("prometheus") ?? (inPath ? "prometheus" : "");

/** Queries a metric as the alerts and panels do: the rate of a counter, a quantile of a histogram, or a plain gauge. */
function expressionOf(name: string, { type, labels }: ReadMetric): string {
  const selector = '{job=~".*etcd.*"}';
  if (type === "histogram") {
    return `histogram_quantile(0.99, sum(rate(${name}_bucket${selector}[1m])) by (instance, le))`;
  }
  if (type === "gauge") return `${name}${selector}`;
  return labels.length === 0 ? `rate(${name}${selector}[1m])` : `sum(rate(${name}${selector}[1m])) by (instance)`;
}

interface QueryResponse {
  readonly status: string;
  readonly data: { readonly result: readonly { readonly metric: Record<string, string> }[] };
}

test.skipIf(prometheus === "")(
  "Prometheus has values for every metric of etcd's alerts and dashboard",
  { timeout: 5 * defaultTimeoutMs },
  async () => {
    const cluster = await exercisedCluster();
    const [port] = await freePorts(1);
    const config = join(cluster.folder, "prometheus.yml");
    const targets = cluster.members.map(({ endpoint }) => endpoint.replace("http://", ""));
    writeFileSync(
      config,
      `global: {scrape_interval: 500ms}\nscrape_configs: [{job_name: kube-etcd, static_configs: [{targets: ${JSON.stringify(targets)}}]}]\n`,
    );
    const args = [`--config.file=${config}`, `--storage.tsdb.path=${cluster.folder}/tsdb`];
    const child = spawn(prometheus, [...args, `--web.listen-address=127.0.0.1:${port}`], { stdio: "ignore" });
    const query = async (expression: string): Promise<QueryResponse["data"]["result"]> => {
      const url = `http://127.0.0.1:${port}/api/v1/query?query=${encodeURIComponent(expression)}`;
      const response = await fetch(url);
      if (!response.ok) throw new Error(`${response.status}: ${await response.text()}`);
      return ((await response.json()) as QueryResponse).data.result;
    };
    /** Retries while Prometheus starts and while the result is empty: a rate needs two scrapes. */
    const waitForResult = (expression: string): Promise<QueryResponse["data"]["result"]> =>
      eventually(
        `${expression} has a result`,
        async () => {
          const result = await query(expression);
          return result.length > 0 && result;
        },
        { limitMs: 2 * defaultTimeoutMs, pauseMs: 100 },
      );
    const expectCount = (expression: string, count: number): Promise<void> =>
      eventually(`${expression} has ${count} series`, async () => expect(await query(expression)).toHaveLength(count));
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
      child.kill("SIGKILL");
      await cluster.close();
    }
  },
);
