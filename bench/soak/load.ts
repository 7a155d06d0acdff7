/**
 * An open-loop mixed load at a fixed rate: a control plane's operations, and those that tend to leak when repeated
 * often: opening and closing watches, expiring leases, short-lived connections and tokens.
 */
import { messageOf } from "../../src/base/errors.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { LeaseKeeper } from "../../src/client/tools/lease-keeper.ts";
import { methods } from "../../src/client/methods.ts";
import {
  Compare_CompareResult,
  Compare_CompareTarget,
  PutRequest,
  type WatchCreateRequest,
} from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { Latencies } from "../latencies.ts";

export interface SoakClients {
  /** The clients that run the load. Their user may read and write under `/soak/`. */
  readonly users: readonly Client[];
  /** Connects and authenticates another such client. The caller closes it. */
  connect(): Promise<Client>;
}

/** The statistics of one interval. Latencies cover puts and reads. */
export interface Measured {
  readonly operations: number;
  readonly failed: number;
  /** Operations not started because too many were in flight. */
  readonly skipped: number;
  readonly putP50: number;
  readonly putP99: number;
  readonly rangeP50: number;
  readonly rangeP99: number;
}

const prefix = "/soak/";
const keyCount = 5_000;
const listLimit = 500;
const outstandingMax = 1_000;
const watchesMax = 200;
const leasesMax = 200;
const tickMs = 20;
const timeoutMs = 60_000;

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const randomBelow = (count: number): number => Math.floor(Math.random() * count);
const keyOf = (index: number): Uint8Array => Buffer.from(`${prefix}keys/${String(index).padStart(9, "0")}`);
const randomKey = (): Uint8Array => keyOf(randomBelow(keyCount));
const randomValue = (): Uint8Array => Buffer.alloc(100 + randomBelow(2_000), randomBelow(256));
const prefixEnd = Buffer.from("/soak0");

type Kind = "put" | "txn" | "range" | "list" | "remove" | "watch" | "lease" | "session";

/** The share of each kind, per thousand operations. */
const shares: Readonly<Record<Kind, number>> = {
  put: 400,
  txn: 200,
  range: 260,
  list: 40,
  remove: 40,
  watch: 30,
  lease: 25,
  session: 5,
};

export class SoakLoad {
  /** Counts by error message. */
  readonly failures = new Map<string, number>();
  /** Highest revision seen, for compactions. */
  revision = 0n;
  readonly #clients: SoakClients;
  readonly #perTick: number;
  readonly #kinds: readonly Kind[];
  #due = 0;
  #outstanding = 0;
  #watches = 0;
  #leases = 0;
  #operations = 0;
  #failed = 0;
  #skipped = 0;
  #puts = new Latencies();
  #ranges = new Latencies();
  #timer: NodeJS.Timeout | undefined;

  /** @param rate - operations per second. */
  constructor(clients: SoakClients, rate: number) {
    this.#clients = clients;
    this.#perTick = (rate * tickMs) / 1000;
    this.#kinds = (Object.keys(shares) as Kind[]).flatMap((kind) => Array.from({ length: shares[kind] }, () => kind));
  }

  start(): void {
    this.#timer = setInterval(() => {
      for (this.#due += this.#perTick; this.#due >= 1; this.#due--) this.#begin();
    }, tickMs);
  }

  /** Resolves when no operation is in flight. */
  async stop(): Promise<void> {
    clearInterval(this.#timer);
    while (this.#outstanding > 0) await pause(tickMs);
  }

  /** Returns and resets the statistics. */
  take(): Measured {
    const measured = {
      operations: this.#operations,
      failed: this.#failed,
      skipped: this.#skipped,
      putP50: this.#puts.percentile(0.5),
      putP99: this.#puts.percentile(0.99),
      rangeP50: this.#ranges.percentile(0.5),
      rangeP99: this.#ranges.percentile(0.99),
    };
    this.#operations = this.#failed = this.#skipped = 0;
    this.#puts = new Latencies();
    this.#ranges = new Latencies();
    return measured;
  }

  /** Runs an operation and counts it, and its failure if it fails. */
  async count(work: () => Promise<void>): Promise<void> {
    this.#operations++;
    this.#outstanding++;
    try {
      await work();
    } catch (error) {
      this.#failed++;
      const text = messageOf(error);
      this.failures.set(text, (this.failures.get(text) ?? 0) + 1);
    } finally {
      this.#outstanding--;
    }
  }

  #begin(): void {
    if (this.#outstanding >= outstandingMax) {
      this.#skipped++;
      return;
    }
    const client = this.#clients.users[randomBelow(this.#clients.users.length)];
    const kind = this.#kinds[randomBelow(this.#kinds.length)];
    void this.count(() => this.#execute(kind, client));
  }

  async #execute(kind: Kind, client: Client): Promise<void> {
    switch (kind) {
      case "put":
        return this.#put(client);
      case "txn":
        return guardedUpdate(client);
      case "range":
        return this.#range(client);
      case "list":
        return list(client);
      case "remove":
        await client.call(methods.deleteRange, { key: randomKey(), prevKv: randomBelow(2) === 0 }, { timeoutMs });
        return;
      case "watch":
        return this.#watch(client);
      case "lease":
        return this.#lease(client);
      case "session":
        return this.#session();
    }
  }

  async #put(client: Client): Promise<void> {
    const started = performance.now();
    const { header } = await client.call(methods.put, { key: randomKey(), value: randomValue() }, { timeoutMs });
    this.#puts.record(performance.now() - started);
    if (header !== undefined && header.revision > this.revision) this.revision = header.revision;
  }

  async #range(client: Client): Promise<void> {
    const started = performance.now();
    await client.call(methods.range, { key: randomKey(), serializable: randomBelow(4) === 0 }, { timeoutMs });
    this.#ranges.record(performance.now() - started);
  }

  /**
   * Watches on a new stream for up to ten seconds, sometimes from a past revision. May close the stream without a
   * cancel request.
   */
  async #watch(client: Client): Promise<void> {
    if (this.#watches >= watchesMax) return;
    this.#watches++;
    try {
      const stream = await client.open(methods.watch);
      const watchesAllKeys = randomBelow(10) === 0;
      const from = randomBelow(keyCount - keyCount / 10);
      const createRequest: WatchCreateRequest = {
        key: watchesAllKeys ? Buffer.from(prefix) : keyOf(from),
        rangeEnd: watchesAllKeys ? prefixEnd : keyOf(from + keyCount / 10),
        startRevision: randomBelow(4) === 0 && this.revision > 500n ? this.revision - 500n : 0n,
        progressNotify: randomBelow(2) === 0,
        filters: [],
        prevKv: randomBelow(4) === 0,
        watchId: 0n,
        fragment: false,
      };
      await stream.send({ createRequest });
      const end = setTimeout(() => stream.cancel(), 100 + randomBelow(10_000));
      let received = 0;
      try {
        for await (const response of stream) {
          received += response.events.length;
          if (response.canceled) break;
          if (received > 3_000) await stream.send({ cancelRequest: { watchId: response.watchId } });
        }
      } catch {
        // Cancelling the stream makes the iteration throw.
      }
      clearTimeout(end);
      stream.cancel();
    } finally {
      this.#watches--;
    }
  }

  /**
   * Grants a lease with one key, then renews it for a few seconds, revokes it or abandons it. Most leases end by
   * expiring.
   */
  async #lease(client: Client): Promise<void> {
    if (this.#leases >= leasesMax) return;
    this.#leases++;
    try {
      const { ID: lease } = await client.call(methods.leaseGrant, { TTL: BigInt(2 + randomBelow(4)) }, { timeoutMs });
      await client.call(methods.put, { key: Buffer.from(`${prefix}leases/${lease}`), value: randomValue(), lease });
      const ending = randomBelow(3);
      if (ending === 0) {
        const keeper = LeaseKeeper.start(client, lease, { response: () => undefined, ended: () => undefined });
        await pause(2_000 + randomBelow(8_000));
        keeper.stop();
      } else if (ending === 1) {
        await client.call(methods.leaseTimeToLive, { ID: lease, keys: true }, { timeoutMs });
        await client.call(methods.leaseRevoke, { ID: lease }, { timeoutMs });
      }
    } finally {
      this.#leases--;
    }
  }

  /** Uses a new connection with a new token. */
  async #session(): Promise<void> {
    const client = await this.#clients.connect();
    try {
      await this.#put(client);
      await list(client);
    } finally {
      client.close();
    }
  }
}

/** Reads a key, then writes it if its mod revision is unchanged, as an API server does. */
async function guardedUpdate(client: Client): Promise<void> {
  const key = randomKey();
  const { kvs } = await client.call(methods.range, { key }, { timeoutMs });
  const compare = {
    result: Compare_CompareResult.EQUAL,
    target: Compare_CompareTarget.MOD,
    key,
    rangeEnd: new Uint8Array(0),
    modRevision: kvs[0]?.modRevision ?? 0n,
  };
  const requestPut = PutRequest.create({ key, value: randomValue() });
  await client.call(methods.txn, { compare: [compare], success: [{ requestPut }], failure: [] }, { timeoutMs });
}

/** Lists up to four pages. */
async function list(client: Client): Promise<void> {
  let key: Uint8Array = Buffer.from(prefix);
  for (let page = 0; page < 4; page++) {
    const limit = BigInt(listLimit);
    const { kvs, more } = await client.call(methods.range, { key, rangeEnd: prefixEnd, limit }, { timeoutMs });
    const last = kvs.at(-1);
    if (!more || last === undefined) return;
    key = Buffer.concat([last.key, Buffer.of(0)]);
  }
}
