/**
 * The wait queue of the Lock and Election services. Each waiter has a key `<name>/<lease in hex>`, and waiters are
 * ordered by create revision. Each waits until its predecessor's key is deleted.
 *
 * @see etcd client/v3/concurrency/{mutex,election,key}.go
 */
import { prefixEnd } from "../../base/bytes.ts";
import { SortOrder, SortTarget, type KeyValue } from "../../wire/hot/types.ts";
import {
  CallerGone,
  createRevisionIs,
  get,
  pairsOf,
  put,
  rangeOf,
  type LocalClient,
  type RecipeCall,
} from "./local-client.ts";

export interface Waiter {
  readonly key: Uint8Array;
  readonly createRevision: number;
  readonly revision: number;
  /** The waiter's existing pair, if it was already in the queue. */
  readonly existing: KeyValue | undefined;
}

/** `name/`: the prefix of the waiters' keys. */
export function queuePrefix(name: Uint8Array): Uint8Array {
  return Buffer.concat([name, Buffer.from("/")]);
}

/** The request for the first waiter in the queue. */
export function firstOf(prefix: Uint8Array): Parameters<typeof get>[0] {
  return rangeOf(prefix, {
    rangeEnd: prefixEnd(prefix),
    limit: 1,
    sortOrder: SortOrder.Ascend,
    sortTarget: SortTarget.Create,
  });
}

/** Joins the end of the queue, or finds this lease's existing key. */
export async function enter(
  client: LocalClient,
  prefix: Uint8Array,
  { lease, value }: { lease: bigint; value: Uint8Array },
): Promise<Waiter & { readonly first: KeyValue | undefined }> {
  const key = Buffer.concat([prefix, Buffer.from(BigInt.asUintN(64, lease).toString(16))]);
  const first = get(firstOf(prefix));
  const answer = await client.txn(
    [createRevisionIs(key, 0)],
    [put(key, value, lease), first],
    [get(rangeOf(key)), first],
  );
  const existing = answer.succeeded ? undefined : pairsOf(answer.responses[0])[0];
  return {
    key,
    createRevision: existing?.createRevision ?? answer.revision,
    revision: answer.revision,
    existing,
    first: pairsOf(answer.responses[1])[0],
  };
}

/**
 * Waits until no waiter precedes `createRevision`.
 *
 * @throws {CallerGone}
 */
export async function waitForTurn(
  client: LocalClient,
  prefix: Uint8Array,
  createRevision: number,
  call: RecipeCall,
): Promise<void> {
  for (;;) {
    if (call.cancelled) throw new CallerGone();
    const { kvs, revision } = await client.range(
      rangeOf(prefix, {
        rangeEnd: prefixEnd(prefix),
        limit: 1,
        sortOrder: SortOrder.Descend,
        sortTarget: SortTarget.Create,
        maxCreateRevision: createRevision - 1,
      }),
    );
    if (createRevision <= 1 || kvs.length === 0) return;
    await client.waitForChange({ key: kvs[0].key, rangeEnd: new Uint8Array(0) }, revision + 1, call);
  }
}

/** Leaves the queue. */
export async function leave(client: LocalClient, key: Uint8Array): Promise<void> {
  await client.delete(key);
}

/** The revision of a linearizable read that finds the waiter's key; undefined if its lease has ended meanwhile. */
export async function confirmPresent(
  client: LocalClient,
  { key, createRevision }: Waiter,
): Promise<number | undefined> {
  const { kvs, revision } = await client.range(rangeOf(key));
  return kvs[0]?.createRevision === createRevision ? revision : undefined;
}
