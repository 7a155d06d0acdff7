/**
 * `npm run bench -- --stalls`: runs each operation on a fresh cluster of three members, and reports the longest probe delay, the
 * elections and the peak memory. Memory is the largest member's RssAnon, which excludes upstream's reclaimable file mapping.
 */
import { once } from "node:events";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Worker } from "node:worker_threads";
import { messageOf } from "../../src/base/errors.ts";
import { methods } from "../../src/client/methods.ts";
import { RunningCluster } from "../cluster.ts";
import { print } from "../report.ts";
import type { Contender } from "../servers.ts";
import { Connection } from "./connection.ts";
import { datasetFile } from "./datasets.ts";
import { type Operation, operations } from "./operations.ts";

/** Probing continues after the operation, to include the backend commit that follows it. */
const settleMs = 500;
const memorySampleMs = 20;
const prepareTimeoutSeconds = 60;

export interface StallOptions {
  readonly contenders: readonly Contender[];
  readonly root: string;
  readonly folder: string;
  /** The names of the rows. */
  readonly only: readonly string[];
  readonly sizes: readonly number[];
  /** An operation that takes longer is reported as unfinished, with the figures up to then. */
  readonly seconds: number;
}

interface Measurement {
  readonly outcome: string;
  readonly tookMs?: number;
  readonly longestDelayMs?: number;
  /** The increase of the Raft term. */
  readonly elections?: number | undefined;
  readonly peakMiB?: number;
}

interface StallRow extends Measurement {
  readonly operation: string;
  readonly items: number;
  readonly server: string;
}

export async function compareStalls(options: StallOptions): Promise<StallRow[]> {
  const header = ["operation", "items", "server", "took ms", "longest probe ms", "elections", "peak MiB", "outcome"];
  console.log(header.join(", "));
  const rows: StallRow[] = [];
  for (const operation of options.only) {
    for (const items of options.sizes) {
      for (const contender of options.contenders) {
        const measurement = await runOnCluster(operations[operation], items, contender, options);
        const row = { operation, items, server: contender.name, ...measurement };
        console.log(cells(row).join(", "));
        rows.push(row);
      }
    }
  }
  console.log();
  print([header, ...rows.map(cells)]);
  return rows;
}

function cells(row: StallRow): string[] {
  const figures = [row.tookMs, row.longestDelayMs, row.elections, row.peakMiB].map((each) => each?.toFixed(0) ?? "-");
  return [row.operation, String(row.items), row.server, ...figures, row.outcome.slice(0, 60)];
}

async function runOnCluster(
  operation: Operation,
  count: number,
  contender: Contender,
  { root, folder, seconds }: StallOptions,
): Promise<Measurement> {
  const database = await datasetFile(operation.dataset, count, root, folder);
  const seed = { database, etcdutl: join(root, "bin", "etcdutl") };
  const configured = { ...contender, args: [...contender.args, ...(operation.flags ?? [])] };
  const cluster = await RunningCluster.start(configured, folder, 3, { isSplit: false }, seed);
  const leader = new Connection(cluster.ports[0]);
  try {
    const run = await within(prepareTimeoutSeconds, operation.prepare({ cluster, leader, count }));
    return await measure(cluster, run, seconds);
  } catch (error) {
    return { outcome: `preparation: ${cluster.hasCrashed ? "CRASHED" : messageOf(error)}` };
  } finally {
    await cluster.stop("SIGKILL");
    leader.close();
  }
}

async function measure(cluster: RunningCluster, run: () => Promise<unknown>, seconds: number): Promise<Measurement> {
  const termBefore = await highestTerm(cluster);
  const probe = new Worker(new URL("probe.ts", import.meta.url), { workerData: cluster.metricsPorts });
  await once(probe, "message");
  let peak = 0;
  const sampler = setInterval(() => (peak = Math.max(peak, cluster.memory().anonymous)), memorySampleMs);
  const started = performance.now();
  const finished = run().then(() => Promise.all(cluster.ports.map(caughtUp)));
  const outcome = await within(seconds, finished).then(() => "ok", messageOf);
  const tookMs = performance.now() - started;
  await sleep(settleMs);
  probe.postMessage("finish");
  const [longestDelayMs] = (await once(probe, "message")) as [number];
  clearInterval(sampler);
  await probe.terminate();
  const terms = (await highestTerm(cluster)) - termBefore;
  const figures = { tookMs, longestDelayMs, elections: Number.isFinite(terms) ? terms : undefined };
  return { ...figures, peakMiB: peak / 2 ** 20, outcome: cluster.hasCrashed ? "CRASHED" : outcome };
}

/** A linearizable read returns once the member has applied every committed entry. */
async function caughtUp(port: number): Promise<void> {
  const connection = new Connection(port);
  await connection.call(methods.range, { key: Buffer.from("none") }).finally(() => connection.close());
}

/** Among the members that respond; -Infinity when none does. */
export async function highestTerm(cluster: RunningCluster): Promise<number> {
  const connections = cluster.ports.map((port) => new Connection(port));
  const statuses = await Promise.allSettled(connections.map((each) => within(5, each.call(methods.status, {}))));
  for (const connection of connections) connection.close();
  return Math.max(...statuses.flatMap((each) => (each.status === "fulfilled" ? Number(each.value().raftTerm) : [])));
}

export function within<Value>(seconds: number, work: Value | Promise<Value>): Promise<Value> {
  const timeout = sleep(seconds * 1000, undefined, { ref: false });
  return Promise.race([work, timeout.then(() => Promise.reject(new Error(`unfinished after ${seconds} s`)))]);
}
