/**
 * Codec for LeaseTimeToLiveResponse, alone or inside a peer's LeaseInternalResponse. It runs in steps, because a lease
 * can have millions of keys.
 */
import type { Steps, WorkMeter } from "../base/steps.ts";
import { LeaseTimeToLiveResponse } from "./gen/etcdserverpb/rpc.ts";
import { decodeWithList, encodeWithList } from "./long-list.ts";

export type TimeToLive = Omit<LeaseTimeToLiveResponse, "keys"> & { readonly keys: readonly Uint8Array[] };

const keysField = 5;
const internalResponseField = 1;
const identity = (bytes: Uint8Array): Uint8Array => bytes;

export function encodeTimeToLive(response: TimeToLive, meter: WorkMeter): Steps<Uint8Array> {
  const head = LeaseTimeToLiveResponse.encode({ ...response, keys: [] }).finish();
  return encodeWithList(head, { field: keysField, items: response.keys, encode: identity }, meter);
}

export function* encodeInternalTimeToLive(response: TimeToLive, meter: WorkMeter): Steps<Uint8Array> {
  const items = [yield* encodeTimeToLive(response, meter)];
  return yield* encodeWithList(new Uint8Array(0), { field: internalResponseField, items, encode: identity }, meter);
}

/** The keys are views of `bytes`. @throws {Error} for malformed bytes. */
export function* decodeInternalTimeToLive(bytes: Uint8Array, meter: WorkMeter): Steps<TimeToLive | undefined> {
  const inner = (yield* decodeWithList(bytes, internalResponseField, identity, meter)).items.at(-1);
  if (inner === undefined) return undefined;
  const { head, items } = yield* decodeWithList(inner, keysField, identity, meter);
  return { ...LeaseTimeToLiveResponse.decode(head), keys: items };
}
