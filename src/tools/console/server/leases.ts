/** Leases with their remaining time. IDs are hexadecimal, as etcdctl prints them. */
import { hex16 } from "../../../base/hex.ts";
import { methods } from "../../../client/methods.ts";
import {
  type LeaseTimeToLiveResponse,
  type RangeRequest,
  RangeRequest_SortTarget,
} from "../../../wire/gen/etcdserverpb/rpc.ts";
import type { ByteString, Lease, LeaseDetail, LeasePage } from "../api.ts";
import { ApiError } from "./api-error.ts";
import { nameOf, toBytes, toByteString } from "./byte-string.ts";
import type { Reader } from "./reader.ts";

const leasesPerPage = 50;
const keysMax = 200;

/** Reads a key with its lease and without its value. etcd 3.7 serves other keys-only ranges from its index, which has no leases. */
export function withLease(key: ByteString): Partial<RangeRequest> {
  return { key: toBytes(key), keysOnly: true, sortTarget: RangeRequest_SortTarget.VALUE };
}

/** @param from - the first ID of the page; empty for the first page. */
export async function listLeases(reader: Reader, from: string): Promise<LeasePage> {
  const { leases } = await reader.client.call(methods.leaseList, {}, reader.options);
  const ids = leases
    .map(({ ID }) => hex16(ID))
    .filter((id) => id >= from)
    .sort();
  const page = await Promise.all(ids.slice(0, leasesPerPage).map((id) => readLease(reader, parseLeaseId(id))));
  return { leases: page, total: leases.length, next: ids.at(leasesPerPage) };
}

export async function readLease({ client, options }: Reader, id: bigint): Promise<Lease> {
  return leaseOf(await client.call(methods.leaseTimeToLive, { ID: id }, options));
}

/** etcd's API has no limit for the keys of a lease, so the page asks for them only once, on request. */
export async function describeLease({ client, options }: Reader, id: bigint): Promise<LeaseDetail> {
  const response = await client.call(methods.leaseTimeToLive, { ID: id, keys: true }, options);
  const keys = response.keys.slice(0, keysMax).map(toByteString).sort();
  return { ...leaseOf(response), keys: keys.map((key) => nameOf(key)), total: response.keys.length };
}

function leaseOf({ ID, TTL, grantedTTL }: LeaseTimeToLiveResponse): Lease {
  return { id: hex16(ID), secondsLeft: Number(TTL), grantedSeconds: Number(grantedTTL) };
}

export function parseLeaseId(id: string): bigint {
  if (!/^-?[\da-f]{1,16}$/i.test(id)) throw new ApiError("invalid", "A lease ID has up to 16 hexadecimal digits.");
  const magnitude = BigInt(`0x${id.replace("-", "")}`);
  return BigInt.asIntN(64, id.startsWith("-") ? -magnitude : magnitude);
}
