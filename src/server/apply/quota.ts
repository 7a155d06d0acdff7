/**
 * The backend's space quota: what a request would cost, and whether that still fits. The estimates are etcd's
 * (server/storage/quota.go): 256 bytes and the key and value for a put, 64 bytes for a lease, the costlier branch for a
 * transaction; deletes and reads are free, so that space can always be freed.
 */
import { humanSize } from "../../base/human-size.ts";
import type { Store } from "../../mvcc/store.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import type { PutRequest, RequestOp, TxnRequest } from "../../wire/hot/types.ts";
import type { MemberConfig } from "../contract/config.ts";
import type { EntryRequest } from "./entry-request.ts";

export const QUOTA_BYTES_DEFAULT = 2 * 1024 * 1024 * 1024;
/** Above this etcd warns that performance may suffer. */
const QUOTA_BYTES_SUGGESTED_MAX = 8 * 1024 * 1024 * 1024;

const KEY_VALUE_OVERHEAD_BYTES = 256;
export const LEASE_GRANT_COST_BYTES = 64;

export function putCost(put: PutRequest): number {
  return KEY_VALUE_OVERHEAD_BYTES + put.key.length + put.value.length;
}

export function txnCost(txn: TxnRequest): number {
  return Math.max(branchCost(txn.success), branchCost(txn.failure));
}

export function requestCost(request: EntryRequest): number {
  if (request.kind === "put") return putCost(request.put);
  if (request.kind === "txn") return txnCost(request.txn);
  return request.kind === "leaseGrant" ? LEASE_GRANT_COST_BYTES : 0;
}

function branchCost(operations: readonly RequestOp[]): number {
  let cost = 0;
  for (const operation of operations) {
    if (operation.kind === "put") cost += putCost(operation.put);
    else if (operation.kind === "txn") cost += txnCost(operation.txn);
  }
  return cost;
}

/** A smaller quota has no reserve: it is assumed to be a test of the alarm, which is then raised immediately, as in etcd. */
const QUOTA_WITH_RESERVE_MIN = 64 << 20;
const RESERVE_SHARE = 0.01;
const RESERVE_BYTES_MIN = 16 << 20;
/** Caps the minimum reserve for small quotas. */
const RESERVE_SHARE_MAX = 0.05;
/** The part of the reserve that only deletions can use must hold the largest request; see space/headroom.ts. */
const RESERVE_REQUESTS = 6;
const RESERVE_REQUESTS_SHARE_MAX = 0.25;

/** @param configuredBytes - `--quorate-space-reserve-bytes`: 0 is the default reserve, negative none. */
export function reserveOf(quotaBytes: number, configuredBytes: number, requestBytesMax: number): number {
  if (configuredBytes < 0 || quotaBytes === Infinity) return 0;
  if (configuredBytes > 0) return Math.min(configuredBytes, quotaBytes);
  if (quotaBytes < QUOTA_WITH_RESERVE_MIN) return 0;
  return Math.max(
    quotaBytes * RESERVE_SHARE,
    Math.min(RESERVE_BYTES_MIN, quotaBytes * RESERVE_SHARE_MAX),
    Math.min(requestBytesMax * RESERVE_REQUESTS, quotaBytes * RESERVE_REQUESTS_SHARE_MAX),
  );
}

interface ReserveParts {
  readonly config: Pick<MemberConfig, "space" | "maxRequestBytes">;
  readonly store: Pick<Store, "pendingCompactions" | "usage">;
}

export class Quota {
  readonly #store: ReserveParts["store"] | undefined;
  readonly #backend: Backend;
  /** Infinity if the quota is disabled. */
  readonly limitBytes: number;
  /** The last part of the quota, which ordinary writes may not use. */
  readonly reserveBytes: number;

  /** @param configuredBytes - `--quota-backend-bytes`: 0 means the default, negative no quota. */
  constructor(backend: Backend, configuredBytes: number, reserve?: ReserveParts) {
    const config = reserve?.config;
    this.#store = reserve?.store;
    this.#backend = backend;
    if (configuredBytes < 0) this.limitBytes = Infinity;
    else this.limitBytes = configuredBytes === 0 ? QUOTA_BYTES_DEFAULT : configuredBytes;
    this.reserveBytes =
      config === undefined ? 0 : reserveOf(this.limitBytes, config.space.reserveBytes, config.maxRequestBytes);
  }

  /**
   * Whether an entry of this cost is applied without raising NOSPACE. With a reserve, admission enforces the quota and this is
   * a backstop: free pages do not count, and members that admit writes concurrently may overshoot by one more reserve.
   */
  isAvailable(costBytes: number): boolean {
    if (costBytes === 0 || this.#backend.size + costBytes < this.limitBytes) return true;
    if (this.reserveBytes === 0 || this.#store === undefined) return false;
    const bytesMax = this.limitBytes + this.reserveBytes - costBytes;
    // A member that is catching up applies entries faster than the compactions among them free pages.
    if (this.#backend.sizeNeeded < bytesMax || this.#store.pendingCompactions > 0) return true;
    const { liveBytes, historyBytes } = this.#store.usage;
    return liveBytes + historyBytes < bytesMax;
  }

  /** Logs etcd's startup message about the quota. */
  logTo(log: Logger, configuredBytes: number): void {
    const fields = { "quota-name": "v3-applier", "quota-size-bytes": configuredBytes };
    if (configuredBytes < 0) return log.info("disabled backend quota", fields);
    if (configuredBytes > QUOTA_BYTES_SUGGESTED_MAX) {
      log.warn("quota exceeds the maximum value", { ...fields, "quota-maximum-size-bytes": QUOTA_BYTES_SUGGESTED_MAX });
    }
    const size = configuredBytes > 0 ? configuredBytes : QUOTA_BYTES_DEFAULT;
    const message = configuredBytes > 0 ? "enabled backend quota" : "enabled backend quota with default value";
    log.info(message, { ...fields, "quota-size-bytes": size, "quota-size": humanSize(size) });
  }
}
