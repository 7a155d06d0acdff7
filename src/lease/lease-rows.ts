/** Rows of the `lease` bucket: 8-byte big-endian ID → `leasepb.Lease` {1 ID, 2 TTL, 3 RemainingTTL}, zero fields omitted. */
import { runToCompletion, type Steps, WorkMeter } from "../base/steps.ts";
import type { BackendReader } from "../storage/backend/bucket.ts";
import { buckets } from "../storage/backend/bucket.ts";
import { scanBucket } from "../storage/backend/scan-bucket.ts";
import type { BackendWriter } from "../storage/backend/schema.ts";
import { Lease as LeaseMessage } from "../wire/gen/leasepb/lease.ts";

/** The backend operations that the lessor uses. */
export interface LeaseBackend extends BackendReader, BackendWriter {}

export interface LeaseRow {
  readonly id: bigint;
  readonly ttlSeconds: number;
  /** Set by the last checkpoint; 0 if there is none. */
  readonly remainingTtlSeconds: number;
}

export function readLeaseRows(reader: BackendReader, meter: WorkMeter, visit: (row: LeaseRow) => void): Steps<void> {
  return scanBucket(reader, buckets.lease, meter, (_key, value) => {
    const { ID, TTL, RemainingTTL } = LeaseMessage.decode(value);
    visit({ id: ID, ttlSeconds: Number(TTL), remainingTtlSeconds: Number(RemainingTTL) });
  });
}

export function writeLeaseRow(writer: BackendWriter, lease: LeaseRow): void {
  const message = LeaseMessage.encode({
    ID: lease.id,
    TTL: BigInt(lease.ttlSeconds),
    RemainingTTL: BigInt(lease.remainingTtlSeconds),
  });
  writer.put(buckets.lease, leaseKey(lease.id), message.finish());
}

/** Resets every lease in an offline database to its full TTL. */
export function clearCheckpoints(backend: LeaseBackend): void {
  const leases: LeaseRow[] = [];
  runToCompletion(readLeaseRows(backend, new WorkMeter(Infinity), (lease) => leases.push(lease)));
  for (const lease of leases) {
    if (lease.remainingTtlSeconds > 0) writeLeaseRow(backend, { ...lease, remainingTtlSeconds: 0 });
  }
}

export function deleteLeaseRow(writer: BackendWriter, id: bigint): void {
  writer.delete(buckets.lease, leaseKey(id));
}

function leaseKey(id: bigint): Uint8Array {
  const key = new Uint8Array(8);
  new DataView(key.buffer).setBigInt64(0, id);
  return key;
}
