/**
 * Decodes KV and Watch responses directly into the public types. The generated codecs would allocate a bigint for each counter.
 * Field numbers are those of `etcdserverpb/rpc.proto`.
 */
import { copyBytes, emptyBytes } from "../../base/bytes.ts";
import { decodeKeyValue } from "../../wire/hot/key-value.ts";
import { EventType } from "../../wire/hot/types.ts";
import { WireReader } from "../../wire/hot/wire-reader.ts";
import type { Entry, TransactionResult, WatchEvent } from "./types.ts";

/** Converts a view of a response to an owned key or value. */
export type Decoding<T> = (view: Uint8Array) => T;

export const asText: Decoding<string> = (view) => Buffer.from(view.buffer, view.byteOffset, view.length).toString();
export const asBytes: Decoding<Uint8Array> = copyBytes;

export interface RangeResult<T> {
  revision: number;
  entries: Entry<T>[];
  /** A view of the last key. */
  lastKey: Uint8Array;
  more: boolean;
  count: number;
  responseBytes: number;
}

export interface WatchResult<T> {
  revision: number;
  created: boolean;
  canceled: boolean;
  compactRevision: number;
  cancelReason: string;
  fragment: boolean;
  events: WatchEvent<T>[];
}

export function decodeRange<T>(bytes: Uint8Array, decoding: Decoding<T>): RangeResult<T> {
  const responseBytes = bytes.length;
  const result: RangeResult<T> = {
    revision: 0,
    entries: [],
    lastKey: emptyBytes,
    more: false,
    count: 0,
    responseBytes,
  };
  for (const reader = new WireReader(bytes); reader.hasMore;) {
    const tag = reader.tag();
    if (tag === 0x0a) result.revision = readRevision(reader);
    else if (tag === 0x12) {
      const pair = decodeKeyValue(reader.view());
      result.lastKey = pair.key;
      result.entries.push(entryOf(pair, decoding));
    } else if (tag === 0x18) result.more = reader.bool();
    else if (tag === 0x20) result.count = reader.int64();
    else reader.skip(tag);
  }
  return result;
}

export function decodePut(bytes: Uint8Array): { revision: number } {
  return { revision: decodeDelete(bytes).revision };
}

export function decodeDelete(bytes: Uint8Array): { revision: number; deleted: number } {
  const result = { revision: 0, deleted: 0 };
  for (const reader = new WireReader(bytes); reader.hasMore;) {
    const tag = reader.tag();
    if (tag === 0x0a) result.revision = readRevision(reader);
    else if (tag === 0x10) result.deleted = reader.int64();
    else reader.skip(tag);
  }
  return result;
}

export function decodeTxn<T>(bytes: Uint8Array, decoding: Decoding<T>): TransactionResult<T> {
  const result = { succeeded: false, revision: 0, results: [] as TransactionResult<T>["results"] };
  for (const reader = new WireReader(bytes); reader.hasMore;) {
    const tag = reader.tag();
    if (tag === 0x0a) result.revision = readRevision(reader);
    else if (tag === 0x10) result.succeeded = reader.bool();
    else if (tag === 0x1a) result.results.push(decodeOperation(reader.view(), decoding));
    else reader.skip(tag);
  }
  return result;
}

function decodeOperation<T>(bytes: Uint8Array, decoding: Decoding<T>): { entries: Entry<T>[]; deleted: number } {
  const result = { entries: [] as Entry<T>[], deleted: 0 };
  for (const reader = new WireReader(bytes); reader.hasMore;) {
    const tag = reader.tag();
    if (tag === 0x0a) result.entries = decodeRange(reader.view(), decoding).entries;
    else if (tag === 0x1a) result.deleted = decodeDelete(reader.view()).deleted;
    else reader.skip(tag);
  }
  return result;
}

export function decodeWatch<T>(bytes: Uint8Array, decoding: Decoding<T>): WatchResult<T> {
  const result: WatchResult<T> = {
    revision: 0,
    created: false,
    canceled: false,
    compactRevision: 0,
    cancelReason: "",
    fragment: false,
    events: [],
  };
  for (const reader = new WireReader(bytes); reader.hasMore;) {
    const tag = reader.tag();
    if (tag === 0x0a) result.revision = readRevision(reader);
    else if (tag === 0x18) result.created = reader.bool();
    else if (tag === 0x20) result.canceled = reader.bool();
    else if (tag === 0x28) result.compactRevision = reader.int64();
    else if (tag === 0x32) result.cancelReason = asText(reader.view());
    else if (tag === 0x38) result.fragment = reader.bool();
    else if (tag === 0x5a) result.events.push(readEvent(reader, decoding));
    else reader.skip(tag);
  }
  return result;
}

function readEvent<T>(reader: WireReader, decoding: Decoding<T>): WatchEvent<T> {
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
  const { key, value, createRevision, modRevision, version, lease } = decodeKeyValue(current);
  const type = isDelete ? "delete" : "put";
  const event = {
    type,
    key: decoding(key),
    value: decoding(value),
    createRevision,
    modRevision,
    version,
    lease,
  } as const;
  return previous === undefined ? event : { ...event, previous: entryOf(decodeKeyValue(previous), decoding) };
}

function entryOf<T>(pair: Entry<Uint8Array>, decoding: Decoding<T>): Entry<T> {
  const { key, value, createRevision, modRevision, version, lease } = pair;
  return { key: decoding(key), value: decoding(value), createRevision, modRevision, version, lease };
}

/** Reads a `ResponseHeader`. */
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
