/**
 * `quorate backup follow` for one member of an upstream cluster with mutual TLS, under writes at a fixed rate:
 *
 *     first base   from the follower's first start until it is healthy
 *     steady       alternating rounds in which the follower runs or is suspended
 *     later base   after a restart of the follower, until it has taken a base and verified the changes before it
 *
 * Of three members, one that is not the leader is followed: it uses less CPU time, so the ratio is stricter.
 */
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseSegmentKey } from "../src/backup/repository/keys.ts";
import { Metrics } from "../src/base/metrics-reader.ts";
import { methods } from "../src/client/methods.ts";
import type { Client } from "../src/client/tools/client.ts";
import { eventually } from "../test/support/eventually.ts";
import { freePorts, inheritedEnv, ServerProcess } from "../test/support/process.ts";
import { RunningCluster } from "./cluster.ts";
import { connect } from "./connect.ts";
import { findContenders } from "./contenders.ts";
import { callOptions, forEach } from "./database.ts";
import { percentile } from "./quantiles.ts";
import { format, markdownTable } from "./report.ts";
import { keyOf } from "./requests.ts";
import { type Sample, summary, valuesOf } from "./samples.ts";
import type { OptionsOf } from "./scenarios.ts";
import { makeCertificate } from "./servers.ts";
import { usageOf } from "./usage.ts";

const podBytes = 5_000;
const leaseBytes = 500;
const leases = 5_000;
/** One write in four updates a pod, and the others a node's lease object. */
const writesPerPod = 4;
const settleMs = 2_000;
const sampleMs = 50;
const waitOptions = { limitMs: 600_000, pauseMs: 250 };
/** Compresses to about half. */
const noise = Buffer.from(randomBytes(1 << 20).toString("hex"));

interface Write {
  readonly revision: number;
  /** By the wall clock, as a file's times are. */
  readonly acknowledgedMs: number;
  readonly tookMs: number;
}

async function write(client: Client, key: Uint8Array, bytes: number, number: number): Promise<number> {
  const start = (number * 7_919) % (noise.length - bytes);
  const { header } = await client.call(methods.put, { key, value: noise.subarray(start, start + bytes) }, callOptions);
  return Number(header?.revision);
}

/** Sends each write when it is due, however many are in flight. @returns a function that stops the load. */
function startLoad(clients: readonly Client[], rate: number, pods: number, writes: Write[]): () => void {
  const startedMs = performance.now();
  let next = 0;
  const timer = setInterval(() => {
    for (const nowMs = performance.now(); next < ((nowMs - startedMs) * rate) / 1000; next++) {
      const [key, bytes] =
        next % writesPerPod === 0
          ? [keyOf((next * 7_919) % pods), podBytes]
          : [keyOf(next % leases, "/registry/leases/bench"), leaseBytes];
      void write(clients[next % clients.length], key, bytes, next).then((revision) =>
        writes.push({ revision, acknowledgedMs: Date.now(), tookMs: performance.now() - nowMs }),
      );
    }
  }, 1);
  return () => clearInterval(timer);
}

/** For each write, the time from its response until the first segment that holds it got its name. */
function lagsMs(repository: string, writes: readonly Write[]): number[] {
  const segments = readdirSync(repository, { recursive: true, encoding: "utf8" })
    .flatMap((key) => parseSegmentKey(key.split("/")[1] ?? "", key, 0) ?? [])
    .map(({ key, revision }) => ({ revision, storedMs: statSync(join(repository, key)).ctimeMs }))
    .sort((a, b) => a.revision - b.revision);
  return writes.map(
    ({ revision, acknowledgedMs }) =>
      (segments.find((segment) => segment.revision >= revision)?.storedMs ?? Infinity) - acknowledgedMs,
  );
}

/** Includes all descendants. Counts the pages of Node.js's executable once, as a cgroup does. */
function residentBytesOf(pid: number, isChild = false): number {
  try {
    const { residentBytes, anonymousBytes } = usageOf(pid);
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, "latin1").match(/\d+/g) ?? [];
    const own = isChild ? anonymousBytes : residentBytes;
    return children.reduce((sum, child) => sum + residentBytesOf(Number(child), true), own);
  } catch (error) {
    if (isChild) return 0; // It has exited.
    throw error;
  }
}

class Follower {
  readonly process: ServerProcess;

  constructor(root: string, port: number, flags: readonly string[]) {
    this.process = ServerProcess.spawn({
      command: join(root, "bin", "quorate"),
      flags: ["backup", "follow", `--listen=127.0.0.1:${port}`, ...flags],
      env: inheritedEnv,
      port,
      peerUrl: "",
    });
  }

  /** @param isDone - receives a reader of `quorate_backup_*`. */
  async until(what: string, isDone: (metric: (name: string) => number) => boolean): Promise<void> {
    const check = async (): Promise<boolean> => {
      if (this.process.hasExited) return true;
      const metrics = new Metrics(await (await fetch(`${this.process.endpoint}/metrics`)).text());
      return isDone((name) => metrics.value(`quorate_backup_${name}`) ?? NaN);
    };
    await eventually(what, check, waitOptions);
    if (this.process.hasExited) throw new Error(`the follower exited:\n${this.process.lines.join("\n")}`);
  }

  /** Waits until the latest of `writes` is restorable. */
  backedUp(writes: readonly Write[]): Promise<void> {
    const revision = writes.at(-1)?.revision ?? 1;
    return this.until("the backup has caught up", (metric) => metric("window_end_revision") >= revision);
  }

  /** The second wait covers the writes that arrived during the first. */
  async caughtUp(writes: readonly Write[]): Promise<void> {
    await this.backedUp(writes);
    await this.backedUp(writes);
  }
}

export async function follower(options: OptionsOf<"follower">): Promise<Sample[]> {
  const { root, work, members, megabytes, rate, rounds, seconds } = options;
  const [etcd] = findContenders({ ...options, contender: "etcd" });
  const tls = makeCertificate(work);
  const cluster = await RunningCluster.start(etcd, work, members, { tls, isMutual: true, isSplit: false });
  const clients = cluster.ports.map((port) => connect(port, { tls }));
  const pods = Math.ceil((megabytes * 1e6) / podBytes);
  await forEach(pods, 128, (index) => write(clients[0], keyOf(index), podBytes, index));

  console.log(`${pods} pods are stored`);
  const followed = members - 1;
  const repository = join(work, "repository");
  const [port] = await freePorts(1);
  const flags = [
    `--data-dir=${cluster.dataDirs[followed]}`,
    `--endpoints=https://127.0.0.1:${cluster.ports[followed]}`,
    `--cacert=${tls.cert}`,
    `--cert=${tls.cert}`,
    `--key=${tls.key}`,
    `--dir=${repository}`,
    `--work-dir=${join(work, "follower")}`,
  ];
  const writes: Write[] = [];
  const samples: Sample[] = [];
  const stopLoad = startLoad(clients, rate, pods, writes);
  let running = new Follower(root, port, flags);

  const measure = async (load: string, phase: () => Promise<unknown>): Promise<void> => {
    const { pid } = running.process;
    const cpuSeconds = (): number[] => [cluster.pids[followed], pid].map((each) => usageOf(each).cpuSeconds);
    const [first, startedMs, before] = [writes.length, performance.now(), cpuSeconds()];
    let peakBytes = 0;
    const sampler = setInterval(() => (peakBytes = Math.max(peakBytes, residentBytesOf(pid))), sampleMs);
    await phase().finally(() => clearInterval(sampler));
    const [memberCpu, followerCpu] = cpuSeconds().map((after, index) => after - before[index]);
    const [measured, tookSeconds] = [writes.slice(first), (performance.now() - startedMs) / 1000];
    const latencies = measured.map(({ tookMs }) => tookMs);
    const values: Record<string, number> = {
      seconds: tookSeconds,
      "writes/s": measured.length / tookSeconds,
      "p50 ms": percentile(latencies, 0.5),
      "p99 ms": percentile(latencies, 0.99),
      "member CPU %": (100 * memberCpu) / tookSeconds,
    };
    if (load !== "suspended") values["peak MiB"] = peakBytes / 2 ** 20;
    if (load === "steady") values["follower CPU / member CPU"] = followerCpu / memberCpu;
    if (load === "steady" || load === "later base") {
      await running.backedUp(measured);
      values["largest lag s"] = percentile(lagsMs(repository, measured), 1) / 1000;
    }
    const figures = Object.entries(values).map(([name, value]) => `${format(value)} ${name}`);
    console.log(`${load}: ${figures.join(", ")}`);
    samples.push({ load, server: "etcd", values });
  };

  try {
    await measure("first base", () => running.caughtUp(writes));
    for (let round = 1; round <= rounds; round++) {
      for (const load of round % 2 === 1 ? ["suspended", "steady"] : ["steady", "suspended"]) {
        // A restart instead would discard the compiled code.
        running.process.signal(load === "steady" ? "SIGCONT" : "SIGSTOP");
        if (load === "steady") await running.caughtUp(writes);
        await sleep(settleMs);
        await measure(load, () => sleep(seconds * 1000));
      }
    }
    running.process.signal("SIGCONT");
    await running.caughtUp(writes);
    let baseSeconds = 0;
    await running.until("it has a base", (metric) => (baseSeconds = metric("base_last_success_timestamp_seconds")) > 0);
    await running.process.stop();
    const restartedSeconds = Date.now() / 1000;
    running = new Follower(root, port, [...flags, `--base-interval=${Math.ceil(restartedSeconds - baseSeconds)}s`]);
    await running.caughtUp(writes);
    await measure("later base", () =>
      running.until(
        "the next base is verified",
        (metric) =>
          metric("base_last_success_timestamp_seconds") > restartedSeconds &&
          metric("verification_last_success_timestamp_seconds") >= metric("base_last_success_timestamp_seconds"),
      ),
    );
  } finally {
    stopLoad();
    await running.process.kill();
    for (const client of clients) client.close();
    await cluster.stop("SIGKILL");
  }
  printSummary(samples);
  return samples;
}

function printSummary(samples: readonly Sample[]): void {
  const loads = ["suspended", "steady", "first base", "later base"];
  const figures = new Set(samples.flatMap(({ values }) => Object.keys(values)));
  const rows = [...figures].map((name) => [
    name,
    ...loads.map((load) => summary(valuesOf(samples, "etcd", load, name))),
  ]);
  console.log(markdownTable([["", ...loads], ...rows]));
}
