/** Sessions, locks and elections for etcdctl. They follow clientv3's `concurrency` package; see lock-recipe.ts. */
import { emptyBytes } from "../../base/bytes.ts";
import {
  DeleteRangeRequest,
  type RangeResponse,
  ResponseHeader,
  type TxnResponse,
} from "../../wire/gen/etcdserverpb/rpc.ts";
import { Event_EventType, type KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import {
  contenderKey,
  enqueuedRevision,
  enqueueTxn,
  holderQuery,
  ifStillQueued,
  type LockQueue,
  lockQueue,
  predecessorQuery,
  queuePosition,
  waitUntilFirst,
} from "../lock-recipe.ts";
import type { Client } from "./client.ts";
import { LeaseKeeper } from "./lease-keeper.ts";
import { methods } from "../methods.ts";
import { Watches } from "./watches.ts";

/** Default session TTL. */
export const sessionTtlSeconds = 60;
/** How long an interrupted command waits for the revocation of its lease. */
const revokeTimeoutMs = 1_000;

/** A lease that is kept alive until the session is stopped or the process exits. */
export class Session {
  readonly client: Client;
  readonly leaseId: bigint;
  /** Resolves when the lease is lost. */
  readonly expired: Promise<void>;

  /** @param ttlSeconds - how long a crashed process keeps its locks. */
  static async open(client: Client, ttlSeconds: number): Promise<Session> {
    const { ID } = await client.call(methods.leaseGrant, { TTL: BigInt(ttlSeconds) });
    return new Session(client, ID);
  }

  private constructor(client: Client, leaseId: bigint) {
    this.client = client;
    this.leaseId = leaseId;
    let ended = (): void => undefined;
    this.expired = new Promise((resolve) => {
      ended = resolve;
    });
    LeaseKeeper.start(client, leaseId, { response: () => undefined, ended: () => ended() });
  }

  /** An interrupted transaction may still create its key, and even after a deletion. Revoking the lease covers both orders. */
  async enqueue(txn: ReturnType<typeof enqueueTxn>, signal: AbortSignal): Promise<TxnResponse> {
    try {
      return await this.client.call(methods.txn, txn, { signal, isRepeatable: true });
    } catch (error) {
      const options = { timeoutMs: revokeTimeoutMs };
      if (signal.aborted)
        await this.client.call(methods.leaseRevoke, { ID: this.leaseId }, options).catch(() => undefined);
      throw error;
    }
  }
}

/** A contender's key, and the creation revision that determines its position in the queue. */
interface Claim {
  readonly key: Uint8Array;
  readonly createRevision: bigint;
  readonly header: ResponseHeader | undefined;
}

export class Mutex {
  readonly #session: Session;
  readonly #queue: LockQueue;
  #claim: Claim | undefined;

  constructor(session: Session, name: Uint8Array) {
    this.#session = session;
    this.#queue = lockQueue(name);
  }

  /** This contender's key, after {@link lock} has been called. */
  get key(): Uint8Array {
    return this.#claim?.key ?? this.#queue.key;
  }

  /** The store revision at which the lock was acquired. */
  get revision(): bigint {
    return this.#claim?.header?.revision ?? 0n;
  }

  /** Waits until the lock is acquired. @throws {ClientError}, or the reason of `signal` if it is aborted. */
  async lock(signal: AbortSignal): Promise<void> {
    const { client, leaseId } = this.#session;
    const key = contenderKey(this.#queue, leaseId);
    const enqueue = enqueueTxn({ key, value: emptyBytes, lease: leaseId }, holderQuery(this.#queue));
    const response = await this.#session.enqueue(enqueue, signal);
    const createRevision = enqueuedRevision(response);
    this.#claim = { key, createRevision, header: response.header };
    const owner = response.responses[1]?.responseRange?.kvs[0];
    if (owner === undefined || owner.createRevision === createRevision) return;
    try {
      await waitForPredecessors(client, this.#queue, createRevision, signal);
      const own = await client.call(methods.range, { key }, { signal });
      if (own.kvs.length === 0) throw new Error("mutex: session is expired");
      this.#claim = { key, createRevision, header: own.header };
    } catch (error) {
      await this.unlock();
      throw error;
    }
  }

  async unlock(): Promise<void> {
    if (this.#claim === undefined) return;
    await this.#session.client.call(methods.deleteRange, { key: this.#claim.key }, { isRepeatable: true });
    this.#claim = undefined;
  }
}

export class Election {
  readonly #session: Session;
  readonly #queue: LockQueue;
  #claim: Claim | undefined;

  constructor(session: Session, name: Uint8Array) {
    this.#session = session;
    this.#queue = lockQueue(name);
  }

  /** This contender's key, after {@link campaign} has been called. */
  get key(): Uint8Array {
    return this.#claim?.key ?? this.#queue.key;
  }

  /** Waits until this contender is the leader. Observers see `proposal` as the leader's value. */
  async campaign(proposal: Uint8Array, signal: AbortSignal): Promise<void> {
    const { client, leaseId } = this.#session;
    const key = contenderKey(this.#queue, leaseId);
    const enqueue = enqueueTxn({ key, value: proposal, lease: leaseId });
    const response = await this.#session.enqueue(enqueue, signal);
    const createRevision = enqueuedRevision(response);
    this.#claim = { key, createRevision, header: response.header };
    try {
      await waitForPredecessors(client, this.#queue, createRevision, signal);
    } catch (error) {
      if (signal.aborted) await this.resign();
      throw error;
    }
  }

  async resign(): Promise<void> {
    const claim = this.#claim;
    if (claim === undefined) return;
    this.#claim = undefined;
    const requestDeleteRange = { ...DeleteRangeRequest.create(), key: claim.key };
    const deleteIfOwned = ifStillQueued(claim.key, claim.createRevision, { requestDeleteRange });
    await this.#session.client.call(methods.txn, deleteIfOwned, { isRepeatable: true });
  }

  /** Reports the leader and each change of it, until `signal` is aborted. Returns if the watch ends. */
  async observe(onLeader: (leader: RangeResponse) => void, signal: AbortSignal): Promise<void> {
    const { client } = this.#session;
    const watches = new Watches(client);
    signal.addEventListener("abort", () => watches.close());
    while (!signal.aborted) {
      const found = await client.call(methods.range, holderQuery(this.#queue), { signal });
      const header = found.header ?? ResponseHeader.create();
      let leader = found.kvs[0];
      let revision = header.revision;
      if (leader === undefined) {
        const put = await firstEvent(watches, { ...this.#queue, startRevision: revision }, Event_EventType.PUT, signal);
        if (put === undefined) return;
        leader = put;
        revision = put.modRevision;
      }
      onLeader({ header: { ...header, revision }, kvs: [leader], more: false, count: 0n });
      const request = { key: leader.key, startRevision: revision + 1n };
      const deleted = await firstEvent(watches, request, Event_EventType.DELETE, signal, (changed) =>
        onLeader({ header, kvs: [changed], more: false, count: 0n }),
      );
      if (deleted === undefined) return;
    }
  }
}

async function waitForPredecessors(
  client: Client,
  queue: LockQueue,
  createRevision: bigint,
  signal: AbortSignal,
): Promise<void> {
  const watches = new Watches(client);
  const close = (): void => watches.close();
  signal.addEventListener("abort", close);
  try {
    await waitUntilFirst(
      async () => queuePosition(await client.call(methods.range, predecessorQuery(queue, createRevision), { signal })),
      async (key, startRevision) => {
        const deleted = await firstEvent(watches, { key, startRevision }, Event_EventType.DELETE, signal);
        if (deleted === undefined) throw new Error("lost watcher waiting for delete");
      },
    );
  } finally {
    signal.removeEventListener("abort", close);
    watches.close();
  }
}

/**
 * Waits for the first event of `type`, and passes earlier events to `onOther`. Resolves with undefined if the watch
 * ends.
 */
function firstEvent(
  watches: Watches,
  request: { key: Uint8Array; rangeEnd?: Uint8Array; startRevision: bigint },
  type: Event_EventType,
  signal: AbortSignal,
  onOther: (pair: KeyValue) => void = () => undefined,
): Promise<KeyValue | undefined> {
  return new Promise((resolve, reject) => {
    const aborted = (): void => reject(new Error("context canceled"));
    signal.addEventListener("abort", aborted, { once: true });
    let settled = false;
    const settle = (pair: KeyValue | undefined): void => {
      settled = true;
      signal.removeEventListener("abort", aborted);
      resolve(pair);
    };
    const watch = watches.watch(request, {
      response({ events }) {
        for (const event of events) {
          if (settled || event.kv === undefined) continue;
          if (event.type === type) {
            settle(event.kv);
            watch.cancel();
          } else onOther(event.kv);
        }
      },
      closed: () => settle(undefined),
    });
  });
}
