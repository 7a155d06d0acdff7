/** LeaseTimeToLiveResponse, whose keys may be millions, for clients and inside the LeaseInternalResponse of peers. */
import type { Steps, WorkMeter } from "../base/steps.ts";
import { LeaseTimeToLiveResponse } from "./gen/etcdserverpb/rpc.ts";
import { decodeWithList, encodeWithList } from "./long-list.ts";

export type TimeToLive = Omit<LeaseTimeToLiveResponse, "keys"> & { readonly keys: readonly Uint8Array[] };

const keysField = 5;
const internalResponseField = 1;
const same = (bytes: Uint8Array): Uint8Array => bytes;

export function encodeTimeToLive(response: TimeToLive, meter: WorkMeter): Steps<Uint8Array> {
  const head = LeaseTimeToLiveResponse.encode({ ...response, keys: [] }).finish();
  return encodeWithList(head, { field: keysField, items: response.keys, encode: same }, meter);
}

export function* encodeInternalTimeToLive(response: TimeToLive, meter: WorkMeter): Steps<Uint8Array> {
  const items = [yield* encodeTimeToLive(response, meter)];
  return yield* encodeWithList(new Uint8Array(0), { field: internalResponseField, items, encode: same }, meter);
}

/** The keys are views of `bytes`. @throws {Error} for malformed bytes. */
export function* decodeInternalTimeToLive(bytes: Uint8Array, meter: WorkMeter): Steps<TimeToLive | undefined> {
  const inner = (yield* decodeWithList(bytes, internalResponseField, same, meter)).items.at(-1);
  if (inner === undefined) return undefined;
  const { head, items } = yield* decodeWithList(inner, keysField, same, meter);
  return { ...LeaseTimeToLiveResponse.decode(head), keys: items };
}
