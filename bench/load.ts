/**
 * The load generator, a separate process that runs closed loops on raw HTTP/2 streams. It takes one job as JSON in the
 * first argument and prints the result as JSON in the last line of standard output. Before that it prints `measuring`
 * and `measured` at the start and end of the measurement.
 */
import { Latencies } from "./latencies.ts";
import { clock, RawClient } from "./raw-client.ts";
import * as requests from "./requests.ts";
import type { TlsFiles } from "./servers.ts";

export interface Job {
  readonly operation:
    | "put"
    | "range"
    | "serializable"
    | "list"
    | "txn"
    | "watch"
    | "keepalive"
    | "load"
    | "range-under-writes";
  /** The client ports of all members, the leader's first. Connections are distributed round-robin. */
  readonly ports: readonly number[];
  readonly tls?: TlsFiles | undefined;
  readonly streams: number;
  readonly connections: number;
  readonly seconds: number;
  readonly warmUpSeconds?: number | undefined;
  /** The number of keys that exist, or that `load` creates. */
  readonly keys: number;
  /** The range limit of a `list`. */
  readonly limit?: number;
}

export interface Result {
  /** Operations (for `watch`: events delivered) within the measured time. */
  readonly count: number;
  readonly seconds: number;
  readonly p50: number;
  readonly p99: number;
  readonly max: number;
}

const defaultWarmUpSeconds = 0.5;
/**
 * The maximum number of requests encoded in advance. They are spread over all keys, and numerous enough not to favour a
 * cache.
 */
const poolMax = 100_000;

const kv = (method: string): string => `/etcdserverpb.KV/${method}`;

/** Runs closed loops until the measurement ends. `issue` starts one operation and calls back when it is done. */
class Loops {
  readonly latencies = new Latencies();
  #isMeasuring = false;
  #isStopped = false;
  #measuredSince = 0;
  #measuredMs = 0;

  start(slots: number, issue: (slot: number, done: () => void) => void): void {
    for (let slot = 0; slot < slots; slot++) {
      let started = 0;
      // Allocated once per loop instead of once per operation.
      const done = (): void => {
        if (this.#isMeasuring) this.latencies.record(clock.monotonic() - started);
        next();
      };
      const next = (): void => {
        if (this.#isStopped) return;
        started = clock.monotonic();
        issue(slot, done);
      };
      next();
    }
  }

  async run({ seconds, warmUpSeconds = defaultWarmUpSeconds }: Job): Promise<void> {
    await sleep(warmUpSeconds);
    process.stdout.write("measuring\n");
    this.#isMeasuring = true;
    this.#measuredSince = clock.monotonic();
    await sleep(seconds);
    this.#isMeasuring = false;
    this.#measuredMs = clock.monotonic() - this.#measuredSince;
    this.#isStopped = true;
    process.stdout.write("measured\n");
  }

  result(factor = 1): Result {
    const { latencies } = this;
    return {
      count: latencies.count * factor,
      seconds: this.#measuredMs / 1000,
      p50: latencies.percentile(0.5),
      p99: latencies.percentile(0.99),
      max: latencies.percentile(1),
    };
  }
}

function sleep(seconds: number): Promise<void> {
  return new Promise((resolve) => clock.setTimer(resolve, seconds * 1000));
}

const random = (below: number): number => Math.floor(Math.random() * below);

async function connect({ ports, connections, tls }: Job): Promise<RawClient[]> {
  const port = (index: number): number => ports[index % ports.length];
  return Promise.all(Array.from({ length: connections }, (_, index) => RawClient.connect(port(index), tls)));
}

function pool(count: number, make: (index: number) => Uint8Array): Uint8Array[] {
  const length = Math.min(count, poolMax);
  return Array.from({ length }, (_, index) => make(Math.floor((index * count) / length)));
}

async function unary(job: Job, path: string, bodies: readonly Uint8Array[]): Promise<Result> {
  const clients = await connect(job);
  const loops = new Loops();
  loops.start(job.streams, (slot, done) =>
    clients[slot % clients.length].unary(path, bodies[random(bodies.length)], done),
  );
  await loops.run(job);
  return loops.result();
}

/** Each stream creates a key, updates it four times guarded by its mod revision, and moves on to the next key. */
async function txn(job: Job): Promise<Result> {
  const clients = await connect(job);
  const loops = new Loops();
  const updatesMax = 4;
  const salt = random(1e9);
  const keyIn = (slot: number, round: number): Uint8Array =>
    requests.keyOf(slot * 1e7 + round, `/registry/leases/${salt}`);
  const state = Array.from({ length: job.streams }, (_, slot) => ({
    slot,
    round: 0,
    updates: 0,
    revision: 0,
    key: keyIn(slot, 0),
    creates: new requests.GuardedPuts(),
    changes: new requests.GuardedPuts(),
  }));
  loops.start(job.streams, (slot, done) => {
    const writer = state[slot];
    if (writer.updates > updatesMax) {
      writer.round++;
      writer.updates = writer.revision = 0;
      writer.key = keyIn(slot, writer.round);
    }
    const puts = writer.revision === 0 ? writer.creates : writer.changes;
    clients[slot % clients.length].write(kv("Txn"), puts.next(writer.key, writer.revision), (revision) => {
      writer.revision = revision;
      writer.updates++;
      done();
    });
  });
  await loops.run(job);
  return loops.result();
}

/** One put at a time; a put is complete when every watcher has received its event. */
async function watch(job: Job): Promise<Result> {
  const clients = await connect(job);
  const key = requests.keyOf(0, "/registry/watched");
  let waiting = job.streams;
  let settle: (() => void) | undefined;
  const onEvent = (): void => {
    if (--waiting > 0) return;
    settle?.();
  };
  const created = new Promise<void>((resolve) => (settle = resolve));
  for (let index = 0; index < job.streams; index++) {
    clients[index % clients.length]
      .stream("/etcdserverpb.Watch/Watch", onEvent)
      .sendMessage(requests.watch(key), false);
  }
  await created;
  const putClient = await RawClient.connect(job.ports[0], job.tls);
  const body = requests.put(key);
  const loops = new Loops();
  loops.start(1, (_slot, done) => {
    waiting = job.streams;
    settle = done;
    putClient.unary(kv("Put"), body, () => undefined);
  });
  await loops.run(job);
  return loops.result(job.streams);
}

async function keepAlive(job: Job): Promise<Result> {
  const clients = await connect(job);
  const base = BigInt(1 + random(1e9)) * 1_000_000n;
  const granted = Array.from(
    { length: job.streams },
    (_, slot) =>
      new Promise<void>((resolve) =>
        clients[0].unary("/etcdserverpb.Lease/LeaseGrant", requests.leaseGrant(base + BigInt(slot)), () => resolve()),
      ),
  );
  await Promise.all(granted);
  const responseCallbacks: (() => void)[] = [];
  const streams = Array.from({ length: job.streams }, (_, slot) =>
    clients[slot % clients.length].stream("/etcdserverpb.Lease/LeaseKeepAlive", () => responseCallbacks[slot]()),
  );
  const bodies = streams.map((_, slot) => requests.keepAlive(base + BigInt(slot)));
  const loops = new Loops();
  loops.start(job.streams, (slot, done) => {
    responseCallbacks[slot] = done;
    streams[slot].sendMessage(bodies[slot], false);
  });
  await loops.run(job);
  return loops.result();
}

/** Puts every key once, in order. */
async function load(job: Job): Promise<Result> {
  const clients = await connect(job);
  const latencies = new Latencies();
  const started = clock.monotonic();
  let next = 0;
  await Promise.all(
    Array.from(
      { length: job.streams },
      (_, slot) =>
        new Promise<void>((resolve) => {
          const put = (): void => {
            if (next >= job.keys) return resolve();
            const issued = clock.monotonic();
            clients[slot % clients.length].unary(kv("Put"), requests.put(requests.keyOf(next++)), () => {
              latencies.record(clock.monotonic() - issued);
              put();
            });
          };
          put();
        }),
    ),
  );
  const seconds = (clock.monotonic() - started) / 1000;
  return {
    count: job.keys,
    seconds,
    p50: latencies.percentile(0.5),
    p99: latencies.percentile(0.99),
    max: latencies.percentile(1),
  };
}

/**
 * Linearizable ranges from a few clients while other clients write as fast as the disk allows. Only the ranges are
 * measured.
 */
async function rangeUnderWrites(job: Job): Promise<Result> {
  const clients = await connect(job);
  const writers = await connect(job);
  const puts = pool(job.keys, (index) => requests.put(requests.keyOf(index)));
  const ranges = pool(job.keys, (index) => requests.range(requests.keyOf(index), false));
  const writes = new Loops();
  writes.start(job.streams, (slot, done) =>
    writers[slot % writers.length].unary(kv("Put"), puts[random(puts.length)], done),
  );
  const reads = new Loops();
  reads.start(4, (slot, done) =>
    clients[slot % clients.length].unary(kv("Range"), ranges[random(ranges.length)], done),
  );
  await reads.run(job);
  return reads.result();
}

function run(job: Job): Promise<Result> {
  const { keys } = job;
  switch (job.operation) {
    case "put":
      return unary(
        job,
        kv("Put"),
        pool(keys, (index) => requests.put(requests.keyOf(index))),
      );
    case "range":
      return unary(
        job,
        kv("Range"),
        pool(keys, (index) => requests.range(requests.keyOf(index), false)),
      );
    case "serializable":
      return unary(
        job,
        kv("Range"),
        pool(keys, (index) => requests.range(requests.keyOf(index), true)),
      );
    case "list": {
      const limit = job.limit ?? 1000;
      return unary(
        job,
        kv("Range"),
        pool(Math.min(keys, 5000), () => requests.list(requests.keyOf(random(keys - limit)), limit)),
      );
    }
    case "txn":
      return txn(job);
    case "watch":
      return watch(job);
    case "keepalive":
      return keepAlive(job);
    case "range-under-writes":
      return rangeUnderWrites(job);
    default:
      return load(job);
  }
}

process.stdout.write(JSON.stringify(await run(JSON.parse(process.argv[2]) as Job)), () => process.exit(0));
