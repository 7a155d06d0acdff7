/** The few calls that tests make all the time, with strings in and out. Beyond them: {@link TestClient.call}. */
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

/** Longest that one call may take. */
const timeoutMs = 10_000;
/** The same while no member runs that could answer: the error comes before the test's own time limit, which is 5 s as a rule. */
const downTimeoutMs = 4_000;

const limits = { dialTimeoutMs: 2_000, keepaliveTimeMs: 0, keepaliveTimeoutMs: 0, maxSendBytes: 0, maxReceiveBytes: 0 };

/** A key's state at one revision. */
export interface Entry {
  readonly key: string;
  readonly value: string;
  readonly createRevision: bigint;
  readonly modRevision: bigint;
  readonly version: bigint;
  /** 0n = none. */
  readonly lease: bigint;
}

export type Change =
  | { readonly type: "put"; readonly key: string; readonly value: string; readonly revision: bigint }
  | { readonly type: "delete"; readonly key: string; readonly revision: bigint };

export interface WatchOptions {
  /** All keys that begin with the key. */
  readonly prefix?: boolean;
  /** First revision to be told; from now on when left out. */
  readonly fromRevision?: bigint;
}

export interface TestClientOptions {
  readonly endpoints: readonly string[];
  readonly platform: Pick<Platform, "network" | "clock" | "random" | "log">;
  /** @internal Holds the process while a call is under way, on a platform that does not. */
  readonly hold?: ProcessHold | undefined;
  /** @internal Whether a member runs, or is about to, that can answer. */
  readonly isServed?: () => boolean;
}

export class TestClient {
  /** The client underneath: streams, options, credentials. */
  readonly raw: Client;
  readonly #held: HeldClient;
  readonly #isServed: () => boolean;

  constructor(plan: TestClientOptions) {
    const { endpoints, platform, hold, isServed = () => true } = plan;
    const options = { ...platform, endpoints, ...limits };
    this.#held = new HeldClient(options, hold);
    this.raw = this.#held;
    // Virtual time costs nothing.
    this.#isServed = hold === undefined ? () => true : isServed;
  }

  /** @returns the revision of the write. */
  async put(key: string, value: string, options: { readonly lease?: bigint } = {}): Promise<bigint> {
    const { header } = await this.call(methods.put, {
      key: bytes(key),
      value: bytes(value),
      lease: options.lease ?? 0n,
    });
    return header?.revision ?? 0n;
  }

  /** @returns undefined when the key is not there. */
  async get(key: string, options: { readonly revision?: bigint } = {}): Promise<string | undefined> {
    return (await this.entry(key, options))?.value;
  }

  /** The key with its revisions, version and lease. */
  async entry(key: string, options: { readonly revision?: bigint } = {}): Promise<Entry | undefined> {
    const { kvs } = await this.call(methods.range, { key: bytes(key), revision: options.revision ?? 0n });
    return kvs.length === 0 ? undefined : toEntry(kvs[0]);
  }

  /** All keys that begin with `prefix`, in order; every key when it is empty. */
  async list(prefix = ""): Promise<Entry[]> {
    const { kvs } = await this.call(methods.range, keysFrom(prefix));
    return kvs.map(toEntry);
  }

  /** @returns false when the key was not there. */
  async delete(key: string): Promise<boolean> {
    const { deleted } = await this.call(methods.deleteRange, { key: bytes(key) });
    return deleted > 0n;
  }

  /** Deletes all keys that begin with `prefix`; every key when it is empty. @returns how many there were. */
  async deleteAll(prefix = ""): Promise<number> {
    const { deleted } = await this.call(methods.deleteRange, keysFrom(prefix));
    return Number(deleted);
  }

  /** Writes only when the key's last write was at `modRevision` (0n: only when it is not there). @returns whether it did. */
  async putIf(
    key: string,
    modRevision: bigint,
    value: string,
    options: { readonly lease?: bigint } = {},
  ): Promise<boolean> {
    const put = { ...PutRequest.create(), key: bytes(key), value: bytes(value), lease: options.lease ?? 0n };
    return this.#when(key, modRevision, { requestPut: put });
  }

  /** Deletes only when the key's last write was at `modRevision`. @returns whether it did. */
  async deleteIf(key: string, modRevision: bigint): Promise<boolean> {
    return this.#when(key, modRevision, { requestDeleteRange: { ...DeleteRangeRequest.create(), key: bytes(key) } });
  }

  /** @returns the id of a new lease. */
  async grant(ttlSeconds: number): Promise<bigint> {
    const { ID, TTL } = await this.call(methods.leaseGrant, { TTL: BigInt(ttlSeconds) });
    this.#held.leaseEnds(ID, Number(TTL));
    return ID;
  }

  async revoke(lease: bigint): Promise<void> {
    await this.call(methods.leaseRevoke, { ID: lease });
    this.#held.forgetLease(lease);
  }

  /** Renews a lease until the returned function is called. */
  keepAlive(lease: bigint): () => void {
    this.#held.forgetLease(lease);
    let ttlSeconds = 0;
    const keeper = LeaseKeeper.start(this.#held.background, lease, {
      response: ({ TTL }) => (ttlSeconds = Number(TTL)),
      ended: () => this.#held.leaseEnds(lease, ttlSeconds),
    });
    return () => keeper.stop();
  }

  /** Tells every change, once and in order, over lost connections too, until the returned function is called. */
  watch(key: string, told: (change: Change) => void, options: WatchOptions = {}): () => void {
    const watches = new Watches(this.#held.background);
    const range = options.prefix === true ? keysFrom(key) : { key: bytes(key) };
    const release = this.#held.listening();
    watches.watch(
      { ...range, startRevision: options.fromRevision ?? 0n },
      {
        response({ events }) {
          for (const { type, kv } of events) if (kv !== undefined) told(toChange(type, kv));
        },
        closed: release,
      },
    );
    return () => {
      watches.close();
      release();
    };
  }

  /** Any call of etcd's API. @throws {ClientError} with etcd's text. */
  call<Request, Response>(method: Method<Request, Response>, fields: Fields<Request>): Promise<Response> {
    return this.raw.call(method, fields, { timeoutMs: this.#isServed() ? timeoutMs : downTimeoutMs });
  }

  close(): void {
    this.raw.close();
  }

  /** @internal A member has crashed: calls wait until `news` of it has gone round. */
  memberCrashed(news: Promise<void>): void {
    this.#held.waitFor(news);
  }

  /** @internal A member serves again. */
  memberStarted(): void {
    this.raw.channel.resetBackoff();
  }

  async #when(key: string, modRevision: bigint, operation: Partial<RequestOp>): Promise<boolean> {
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

/** Etcd takes no empty key: every key begins at the first that is possible. */
function keysFrom(prefix: string): { key: Uint8Array; rangeEnd: Uint8Array } {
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
