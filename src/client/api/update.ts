/** Optimistic read-modify-write: reads keys at one revision, and writes them if none has changed since. */
import { copyBytes } from "../../base/bytes.ts";
import type { Timer } from "../../platform/clock.ts";
import { abortable } from "./abort-listeners.ts";
import { keyOf } from "./arguments.ts";
import type { Keyspace } from "./keyspace.ts";
import { txnRequest, txnRpc } from "./kv-requests.ts";
import type { Transport } from "./transport.ts";
import type { CallOptions, Change, Data, Entry, LeaseId, Operation, Transaction, UpdateOptions } from "./types.ts";

type Entries<T> = (Entry<T> | undefined)[];

interface Update<T> {
  readonly keys: readonly Data[];
  readonly change: (entries: Entries<T>) => unknown;
}

export async function update<T>(
  transport: Transport,
  keyspace: Keyspace<T>,
  given: Update<T>,
  options: UpdateOptions,
): Promise<Entries<T>> {
  const keys = given.keys.map((key) => copyBytes(keyOf(key)));
  if (new Set(keys.map((key) => Buffer.from(key).toString("latin1"))).size !== keys.length) {
    throw new RangeError("the keys of an update must differ");
  }
  const { timeoutMs = transport.timeoutMs, signal, lease } = options;
  // Requests do not use the signal below, so that `close` lets a write in flight finish.
  const deadline = transport.deadline(options);
  const limits = { timeoutMs, signal, failure: "the update did not succeed" };
  return await transport.limited(limits, (controller) =>
    retryConflicts(transport, keyspace, { keys, change: given.change }, { signal: controller.signal, lease, deadline }),
  );
}

async function retryConflicts<T>(
  transport: Transport,
  keyspace: Keyspace<T>,
  { keys, change }: Update<T>,
  { signal, lease, deadline }: { signal: AbortSignal; lease: LeaseId | undefined; deadline: () => CallOptions },
): Promise<Entries<T>> {
  const run = async (transaction: Transaction): Promise<Entries<T> | undefined> => {
    const rpc = txnRpc(txnRequest(transaction, keyspace), keyspace);
    const { succeeded, results } = await transport.call(rpc, deadline());
    return succeeded ? results.slice(results.length - keys.length).map(({ entries }) => entries.at(0)) : undefined;
  };
  const reads = keys.map((key): Operation => ({ get: key }));
  for (let conflicts = 1; ; conflicts++) {
    const entries = (await run({ success: reads })) ?? [];
    // The callback may modify the entries.
    const versions = entries.map((entry) => ({ modRevision: entry?.modRevision ?? 0, lease: entry?.lease }));
    const changes = changesOf(await abortable(Promise.resolve(change(entries)), signal), keys.length);
    const writes = keys.flatMap((key, index): Operation[] => {
      const value = changes[index];
      if (value === undefined) return [];
      return [value === null ? { delete: key } : { put: key, value, lease: lease ?? versions[index].lease }];
    });
    if (writes.length === 0) return entries;
    const compare = keys.map((key, index) => ({ key, modRevision: versions[index].modRevision }));
    const written = await run({ compare, success: [...writes, ...reads] });
    if (written !== undefined) return written;
    let timer: Timer | undefined;
    const pause = new Promise<void>(
      (resolve) => (timer = transport.clock.setTimer(resolve, transport.pauseMs(conflicts))),
    );
    await abortable(pause, signal).finally(() => timer?.cancel());
  }
}

function changesOf(result: unknown, count: number): readonly Change[] {
  if (result === undefined) return [];
  if (!Array.isArray(result) || result.length !== count) {
    throw new TypeError(`an update of ${count} keys must return an array of ${count} values`);
  }
  return result as Change[];
}
