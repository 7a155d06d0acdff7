/**
 * Decodes KV and Watch responses directly into the public types. The generated codecs would allocate a bigint for each counter.
 * Field numbers are those of `etcdserverpb/rpc.proto`.
 */
import { emptyBytes } from "../../base/bytes.ts";
import { decodeKeyValue } from "../../wire/hot/key-value.ts";
import { EventType } from "../../wire/hot/types.ts";
import { WireReader } from "../../wire/hot/wire-reader.ts";
import type { Keyspace } from "./keyspace.ts";
import type { Entry, TransactionResult, WatchEvent } from "./types.ts";

export interface Header {
  revision: number;
  clusterId: bigint;
}

export interface RangeResult<T> extends Header {
  entries: Entry<T>[];
  /** A view of the last key. */
  lastKey: Uint8Array;
  more: boolean;
  count: number;
  responseBytes: number;
}

export interface WatchResult<T> extends Header {
  created: boolean;
  canceled: boolean;
  compactRevision: number;
  cancelReason: string;
  fragment: boolean;
  events: WatchEvent<T>[];
  /** Views of the last event's pair. */
  lastPair: Entry<Uint8Array> | undefined;
}

export function decodeRange<T>(bytes: Uint8Array, keyspace: Keyspace<T>): RangeResult<T> {
  const responseBytes = bytes.length;
  const result: RangeResult<T> = {
    revision: 0,
    clusterId: 0n,
    entries: [],
    lastKey: emptyBytes,
    more: false,
    count: 0,
    responseBytes,
  };
  for (const reader = new WireReader(bytes); reader.hasMore;) {
    const tag = reader.tag();
    if (tag === 0x0a) readHeader(reader, result);
    else if (tag === 0x12) {
      const pair = decodeKeyValue(reader.view());
      result.lastKey = pair.key;
      result.entries.push(entryOf(pair, keyspace));
    } else if (tag === 0x18) result.more = reader.bool();
    else if (tag === 0x20) result.count = reader.int64();
    else reader.skip(tag);
  }
  return result;
}

export function decodePut<T>(bytes: Uint8Array, keyspace: Keyspace<T>): { revision: number; previous?: Entry<T> } {
  const result: { revision: number; previous?: Entry<T> } = { revision: 0 };
  for (const reader = new WireReader(bytes); reader.hasMore;) {
    const tag = reader.tag();
    if (tag === 0x0a) result.revision = readRevision(reader);
    else if (tag === 0x12) result.previous = entryOf(decodeKeyValue(reader.view()), keyspace);
    else reader.skip(tag);
  }
  return result;
}

export function decodeDelete<T>(
  bytes: Uint8Array,
  keyspace: Keyspace<T>,
): { revision: number; deleted: number; previous: Entry<T>[] } {
  const result = { revision: 0, deleted: 0, previous: [] as Entry<T>[] };
  for (const reader = new WireReader(bytes); reader.hasMore;) {
    const tag = reader.tag();
    if (tag === 0x0a) result.revision = readRevision(reader);
    else if (tag === 0x10) result.deleted = reader.int64();
    else if (tag === 0x1a) result.previous.push(entryOf(decodeKeyValue(reader.view()), keyspace));
    else reader.skip(tag);
  }
  return result;
}

export function decodeTxn<T>(bytes: Uint8Array, keyspace: Keyspace<T>): TransactionResult<T> {
  const result = { succeeded: false, revision: 0, results: [] as TransactionResult<T>["results"] };
  for (const reader = new WireReader(bytes); reader.hasMore;) {
    const tag = reader.tag();
    if (tag === 0x0a) result.revision = readRevision(reader);
    else if (tag === 0x10) result.succeeded = reader.bool();
    else if (tag === 0x1a) result.results.push(decodeOperation(reader.view(), keyspace));
    else reader.skip(tag);
  }
  return result;
}

function decodeOperation<T>(bytes: Uint8Array, keyspace: Keyspace<T>): { entries: Entry<T>[]; deleted: number } {
  const result = { entries: [] as Entry<T>[], deleted: 0 };
  for (const reader = new WireReader(bytes); reader.hasMore;) {
    const tag = reader.tag();
    if (tag === 0x0a) result.entries = decodeRange(reader.view(), keyspace).entries;
    else if (tag === 0x12) {
      const { previous } = decodePut(reader.view(), keyspace);
      if (previous !== undefined) result.entries.push(previous);
    } else if (tag === 0x1a)
      ({ deleted: result.deleted, previous: result.entries } = decodeDelete(reader.view(), keyspace));
    else reader.skip(tag);
  }
  return result;
}

export function decodeWatch<T>(bytes: Uint8Array, keyspace: Keyspace<T>): WatchResult<T> {
  const result: WatchResult<T> = {
    revision: 0,
    clusterId: 0n,
    created: false,
    canceled: false,
    compactRevision: 0,
    cancelReason: "",
    fragment: false,
    events: [],
    lastPair: undefined,
  };
  for (const reader = new WireReader(bytes); reader.hasMore;) {
    const tag = reader.tag();
    if (tag === 0x0a) readHeader(reader, result);
    else if (tag === 0x18) result.created = reader.bool();
    else if (tag === 0x20) result.canceled = reader.bool();
    else if (tag === 0x28) result.compactRevision = reader.int64();
    else if (tag === 0x32) result.cancelReason = Buffer.from(reader.view()).toString();
    else if (tag === 0x38) result.fragment = reader.bool();
    else if (tag === 0x5a) readEvent(reader, keyspace, result);
    else reader.skip(tag);
  }
  return result;
}

function readEvent<T>(reader: WireReader, keyspace: Keyspace<T>, result: WatchResult<T>): void {
  let isDelete = false;
  let current = emptyBytes;
  let previous: Uint8Array | undefined;
  const outer = reader.enter();
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) isDelete = reader.int32() === EventType.Delete;
    else if (tag === 0x12) current = reader.view();
    else if (tag === 0x1a) previous = reader.view();
    else reader.skip(tag);
  }
  reader.leave(outer);
  result.lastPair = decodeKeyValue(current);
  const { key, value, createRevision, modRevision, version, lease } = result.lastPair;
  const type = isDelete ? "delete" : "put";
  const event = {
    type,
    key: keyspace.decodeKey(key),
    value: keyspace.decodeValue(value),
    createRevision,
    modRevision,
    version,
    lease,
  } as const;
  const whole = previous === undefined ? event : { ...event, previous: entryOf(decodeKeyValue(previous), keyspace) };
  result.events.push(keyspace.guard(whole, key));
}

function entryOf<T>(pair: Entry<Uint8Array>, keyspace: Keyspace<T>): Entry<T> {
  const { key, value, createRevision, modRevision, version, lease } = pair;
  const entry = {
    key: keyspace.decodeKey(key),
    value: keyspace.decodeValue(value),
    createRevision,
    modRevision,
    version,
    lease,
  };
  return keyspace.guard(entry, key);
}

function readHeader(reader: WireReader, header: Header): void {
  const outer = reader.enter();
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) header.clusterId = reader.bigUint64();
    else if (tag === 0x18) header.revision = reader.int64();
    else reader.skip(tag);
  }
  reader.leave(outer);
}

/** Reads only the revision of a `ResponseHeader`, which allocates nothing. */
function readRevision(reader: WireReader): number {
  let revision = 0;
  const outer = reader.enter();
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x18) revision = reader.int64();
    else reader.skip(tag);
  }
  reader.leave(outer);
  return revision;
}
