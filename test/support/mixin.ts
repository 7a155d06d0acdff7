/**
 * The metrics that etcd's public alerts and dashboard (contrib/mixin) use: names, labels, and the series that they
 * select by label values. `up` comes from Prometheus itself.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { methods } from "../../src/client/methods.ts";
import { put, withClient } from "./client.ts";
import { TestCluster } from "./cluster.ts";
import { defaultTimeoutMs } from "./process.ts";

export interface ReadMetric {
  readonly type: "counter" | "gauge" | "histogram";
  readonly labels: readonly string[];
  /** Label values that must occur together, in the text exposition format. */
  readonly series?: readonly string[];
}

export function readMetrics(): Record<string, ReadMetric> {
  const path = join(import.meta.dirname, "../fixtures/metrics/mixin.json");
  return JSON.parse(readFileSync(path, "utf8")) as Record<string, ReadMetric>;
}

/**
 * A three-member cluster after the activity that the alerts query: requests, failures, streams, and a member that is
 * down.
 */
export async function exercisedCluster(): Promise<TestCluster> {
  const cluster = await TestCluster.bootstrap([undefined, undefined, undefined], ["--metrics=extensive"]);
  try {
    for (const { endpoint } of cluster.members) await exercise(endpoint);
    await cluster.members[2].kill();
    return cluster;
  } catch (error) {
    await cluster.close();
    throw error;
  }
}

async function exercise(endpoint: string): Promise<void> {
  const callOptions = { timeoutMs: defaultTimeoutMs };
  await withClient(endpoint, async (client) => {
    for (let index = 0; index < 20; index++) await put(client, `key${index}`, "value");
    const { ID } = await client.call(methods.leaseGrant, { TTL: 60n }, callOptions);
    // A second grant with the same ID is rejected with FailedPrecondition.
    await client.call(methods.leaseGrant, { TTL: 60n, ID }, callOptions).catch(() => undefined);
    const lease = await client.open(methods.leaseKeepAlive, callOptions);
    await lease.send({ ID });
    for await (const _response of lease) break;
    lease.cancel();
    const watch = await client.open(methods.watch, callOptions);
    await watch.send({
      createRequest: {
        key: Buffer.from("key"),
        rangeEnd: new Uint8Array(0),
        startRevision: 0n,
        progressNotify: false,
        filters: [],
        prevKv: false,
        watchId: 0n,
        fragment: false,
      },
    });
    for await (const _response of watch) break;
    watch.cancel();
  });
}

/** The text of a member's `/metrics`. */
export async function metricsOf(endpoint: string): Promise<string> {
  return (await fetch(`${endpoint}/metrics`)).text();
}
