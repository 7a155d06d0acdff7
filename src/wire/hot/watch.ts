/**
 * Encodes watch events and responses. An event is encoded once, as a complete field of WatchResponse, and shared by all
 * watchers that receive it. A response consists of its per-watcher fields followed by shared events.
 */
import type { EventType, WatchResponse } from "./types.ts";
import {
  sizeOfBigField,
  sizeOfBoolField,
  sizeOfBytesField,
  sizeOfLength,
  sizeOfNumberField,
  writeBigField,
  writeBoolField,
  writeBytes,
  writeBytesField,
  writeNumberField,
  writeVarint,
} from "./wire-writer.ts";

/** Below `sharedChunkBytesMin` of the client budget. */
const pooledEventBytesMax = 4095;

/** Field 11 of WatchResponse: an Event {type, kv, prev_kv} built from encoded pairs. */
export function encodeEvent(type: EventType, kv: Uint8Array, prevKv?: Uint8Array): Uint8Array {
  const inner = sizeOfEventBody(type, kv.length, prevKv?.length);
  // Every byte is overwritten. A queued event from Node.js's pool would retain the whole pool; queues copy only small ones.
  const size = sizeOfLength(inner);
  const target = size > pooledEventBytesMax ? Buffer.allocUnsafeSlow(size) : Buffer.allocUnsafe(size);
  target[0] = 0x5a;
  let at = writeVarint(target, 1, inner);
  at = writeNumberField(target, at, 0x08, type);
  at = writeBytes(target, at, 0x12, kv);
  if (prevKv !== undefined) writeBytes(target, at, 0x1a, prevKv);
  return target;
}

/** The length of {@link encodeEvent}'s result for pairs of these sizes. */
export function sizeOfEvent(type: EventType, kvBytes: number, prevKvBytes: number | undefined): number {
  return sizeOfLength(sizeOfEventBody(type, kvBytes, prevKvBytes));
}

function sizeOfEventBody(type: EventType, kvBytes: number, prevKvBytes: number | undefined): number {
  return sizeOfNumberField(type) + sizeOfLength(kvBytes) + (prevKvBytes === undefined ? 0 : sizeOfLength(prevKvBytes));
}

/** Encodes all fields of a response except the events, which follow. `header` is as in kv-responses.ts. */
export function encodeWatchResponseHead(response: WatchResponse, header: Uint8Array): Uint8Array {
  const reason = response.cancelReason === "" ? undefined : Buffer.from(response.cancelReason);
  const target = new Uint8Array(
    header.length +
      sizeOfBigField(response.watchId) +
      sizeOfBoolField(response.created) +
      sizeOfBoolField(response.canceled) +
      sizeOfNumberField(response.compactRevision) +
      (reason === undefined ? 0 : sizeOfBytesField(reason)) +
      sizeOfBoolField(response.fragment),
  );
  target.set(header, 0);
  let at = writeBigField(target, header.length, 0x10, response.watchId);
  at = writeBoolField(target, at, 0x18, response.created);
  at = writeBoolField(target, at, 0x20, response.canceled);
  at = writeNumberField(target, at, 0x28, response.compactRevision);
  if (reason !== undefined) at = writeBytesField(target, at, 0x32, reason);
  writeBoolField(target, at, 0x38, response.fragment);
  return target;
}
