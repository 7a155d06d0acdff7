/**
 * npm run bench: quorate and upstream etcd alternately on the same disk and cores, at the same priority and under the same load
 * generator. Prints the medians of the rounds. The default is three members with mutual TLS.
 *
 *     npm run bench -- [--megabytes 350] [--rounds 3] [--baseline ETCD] [--quick]
 *     npm run bench -- --generator quorate|etcd [--only LOAD,...] [--quick] [--rounds N] [--tail] [--other-node PATH]
 *     npm run bench -- --matrix [--members N] [--tls] [--only put,range,...] [--streams 1,100] [--connections N|each] [--split]
 *                      [--seconds N] [--warm-up SECONDS] [--keys N]
 *     npm run bench -- --nodes 5000 [--members N] [--beside 0,2,10] [--seconds N] [--rounds N]
 *     npm run bench -- --stalls [--only operations|triggers|delete-range,hung-read,...] [--sizes 100000,1000000] [--seconds N]
 *     npm run bench -- --growth [--key-counts 10000,100000,1000000] [--watcher-counts 10,1000,10000] [--member-counts 1,3,5]
 *     npm run bench -- --capacity KEYS | --heartbeats KEYS | --lists
 *
 * All take --go PATH, --contender quorate|etcd and --folder DIR; the default, --matrix and --stalls also take --json FILE.
 *
 * --connections each gives every stream its own connection. --split puts HTTP on another listener, which makes upstream's gRPC
 * faster; --tls implies it. With several members, connections are distributed round-robin, starting with the leader; CPU time is
 * the sum of all members and memory that of the largest. --matrix then kills the leader a few times.
 */
import { spawn } from "node:child_process";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { contenderName } from "./contender-name.ts";
import { growth } from "./growth.ts";
import { heartbeats } from "./heartbeats.ts";
import { compareNodes } from "./nodes/compare.ts";
import { lists } from "./lists.ts";
import type { Job, Result } from "./load.ts";
import { RunningCluster } from "./cluster.ts";
import { printCapacity, printFailOvers, printTable, type CapacityRow, type Row } from "./report.ts";
import { compareProduction } from "./production/compare.ts";
import {
  atEqualPriority,
  delaySyncs,
  makeCertificate,
  RunningServer,
  type Contender,
  type ListenerOptions,
} from "./servers.ts";
import { compareStalls } from "./stalls/compare.ts";
import { compareTriggers } from "./stalls/compare-triggers.ts";
import { operations } from "./stalls/operations.ts";
import { triggers } from "./stalls/triggers.ts";
import { compareKubernetes } from "./kubernetes/compare.ts";
import type { Server } from "./samples.ts";

const { values: options } = parseArgs({
  options: {
    quick: { type: "boolean", default: false },
    seconds: { type: "string" },
    "warm-up": { type: "string" },
    rounds: { type: "string" },
    only: { type: "string" },
    streams: { type: "string", default: "1,10,100,1000" },
    keys: { type: "string", default: "100000" },
    capacity: { type: "string" },
    members: { type: "string" },
    matrix: { type: "boolean", default: false },
    generator: { type: "string" },
    megabytes: { type: "string" },
    baseline: { type: "string" },
    tail: { type: "boolean", default: false },
    "other-node": { type: "string" },
    heartbeats: { type: "string" },
    lists: { type: "boolean", default: false },
    nodes: { type: "string" },
    beside: { type: "string", default: "0" },
    growth: { type: "boolean", default: false },
    "key-counts": { type: "string", default: "10000,100000,1000000" },
    "watcher-counts": { type: "string", default: "10,1000,10000" },
    "member-counts": { type: "string", default: "1,3,5" },
    stalls: { type: "boolean", default: false },
    sizes: { type: "string", default: "100000,1000000" },
    go: { type: "string" },
    folder: { type: "string", default: tmpdir() },
    json: { type: "string" },
    contender: { type: "string" },
    connections: { type: "string", default: "10" },
    split: { type: "boolean", default: false },
    tls: { type: "boolean", default: false },
    root: { type: "string", default: process.cwd() },
  },
});

const seconds = Number(options.seconds ?? (options.quick ? 1 : 3));
const rounds = Number(options.rounds ?? (options.quick ? 1 : 3));
const keys = Number(options.keys);
const memberCount = Number(options.members ?? 1);
const leaderKillsPerRound = 3;
const streamCounts = options.streams.split(",").map(Number);
const folder = join(options.folder, "quorate-bench");
mkdirSync(folder, { recursive: true });
const tls = options.tls ? makeCertificate(folder) : undefined;
const listeners: ListenerOptions = { tls, isSplit: options.split || options.tls };

interface Scenario {
  readonly name: string;
  readonly operation: Job["operation"];
  readonly streams: readonly number[];
  readonly limit?: number;
  /** Milliseconds added to every fsync of the server. */
  readonly syncDelayMs?: number;
}

const scenarios: readonly Scenario[] = [
  { name: "put", operation: "put", streams: streamCounts },
  { name: "range", operation: "range", streams: streamCounts },
  { name: "serializable", operation: "serializable", streams: streamCounts },
  { name: "list-200", operation: "list", streams: [1, 10, 100], limit: 200 },
  { name: "list-1000", operation: "list", streams: [1, 10], limit: 1000 },
  { name: "txn", operation: "txn", streams: streamCounts },
  { name: "watch", operation: "watch", streams: [1, 100, 1000] },
  { name: "keepalive", operation: "keepalive", streams: streamCounts },
  { name: "slow-sync", operation: "range-under-writes", streams: [50], syncDelayMs: 120 },
];

const chosen = options.only === undefined ? undefined : new Set(options.only.split(","));

function contenders(): Contender[] {
  return available("etcd37").map(atEqualPriority);
}

function available(peer: string): Contender[] {
  const quorate: Contender = { name: "quorate", command: join(options.root, "bin", "etcd"), args: [] };
  if (contenderName(options.contender) === "quorate") return [quorate];
  const path =
    options.go ?? join(process.env["QUORATE_PEERS"] ?? join(options.root, "node_modules", ".cache", "peers"), peer);
  if (!existsSync(path)) {
    console.log(
      `etcd is not at ${path}: run "node scripts/fetch-peers.mjs" or pass --go PATH. Measuring only quorate.`,
    );
    return [quorate];
  }
  const etcd: Contender = { name: "etcd", command: path, args: [] };
  return contenderName(options.contender) === "etcd" ? [etcd] : [quorate, etcd];
}

/**
 * Runs one job in a separate process.
 *
 * @param atEdge - called at the start and at the end of the measured time.
 */
function drive(job: Job, atEdge?: () => void): Promise<Result> {
  return runGenerator("load.mjs", job, atEdge);
}

function runGenerator<Result>(generator: string, job: object, atEdge?: () => void): Promise<Result> {
  return new Promise((resolve, reject) => {
    const child = spawn(process.execPath, [new URL(generator, import.meta.url).pathname, JSON.stringify(job)], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    let output = "";
    child.stdout.on("data", (chunk: Buffer) => {
      output += chunk.toString();
      for (const edge of output.match(/^measur(?:ing|ed)\n/gm) ?? []) {
        output = output.slice(edge.length);
        atEdge?.();
      }
    });
    child.on("close", (code) => {
      if (code === 0) resolve(JSON.parse(output) as Result);
      else reject(new Error(`the load generator exited with ${code} on ${JSON.stringify(job)}`));
    });
  });
}

async function measure(
  server: RunningServer | RunningCluster,
  scenario: Scenario,
  streams: number,
): Promise<Row["runs"][number] | undefined> {
  // The delay can be injected into a single process only.
  if (scenario.syncDelayMs !== undefined && server instanceof RunningCluster) return undefined;
  const delayed =
    scenario.syncDelayMs === undefined || server instanceof RunningCluster
      ? undefined
      : await delaySyncs(server.pid, scenario.syncDelayMs);
  if (scenario.syncDelayMs !== undefined && delayed === undefined) {
    console.log("  slow-sync skipped: strace is missing or not permitted to trace");
    return undefined;
  }
  const cpuAtEdges: number[] = [];
  const job: Job = {
    operation: scenario.operation,
    ports: server.ports,
    streams,
    connections: options.connections === "each" ? streams : Math.min(Number(options.connections), streams),
    tls,
    seconds,
    warmUpSeconds: options["warm-up"] === undefined ? undefined : Number(options["warm-up"]),
    keys,
    ...(scenario.limit === undefined ? {} : { limit: scenario.limit }),
  };
  const result = await drive(job, () => cpuAtEdges.push(server.cpuSeconds()));
  delayed?.stop();
  const [atBegin, atEnd] = cpuAtEdges;
  return { ...result, cpuMicros: ((atEnd - atBegin) * 1e6) / result.count, rss: server.memory().peak };
}

/** The results so far, by scenario and number of streams. */
const measured = new Map<string, Row>();
/** Milliseconds from the kill of a leader to the next acknowledged write, by contender. */
const failOvers = new Map<string, number[]>();

function start(contender: Contender): Promise<(RunningServer & { startMs: number }) | RunningCluster> {
  return memberCount === 1
    ? RunningServer.start(contender, folder, undefined, listeners)
    : RunningCluster.start(contender, folder, memberCount, listeners);
}

async function compare(): Promise<Row[]> {
  for (let round = 1; round <= rounds; round++) {
    const order = round % 2 === 1 ? contenders() : contenders().reverse();
    for (const contender of order) {
      const server = await start(contender);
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
      for (const scenario of scenarios) {
        if (chosen !== undefined && !chosen.has(scenario.name)) continue;
        for (const streams of scenario.streams) {
          const run = await measure(server, scenario, streams);
          if (run === undefined) continue;
          const id = `${scenario.name} ${streams}`;
          const row = measured.get(id) ?? { name: scenario.name, streams, runs: [] };
          row.runs.push({ ...run, contender: contender.name });
          measured.set(id, row);
          console.log(
            `  ${contender.name.padEnd(7)} ${id.padEnd(18)} ${Math.round(run.count / run.seconds)}/s p99 ${run.p99.toFixed(2)} ms`,
          );
        }
      }
      if (server instanceof RunningCluster) {
        const times = failOvers.get(contender.name) ?? [];
        for (let kill = 0; kill < leaderKillsPerRound; kill++) times.push(await server.failOver());
        failOvers.set(contender.name, times);
      }
      await server.stop();
    }
  }
  return [...measured.values()];
}

/** Measures memory after loading many keys, and the time to restart with them. */
async function capacity(count: number): Promise<CapacityRow[]> {
  const rows: CapacityRow[] = [];
  for (const contender of contenders()) {
    const server = await RunningServer.start(contender, folder, undefined, listeners);
    console.log(`capacity, ${contender.name}: loading ${count} keys`);
    const loaded = await drive({
      operation: "load",
      ports: server.ports,
      tls,
      streams: 500,
      connections: 10,
      seconds: 0,
      keys: count,
    });
    await new Promise((resolve) => setTimeout(resolve, 3000));
    const memory = server.memory();
    await server.stop({ keep: true });
    const restarted = await RunningServer.start(contender, folder, server.folder, listeners);
    const rssAfterStart = restarted.memory().now;
    const slow = await slowList(restarted);
    rows.push({
      contender: contender.name,
      keys: count,
      loadSeconds: loaded.seconds,
      rss: memory.now,
      rssPeak: memory.peak,
      startMs: restarted.startMs,
      rssAfterStart,
      slowListRss: slow.rss,
      slowListSeconds: slow.seconds,
    });
    await restarted.stop();
  }
  return rows;
}

/** Lists all keys with a client that reads 32 MB per second. @returns the duration and the server's peak memory growth. */
async function slowList(server: RunningServer): Promise<{ rss: number; seconds: number }> {
  const before = server.memory().now;
  let highest = before;
  const sampler = setInterval(() => (highest = Math.max(highest, server.memory().now)), 50);
  const job: Job = {
    operation: "slow-list",
    ports: server.ports,
    tls,
    streams: 1,
    connections: 1,
    seconds: 300,
    keys: 0,
  };
  const result = await drive(job).finally(() => clearInterval(sampler));
  console.log(`  slow list: ${Math.round(result.count / 2 ** 20)} MB in ${result.seconds.toFixed(1)} s`);
  return { rss: highest - before, seconds: result.seconds };
}

// Print the partial results. Exiting normally also stops the servers.
for (const signal of ["SIGINT", "SIGTERM"] as const) {
  process.once(signal, () => {
    printTable([...measured.values()]);
    printFailOvers(failOvers);
    process.exit(1);
  });
}
const numbers = (text: string): number[] => text.split(",").filter(Boolean).map(Number);
if (options.nodes !== undefined) {
  await compareNodes({
    contenders: contenders(),
    folder,
    nodes: Number(options.nodes),
    members: Number(options.members ?? 3),
    seconds: Number(options.seconds ?? 30),
    rounds,
    busyProcessCounts: numbers(options.beside),
    drive: (job, atEdge) => runGenerator("nodes-load.mjs", job, atEdge),
  });
} else if (options.stalls) {
  const groups = { operations: Object.keys(operations), triggers: Object.keys(triggers) };
  const names = (options.only ?? "operations,triggers")
    .split(",")
    .flatMap((name) => (name === "operations" || name === "triggers" ? groups[name] : name));
  const unknown = names.find((name) => !Object.values(groups).flat().includes(name));
  if (unknown !== undefined)
    throw new Error(`unknown row "${unknown}"; choose from ${Object.entries(groups).flat(2).join(",")}`);
  const common = { contenders: contenders(), root: options.root, folder };
  const [large, stalled] = [operations, triggers].map((table) => names.filter((name) => name in table));
  const rows: object[] = [];
  if (large.length > 0) {
    rows.push(
      ...(await compareStalls({
        ...common,
        only: large,
        sizes: numbers(options.sizes),
        seconds: Number(options.seconds ?? 20),
      })),
    );
  }
  if (stalled.length > 0)
    rows.push(...(await compareTriggers({ ...common, only: stalled, seconds: Number(options.seconds ?? 6) })));
  if (options.json !== undefined) writeFileSync(options.json, JSON.stringify(rows, null, 1));
} else if (options.growth) {
  await growth({
    contenders: contenders(),
    folder,
    listeners,
    seconds,
    drive,
    keyCounts: numbers(options["key-counts"]),
    watcherCounts: numbers(options["watcher-counts"]),
    memberCounts: numbers(options["member-counts"]),
  });
} else if (options.lists) {
  await lists({ contenders: contenders(), folder, seconds, rounds, scale: options.quick ? 0.1 : 1, drive });
} else if (options.heartbeats !== undefined) {
  await heartbeats({ root: options.root, folder, keys: Number(options.heartbeats), drive });
} else if (options.capacity !== undefined) {
  printCapacity(await capacity(Number(options.capacity)));
} else if (options.matrix || options.members !== undefined || options.tls) {
  const rows = await compare();
  printTable(rows);
  printFailOvers(failOvers);
  if (options.json !== undefined) writeFileSync(options.json, JSON.stringify(rows, null, 1));
} else if (
  !options.tail &&
  (options.generator ?? options.only ?? options["other-node"] ?? options.json) === undefined
) {
  const servers = contenders().map((contender): Server => [contender.name, contender]);
  if (options.baseline !== undefined)
    servers.push(["baseline", atEqualPriority({ name: "quorate", command: options.baseline, args: [] })]);
  const megabytes = Number(options.megabytes ?? (options.quick ? 35 : 350));
  await compareKubernetes({ servers, root: options.root, folder, rounds, megabytes });
} else {
  const samples = await compareProduction({
    contenders: contenders(),
    otherNode: options["other-node"],
    root: options.root,
    folder,
    rounds,
    only: options.only?.split(","),
    scale: options.quick ? 0.25 : 1,
    generator: options.generator ?? "quorate",
    tracesTail: options.tail,
    drive: (job) => runGenerator("production-load.mjs", job),
  });
  if (options.json !== undefined) writeFileSync(options.json, JSON.stringify(samples, null, 1));
}
