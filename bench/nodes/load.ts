/**
 * The load generator of `--nodes`, a separate process that writes at the rate of a Kubernetes cluster. The loop is
 * open: latency counts from a write's scheduled time, however late it is sent. A watch on every prefix, a list of all
 * nodes each minute and the compactor run concurrently. Takes one job as JSON in the first argument and prints the
 * result in the last line of standard output, after the lines `measuring` and `measured`.
 */
import { setPriority } from "node:os";
import { Worker } from "node:worker_threads";
import { RangeRequest, RangeResponse, WatchRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { CompactionRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { Latencies } from "../latencies.ts";
import { clock, RawClient } from "../raw-client.ts";
import * as requests from "../requests.ts";
import type { TlsFiles } from "../servers.ts";
import { type Kind, kinds, objectKey } from "./objects.ts";

export interface NodesJob {
  readonly operation: "fill" | "run" | "list";
  readonly ports: readonly number[];
  readonly tls: TlsFiles;
  readonly nodes: number;
  readonly seconds: number;
}

export interface NodesResult {
  readonly count: number;
  readonly seconds: number;
  readonly p50: number;
  readonly p90: number;
  readonly p99: number;
  readonly p999: number;
  /** How often an object was skipped because its previous write was still in flight. */
  readonly skipped: number;
  /** Failed writes, a sign of an overloaded machine. Their time until the failure counts as latency. */
  readonly failed: number;
}

/** A member runs for months, so its first seconds are not measured. */
const warmUpMs = 20_000;
/**
 * The first list and the first compaction start early, so that short runs include them. Both also run during the
 * warm-up.
 */
const listAfterMs = 5_000;
const listEveryMs = 60_000;
const compactAfterMs = 12_000;
const compactEveryMs = 300_000;
const leaseSeconds = 3_600n;

/** All objects of one kind, with their mod revisions. Writes them round-robin. */
class Objects {
  readonly kind: Kind;
  readonly #keys: Uint8Array[] = [];
  readonly #revisions: number[] = [];
  readonly #isBusy: boolean[] = [];
  readonly #value: Uint8Array;
  readonly #client: RawClient;
  readonly #lease: bigint;
  #next = 0;
  skipped = 0;
  revision = 0;

  constructor(kind: Kind, client: RawClient, lease: bigint) {
    this.kind = kind;
    this.#client = client;
    this.#lease = lease;
    this.#value = Buffer.alloc(kind.valueBytes, kind.name);
  }

  /** Loads the existing keys and their mod revisions. */
  async read(): Promise<void> {
    const { prefix } = this.kind;
    const range = RangeRequest.encode(
      RangeRequest.create({ key: Buffer.from(prefix), rangeEnd: endOf(prefix), keysOnly: true }),
    ).finish();
    const { kvs } = RangeResponse.decode(await this.#call("/etcdserverpb.KV/Range", range));
    for (const { key, modRevision } of kvs) {
      this.#keys.push(key);
      this.#revisions.push(Number(modRevision));
      this.#isBusy.push(false);
    }
  }

  /** Writes the next object. @returns whether that was acknowledged. */
  async write(): Promise<boolean> {
    const at = this.kind.perNode === 0 ? this.#create() : this.#nextIdle();
    const request = requests.guardedPut(
      this.#keys[at],
      this.#revisions[at],
      this.#value,
      this.kind.perNode === 0 ? this.#lease : 0n,
    );
    this.#isBusy[at] = true;
    const response = await new Promise<Uint8Array | undefined>((resolve) =>
      this.#client.unary("/etcdserverpb.KV/Txn", request, resolve, true, () => resolve(undefined)),
    );
    // After a failed write the object's revision is unknown, so it stays busy.
    if (response === undefined) return false;
    this.#isBusy[at] = false;
    this.#revisions[at] = this.revision = requests.revisionOf(response);
    return true;
  }

  #create(): number {
    const at = this.#keys.length;
    this.#keys.push(objectKey(this.kind, at));
    this.#revisions.push(0);
    return at;
  }

  #nextIdle(): number {
    for (let tried = 0; tried < this.#keys.length; tried++) {
      const at = this.#next++ % this.#keys.length;
      if (!this.#isBusy[at]) return at;
      this.skipped++;
    }
    throw new Error(`every ${this.kind.name} has a write in flight: the server is too slow for this rate`);
  }

  #call(path: string, request: Uint8Array): Promise<Uint8Array> {
    return new Promise((resolve) => this.#client.unary(path, request, resolve, true));
  }
}

function endOf(prefix: string): Uint8Array {
  const end = Buffer.from(prefix);
  end[end.length - 1]++;
  return end;
}

function call(client: RawClient, path: string, request: Uint8Array): Promise<Uint8Array> {
  return new Promise((resolve) => client.unary(path, request, resolve, true));
}

/** Watches a kind as an API server does: with `prev_kv` and progress notifications. */
function watch(client: RawClient, { prefix }: Kind): void {
  const createRequest = { key: Buffer.from(prefix), rangeEnd: endOf(prefix), prevKv: true, progressNotify: true };
  const message = WatchRequest.encode(WatchRequest.create({ createRequest })).finish();
  client.stream("/etcdserverpb.Watch/Watch", ignore).sendMessage(message, false);
}

/** Creates every object of the cluster. */
async function fill({ ports, tls, nodes }: NodesJob): Promise<void> {
  const client = await RawClient.connect(ports[0], tls);
  const streams = 50;
  for (const kind of kinds) {
    const content = Buffer.alloc(kind.valueBytes, kind.name);
    let next = 0;
    const putAll = async (): Promise<void> => {
      while (next < nodes * kind.perNode)
        await call(client, "/etcdserverpb.KV/Put", requests.put(objectKey(kind, next++), content));
    };
    await Promise.all(Array.from({ length: streams }, putAll));
  }
}

async function run(job: NodesJob): Promise<NodesResult> {
  const client = (index: number): Promise<RawClient> => RawClient.connect(job.ports[index % job.ports.length], job.tls);
  const reader = await client(2);
  const lease = BigInt(1 + Math.floor(Math.random() * 2 ** 40));
  await call(reader, "/etcdserverpb.Lease/LeaseGrant", requests.leaseGrant(lease, leaseSeconds));
  const connect = async (kind: Kind, index: number): Promise<Objects> => {
    // An API server has one client per kind, which writes and watches on one connection.
    const kindClient = await client(index);
    const objects = new Objects(kind, kindClient, lease);
    await objects.read();
    watch(kindClient, kind);
    return objects;
  };
  const all = await Promise.all(kinds.map(connect));
  listInWorker(job);

  const latencies = new Latencies();
  const started = clock.monotonic() + warmUpMs;
  const endMs = started + job.seconds * 1000;
  let inFlight = 0;
  let failed = 0;
  const write = async (objects: Objects, due: number): Promise<void> => {
    inFlight++;
    if (!(await objects.write())) failed++;
    inFlight--;
    if (due >= started) latencies.record(clock.monotonic() - due);
  };
  for (const objects of all) {
    const everyMs = 1000 / (objects.kind.ratePerNode * job.nodes);
    let due = started - warmUpMs + Math.random() * everyMs;
    const timer = clock.setTicker(() => {
      const now = clock.monotonic();
      for (; due <= now && due < endMs; due += everyMs) void write(objects, due);
      if (due >= endMs) timer.cancel();
    }, 1);
  }
  repeat(compactAfterMs, compactEveryMs, () => {
    const revision = BigInt(Math.max(...all.map((objects) => objects.revision)));
    const compaction = CompactionRequest.encode(CompactionRequest.create({ revision })).finish();
    reader.unary("/etcdserverpb.KV/Compact", compaction, ignore, false, ignore);
  });

  await sleep(warmUpMs);
  process.stdout.write("measuring\n");
  await sleep(job.seconds * 1000);
  process.stdout.write("measured\n");
  while (inFlight > 0) await sleep(20);
  return {
    count: latencies.count,
    seconds: job.seconds,
    p50: latencies.percentile(0.5),
    p90: latencies.percentile(0.9),
    p99: latencies.percentile(0.99),
    p999: latencies.percentile(0.999),
    failed,
    skipped: all.reduce((sum, { skipped }) => sum + skipped, 0),
  };
}

/** Lists in a worker thread: receiving a gigabyte would delay the responses that are measured. */
function listInWorker(job: NodesJob): void {
  const list: NodesJob = { ...job, operation: "list" };
  new Worker(new URL(import.meta.url), { argv: [JSON.stringify(list)] }).unref();
}

/** Lists all nodes each minute, until the process ends. */
async function listNodes({ ports, tls }: NodesJob): Promise<never> {
  const client = await RawClient.connect(ports[2 % ports.length], tls);
  const { prefix } = kinds[1];
  const list = RangeRequest.encode(RangeRequest.create({ key: Buffer.from(prefix), rangeEnd: endOf(prefix) })).finish();
  repeat(listAfterMs, listEveryMs, () => client.unary("/etcdserverpb.KV/Range", list, ignore, false, ignore));
  return new Promise(() => undefined);
}

const ignore = (): void => undefined;

/** Runs `work` once during the warm-up, then every `everyMs`, starting `firstMs` into the measurement. */
function repeat(firstMs: number, everyMs: number, work: () => void): void {
  clock.setTimer(work, firstMs);
  clock.setTimer(() => {
    work();
    clock.setTicker(work, everyMs);
  }, warmUpMs + firstMs);
}

function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => clock.setTimer(resolve, ms));
}

const job = JSON.parse(process.argv[2]) as NodesJob;
// Raise the priority so that this process's wait for a core is not measured. The list thread keeps the normal priority.
try {
  setPriority(job.operation === "list" ? 0 : -20);
} catch {
  // Only root may raise the priority.
}
const operations = { fill, run, list: listNodes };
const result = await operations[job.operation](job);
process.stdout.write(JSON.stringify(result ?? {}), () => process.exit(0));
