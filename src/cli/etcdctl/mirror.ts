/**
 * Copies the keys under a prefix to another cluster, then replicates their changes, one transaction per revision. Keys
 * deleted at the source before the copy began are not deleted at the destination, and leases are not copied.
 *
 * @see etcd etcdctl/ctlv3/command/make_mirror_command.go, client/v3/mirror/syncer.go
 */
import { prefixEnd } from "../../base/bytes.ts";
import type { Client, Fields } from "../../client/tools/client.ts";
import { ClientError } from "../../client/client-error.ts";
import { methods } from "../../client/methods.ts";
import { type Watch, Watches } from "../../client/tools/watches.ts";
import { reasons } from "../../wire/errors.ts";
import {
  type RangeRequest,
  RangeRequest_SortOrder,
  RangeRequest_SortTarget,
  type RequestOp,
  type WatchResponse,
} from "../../wire/gen/etcdserverpb/rpc.ts";
import { type Event, Event_EventType } from "../../wire/gen/mvccpb/kv.ts";

export interface MirrorOptions {
  readonly source: Client;
  readonly destination: Client;
  readonly prefix: Uint8Array;
  /** Replaces `prefix` in the copied keys. */
  readonly destinationPrefix: Uint8Array;
  /** Watch from this revision without an initial copy; 0 or 1 copies the existing keys first. */
  readonly revision: bigint;
  /** Maximum operations per transaction; 0 puts a whole revision in one transaction. */
  readonly operationsMax: number;
  /** Called for each copied, changed or deleted key; for a change, before the destination has acknowledged it. */
  readonly onKey: () => void;
}

/** Keys per range request. */
const pageKeys = 1000;
/** Concurrent puts during the initial copy, where order does not matter. */
const writesMax = 64;
/**
 * Maximum queued watch responses. When the queue is full, the watch is cancelled and resumed after the last queued
 * revision.
 */
const queuedMax = 1000;

const zero = Uint8Array.of(0);

/** Runs until an error occurs. @throws {ClientError} */
export async function mirror(options: MirrorOptions): Promise<never> {
  const from = options.revision > 1n ? options.revision : (await copyAll(options)) + 1n;
  return follow(options, from);
}

/** @returns the revision that was copied. */
async function copyAll({ source, destination, prefix, destinationPrefix, onKey }: MirrorOptions): Promise<bigint> {
  const probe = await source.call(methods.range, { key: prefix.length > 0 ? prefix : Buffer.from("foo") });
  const revision = probe.header?.revision ?? 0n;
  const range: Fields<RangeRequest> = {
    rangeEnd: prefix.length > 0 ? prefixEnd(prefix) : zero,
    revision,
    limit: BigInt(pageKeys),
    sortOrder: RangeRequest_SortOrder.ASCEND,
    sortTarget: RangeRequest_SortTarget.KEY,
  };
  let key: Uint8Array = prefix.length > 0 ? prefix : zero;
  for (;;) {
    const { kvs, more } = await source.call(methods.range, { ...range, key });
    for (let start = 0; start < kvs.length; start += writesMax) {
      const batch = kvs.slice(start, start + writesMax);
      await Promise.all(
        batch.map(async (kv) => {
          const copied = moveKey(kv.key, prefix, destinationPrefix);
          await destination.call(methods.put, { key: copied, value: kv.value }, { isRepeatable: true });
          onKey();
        }),
      );
    }
    const last = kvs.at(-1);
    if (!more || last === undefined) return revision;
    key = Buffer.concat([last.key, zero]);
  }
}

async function follow(options: MirrorOptions, from: bigint): Promise<never> {
  const { source, prefix } = options;
  const keys = prefix.length > 0 ? { key: prefix, rangeEnd: prefixEnd(prefix) } : { key: zero, rangeEnd: zero };
  const watches = new Watches(source);
  for (let next = from; ;) {
    for await (const { events } of responses(watches, { ...keys, startRevision: next })) {
      await applyEvents(events, options);
      next = (events.at(-1)?.kv?.modRevision ?? next - 1n) + 1n;
    }
  }
}

/**
 * Yields a watch's responses in order, and ends after the queue has overflowed.
 *
 * @throws {ClientError} if the server cancels the watch.
 */
async function* responses(
  watches: Watches,
  request: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array; readonly startRevision: bigint },
): AsyncGenerator<WatchResponse> {
  const queue: WatchResponse[] = [];
  let state: "open" | "full" | "ended" = "open";
  let failure: ClientError | undefined;
  let wake: () => void = () => undefined;
  const watch: Watch = watches.watch(request, {
    response(response) {
      if (state !== "open" || response.events.length === 0) return;
      queue.push(response);
      if (queue.length >= queuedMax) state = "full";
      wake();
    },
    closed(error) {
      failure = error;
      state = "ended";
      wake();
    },
  });
  for (;;) {
    const response = queue.shift();
    if (response !== undefined) yield response;
    else if (state === "open") await new Promise<void>((resolve) => (wake = resolve));
    else break;
  }
  if (failure !== undefined) throw compactedOr(failure);
  watch.cancel();
}

/** A watch that starts at a compacted revision is cancelled. Upstream's mirror reports that with the server's error text. */
function compactedOr(failure: ClientError): ClientError {
  const { code, message } = reasons.compacted;
  return failure.message.includes("required revision has been compacted")
    ? new ClientError(code, message, message)
    : failure;
}

async function applyEvents(events: readonly Event[], options: MirrorOptions): Promise<void> {
  const { destination, prefix, destinationPrefix, operationsMax, onKey } = options;
  let operations: RequestOp[] = [];
  let revision: bigint | undefined;
  const commit = async (): Promise<void> => {
    const success = operations;
    operations = [];
    await destination.call(methods.txn, { success }, { isRepeatable: true });
  };
  for (const { type, kv } of events) {
    if (kv === undefined) continue;
    const isNextRevision = revision !== undefined && kv.modRevision > revision;
    if (isNextRevision || (operationsMax > 0 && operations.length === operationsMax)) await commit();
    revision = kv.modRevision;
    operations.push(toOperation(type, moveKey(kv.key, prefix, destinationPrefix), kv.value));
    onKey();
  }
  if (operations.length > 0) await commit();
}

function toOperation(type: Event_EventType, key: Uint8Array, value: Uint8Array): RequestOp {
  if (type === Event_EventType.DELETE) {
    return { requestDeleteRange: { key, rangeEnd: new Uint8Array(0), prevKv: false } };
  }
  return { requestPut: { key, value, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false } };
}

function moveKey(key: Uint8Array, prefix: Uint8Array, destinationPrefix: Uint8Array): Uint8Array {
  return Buffer.concat([destinationPrefix, key.subarray(prefix.length)]);
}
