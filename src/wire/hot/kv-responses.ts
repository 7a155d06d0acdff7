/**
 * Encodes KV responses around the stored bytes of their pairs. `header` is the complete header field, from
 * {@link HeaderEncoder} or, inside a transaction, from txn-response.ts. `writeX` writes exactly `sizeOfX` bytes and
 * returns the end offset.
 */
import type { DeleteRangeResponse, PutResponse, RangeResponse } from "./types.ts";
import {
  sizeOfBoolField,
  sizeOfLength,
  sizeOfNumberField,
  writeBoolField,
  writeBytes,
  writeNumberField,
} from "./wire-writer.ts";

export function sizeOfRangeResponse(response: RangeResponse, header: Uint8Array): number {
  let size = header.length + sizeOfRangeTail(response.more, response.count) + (response.deferred?.bytes ?? 0);
  for (const kv of response.kvs) size += sizeOfLength(kv.length);
  return size;
}

export function writeRangeResponse(
  response: RangeResponse,
  header: Uint8Array,
  target: Uint8Array,
  offset: number,
): number {
  target.set(header, offset);
  let at = offset + header.length;
  for (const kv of response.kvs) at = writeBytes(target, at, 0x12, kv);
  return writeRangeTail(response.more, response.count, target, at);
}

/** Size of the fields that follow the pairs. */
export function sizeOfRangeTail(more: boolean, count: number): number {
  return sizeOfBoolField(more) + sizeOfNumberField(count);
}

export function writeRangeTail(more: boolean, count: number, target: Uint8Array, offset: number): number {
  return writeNumberField(target, writeBoolField(target, offset, 0x18, more), 0x20, count);
}

export function sizeOfPutResponse({ prevKv, deferred }: PutResponse, header: Uint8Array): number {
  return header.length + (prevKv === undefined ? (deferred?.bytes ?? 0) : sizeOfLength(prevKv.length));
}

export function writePutResponse(
  { prevKv }: PutResponse,
  header: Uint8Array,
  target: Uint8Array,
  offset: number,
): number {
  target.set(header, offset);
  const at = offset + header.length;
  return prevKv === undefined ? at : writeBytes(target, at, 0x12, prevKv);
}

export function sizeOfDeleteRangeResponse(response: DeleteRangeResponse, header: Uint8Array): number {
  let size = header.length + sizeOfNumberField(response.deleted) + (response.deferred?.bytes ?? 0);
  for (const kv of response.prevKvs) size += sizeOfLength(kv.length);
  return size;
}

export function writeDeleteRangeResponse(
  response: DeleteRangeResponse,
  header: Uint8Array,
  target: Uint8Array,
  offset: number,
): number {
  target.set(header, offset);
  let at = writeNumberField(target, offset + header.length, 0x10, response.deleted);
  for (const kv of response.prevKvs) at = writeBytes(target, at, 0x1a, kv);
  return at;
}
