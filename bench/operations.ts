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
 */
import { spawn } from "node:child_process";
import { existsSync, mkdtempSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { methods } from "../src/client/methods.ts";
import type { Client } from "../src/client/tools/client.ts";
import { measureBackup } from "./backup.ts";
import { connect } from "./connect.ts";
import { findContenders, peerPath } from "./contenders.ts";
import { callOptions, compact, defragment, fill } from "./database.ts";
import { selectNames } from "./options.ts";
import { median, percentile } from "./quantiles.ts";
import { markdownTable } from "./report.ts";
import { keyOf } from "./requests.ts";
import type { OptionsOf } from "./scenarios.ts";
import { type Contender, RunningServer } from "./servers.ts";
import { withMemoryGrowth } from "./usage.ts";

const valueBytes = 4096;
const fillStreams = 256;

/** A contender with its tools, and what all contenders share. */
interface Setup extends Contender, OptionsOf<"operations"> {
  /** The snapshot that the servers are restored from, and its number of keys. */
  readonly image: string;
  readonly keyCount: number;
  readonly etcdctl: string;
  readonly etcdutl: string;
}

/** For each figure and contender, one value per round. */
const figures = new Map<string, { quorate: number[]; etcd: number[]; digits: number }>();

function note(figure: string, contender: Contender["name"], value: number, digits = 0): void {
  const values = figures.get(figure) ?? { quorate: [], etcd: [], digits };
  values[contender].push(value);
  figures.set(figure, values);
  console.log(`  ${contender.padEnd(7)} ${figure}: ${value.toFixed(digits)}`);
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
    return percentile(this.latencies, share);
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

async function restoreImage({ name, etcdutl, work, image }: Setup): Promise<{ folder: string; seconds: number }> {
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

async function withRestored(setup: Setup, use: (server: RunningServer, client: Client) => Promise<void>) {
  const { folder } = await restoreImage(setup);
  const server = await RunningServer.start(setup, setup.work, folder);
  const client = connect(server.port);
  try {
    await use(server, client);
  } finally {
    client.close();
    await server.stop();
  }
}

async function makeImage(setup: Setup): Promise<void> {
  const server = await RunningServer.start(setup, setup.work);
  const client = connect(server.port);
  await fill(client, { puts: setup.keyCount, valueBytes, streams: fillStreams });
  await run(setup.etcdctl, ["--endpoints", `127.0.0.1:${server.port}`, "snapshot", "save", setup.image]);
  client.close();
  await server.stop();
  console.log(`the database is ${(statSync(setup.image).size / 2 ** 20).toFixed(0)} MB`);
}

async function restore(setup: Setup): Promise<void> {
  const { folder, seconds } = await restoreImage(setup);
  note("restore, MB/s", setup.name, statSync(setup.image).size / 2 ** 20 / seconds);
  rmSync(folder, { recursive: true });
}

async function snapshot(setup: Setup): Promise<void> {
  await withRestored(setup, async (server, client) => {
    const before = new Writers(client, 10, 10);
    await sleep(5_000);
    await before.stop();
    const during = new Writers(client, 10, 10);
    const file = join(setup.work, `${setup.name}.snapshot`);
    const cpu = server.cpuSeconds();
    const [seconds, growth] = await withMemoryGrowth(server.pid, () =>
      run(setup.etcdctl, ["--endpoints", `127.0.0.1:${server.port}`, "snapshot", "save", file]),
    );
    note("snapshot, MB/s", setup.name, statSync(file).size / 2 ** 20 / seconds);
    note("snapshot, server CPU s", setup.name, server.cpuSeconds() - cpu, 2);
    await during.stop();
    note("snapshot, memory growth, MB", setup.name, growth / 2 ** 20);
    note("snapshot, p99 of puts before, ms", setup.name, before.percentile(0.99), 1);
    note("snapshot, p99 of puts during, ms", setup.name, during.percentile(0.99), 1);
    note("snapshot, longest put during, ms", setup.name, during.percentile(1), 1);
    rmSync(file);
  });
}

/** Afterwards half of the pages are free. */
async function deleteHalf({ keyCount }: Setup, client: Client): Promise<void> {
  const range = { key: keyOf(0), rangeEnd: keyOf(keyCount >> 1) };
  await client.call(methods.deleteRange, range, callOptions);
  await compact(client);
}

async function defragmentation(setup: Setup): Promise<void> {
  await withRestored(setup, async (server, client) => {
    await deleteHalf(setup, client);
    await sleep(2_000);
    const before = new Writers(client, 1, 0);
    await sleep(3_000);
    await before.stop();
    const during = new Writers(client, 1, 0);
    const started = performance.now();
    const [, growth] = await withMemoryGrowth(server.pid, () => defragment(client));
    note("defragment, seconds", setup.name, (performance.now() - started) / 1000, 1);
    await during.stop();
    note("defragment, memory growth, MB", setup.name, growth / 2 ** 20);
    note("defragment, longest put before, ms", setup.name, before.percentile(1), 1);
    note("defragment, p99 of puts during, ms", setup.name, during.percentile(0.99), 1);
    note("defragment, longest put during, ms", setup.name, during.percentile(1), 1);
  });
}

async function reclaim(setup: Setup): Promise<void> {
  const sizeOf = async (client: Client): Promise<number> =>
    Number((await client.call(methods.status, {}, callOptions)).dbSize);
  // The file is at 90 % of the quota; quorate reclaims space automatically from 80 % on.
  const quotaBytes = Math.round(statSync(setup.image).size / 0.9);
  await withRestored({ ...setup, quotaBytes }, async (_, client) => {
    const before = new Writers(client, 10, 10);
    await sleep(10_000);
    await before.stop();
    const size = await sizeOf(client);
    await deleteHalf(setup, client);
    if (setup.name === "quorate") await untilBelow(size, () => sizeOf(client));
    const during = new Writers(client, 10, 10);
    const started = performance.now();
    if (setup.name === "etcd") await defragment(client);
    else await untilSteady(() => sizeOf(client));
    note("reclaim, seconds", setup.name, (performance.now() - started) / 1000, 1);
    await during.stop();
    note("reclaim, MB released", setup.name, (size - (await sizeOf(client))) / 2 ** 20);
    note("reclaim, p99 of puts before, ms", setup.name, before.percentile(0.99), 1);
    note("reclaim, p99 of puts during, ms", setup.name, during.percentile(0.99), 1);
    note("reclaim, longest put during, ms", setup.name, during.percentile(1), 1);
    note("reclaim, puts that timed out", setup.name, during.timeouts);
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

async function compaction(setup: Setup): Promise<void> {
  const server = await RunningServer.start(setup, setup.work);
  const client = connect(server.port);
  await fill(client, {
    puts: setup.revisions,
    keys: Math.ceil(setup.revisions / 10),
    valueBytes: 128,
    streams: fillStreams,
  });
  const before = new Writers(client, 50, 50);
  await sleep(10_000);
  await before.stop();
  const during = new Writers(client, 50, 50);
  const started = performance.now();
  await compact(client);
  note("compaction, seconds", setup.name, (performance.now() - started) / 1000, 1);
  await during.stop();
  note("compaction, p99 of puts before, ms", setup.name, before.percentile(0.99), 1);
  note("compaction, p99 of puts during, ms", setup.name, during.percentile(0.99), 1);
  note("compaction, longest put during, ms", setup.name, during.percentile(1), 1);
  client.close();
  await server.stop();
}

async function backup(setup: Setup): Promise<void> {
  if (setup.name !== "quorate") return;
  const { work, "backup-store": store, "backup-seconds": seconds, "backup-writes": writes } = setup;
  await measureBackup(setup, { work, store, seconds, writes }, (figure, value, digits) =>
    note(`backup, ${figure}`, "quorate", value, digits),
  );
}

function setupsOf(options: OptionsOf<"operations">): Setup[] {
  const bin = (name: string): string => join(options.root, "bin", name);
  const peer = (name: string): string => peerPath(options.root, `${name}36`, options.peers);
  return findContenders({ ...options, go: peer("etcd") }).map((contender) => ({
    ...options,
    ...contender,
    image: join(options.work, "image.db"),
    keyCount: Math.round((options.megabytes * 2 ** 20) / (valueBytes + 150)),
    etcdctl: existsSync(peer("etcdctl")) ? peer("etcdctl") : bin("etcdctl"),
    etcdutl: contender.name === "etcd" ? peer("etcdutl") : bin("etcdutl"),
  }));
}

export async function operations(options: OptionsOf<"operations">): Promise<void> {
  const onImage = { restore, snapshot, defragment: defragmentation, reclaim };
  const steps = { ...onImage, compaction, backup };
  const chosen = selectNames(options.only, Object.keys(steps));
  const setups = setupsOf(options);
  if (chosen.some((name) => name in onImage)) await makeImage(setups[0]);
  for (let round = 1; round <= options.rounds; round++) {
    for (const [name, step] of Object.entries(steps)) {
      if (!chosen.includes(name)) continue;
      console.log(`round ${round}, ${name}`);
      for (const setup of setups) await step(setup);
    }
  }
  const rows = [...figures].map(([figure, { quorate, etcd, digits }]) => [
    figure,
    median(quorate).toFixed(digits),
    median(etcd).toFixed(digits),
  ]);
  console.log(`\n${markdownTable([[`medians of ${options.rounds} rounds`, "quorate", "etcd"], ...rows])}`);
}
