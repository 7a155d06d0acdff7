/** A small string-based client for tests. */
import { prefixEnd } from "../base/bytes.ts";
import type { Client, Fields } from "../client/tools/client.ts";
import { LeaseKeeper } from "../client/tools/lease-keeper.ts";
import { type Method, methods } from "../client/methods.ts";
import { Watches } from "../client/tools/watches.ts";
import type { ProcessHold } from "../platform/node/index.ts";
import type { Platform } from "../platform/platform.ts";
import {
  Compare,
  Compare_CompareResult,
  Compare_CompareTarget,
  DeleteRangeRequest,
  PutRequest,
  type RequestOp,
} from "../wire/gen/etcdserverpb/rpc.ts";
import { Event_EventType, type KeyValue } from "../wire/gen/mvccpb/kv.ts";
import { HeldClient } from "./held-client.ts";

/** Timeout of one call. */
const timeoutMs = 10_000;
/** Timeout while no member is running. It is below the usual test timeout of 5 s, so the test reports this error. */
const downTimeoutMs = 4_000;

const limits = { dialTimeoutMs: 2_000, keepaliveTimeMs: 0, keepaliveTimeoutMs: 0, maxSendBytes: 0, maxReceiveBytes: 0 };

/** A key's state at one revision. */
export interface Entry {
  readonly key: string;
  readonly value: string;
  /** Revision at which the key was created. */
  readonly createRevision: bigint;
  /** Revision of the last write to the key. */
  readonly modRevision: bigint;
  /** Number of writes since the key was created, starting at 1n. */
  readonly version: bigint;
  /** ID of the attached lease, or 0n if there is none. */
  readonly lease: bigint;
}

/** An event delivered by {@link TestClient.watch}, with the revision at which it happened. */
export type Change =
  | { readonly type: "put"; readonly key: string; readonly value: string; readonly revision: bigint }
  | { readonly type: "delete"; readonly key: string; readonly revision: bigint };

/** Options of {@link TestClient.watch}. */
export interface WatchOptions {
  /** Watch all keys that have the given key as a prefix. Default: only that key. */
  readonly prefix?: boolean;
  /** First revision to deliver, which may be in the past. Default: only changes after the watch is created. */
  readonly fromRevision?: bigint;
}

export interface TestClientOptions {
  readonly endpoints: readonly string[];
  readonly platform: Pick<Platform, "network" | "clock" | "random" | "log">;
  /** @internal Keeps the process alive during a call, on a platform whose handles are unreferenced. */
  readonly hold?: ProcessHold | undefined;
  /** @internal Whether one of the endpoints' members is running or starting. */
  readonly isServed?: () => boolean;
}

/**
 * A client for the most common operations in tests. Keys and values are UTF-8 strings, and reads are linearizable. Calls
 * time out after 10 seconds, or after 4 seconds of real time if no member is running. Use {@link call} for other methods.
 *
 * @deprecated Use `connect()` of the member or cluster, which returns the client of `quorate/client`.
 */
export class TestClient {
  /** The underlying client, for streaming methods, call options and credentials. */
  readonly raw: Client;
  readonly #held: HeldClient;
  readonly #isServed: () => boolean;

  constructor(clientOptions: TestClientOptions) {
    const { endpoints, platform, hold, isServed = () => true } = clientOptions;
    const options = { ...platform, endpoints, ...limits };
    this.#held = new HeldClient(options, hold);
    this.raw = this.#held;
    // The shorter timeout is unnecessary in virtual time.
    this.#isServed = hold === undefined ? () => true : isServed;
  }

  /**
   * Writes a key, optionally attached to a lease.
   *
   * @returns the revision of the write.
   */
  async put(key: string, value: string, options: { readonly lease?: bigint } = {}): Promise<bigint> {
    const { header } = await this.call(methods.put, {
      key: bytes(key),
      value: bytes(value),
      lease: options.lease ?? 0n,
    });
    return header?.revision ?? 0n;
  }

  /**
   * Reads a key's value, optionally at a past revision.
   *
   * @returns undefined if the key does not exist.
   */
  async get(key: string, options: { readonly revision?: bigint } = {}): Promise<string | undefined> {
    return (await this.entry(key, options))?.value;
  }

  /**
   * Reads a key with its revisions, version and lease, optionally at a past revision.
   *
   * @returns undefined if the key does not exist.
   */
  async entry(key: string, options: { readonly revision?: bigint } = {}): Promise<Entry | undefined> {
    const { kvs } = await this.call(methods.range, { key: bytes(key), revision: options.revision ?? 0n });
    return kvs.length === 0 ? undefined : toEntry(kvs[0]);
  }

  /** Reads all keys with the given prefix, sorted by key. An empty prefix matches every key. */
  async list(prefix = ""): Promise<Entry[]> {
    const { kvs } = await this.call(methods.range, prefixRange(prefix));
    return kvs.map(toEntry);
  }

  /**
   * Deletes a key.
   *
   * @returns false if the key did not exist.
   */
  async delete(key: string): Promise<boolean> {
    const { deleted } = await this.call(methods.deleteRange, { key: bytes(key) });
    return deleted > 0n;
  }

  /**
   * Deletes all keys with the given prefix. An empty prefix matches every key.
   *
   * @returns the number of deleted keys.
   */
  async deleteAll(prefix = ""): Promise<number> {
    const { deleted } = await this.call(methods.deleteRange, prefixRange(prefix));
    return Number(deleted);
  }

  /**
   * Compare-and-swap: writes the key only if its mod revision equals `modRevision`. Pass 0n to write only if the key
   * does not exist.
   *
   * @returns whether the key was written.
   */
  async putIf(
    key: string,
    modRevision: bigint,
    value: string,
    options: { readonly lease?: bigint } = {},
  ): Promise<boolean> {
    const put = { ...PutRequest.create(), key: bytes(key), value: bytes(value), lease: options.lease ?? 0n };
    return this.#txnIfModRevision(key, modRevision, { requestPut: put });
  }

  /**
   * Deletes the key only if its mod revision equals `modRevision`.
   *
   * @returns whether the comparison succeeded.
   */
  async deleteIf(key: string, modRevision: bigint): Promise<boolean> {
    return this.#txnIfModRevision(key, modRevision, {
      requestDeleteRange: { ...DeleteRangeRequest.create(), key: bytes(key) },
    });
  }

  /**
   * Grants a lease. It expires after its TTL unless {@link keepAlive} renews it.
   *
   * @returns the lease ID.
   */
  async grant(ttlSeconds: number): Promise<bigint> {
    const { ID, TTL } = await this.call(methods.leaseGrant, { TTL: BigInt(ttlSeconds) });
    this.#held.trackLeaseExpiry(ID, Number(TTL));
    return ID;
  }

  /** Revokes a lease and deletes the keys attached to it. */
  async revoke(lease: bigint): Promise<void> {
    await this.call(methods.leaseRevoke, { ID: lease });
    this.#held.forgetLease(lease);
  }

  /**
   * Renews a lease in the background.
   *
   * @returns a function that stops the renewals without revoking the lease.
   */
  keepAlive(lease: bigint): () => void {
    this.#held.forgetLease(lease);
    let ttlSeconds = 0;
    const keeper = LeaseKeeper.start(this.#held.background, lease, {
      response: ({ TTL }) => (ttlSeconds = Number(TTL)),
      ended: () => this.#held.trackLeaseExpiry(lease, ttlSeconds),
    });
    return () => keeper.stop();
  }

  /**
   * Watches a key or prefix. Calls `onChange` exactly once for each change, in revision order, and resumes after a lost
   * connection.
   *
   * @returns a function that cancels the watch.
   */
  watch(key: string, onChange: (change: Change) => void, options: WatchOptions = {}): () => void {
    const watches = new Watches(this.#held.background);
    const range = options.prefix === true ? prefixRange(key) : { key: bytes(key) };
    const release = this.#held.addListener();
    watches.watch(
      { ...range, startRevision: options.fromRevision ?? 0n },
      {
        response({ events }) {
          for (const { type, kv } of events) if (kv !== undefined) onChange(toChange(type, kv));
        },
        closed: release,
      },
    );
    return () => {
      watches.close();
      release();
    };
  }

  /**
   * Calls any unary method of etcd's API, for example `client.call(methods.status, {})`. Omitted request fields have
   * their protobuf defaults.
   *
   * @throws {ClientError} with etcd's error message.
   */
  call<Request, Response>(method: Method<Request, Response>, fields: Fields<Request>): Promise<Response> {
    return this.raw.call(method, fields, { timeoutMs: this.#isServed() ? timeoutMs : downTimeoutMs });
  }

  /** Closes the client's connections. Closing the member or cluster does this automatically. */
  close(): void {
    this.raw.close();
  }

  /** @internal Delays calls until the crash of a member has propagated. */
  memberCrashed(propagation: Promise<void>): void {
    this.#held.delayCallsUntil(propagation);
  }

  /** @internal Resets the reconnection backoff after a member has restarted. */
  memberStarted(): void {
    this.raw.channel.resetBackoff();
  }

  async #txnIfModRevision(key: string, modRevision: bigint, operation: Partial<RequestOp>): Promise<boolean> {
    const compare = Compare.create({
      key: bytes(key),
      target: Compare_CompareTarget.MOD,
      result: Compare_CompareResult.EQUAL,
      modRevision,
    });
    const { succeeded } = await this.call(methods.txn, { compare: [compare], success: [operation], failure: [] });
    return succeeded;
  }
}

function bytes(text: string): Uint8Array {
  return Buffer.from(text);
}

/** The key range of a prefix. etcd rejects an empty key, so the range of all keys starts at "\0". */
function prefixRange(prefix: string): { key: Uint8Array; rangeEnd: Uint8Array } {
  const key = prefix === "" ? new Uint8Array(1) : bytes(prefix);
  return { key, rangeEnd: prefix === "" ? new Uint8Array(1) : prefixEnd(key) };
}

function text(raw: Uint8Array): string {
  return Buffer.from(raw.buffer, raw.byteOffset, raw.length).toString();
}

function toEntry({ key, value, createRevision, modRevision, version, lease }: KeyValue): Entry {
  return { key: text(key), value: text(value), createRevision, modRevision, version, lease };
}

function toChange(type: Event_EventType, { key, value, modRevision: revision }: KeyValue): Change {
  if (type === Event_EventType.DELETE) return { type: "delete", key: text(key), revision };
  return { type: "put", key: text(key), value: text(value), revision };
}
