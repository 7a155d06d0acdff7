/**
 * Continuous backup, for bench/operations.ts:
 *
 *     cost     three members at 1,000 writes a second, without and with backup: their CPU time, and the clients' p99
 *     loss     the members with backup are killed: the age of the oldest acknowledged write that the restore lacks
 *     replay   writes per second of a restore, and its peak memory for a quarter of the changes and for all of them
 */
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { methods } from "../src/client/methods.ts";
import type { Client } from "../src/client/tools/client.ts";
import { awsEnvironment, bucket, startS3Server } from "../test/s3/servers.ts";
import { RunningCluster } from "./cluster.ts";
import { connect } from "./connect.ts";
import { percentile } from "./quantiles.ts";
import { type Contender, RunningServer } from "./servers.ts";
import { usageOf } from "./usage.ts";

export interface BackupOptions {
  readonly work: string;
  /** `directory`, or `SeaweedFS` after `.ci/install-tools seaweedfs`. */
  readonly store: "directory" | "SeaweedFS";
  readonly seconds: number;
  readonly writes: number;
}

type Note = (figure: string, value: number, digits?: number) => void;

const streams = 50;
const writesPerSecond = 1_000;
const warmUpMs = 10_000;
const keys = 5_000;
const compactionWrites = 10_000;
const callOptions = { timeoutMs: 60_000 };
const noise = randomBytes(1 << 20).toString("hex");

/** 1 KiB values that compress to about half. */
async function write(client: Client, number: number): Promise<number> {
  const start = (number * 7_919) % (noise.length - 1024);
  const pair = {
    key: Buffer.from(`/registry/pods/default/pod-${number % keys}`),
    value: Buffer.from(noise.slice(start, start + 1024)),
  };
  return Number((await client.call(methods.put, pair, callOptions)).header?.revision);
}

export async function measureBackup(quorate: Contender, options: BackupOptions, note: Note): Promise<void> {
  const { store } = options;
  const work = mkdtempSync(join(options.work, "backup-"));
  const server = store === "SeaweedFS" ? await startS3Server(store) : undefined;
  if (server !== undefined) Object.assign(process.env, awsEnvironment, { AWS_ENDPOINT_URL: server.endpoint });
  const root = server === undefined ? work : `s3://${bucket}`;
  try {
    await measureCost(quorate, { ...options, work }, `${root}/cost`, note);
    await measureReplay(quorate, { ...options, work }, `${root}/replay`, note);
  } finally {
    await server?.stop();
    rmSync(work, { recursive: true });
  }
}

function withBackup(quorate: Contender, url: string): Contender {
  return { ...quorate, args: [`--quorate-backup-url=${url}`] };
}

async function gauge(port: number, name: string): Promise<number> {
  const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
  return Number(new RegExp(`^quorate_backup_${name} (.*)$`, "m").exec(text)?.[1]);
}

/** Nothing can be restored until a member has uploaded the first base snapshot. */
async function waitForBase(ports: readonly number[]): Promise<void> {
  for (;;) {
    for (const port of ports) if ((await gauge(port, "window_start_revision")) > 0) return;
    await sleep(200);
  }
}

async function measureCost(quorate: Contender, options: BackupOptions, url: string, note: Note): Promise<void> {
  const plain = await steadyLoad(quorate, options);
  const backedUp = await steadyLoad(quorate, options, url);
  note("writes per second", backedUp.rate);
  note("CPU µs per write, without", plain.cpuPerWrite);
  note("CPU µs per write, with", backedUp.cpuPerWrite);
  note("CPU, % increase (target: 10)", 100 * (backedUp.cpuPerWrite / plain.cpuPerWrite - 1), 1);
  note("p99 ms, without", plain.p99, 2);
  note("p99 ms, with", backedUp.p99, 2);
  note("p99, % increase (target: 10)", 100 * (backedUp.p99 / plain.p99 - 1), 1);
  const { revision } = await restore(url, options.work, []);
  const lost = backedUp.acknowledged.find((each) => each.revision > revision);
  note(
    "seconds of acknowledged writes lost (target: 2)",
    lost === undefined ? 0 : (backedUp.killedMs - lost.atMs) / 1000,
    2,
  );
}

/** Ends by killing all members under load. */
async function steadyLoad(quorate: Contender, { work, seconds }: BackupOptions, url?: string) {
  const contender = url === undefined ? quorate : withBackup(quorate, url);
  const cluster = await RunningCluster.start(contender, work, 3, { isSplit: false });
  if (url !== undefined) await waitForBase(cluster.ports);
  const client = connect(cluster.ports[0]);
  const acknowledged: { revision: number; atMs: number; tookMs: number }[] = [];
  const periodMs = (1000 * streams) / writesPerSecond;
  let number = 0;
  let isStopped = false;
  const stream = async (position: number): Promise<void> => {
    for (let dueMs = performance.now() + (position * periodMs) / streams; !isStopped; dueMs += periodMs) {
      await sleep(Math.max(0, dueMs - performance.now()));
      const startedMs = performance.now();
      const revision = await write(client, number++).catch((error: unknown) => {
        if (!isStopped) throw error;
      });
      if (revision !== undefined)
        acknowledged.push({ revision, atMs: performance.now(), tookMs: performance.now() - startedMs });
    }
  };
  const load = Promise.all(Array.from({ length: streams }, (_, position) => stream(position)));
  await sleep(warmUpMs);
  const [first, cpuBefore] = [acknowledged.length, cluster.cpuSeconds()];
  await sleep(seconds * 1000);
  const cpuSeconds = cluster.cpuSeconds() - cpuBefore;
  const latencies = acknowledged.slice(first).map(({ tookMs }) => tookMs);
  // The kill falls anywhere between two uploads.
  await sleep(Math.random() * 1000);
  isStopped = true;
  const killedMs = performance.now();
  await cluster.stop("SIGKILL");
  client.close();
  await load;
  const p99 = percentile(latencies, 0.99);
  return {
    acknowledged,
    killedMs,
    p99,
    rate: latencies.length / seconds,
    cpuPerWrite: (1e6 * cpuSeconds) / latencies.length,
  };
}

async function measureReplay(
  quorate: Contender,
  { work, writes }: BackupOptions,
  url: string,
  note: Note,
): Promise<void> {
  const server = await RunningServer.start(withBackup(quorate, url), work);
  const client = connect(server.port);
  await waitForBase(server.ports);
  let next = 0;
  const fill = async (): Promise<void> => {
    while (next < writes) {
      const revision = await write(client, next++);
      if (revision % compactionWrites === 0)
        await client.call(methods.compact, { revision: BigInt(revision) }, callOptions);
    }
  };
  await Promise.all(Array.from({ length: 256 }, fill));
  while ((await gauge(server.port, "lag_seconds")) > 0) await sleep(200);
  client.close();
  await server.stop();
  const quarter = await restore(url, work, [`--to-revision=${Math.floor(writes / 4)}`]);
  const all = await restore(url, work, []);
  note("replay, writes per second (target: 20000)", all.replayed / all.seconds);
  note("replay, writes per CPU second", all.replayed / all.cpuSeconds);
  note("restore of a quarter of the changes, peak MB", quarter.peakBytes / 2 ** 20);
  note("restore of all changes, peak MB", all.peakBytes / 2 ** 20);
}

/** Measures the whole command, including its startup and the download of the base snapshot. */
async function restore(url: string, work: string, flags: readonly string[]) {
  const dataDir = join(work, "restored");
  const startedMs = performance.now();
  const args = ["bin/quorate", "restore", `--from=${url}`, `--data-dir=${dataDir}`, "-w=json", ...flags];
  const child = spawn(process.execPath, args, { stdio: ["ignore", "pipe", "pipe"] });
  const output = { stdout: "", stderr: "" };
  for (const name of ["stdout", "stderr"] as const)
    child[name].on("data", (chunk: Buffer) => (output[name] += chunk.toString()));
  let [peakBytes, cpuSeconds] = [0, 0];
  const sampler = setInterval(() => {
    const usage = usageOf(child.pid ?? 0);
    peakBytes = Math.max(peakBytes, usage.residentPeakBytes);
    cpuSeconds = usage.cpuSeconds;
  }, 20);
  child.once("exit", () => clearInterval(sampler));
  await once(child, "close");
  const seconds = (performance.now() - startedMs) / 1000;
  if (child.exitCode !== 0) throw new Error(output.stderr);
  rmSync(dataDir, { recursive: true });
  const { revision, base } = JSON.parse(output.stdout) as { revision: number; base: { revision: number } };
  return { revision, replayed: revision - base.revision, seconds, cpuSeconds, peakBytes };
}
