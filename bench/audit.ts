/**
 * npm run bench:audit [-- --rounds=30 --puts=15000]: the CPU time of a write with the audit log off and on. Two clusters
 * of three members with mutual TLS take turns, so that a change in the machine's load affects both.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { RunningCluster } from "./cluster.ts";
import { RawClient } from "./raw-client.ts";
import { guardedPut, keyOf, put } from "./requests.ts";
import { type Contender, makeCertificate } from "./servers.ts";

const connections = 8;
const callsPerConnection = 32;

const { values } = parseArgs({
  options: { rounds: { type: "string", default: "30" }, puts: { type: "string", default: "15000" } },
});
const [rounds, puts] = [Number(values.rounds), Number(values.puts)];
if (![rounds, puts].every((each) => Number.isInteger(each) && each > 0)) {
  throw new Error("--rounds and --puts must be positive integers");
}

const folder = mkdtempSync(join(tmpdir(), "bench-audit-"));
const tls = makeCertificate(folder);
let nextKey = 0;
const workloads = {
  Put: () => put(keyOf(nextKey++)),
  Txn: () => guardedPut(keyOf(nextKey++), 0),
};

function contender(isAudited: boolean): Contender {
  if (!isAudited) return { name: "quorate", command: resolve("bin", "etcd"), args: [] };
  // The members share their flags, so the shell gives each a file that is named after its process.
  const script = 'folder=$1; shift; exec "$@" "--quorate-audit-log=$folder/audit-$$.log"';
  return { name: "quorate", command: "sh", args: ["-c", script, "sh", folder, resolve("bin", "etcd")] };
}

/** @returns the CPU microseconds per write, summed over the members. */
async function measure(cluster: RunningCluster, method: keyof typeof workloads): Promise<number> {
  await cluster.findLeader();
  const clients = await Promise.all(
    Array.from({ length: connections }, () => RawClient.connect(cluster.ports[0], tls)),
  );
  const before = cluster.cpuSeconds();
  let [started, finished] = [0, 0];
  await new Promise<void>((done) => {
    const next = (client: RawClient): void => {
      if (started++ >= puts) return;
      client.write(`/etcdserverpb.KV/${method}`, workloads[method](), () =>
        ++finished === puts ? done() : next(client),
      );
    };
    for (const client of clients) for (let call = 0; call < callsPerConnection; call++) next(client);
  });
  const seconds = cluster.cpuSeconds() - before;
  for (const client of clients) client.close();
  return (seconds * 1e6) / puts;
}

async function auditCounter(cluster: RunningCluster, name: string): Promise<number> {
  let sum = 0;
  for (const port of cluster.metricsPorts) {
    const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
    sum += Number(new RegExp(`^quorate_audit_${name} (\\S+)$`, "m").exec(text)?.[1]);
  }
  return sum;
}

function median(samples: readonly number[]): number {
  const sorted = samples.toSorted((a, b) => a - b);
  return (sorted[(sorted.length - 1) >> 1] + sorted[sorted.length >> 1]) / 2;
}

const clusters: RunningCluster[] = [];
try {
  for (const isAudited of [false, true]) {
    clusters.push(await RunningCluster.start(contender(isAudited), folder, 3, { tls, isMutual: true, isSplit: false }));
  }
  for (const method of ["Put", "Txn"] as const) {
    // Warms up the compiler.
    for (let round = 0; round < 3; round++) for (const cluster of clusters) await measure(cluster, method);
    const overheads: number[] = [];
    for (let round = 1; round <= rounds; round++) {
      const costs = [0, 0];
      for (const index of round % 2 === 0 ? [0, 1] : [1, 0]) costs[index] = await measure(clusters[index], method);
      overheads.push(100 * (costs[1] / costs[0] - 1));
      console.log(
        `${method} round ${round}: off ${costs[0].toFixed(1)} µs, on ${costs[1].toFixed(1)} µs of CPU per write`,
      );
    }
    const range = `${Math.min(...overheads).toFixed(1)} to ${Math.max(...overheads).toFixed(1)}`;
    console.log(`${method}: median overhead ${median(overheads).toFixed(1)} % (rounds: ${range} %)`);
  }
  const [written, lost] = await Promise.all(
    ["records_total", "lost_records_total"].map((name) => auditCounter(clusters[1], name)),
  );
  console.log(`${written} records written, ${lost} lost`);
} finally {
  await Promise.all(clusters.map((cluster) => cluster.stop()));
  rmSync(folder, { recursive: true, force: true });
}
