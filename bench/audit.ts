/**
 * npm run bench:audit: the CPU time of a write with the audit log off and on. Two clusters
 * of three members with mutual TLS take turns, so that a change in the machine's load affects both.
 */
import { RunningCluster } from "./cluster.ts";
import { quorateOf } from "./contenders.ts";
import { median } from "./quantiles.ts";
import { RawClient } from "./raw-client.ts";
import { guardedPut, keyOf, put } from "./requests.ts";
import type { OptionsOf } from "./scenarios.ts";
import { type Contender, makeCertificate, type TlsFiles } from "./servers.ts";

const connections = 8;
const callsPerConnection = 32;

let nextKey = 0;
const workloads = {
  Put: () => put(keyOf(nextKey++)),
  Txn: () => guardedPut(keyOf(nextKey++), 0),
};

function audited({ command }: Contender, folder: string): Contender {
  // The members share their flags, so the shell gives each a file that is named after its process.
  const script = 'folder=$1; shift; exec "$@" "--quorate-audit-log=$folder/audit-$$.log"';
  return { name: "quorate", command: "sh", args: ["-c", script, "sh", folder, command] };
}

/** @returns the CPU microseconds per write, summed over the members. */
async function measure(
  cluster: RunningCluster,
  method: keyof typeof workloads,
  puts: number,
  tls: TlsFiles,
): Promise<number> {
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

export async function audit({ root, work, rounds, puts }: OptionsOf<"audit">): Promise<void> {
  const tls = makeCertificate(work);
  const clusters: RunningCluster[] = [];
  try {
    for (const contender of [quorateOf(root), audited(quorateOf(root), work)]) {
      clusters.push(await RunningCluster.start(contender, work, 3, { tls, isMutual: true, isSplit: false }));
    }
    for (const method of ["Put", "Txn"] as const) {
      // Warms up the compiler.
      for (let round = 0; round < 3; round++) for (const cluster of clusters) await measure(cluster, method, puts, tls);
      const overheads: number[] = [];
      for (let round = 1; round <= rounds; round++) {
        const costs = [0, 0];
        for (const index of round % 2 === 0 ? [0, 1] : [1, 0])
          costs[index] = await measure(clusters[index], method, puts, tls);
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
  }
}
