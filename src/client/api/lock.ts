/**
 * Locks and elections, by the recipe in lock-recipe.ts. Each contender has its own lease, and the creation revision of its key
 * is the fencing token.
 */
import { copyBytes, emptyBytes } from "../../base/bytes.ts";
import {
  contenderKey,
  enqueuedRevision,
  enqueueTxn,
  ifStillQueued,
  type LockQueue,
  lockQueue,
  predecessorQuery,
  type QueuePosition,
  queuePosition,
  waitUntilFirst,
} from "../lock-recipe.ts";
import { methods } from "../methods.ts";
import { abortable, forwardAbort, onAbort } from "./abort-listeners.ts";
import { bytesOf, checkOptions, optionNames, rangeOf, textOf } from "./arguments.ts";
import { type Keyspace, rawKeyspace } from "./keyspace.ts";
import { rangeRpc, txnRequest, txnRpc, withStoredKey } from "./kv-requests.ts";
import { grantRenewedLease, type RenewedLease } from "./lease.ts";
import { rangeRequest } from "./range-request.ts";
import { repeatableRpc } from "./request.ts";
import type { Transport } from "./transport.ts";
import type { CallOptions, Comparison, Data, Leadership, Lock, LockOptions } from "./types.ts";
import { waitForChange } from "./wait-for-change.ts";

const defaultTtlSeconds = 30;
const lockOptions = optionNames("ttlSeconds");
/** A lock that is released sooner needs no watch. The watch starts at the acquisition's revision, so it misses nothing. */
const monitorDelayMs = 100;
const keyDeleted = "the lock's key was deleted";

/** A client, or a view of it under a prefix. */
export interface Scope {
  readonly transport: Transport;
  readonly keyspace: Keyspace<string>;
}

interface Contender extends Scope {
  readonly lease: RenewedLease;
  /** With the prefix. */
  readonly key: Uint8Array;
  readonly token: number;
}

export function queueOf({ keyspace }: Scope, name: string): LockQueue {
  return lockQueue(keyspace.prefixed(bytesOf(textOf(name, "name"), "prefix")));
}

export async function lock(scope: Scope, name: string, options: LockOptions): Promise<Lock> {
  return new HeldLock(await acquire(scope, name, emptyBytes, options, true));
}

export async function tryLock(scope: Scope, name: string, options: LockOptions): Promise<Lock | undefined> {
  const holder = await acquire(scope, name, emptyBytes, options, false);
  return holder === undefined ? undefined : new HeldLock(holder);
}

export async function campaign(scope: Scope, name: string, value: Data, options: LockOptions): Promise<Leadership> {
  return new HeldLeadership(await acquire(scope, name, copyBytes(bytesOf(value, "value")), options, true));
}

function acquire(scope: Scope, name: string, value: Uint8Array, options: LockOptions, waits: true): Promise<Contender>;
function acquire(
  scope: Scope,
  name: string,
  value: Uint8Array,
  options: LockOptions,
  waits: false,
): Promise<Contender | undefined>;
async function acquire(
  scope: Scope,
  name: string,
  value: Uint8Array,
  options: LockOptions,
  waits: boolean,
): Promise<Contender | undefined> {
  checkOptions(options, lockOptions);
  const { transport } = scope;
  const queue = queueOf(scope, name);
  const { ttlSeconds = defaultTtlSeconds, timeoutMs = waits ? Infinity : transport.timeoutMs } = options;
  const limits = { timeoutMs, signal: options.signal, failure: `${JSON.stringify(name)} was not acquired` };
  return await transport.limited(limits, (controller) =>
    contend(scope, queue, { value, ttlSeconds, waits }, controller),
  );
}

async function contend(
  scope: Scope,
  queue: LockQueue,
  { value, ttlSeconds, waits }: { value: Uint8Array; ttlSeconds: number; waits: boolean },
  controller: AbortController,
): Promise<Contender | undefined> {
  const { transport } = scope;
  const { signal } = controller;
  let lease: RenewedLease | undefined;
  let unlink: (() => void) | undefined;
  try {
    lease = await grantRenewedLease(transport, ttlSeconds, { signal, timeoutMs: Infinity });
    unlink = forwardAbort(lease.signal, controller);
    const contender = await enqueue(scope, queue, { value, lease }, signal);
    const readPosition = (): Promise<QueuePosition> => findPredecessor(contender, queue, signal);
    const waitFor = (key: Uint8Array, revision: bigint): Promise<unknown> => {
      contender.lease.signal.throwIfAborted();
      return waitForChange(transport, rangeOf(key), Number(revision), signal);
    };
    const { predecessor, revision } = await (waits ? waitUntilFirst(readPosition, waitFor) : readPosition());
    lease.signal.throwIfAborted();
    if (predecessor === undefined) {
      const monitor = transport.clock.setTimer(() => void monitorKey(contender, Number(revision)), monitorDelayMs);
      onAbort(lease.signal, () => monitor.cancel());
      return contender;
    }
    // The result is known, so the deadline only ends the wait for the revocation.
    unlink();
    await abortable(lease[Symbol.asyncDispose](), signal).catch(() => undefined);
    return undefined;
  } catch (error) {
    // Not awaited, so that an unreachable cluster does not delay the rejection.
    void lease?.[Symbol.asyncDispose]();
    throw error;
  } finally {
    unlink?.();
  }
}

async function enqueue(
  { transport, keyspace }: Scope,
  queue: LockQueue,
  { value, lease }: { value: Uint8Array; lease: RenewedLease },
  signal: AbortSignal,
): Promise<Contender> {
  const key = contenderKey(queue, lease.id);
  const rpc = repeatableRpc(methods.txn, enqueueTxn({ key, value, lease: lease.id }));
  const response = await transport.call(rpc, { signal, timeoutMs: Infinity });
  return { transport, keyspace, lease, key, token: Number(enqueuedRevision(response)) };
}

/** Atomically checks that the contender's key exists and finds its predecessor. Ends the lease if the key was deleted. */
async function findPredecessor(
  { transport, lease, key, token }: Contender,
  queue: LockQueue,
  signal: AbortSignal,
): Promise<QueuePosition> {
  const requestRange = { ...predecessorQuery(queue, BigInt(token)), keysOnly: true };
  const rpc = repeatableRpc(methods.txn, ifStillQueued(key, BigInt(token), { requestRange }));
  const { succeeded, header, responses } = await transport.call(rpc, { signal, timeoutMs: Infinity });
  if (!succeeded) lease.end(keyDeleted);
  return queuePosition({ header, kvs: responses[0]?.responseRange?.kvs ?? [] });
}

/** Ends the lock when another client deletes its key or revokes its lease. */
async function monitorKey({ transport, lease, key, token }: Contender, knownRevision: number): Promise<void> {
  const { signal } = lease;
  const range = rangeOf(key);
  const read = rangeRpc(rangeRequest(range, { keysOnly: true }), rawKeyspace);
  try {
    for (let revision = knownRevision; ;) {
      if ((await waitForChange(transport, range, revision, signal)) === "delete") break;
      const found = await transport.call(read, { signal, timeoutMs: Infinity });
      if (found.entries[0]?.createRevision !== token) break;
      revision = found.revision;
    }
    lease.end(keyDeleted);
  } catch (error) {
    lease.end("the lock's key can no longer be watched", error);
  }
}

class HeldLock implements Lock {
  readonly key: string;
  readonly token: number;
  readonly guard: Comparison;
  readonly #lease: RenewedLease;

  constructor({ keyspace, lease, key, token }: Contender) {
    [this.key] = keyspace.decodeKeys([key]);
    this.token = token;
    this.guard = withStoredKey({ key: this.key, createRevision: token }, key);
    this.#lease = lease;
  }

  get signal(): AbortSignal {
    return this.#lease.signal;
  }

  release(options?: CallOptions): Promise<void> {
    return this.#lease.revoke(options);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#lease[Symbol.asyncDispose]();
  }
}

class HeldLeadership extends HeldLock implements Leadership {
  readonly #holder: Contender;

  constructor(holder: Contender) {
    super(holder);
    this.#holder = holder;
  }

  async proclaim(value: Data, options: CallOptions = {}): Promise<void> {
    checkOptions(options);
    const { transport, keyspace, lease } = this.#holder;
    const request = txnRequest({ compare: [this.guard], success: [{ put: this.key, value, lease }] }, keyspace);
    lease.signal.throwIfAborted();
    if ((await transport.call(txnRpc(request, keyspace), options)).succeeded) return;
    lease.end(keyDeleted);
    throw lease.signal.reason;
  }
}
