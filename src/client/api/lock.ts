/**
 * Locks and elections, with the keys of etcd's `concurrency` package: each contender creates `NAME/LEASE-ID` with its own lease,
 * and the key with the lowest creation revision holds the lock. That revision is the fencing token.
 */
import { copyBytes } from "../../base/bytes.ts";
import { SortOrder, SortTarget } from "../../wire/hot/types.ts";
import { forwardAbort, onAbort } from "./abort-listeners.ts";
import { bytesOf, checkOptions, type KeyRange, optionNames, rangeOf, textOf } from "./arguments.ts";
import { EtcdError } from "./errors.ts";
import { rangeRequest, rangeRpc, txnRequest, txnRpc } from "./kv-requests.ts";
import { grantLease, type RenewedLease } from "./lease.ts";
import { asBytes } from "./responses.ts";
import type { Transport } from "./transport.ts";
import type { CallOptions, Comparison, Data, Leadership, Lock, LockOptions } from "./types.ts";
import { waitForChange } from "./wait-for-change.ts";

const defaultTtlSeconds = 30;
const lockOptions = optionNames("ttlSeconds");
/** A lock that is released sooner needs no watch. The watch starts at the acquisition's revision, so it misses nothing. */
const monitorDelayMs = 100;
const keyDeleted = "the lock's key was deleted";

interface Contender {
  readonly transport: Transport;
  readonly lease: RenewedLease;
  readonly key: string;
  readonly token: number;
}

export function contendersOf(name: string): KeyRange {
  return rangeOf({ prefix: `${textOf(name, "name")}/` });
}

export async function lock(transport: Transport, name: string, options: LockOptions): Promise<Lock> {
  return new HeldLock(await acquire(transport, name, "", options, true));
}

export async function tryLock(transport: Transport, name: string, options: LockOptions): Promise<Lock | undefined> {
  const holder = await acquire(transport, name, "", options, false);
  return holder === undefined ? undefined : new HeldLock(holder);
}

export async function campaign(
  transport: Transport,
  name: string,
  value: Data,
  options: LockOptions,
): Promise<Leadership> {
  return new HeldLeadership(await acquire(transport, name, copyBytes(bytesOf(value, "value")), options, true));
}

function acquire(
  transport: Transport,
  name: string,
  value: Data,
  options: LockOptions,
  waits: true,
): Promise<Contender>;
function acquire(
  transport: Transport,
  name: string,
  value: Data,
  options: LockOptions,
  waits: false,
): Promise<Contender | undefined>;
async function acquire(
  transport: Transport,
  name: string,
  value: Data,
  options: LockOptions,
  waits: boolean,
): Promise<Contender | undefined> {
  checkOptions(options, lockOptions);
  const contenders = contendersOf(name);
  const { ttlSeconds = defaultTtlSeconds, timeoutMs = waits ? Infinity : transport.timeoutMs } = options;
  const controller = new AbortController();
  const { signal } = controller;
  const timedOut = (): void =>
    controller.abort(
      new EtcdError("DeadlineExceeded", `${JSON.stringify(name)} was not acquired within ${timeoutMs} ms`),
    );
  const timer = timeoutMs === Infinity ? undefined : transport.clock.setTimer(timedOut, timeoutMs);
  const links = [forwardAbort(options.signal, controller), forwardAbort(transport.closing, controller)];
  let lease: RenewedLease | undefined;
  try {
    lease = await grantLease(transport, ttlSeconds, { signal, timeoutMs: Infinity });
    links.push(forwardAbort(lease.signal, controller));
    const key = `${name}/${lease.id.toString(16)}`;
    const contender = { transport, lease, key, token: await enqueue(transport, { key, value, lease }, signal) };
    for (;;) {
      const { predecessor, revision } = await findPredecessor(contender, contenders, signal);
      lease.signal.throwIfAborted();
      if (predecessor === undefined) {
        const monitor = transport.clock.setTimer(() => void monitorKey(contender, revision), monitorDelayMs);
        onAbort(lease.signal, () => monitor.cancel());
        return contender;
      }
      if (!waits) break;
      await waitForChange(transport, rangeOf(predecessor), revision, signal);
    }
    await lease[Symbol.asyncDispose]();
    return undefined;
  } catch (error) {
    // Not awaited, so that an unreachable cluster does not delay the rejection.
    void lease?.[Symbol.asyncDispose]();
    throw error;
  } finally {
    timer?.cancel();
    for (const unlink of links) unlink();
  }
}

/** Creates the contender's key, and returns its creation revision. A repeated attempt finds the key and changes nothing. */
async function enqueue(
  transport: Transport,
  { key, value, lease }: { key: string; value: Data; lease: RenewedLease },
  signal: AbortSignal,
): Promise<number> {
  const request = txnRequest({
    compare: [{ key, createRevision: 0 }],
    success: [{ put: key, value, lease }],
    failure: [{ get: key }],
  });
  const rpc = { ...txnRpc(request, asBytes), isRepeatable: true };
  const { succeeded, revision, results } = await transport.call(rpc, { signal, timeoutMs: Infinity });
  return succeeded ? revision : results[0].entries[0].createRevision;
}

/** Atomically checks that the contender's key exists, and finds the newest of the older keys. */
async function findPredecessor(
  { transport, lease, key, token }: Contender,
  contenders: KeyRange,
  signal: AbortSignal,
): Promise<{ predecessor: Uint8Array | undefined; revision: number }> {
  const range = rangeRequest(contenders, {
    sortTarget: SortTarget.Create,
    sortOrder: SortOrder.Descend,
    maxCreateRevision: token - 1,
    limit: 1,
    keysOnly: true,
  });
  const request = txnRequest({ compare: [{ key, createRevision: token }] });
  request.success.push({ kind: "range", range });
  const result = await transport.call(txnRpc(request, asBytes), { signal, timeoutMs: Infinity });
  if (!result.succeeded) lease.end(keyDeleted);
  return { predecessor: result.results[0]?.entries[0]?.key, revision: result.revision };
}

/** Ends the lock when another client deletes its key or revokes its lease. */
async function monitorKey({ transport, lease, key, token }: Contender, knownRevision: number): Promise<void> {
  const { signal } = lease;
  const range = rangeOf(key);
  const read = rangeRpc(rangeRequest(range, { keysOnly: true }), asBytes);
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

  constructor({ lease, key, token }: Contender) {
    this.key = key;
    this.token = token;
    this.guard = { key, createRevision: token };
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
    const { transport, lease, key } = this.#holder;
    const request = txnRequest({ compare: [this.guard], success: [{ put: key, value, lease }] });
    lease.signal.throwIfAborted();
    if ((await transport.call(txnRpc(request, asBytes), options)).succeeded) return;
    lease.end(keyDeleted);
    throw lease.signal.reason;
  }
}
