/** The keys through which the components of a Kubernetes cluster coordinate. */
import { asBuffer } from "../../base/bytes.ts";

/** Key and value of a Kubernetes Lease. */
const LEASE_BYTES_MAX = 4_096;
/** The API server's compaction key, Lease objects and API server endpoints, under any `--etcd-prefix`. */
const COORDINATION_KEY = /^compact_rev_key$|\/leases\/[^/]+\/[^/]+$|\/masterleases\/[^/]+$/;

/** A large value does not qualify, whatever its key. */
export function isCoordinationKey(key: Uint8Array, valueBytes: number): boolean {
  return key.length + valueBytes <= LEASE_BYTES_MAX && COORDINATION_KEY.test(asBuffer(key).toString("latin1"));
}
