/**
 * Each operation at several numbers of streams, with values of 256 bytes.
 *
 * `--connections each` gives every stream its own connection. With several members, connections are distributed round-robin,
 * starting with the leader; CPU time is the sum of all members and memory that of the largest.
 */
import { RunningCluster } from "./cluster.ts";
import { contendersOf } from "./contenders.ts";
import { drive } from "./drive.ts";
import type { Job } from "./load.ts";
import { selectNames } from "./options.ts";
import { printTable, type Row } from "./report.ts";
import type { OptionsOf } from "./scenarios.ts";
import { delaySyncs, listenersOf, RunningServer, type TlsFiles } from "./servers.ts";

interface Workload {
  readonly name: string;
  readonly operation: Job["operation"];
  /** Default: `--streams`. */
  readonly streams?: readonly number[];
  readonly limit?: number;
  /** Milliseconds added to every fsync of the server. */
  readonly syncDelayMs?: number;
}

const workloads: readonly Workload[] = [
  { name: "put", operation: "put" },
  { name: "range", operation: "range" },
  { name: "serializable", operation: "serializable" },
  { name: "list-200", operation: "list", streams: [1, 10, 100], limit: 200 },
  { name: "list-1000", operation: "list", streams: [1, 10], limit: 1000 },
  { name: "txn", operation: "txn" },
  { name: "watch", operation: "watch", streams: [1, 100, 1000] },
  { name: "keepalive", operation: "keepalive" },
  { name: "slow-sync", operation: "range-under-writes", streams: [50], syncDelayMs: 120 },
];

async function measure(
  options: OptionsOf<"matrix">,
  tls: TlsFiles | undefined,
  server: RunningServer | RunningCluster,
  workload: Workload,
  streams: number,
): Promise<Row["runs"][number] | undefined> {
  // The delay can be injected into a single process only.
  if (workload.syncDelayMs !== undefined && server instanceof RunningCluster) return undefined;
  const delayed =
    workload.syncDelayMs === undefined || server instanceof RunningCluster
      ? undefined
      : await delaySyncs(server.pid, workload.syncDelayMs);
  if (workload.syncDelayMs !== undefined && delayed === undefined) {
    console.log("  slow-sync skipped: strace is missing or not permitted to trace");
    return undefined;
  }
  const cpuAtEdges: number[] = [];
  const job: Job = {
    operation: workload.operation,
    ports: server.ports,
    streams,
    connections: Math.min(options.connections, streams),
    tls,
    seconds: options.seconds,
    warmUpSeconds: options["warm-up"],
    keys: options.keys,
    ...(workload.limit === undefined ? {} : { limit: workload.limit }),
  };
  const result = await drive(job, () => cpuAtEdges.push(server.cpuSeconds()));
  await delayed?.stop();
  const [atBegin, atEnd] = cpuAtEdges;
  return { ...result, cpuMicros: ((atEnd - atBegin) * 1e6) / result.count, rss: server.memory().peak };
}

export async function matrix(options: OptionsOf<"matrix">): Promise<Row[]> {
  const { rounds, keys, members, work } = options;
  const chosen = selectNames(
    options.only,
    workloads.map(({ name }) => name),
  );
  const contenders = contendersOf(options);
  const listeners = listenersOf(options);
  const { tls } = listeners;
  const measured = new Map<string, Row>();
  // An interrupted run prints its results too.
  process.once("exit", () => printTable([...measured.values()]));
  for (let round = 1; round <= rounds; round++) {
    const order = round % 2 === 1 ? contenders : contenders.toReversed();
    for (const contender of order) {
      const server =
        members === 1
          ? await RunningServer.start(contender, work, undefined, listeners)
          : await RunningCluster.start(contender, work, members, listeners);
      console.log(
        `round ${round}/${rounds}, ${contender.name}: ready in ${Math.round(server.startMs)} ms, loading ${keys} keys`,
      );
      await drive({
        operation: "load",
        ports: server.ports,
        tls,
        streams: 200,
        connections: 10,
        seconds: 0,
        keys,
      });
      for (const workload of workloads) {
        if (!chosen.includes(workload.name)) continue;
        for (const streams of workload.streams ?? options.streams) {
          const run = await measure(options, tls, server, workload, streams);
          if (run === undefined) continue;
          const id = `${workload.name} ${streams}`;
          const row = measured.get(id) ?? { name: workload.name, streams, runs: [] };
          row.runs.push({ ...run, contender: contender.name });
          measured.set(id, row);
          console.log(
            `  ${contender.name.padEnd(7)} ${id.padEnd(18)} ${Math.round(run.count / run.seconds)}/s p99 ${run.p99.toFixed(2)} ms`,
          );
        }
      }
      await server.stop();
    }
  }
  return [...measured.values()];
}
