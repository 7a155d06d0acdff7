/** Optimistic read-modify-write: reads keys at one revision, and writes them if none has changed since. */
import { copyBytes } from "../../base/bytes.ts";
import { onAbort } from "./abort-listeners.ts";
import { keyOf } from "./arguments.ts";
import type { Keyspace } from "./keyspace.ts";
import { txnRequest, txnRpc } from "./kv-requests.ts";
import type { Transport } from "./transport.ts";
import type { Change, Data, Entry, Operation, Transaction, UpdateOptions } from "./types.ts";

type Entries<T> = (Entry<T> | undefined)[];

export async function update<T>(
  transport: Transport,
  keyspace: Keyspace<T>,
  given: { readonly keys: readonly Data[]; readonly change: (entries: Entries<T>) => unknown },
  options: UpdateOptions,
): Promise<Entries<T>> {
  const keys = given.keys.map((key) => copyBytes(keyOf(key)));
  if (new Set(keys.map((key) => Buffer.from(key).toString("latin1"))).size !== keys.length) {
    throw new RangeError("the keys of an update must differ");
  }
  const deadline = transport.deadline(options);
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
    const changes = changesOf(await given.change(entries), keys.length);
    const writes = keys.flatMap((key, index): Operation[] => {
      const value = changes[index];
      if (value === undefined) return [];
      return [value === null ? { delete: key } : { put: key, value, lease: options.lease ?? versions[index].lease }];
    });
    if (writes.length === 0) return entries;
    const compare = keys.map((key, index) => ({ key, modRevision: versions[index].modRevision }));
    const written = await run({ compare, success: [...writes, ...reads] });
    if (written !== undefined) return written;
    await pause(transport, transport.pauseMs(conflicts), options.signal);
  }
}

function changesOf(result: unknown, count: number): readonly Change[] {
  if (result === undefined) return [];
  if (!Array.isArray(result) || result.length !== count) {
    throw new TypeError(`an update of ${count} keys must return an array of ${count} values`);
  }
  return result as Change[];
}

/** Ends early when the signal aborts. */
function pause({ clock }: Transport, delayMs: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve) => {
    const finish = (): void => {
      timer.cancel();
      removeListener();
      resolve();
    };
    const timer = clock.setTimer(finish, delayMs);
    const removeListener = onAbort(signal, finish);
  });
}
