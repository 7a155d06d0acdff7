/**
 * Proposes the revocation of expired leases as fast as the cluster commits and applies them: a window bounds the proposals in
 * flight, and there is no fixed rate.
 *
 * A ReadIndex precedes each batch, because a leader that was paused must not revoke what its successor has renewed.
 */
import { hex16 } from "../../base/hex.ts";
import type { Lessor } from "../../lease/lessor.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import { LeaseRevokeRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { RequestKind } from "../../wire/hot/raft-request.ts";
import type { Veto } from "../consensus/proposals.ts";
import type { ProposalCallback, ReadCallback } from "../contract/member.ts";
import type { UnappliedGrants } from "./unapplied-grants.ts";

const batchLeasesMax = 2048;
/** Client writes wait for the revocations in flight, so a lease with many keys takes several slots of the window. */
const windowSlots = 512;
const keysPerSlot = 8;
/** At least 16 revocations fit, as in etcd. */
const leaseSlotsMax = windowSlots / 16;

export interface LeaseRevokerParts {
  readonly lessor: Lessor;
  readonly clock: Clock;
  readonly log: Logger;
  /** Proposes as root, and only as the leader of the current term. @see Consensus.proposeAsLeader */
  readonly propose: (kind: RequestKind, request: Uint8Array, callback: ProposalCallback, veto?: Veto) => void;
  readonly unappliedGrants: Pick<UnappliedGrants, "has">;
  readonly readIndex: (callback: ReadCallback) => void;
}

export class LeaseRevoker {
  /** Leases revoked because they expired. */
  revoked = 0;
  readonly #parts: LeaseRevokerParts;
  /** Not yet proposed; the next is last. */
  #batch: bigint[] = [];
  #hasMore = false;
  #usedSlots = 0;
  #isConfirming = false;

  constructor(parts: LeaseRevokerParts) {
    this.#parts = parts;
  }

  /** Starts a batch unless one is in progress. */
  poll(): void {
    const { lessor, clock, readIndex, log } = this.#parts;
    if (this.#isConfirming || this.#batch.length > 0) return;
    this.#batch = lessor.takeExpired(clock.monotonic(), batchLeasesMax).reverse();
    this.#hasMore = this.#batch.length === batchLeasesMax;
    if (this.#batch.length === 0) return;
    this.#isConfirming = true;
    readIndex((error) => {
      this.#isConfirming = false;
      if (error === undefined && lessor.isPrimary) return this.#fillWindow();
      log.warn("Ignore the lease revoking request because current member isn't a leader");
      this.dropBatch();
    });
  }

  /** The lessor offers the dropped leases again later. */
  dropBatch(): void {
    this.#batch = [];
    this.#hasMore = false;
  }

  #fillWindow(): void {
    const { lessor, clock } = this.#parts;
    while (!this.#isConfirming && this.#usedSlots < windowSlots) {
      const id = this.#batch.pop();
      if (id === undefined) return this.#hasMore ? this.poll() : undefined;
      // A new term, or a new grant of the same id, may have extended it.
      if (lessor.isExpired(id, clock.monotonic())) this.#propose(id);
    }
  }

  #propose(id: bigint): void {
    const { lessor, clock, unappliedGrants, propose, log } = this.#parts;
    const slots = Math.min(1 + Math.floor((lessor.lookup(id)?.keyCount ?? 0) / keysPerSlot), leaseSlotsMax);
    this.#usedSlots += slots;
    const settled: ProposalCallback = (error) => {
      this.#usedSlots -= slots;
      if (error === undefined) this.revoked++;
      else if (error.reason !== "stopped") log.warn("failed to revoke lease", { "lease-id": hex16(id), error });
      // After a timeout or under overload, wait for the next poll.
      if (error === undefined || error.reason === "leaseNotFound") this.#fillWindow();
      else this.dropBatch();
    };
    const veto: Veto = () =>
      lessor.isExpired(id, clock.monotonic()) && !unappliedGrants.has(id) ? undefined : "leaseNotFound";
    propose("leaseRevoke", LeaseRevokeRequest.encode({ ID: id }).finish(), settled, veto);
  }
}
