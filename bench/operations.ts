/**
 * npm run bench:operations: maintenance operations on quorate and upstream etcd, interleaved over several rounds:
 *
 *     restore      etcdutl snapshot restore of the same snapshot, each server with its own etcdutl
 *     snapshot     etcdctl snapshot save (upstream's, if available) under writes: throughput, the server's memory
 *                  growth, and put latency before and during
 *     defragment   after deleting half of the database, while one client puts sequentially: its longest wait
 *     reclaim      after the same deletion, free pages are released under 1,000 puts per second from 10 clients:
 *                  automatically by quorate, as the file is near its quota, and by defragmentation for etcd
 *     compaction   of many revisions under 1,000 puts per second from 50 clients: put latency before and during
 *     backup       quorate only: the cost, loss and replay speed of continuous backup; see backup.ts
 *
 *     npm run bench:operations -- [--megabytes 1024] [--revisions 1000000] [--rounds 3]
 *                                 [--only restore,snapshot,...] [--peers DIR] [--folder DIR]
 *                                 [--contender quorate|etcd] [--backup-store directory|SeaweedFS]
 *                                 [--backup-seconds 20] [--backup-writes 300000]
 */
import { spawn } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import type { Client } from "../src/client/tools/client.ts";
import { methods } from "../src/client/methods.ts";
import { measureBackup } from "./backup.ts";
import { connect } from "./connect.ts";
import { contenderName } from "./contender-name.ts";
import { type Contender, RunningServer } from "./servers.ts";

const { values: options } = parseArgs({
  options: {
    megabytes: { type: "string", default: "1024" },
    revisions: { type: "string", default: "1000000" },
    rounds: { type: "string", default: "3" },
    only: { type: "string", default: "restore,snapshot,defragment,reclaim,compaction,backup" },
    "backup-store": { type: "string", default: "directory" },
    "backup-seconds": { type: "string", default: "20" },
    "backup-writes": { type: "string", default: "300000" },
    peers: { type: "string", default: join(process.cwd(), "node_modules", ".cache", "peers") },
    folder: { type: "string", default: tmpdir() },
    contender: { type: "string" },
  },
});
const megabytes = Number(options.megabytes);
const revisions = Number(options.revisions);
const rounds = Number(options.rounds);
const chosen = new Set(options.only.split(","));
const valueBytes = 4096;
const fillStreams = 256;

interface Programs extends Contender {
  readonly etcdctl: string;
  readonly etcdutl: string;
}

const bin = (name: string): string => join(process.cwd(), "bin", name);
const peer = (name: string): string => join(options.peers, `${name}36`);
const all: Programs[] = [
  { name: "quorate", command: bin("etcd"), args: [], etcdctl: bin("etcdctl"), etcdutl: bin("etcdutl") },
  { name: "etcd", command: peer("etcd"), args: [], etcdctl: peer("etcdctl"), etcdutl: peer("etcdutl") },
];
const contenders = all.filter(
  ({ name, command }) =>
    existsSync(command) && (options.contender === undefined || contenderName(options.contender) === name),
);

/** For each figure and contender, one value per round. */
const figures = new Map<string, { quorate: number[]; etcd: number[]; digits: number }>();

function note(figure: string, contender: Contender["name"], value: number, digits = 0): void {
  const values = figures.get(figure) ?? { quorate: [], etcd: [], digits };
  values[contender].push(value);
  figures.set(figure, values);
  console.log(`  ${contender.padEnd(7)} ${figure}: ${value.toFixed(digits)}`);
}

const callOptions = { timeoutMs: 600_000 };
const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

function keyOf(number: number): Uint8Array {
  return Buffer.from(`/registry/pods/default/pod-${String(number).padStart(9, "0")}`);
}

async function fill(client: Client, count: number, bytes: number, keys = count): Promise<void> {
  let next = 0;
  const value = Buffer.alloc(bytes);
  for (let at = 0; at < bytes; at++) value[at] = (at * 31) & 0xff;
  const putAll = async (): Promise<void> => {
    while (next < count) {
      const number = next++;
      const copy = Buffer.from(value);
      if (bytes >= 8) copy.writeDoubleLE(number, 0);
      await client.call(methods.put, { key: keyOf(number % keys), value: copy }, callOptions);
    }
  };
  await Promise.all(Array.from({ length: fillStreams }, putAll));
}

/** Streams of sequential, optionally paced puts. Records the latency of each put. */
class Writers {
  #isStopped = false;
  readonly #done: Promise<unknown>;
  /** Includes the puts that failed with `request timed out`. */
  readonly latencies: number[] = [];
  timeouts = 0;

  constructor(client: Client, streams: number, pauseMs: number) {
    this.#done = Promise.all(Array.from({ length: streams }, (_, number) => this.#write(client, number, pauseMs)));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#done;
  }

  percentile(share: number): number {
    const sorted = this.latencies.toSorted((a, b) => a - b);
    return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? NaN;
  }

  async #write(client: Client, number: number, pauseMs: number): Promise<void> {
    const key = Buffer.from(`/writers/${number}`);
    const value = Buffer.alloc(256, number);
    await sleep((pauseMs * number) / 50);
    let due = performance.now();
    while (!this.#isStopped) {
      const started = performance.now();
      await client.call(methods.put, { key, value }, callOptions).catch((error: unknown) => {
        if (!(error instanceof Error && error.message.includes("request timed out"))) throw error;
        this.timeouts++;
      });
      this.latencies.push(performance.now() - started);
      due += pauseMs;
      const wait = due - performance.now();
      if (wait > 0) await sleep(wait);
      else due = performance.now();
    }
  }
}

/** Runs a program to completion. @returns its duration in seconds. */
function run(command: string, args: readonly string[]): Promise<number> {
  const started = performance.now();
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, { stdio: ["ignore", "ignore", "pipe"] });
    let errors = "";
    child.stderr.on("data", (chunk: Buffer) => (errors += chunk.toString()));
    child.once("error", reject);
    child.once("close", (code) => {
      if (code === 0) resolve((performance.now() - started) / 1000);
      else reject(new Error(`${command} ${args.join(" ")} exited with ${code}: ${errors.slice(-2000)}`));
    });
  });
}

const work = mkdtempSync(join(options.folder, "quorate-operations-"));
process.on("exit", () => rmSync(work, { recursive: true, force: true }));
for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => process.exit(1));
const image = join(work, "image.db");

async function restoreImage({ name, etcdutl }: Programs): Promise<{ folder: string; seconds: number }> {
  const folder = mkdtempSync(join(work, `${name}-`));
  const seconds = await run(etcdutl, [
    "snapshot",
    "restore",
    image,
    "--data-dir",
    join(folder, "data"),
    "--initial-cluster",
    "default=http://127.0.0.1:1",
    "--initial-advertise-peer-urls",
    "http://127.0.0.1:1",
  ]);
  return { folder, seconds };
}

async function withRestored(programs: Programs, use: (server: RunningServer, client: Client) => Promise<void>) {
  const { folder } = await restoreImage(programs);
  const server = await RunningServer.start(programs, work, folder);
  const client = connect(server.port);
  try {
    await use(server, client);
  } finally {
    client.close();
    await server.stop();
  }
}

async function makeImage(): Promise<void> {
  const [first] = contenders;
  const server = await RunningServer.start(first, work);
  const client = connect(server.port);
  await fill(client, Math.round((megabytes * 2 ** 20) / (valueBytes + 150)), valueBytes);
  await run(first.etcdctl, ["--endpoints", `127.0.0.1:${server.port}`, "snapshot", "save", image]);
  client.close();
  await server.stop();
  console.log(`the database is ${(statSync(image).size / 2 ** 20).toFixed(0)} MB`);
}

async function restore(programs: Programs): Promise<void> {
  const { folder, seconds } = await restoreImage(programs);
  note("restore, MB/s", programs.name, statSync(image).size / 2 ** 20 / seconds);
  rmSync(folder, { recursive: true });
}

async function snapshot(programs: Programs): Promise<void> {
  await withRestored(programs, async (server, client) => {
    const before = new Writers(client, 10, 10);
    await sleep(5_000);
    await before.stop();
    const base = server.memory().now;
    let peak = base;
    const during = new Writers(client, 10, 10);
    const sampler = setInterval(() => (peak = Math.max(peak, server.memory().now)), 20);
    const file = join(work, `${programs.name}.snapshot`);
    const etcdctl = existsSync(peer("etcdctl")) ? peer("etcdctl") : programs.etcdctl;
    const cpu = server.cpuSeconds();
    const seconds = await run(etcdctl, ["--endpoints", `127.0.0.1:${server.port}`, "snapshot", "save", file]);
    note("snapshot, MB/s", programs.name, statSync(file).size / 2 ** 20 / seconds);
    note("snapshot, server CPU s", programs.name, server.cpuSeconds() - cpu, 2);
    clearInterval(sampler);
    await during.stop();
    note("snapshot, memory growth, MB", programs.name, (peak - base) / 2 ** 20);
    note("snapshot, p99 of puts before, ms", programs.name, before.percentile(0.99), 1);
    note("snapshot, p99 of puts during, ms", programs.name, during.percentile(0.99), 1);
    note("snapshot, longest put during, ms", programs.name, during.percentile(1), 1);
    rmSync(file);
  });
}

/** Afterwards half of the pages are free. */
async function deleteHalf(client: Client): Promise<void> {
  const half = Math.round((megabytes * 2 ** 20) / (valueBytes + 150) / 2);
  const range = { key: keyOf(0), rangeEnd: keyOf(half) };
  const { header } = await client.call(methods.deleteRange, range, callOptions);
  await client.call(methods.compact, { revision: header?.revision ?? 0n, physical: true }, callOptions);
}

async function defragment(programs: Programs): Promise<void> {
  await withRestored(programs, async (server, client) => {
    await deleteHalf(client);
    await sleep(2_000);
    const before = new Writers(client, 1, 0);
    await sleep(3_000);
    await before.stop();
    const during = new Writers(client, 1, 0);
    const base = server.memory().now;
    let peak = base;
    const sampler = setInterval(() => (peak = Math.max(peak, server.memory().now)), 20);
    const started = performance.now();
    await client.call(methods.defragment, {}, callOptions);
    note("defragment, seconds", programs.name, (performance.now() - started) / 1000, 1);
    clearInterval(sampler);
    await during.stop();
    note("defragment, memory growth, MB", programs.name, (peak - base) / 2 ** 20);
    note("defragment, longest put before, ms", programs.name, before.percentile(1), 1);
    note("defragment, p99 of puts during, ms", programs.name, during.percentile(0.99), 1);
    note("defragment, longest put during, ms", programs.name, during.percentile(1), 1);
  });
}

async function reclaim(programs: Programs): Promise<void> {
  const sizeOf = async (client: Client): Promise<number> =>
    Number((await client.call(methods.status, {}, callOptions)).dbSize);
  // The file is at 90 % of the quota; quorate reclaims space automatically from 80 % on.
  const quotaBytes = Math.round(statSync(image).size / 0.9);
  await withRestored({ ...programs, quotaBytes }, async (_, client) => {
    const before = new Writers(client, 10, 10);
    await sleep(10_000);
    await before.stop();
    const size = await sizeOf(client);
    await deleteHalf(client);
    if (programs.name === "quorate") await untilBelow(size, () => sizeOf(client));
    const during = new Writers(client, 10, 10);
    const started = performance.now();
    if (programs.name === "etcd") await client.call(methods.defragment, {}, callOptions);
    else await untilSteady(() => sizeOf(client));
    note("reclaim, seconds", programs.name, (performance.now() - started) / 1000, 1);
    await during.stop();
    note("reclaim, MB released", programs.name, (size - (await sizeOf(client))) / 2 ** 20);
    note("reclaim, p99 of puts before, ms", programs.name, before.percentile(0.99), 1);
    note("reclaim, p99 of puts during, ms", programs.name, during.percentile(0.99), 1);
    note("reclaim, longest put during, ms", programs.name, during.percentile(1), 1);
    note("reclaim, puts that timed out", programs.name, during.timeouts);
  });
}

async function untilBelow(size: number, sizeNow: () => Promise<number>): Promise<void> {
  const deadline = performance.now() + 60_000;
  while ((await sizeNow()) >= size) {
    if (performance.now() > deadline) throw new Error("no free pages were released within a minute");
    await sleep(20);
  }
}

/** Resolves once the size has not decreased for a second. */
async function untilSteady(sizeNow: () => Promise<number>): Promise<void> {
  let lowest = Infinity;
  for (let unchangedPolls = 0; unchangedPolls < 10; unchangedPolls++) {
    const size = await sizeNow();
    if (size < lowest) unchangedPolls = 0;
    lowest = Math.min(lowest, size);
    await sleep(100);
  }
}

async function compaction(programs: Programs): Promise<void> {
  const server = await RunningServer.start(programs, work);
  const client = connect(server.port);
  await fill(client, revisions, 128, Math.max(1, revisions / 10));
  const before = new Writers(client, 50, 50);
  await sleep(10_000);
  const { header } = await client.call(methods.range, { key: keyOf(0) }, callOptions);
  await before.stop();
  const during = new Writers(client, 50, 50);
  const started = performance.now();
  await client.call(methods.compact, { revision: header?.revision ?? 0n, physical: true }, callOptions);
  note("compaction, seconds", programs.name, (performance.now() - started) / 1000, 1);
  await during.stop();
  note("compaction, p99 of puts before, ms", programs.name, before.percentile(0.99), 1);
  note("compaction, p99 of puts during, ms", programs.name, during.percentile(0.99), 1);
  note("compaction, longest put during, ms", programs.name, during.percentile(1), 1);
  client.close();
  await server.stop();
}

async function backup(programs: Programs): Promise<void> {
  if (programs.name !== "quorate") return;
  const [seconds, writes] = [Number(options["backup-seconds"]), Number(options["backup-writes"])];
  const store = options["backup-store"];
  await measureBackup(programs, { work, store, seconds, writes }, (figure, value, digits) =>
    note(`backup, ${figure}`, "quorate", value, digits),
  );
}

function median(values: readonly number[]): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length / 2)] ?? NaN;
}

mkdirSync(work, { recursive: true });
if (["restore", "snapshot", "defragment", "reclaim"].some((name) => chosen.has(name))) await makeImage();
const steps = { restore, snapshot, defragment, reclaim, compaction, backup };
for (let round = 1; round <= rounds; round++) {
  for (const [name, step] of Object.entries(steps)) {
    if (!chosen.has(name)) continue;
    console.log(`round ${round}, ${name}`);
    for (const programs of contenders) await step(programs);
  }
}
console.log(`\n| medians of ${rounds} rounds | quorate | etcd |\n|---|---|---|`);
for (const [figure, { quorate, etcd, digits }] of figures) {
  console.log(`| ${figure} | ${median(quorate).toFixed(digits)} | ${median(etcd).toFixed(digits)} |`);
}
process.exit(0);
