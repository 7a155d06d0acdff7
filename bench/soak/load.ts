/**
 * An open-loop mixed load at a fixed rate: a control plane's operations, and those that tend to leak when repeated
 * often: short-lived keys, watches, leases, connections and tokens.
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
import { forEach } from "../database.ts";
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
const valueBytesMean = 2_100;
const putsPerFillTxn = 100;
/** A short-lived key is deleted when this many more have been created. */
const shortLivedKeys = 500;
const listLimit = 100;
const listPages = 4;
const outstandingMax = 1_000;
const watchesMax = 200;
const leasesMax = 200;
const tickMs = 20;
const timeoutMs = 60_000;

const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const randomBelow = (count: number): number => Math.floor(Math.random() * count);
const keyOf = (index: number): Uint8Array => Buffer.from(`${prefix}keys/${String(index).padStart(9, "0")}`);
/** The multiplication scatters consecutive keys over the key index. */
const shortLivedKeyOf = (serial: number): Uint8Array =>
  Buffer.from(`${prefix}pods/${Math.imul(serial, 0x9e37_79b1) >>> 0}`);
const randomValue = (): Uint8Array => Buffer.alloc(100 + randomBelow(2 * (valueBytesMean - 100)), randomBelow(256));
const prefixEnd = Buffer.from("/soak0");

type Kind = "put" | "txn" | "range" | "list" | "churn" | "watch" | "lease" | "session";

/** The share of each kind, per thousand operations. */
const shares: Readonly<Record<Kind, number>> = {
  put: 300,
  txn: 150,
  range: 360,
  list: 15,
  churn: 100,
  watch: 15,
  lease: 20,
  session: 40,
};

export class SoakLoad {
  /** Counts by kind of operation and error message. */
  readonly failures = new Map<string, number>();
  /** Highest revision seen, for compactions. */
  revision = 0n;
  readonly #clients: SoakClients;
  readonly #rate: number;
  readonly #keyCount: number;
  readonly #kinds: readonly Kind[];
  /** Successes minus failures, by kind. */
  readonly #balances = new Map<string, number>();
  #events = 0;
  #churned = 0;
  #outstanding = 0;
  #watches = 0;
  #leases = 0;
  #operations = 0;
  #failed = 0;
  #skipped = 0;
  #puts = new Latencies();
  #ranges = new Latencies();
  #timer: NodeJS.Timeout | undefined;

  /** @param rate - operations per second. @param dataBytes - the size of the long-lived values. */
  constructor(clients: SoakClients, rate: number, dataBytes: number) {
    this.#clients = clients;
    this.#rate = rate;
    this.#keyCount = Math.ceil(dataBytes / valueBytesMean / putsPerFillTxn) * putsPerFillTxn;
    this.#kinds = (Object.keys(shares) as Kind[]).flatMap((kind) => Array.from({ length: shares[kind] }, () => kind));
  }

  /** Creates the long-lived keys, and reads them to fill the caches of the client's member. */
  async fill(client: Client): Promise<void> {
    await forEach(this.#keyCount / putsPerFillTxn, 4, (txn) => {
      const success = Array.from({ length: putsPerFillTxn }, (_, put) => ({
        requestPut: PutRequest.create({ key: keyOf(txn * putsPerFillTxn + put), value: randomValue() }),
      }));
      return client.call(methods.txn, { success }, { timeoutMs });
    });
    for (let at = 0; at < this.#keyCount; at += listLimit * listPages) await list(client, keyOf(at));
  }

  start(): void {
    const startMs = performance.now();
    let begun = 0;
    this.#timer = setInterval(() => {
      // A late timer must not lower the rate.
      for (const due = ((performance.now() - startMs) * this.#rate) / 1000; begun < due; begun++) this.#begin();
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
  async count(kind: string, work: () => Promise<void>): Promise<void> {
    this.#operations++;
    this.#outstanding++;
    let balance = 1;
    try {
      await work();
    } catch (error) {
      balance = -1;
      this.#failed++;
      const text = `${kind}: ${messageOf(error)}`;
      this.failures.set(text, (this.failures.get(text) ?? 0) + 1);
    } finally {
      this.#outstanding--;
      this.#balances.set(kind, (this.#balances.get(kind) ?? 0) + balance);
    }
  }

  /** What failed more often than not. A rare task would not show in the share of all failures. */
  get broken(): string[] {
    const kinds = [...this.#balances].filter(([, balance]) => balance < 0).map(([kind]) => kind);
    return this.#events > 0 ? kinds : [...kinds, "the delivery of events"];
  }

  #begin(): void {
    if (this.#outstanding >= outstandingMax) {
      this.#skipped++;
      return;
    }
    const client = this.#clients.users[randomBelow(this.#clients.users.length)];
    const kind = this.#kinds[randomBelow(this.#kinds.length)];
    void this.count(kind, () => this.#execute(kind, client));
  }

  async #execute(kind: Kind, client: Client): Promise<void> {
    switch (kind) {
      case "put":
        return this.#put(client);
      case "txn":
        return guardedUpdate(client, this.#randomKey());
      case "range":
        return this.#range(client);
      case "list":
        return list(client, this.#randomKey());
      case "churn":
        return this.#churn(client);
      case "watch":
        return this.#watch(client);
      case "lease":
        return this.#lease(client);
      case "session":
        return this.#session();
    }
  }

  #randomKey(): Uint8Array {
    return keyOf(randomBelow(this.#keyCount));
  }

  /** Creates a key whose name is never used again, and deletes the oldest such key. */
  async #churn(client: Client): Promise<void> {
    const serial = this.#churned++;
    const oldest = { key: shortLivedKeyOf(serial - shortLivedKeys), prevKv: randomBelow(2) === 0 };
    await client.call(methods.deleteRange, oldest, { timeoutMs });
    await client.call(methods.put, { key: shortLivedKeyOf(serial), value: randomValue() }, { timeoutMs });
  }

  async #put(client: Client): Promise<void> {
    const started = performance.now();
    const { header } = await client.call(methods.put, { key: this.#randomKey(), value: randomValue() }, { timeoutMs });
    this.#puts.record(performance.now() - started);
    if (header !== undefined && header.revision > this.revision) this.revision = header.revision;
  }

  async #range(client: Client): Promise<void> {
    const started = performance.now();
    await client.call(methods.range, { key: this.#randomKey(), serializable: randomBelow(4) === 0 }, { timeoutMs });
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
      const watchedKeys = this.#keyCount / 10;
      const from = randomBelow(this.#keyCount - watchedKeys);
      const createRequest: WatchCreateRequest = {
        key: watchesAllKeys ? Buffer.from(prefix) : keyOf(from),
        rangeEnd: watchesAllKeys ? prefixEnd : keyOf(from + watchedKeys),
        startRevision: randomBelow(4) === 0 && this.revision > 500n ? this.revision - 500n : 0n,
        progressNotify: randomBelow(2) === 0,
        filters: [],
        prevKv: randomBelow(4) === 0,
        watchId: 0n,
        fragment: false,
      };
      await stream.send({ createRequest });
      const end = AbortSignal.timeout(100 + randomBelow(10_000));
      end.addEventListener("abort", () => stream.cancel());
      let received = 0;
      try {
        for await (const response of stream) {
          received += response.events.length;
          this.#events += response.events.length;
          if (response.canceled) break;
          if (received > 3_000) await stream.send({ cancelRequest: { watchId: response.watchId } });
        }
      } catch (error) {
        // Cancelling the stream makes the iteration throw.
        if (!end.aborted) throw error;
      }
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
      await this.#range(client);
    } finally {
      client.close();
    }
  }
}

/** Reads a key, then writes it if its mod revision is unchanged, as an API server does. */
async function guardedUpdate(client: Client, key: Uint8Array): Promise<void> {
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

async function list(client: Client, from: Uint8Array): Promise<void> {
  let key = from;
  for (let page = 0; page < listPages; page++) {
    const limit = BigInt(listLimit);
    const { kvs, more } = await client.call(methods.range, { key, rangeEnd: prefixEnd, limit }, { timeoutMs });
    const last = kvs.at(-1);
    if (!more || last === undefined) return;
    key = Buffer.concat([last.key, Buffer.of(0)]);
  }
}
