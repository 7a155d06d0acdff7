/**
 * The primary lessor's work: revokes expired leases, checkpoints long ones and handles renewals. Expiry is decided here
 * and takes effect through Raft; renewals are local and need no log entry.
 *
 * A leader that was paused must not confirm a renewal of a lease that its successor revokes. It contacts its peers only
 * when its leader lease (leader-lease.ts) has lapsed, as there may be hundreds of thousands of renewals a second.
 * Source: etcd server/lease/lessor.go and `revokeExpiredLeases`, `LeaseRenew` in server/etcdserver.
 */
import { promised } from "../../base/promised.ts";
import type { FailpointSlots } from "../../base/failpoints.ts";
import type { Lease, LeaseCheckpoint } from "../../lease/lessor.ts";
import type { Timer } from "../../platform/clock.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { EtcdError } from "../../wire/errors.ts";
import { LeaseCheckpointRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { Veto } from "../consensus/proposals.ts";
import type { ProposalCallback, ReadCallback, RenewCallback, RequestOwner } from "../contract/member.ts";
import { LeaseRevoker, type LeaseRevokerParts } from "./lease-revoker.ts";

const CHECK_INTERVAL_MS = 500;
const CHECKPOINTS_PER_ENTRY = 1_000;

interface Renewal {
  readonly id: bigint;
  readonly callback: RenewCallback;
  /** Called if another member is, or becomes, the primary. */
  readonly onNotPrimary: () => void;
}

export interface LeaseExpiryParts extends LeaseRevokerParts {
  readonly checkpoints: boolean;
  readonly failpoints: FailpointSlots;
  /** Renews on the primary. @param renewLocally - called if this member becomes the primary. */
  readonly forward: (id: bigint, renewLocally: () => Promise<number>, stream?: RequestOwner) => Promise<number>;
  /** Confirms leadership with a quorum, regardless of the applied index. */
  readonly confirmLeader: (callback: ReadCallback) => void;
  /** Whether the leader lease is valid; if false, a quorum must confirm leadership. */
  readonly hasLeaderLease: () => boolean;
  /** Feature gate `FastLeaseKeepAlive`. Without it, each renewal waits until all committed entries are applied. */
  readonly fastKeepAlive: boolean;
  readonly isCaughtUp: () => boolean;
  /** Rejects after a second. */
  readonly whenApplied: () => Promise<void>;
}

export class LeaseExpiry {
  readonly #parts: LeaseExpiryParts;
  readonly #timer: Timer;
  readonly #revoker: LeaseRevoker;
  #isScheduling = false;
  #isCheckpointing = false;
  #isStopped = false;
  /** The last checkpoint of each lease that is proposed and not known to be applied. */
  readonly #checkpointsInFlight = new Map<bigint, LeaseCheckpoint>();
  /** Renewals of leases that have expired and are not revoked yet. */
  readonly #waitingForRevoke = new Map<bigint, (() => void)[]>();

  constructor(parts: LeaseExpiryParts) {
    this.#parts = parts;
    this.#revoker = new LeaseRevoker(parts);
    this.#timer = parts.clock.setTicker(() => this.#check(), CHECK_INTERVAL_MS);
    parts.lessor.onRevoked = (id) => {
      this.#checkpointsInFlight.delete(id);
      this.#retryRenewals(id);
    };
  }

  /** Leases revoked because they expired. */
  get expired(): number {
    return this.#revoker.revoked;
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer.cancel();
    this.demoted();
  }

  /** Call when this member stops being the primary. Renewals that wait for a revocation retry on the new primary. */
  demoted(): void {
    this.#revoker.dropBatch();
    this.#checkpointsInFlight.clear();
    for (const id of this.#waitingForRevoke.keys()) this.#retryRenewals(id);
  }

  /** The synchronous fast path. @see Member.tryRenewLease */
  tryRenew(id: bigint): number | undefined {
    const { lessor, hasLeaderLease } = this.#parts;
    if (this.#isStopped || !lessor.isPrimary || !hasLeaderLease()) return undefined;
    return this.#tryRenewAsLeader(id);
  }

  /** As {@link tryRenew} for each lease, after one confirmation of leadership. @throws {EtcdError} unless this is the primary. */
  async tryRenewForPeer(ids: readonly bigint[]): Promise<(number | undefined)[]> {
    const { lessor, hasLeaderLease, confirmLeader } = this.#parts;
    if (lessor.isPrimary && !hasLeaderLease()) await promised((done) => confirmLeader(done));
    if (this.#isStopped || !lessor.isPrimary) throw new EtcdError("notPrimaryLessor");
    return ids.map((id) => this.#tryRenewAsLeader(id));
  }

  #tryRenewAsLeader(id: bigint): number | undefined {
    const { lessor, clock } = this.#parts;
    const lease = lessor.lookup(id);
    if (this.#mustCatchUp(lease)) return undefined;
    if (lease === undefined) return 0;
    if (this.#parts.failpoints.beforeCheckpointInLeaseRenew !== undefined) return undefined;
    if (this.#hasCheckpoint(lease)) return undefined;
    return lessor.renew(id, clock.monotonic()) === "expired" ? undefined : lease.ttlSeconds;
  }

  /** @see Member.renewLease */
  renew(id: bigint, callback: RenewCallback, stream?: RequestOwner): void {
    this.#renew({ id, callback, onNotPrimary: () => void this.#forward(id, callback, stream) });
  }

  /** Handles a renewal forwarded by a peer. Fails with `notPrimaryLessor` if the peer must find the current primary. */
  renewForPeer(id: bigint, callback: RenewCallback): void {
    this.#renew({ id, callback, onNotPrimary: () => callback(new EtcdError("notPrimaryLessor"), 0) });
  }

  #renew(renewal: Renewal): void {
    const { lessor, confirmLeader } = this.#parts;
    const { callback, onNotPrimary } = renewal;
    if (this.#isStopped) return callback(new EtcdError("stopped"), 0);
    if (!lessor.isPrimary) return onNotPrimary();
    if (this.#parts.hasLeaderLease()) return this.#renewAsLeader(renewal);
    // A primary that was partitioned or paused may not know yet that another member now manages its leases.
    confirmLeader((error) => {
      if (this.#isStopped) return callback(new EtcdError("stopped"), 0);
      if (!lessor.isPrimary) return onNotPrimary();
      if (error !== undefined) return callback(new EtcdError("notPrimaryLessor", { cause: error }), 0);
      this.#renewAsLeader(renewal);
    });
  }

  #renewAsLeader(renewal: Renewal): void {
    if (this.#mustCatchUp(this.#parts.lessor.lookup(renewal.id))) void this.#renewWhenApplied(renewal);
    else this.#renewCaughtUp(renewal);
  }

  async #renewWhenApplied(renewal: Renewal): Promise<void> {
    try {
      await this.#parts.whenApplied();
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      return renewal.callback(error, 0);
    }
    if (this.#parts.lessor.isPrimary) this.#renewCaughtUp(renewal);
    else renewal.onNotPrimary();
  }

  /** An unknown lease may be granted by a committed entry that is not applied yet. */
  #mustCatchUp(lease: Lease | undefined): boolean {
    const { fastKeepAlive, isCaughtUp } = this.#parts;
    return (lease === undefined || !fastKeepAlive) && !isCaughtUp();
  }

  #renewCaughtUp(renewal: Renewal): void {
    const { id, callback, onNotPrimary } = renewal;
    const { lessor } = this.#parts;
    const existing = lessor.lookup(id);
    if (existing === undefined) return callback(new EtcdError("leaseNotFound"), 0);
    const held = this.#parts.failpoints.beforeCheckpointInLeaseRenew?.hold();
    if (held === undefined) this.#renewExisting(existing, renewal);
    else void held.then(() => (lessor.isPrimary ? this.#renewExisting(existing, renewal) : onNotPrimary()));
  }

  #renewExisting(existing: Lease, renewal: Renewal): void {
    const { id, callback, onNotPrimary } = renewal;
    if (!this.#hasCheckpoint(existing)) return this.#renewInMemory(renewal);
    // A renewal restores only the TTL that remained at the last checkpoint. Clear the checkpoint first, so that the
    // lease gets its full TTL here and under the next leader.
    const cleared = this.#checkpointsInFlight.get(id);
    this.#proposeCheckpoints([{ ID: id, remainingTTL: 0n }], (error) => {
      if (error?.reason === "notLeader") return onNotPrimary();
      if (error !== undefined) return callback(error, 0);
      if (!this.#parts.lessor.isPrimary) return onNotPrimary();
      const latest = this.#checkpointsInFlight.get(id);
      if (latest !== undefined && latest !== cleared) return this.#renewExisting(existing, renewal);
      this.#checkpointsInFlight.delete(id);
      this.#renewInMemory(renewal);
    });
  }

  #hasCheckpoint({ id, remainingTtlSeconds }: Lease): boolean {
    return this.#parts.checkpoints && (remainingTtlSeconds > 0 || this.#checkpointsInFlight.has(id));
  }

  #renewInMemory(renewal: Renewal): void {
    const { lessor, clock } = this.#parts;
    const { id, callback } = renewal;
    if (lessor.lookup(id) === undefined) return callback(new EtcdError("leaseNotFound"), 0);
    const renewed = lessor.renew(id, clock.monotonic());
    if (renewed !== "expired") return callback(undefined, renewed.ttlSeconds);
    const waiting = this.#waitingForRevoke.get(id) ?? [];
    waiting.push(() => this.#renew(renewal));
    this.#waitingForRevoke.set(id, waiting);
  }

  async #forward(id: bigint, callback: RenewCallback, stream: RequestOwner | undefined): Promise<void> {
    const renewLocally = (): Promise<number> => promised<number>((done) => this.renew(id, done, stream));
    let ttlSeconds = 0;
    let failure: EtcdError | undefined;
    try {
      ttlSeconds = await this.#parts.forward(id, renewLocally, stream);
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      failure = error;
    }
    callback(failure, ttlSeconds);
  }

  #retryRenewals(id: bigint): void {
    const waiting = this.#waitingForRevoke.get(id);
    if (waiting === undefined) return;
    this.#waitingForRevoke.delete(id);
    // Defer the retries, because this runs while an entry is being applied or during shutdown.
    this.#parts.clock.nextIteration(() => {
      for (const retry of waiting) retry();
    });
  }

  #check(): void {
    const { lessor, clock } = this.#parts;
    if (!lessor.isPrimary) return;
    if (lessor.hasUnscheduled && !this.#isScheduling) {
      this.#isScheduling = true;
      slicerOf(clock).start("lease promotion", lessor.scheduleRemaining(), () => (this.#isScheduling = false));
    }
    this.#revoker.poll();
    if (this.#parts.checkpoints) this.#checkpoint();
  }

  /** Proposes one entry at a time until no checkpoint is due. */
  #checkpoint(): void {
    const { lessor, clock, readIndex, unappliedGrants, log } = this.#parts;
    if (this.#isStopped || this.#isCheckpointing || !lessor.hasDueCheckpoint(clock.monotonic())) return;
    this.#isCheckpointing = true;
    const ended = (error: EtcdError | undefined): void => {
      this.#isCheckpointing = false;
      if (error === undefined) clock.nextIteration(() => this.#checkpoint());
      else log.debug("failed to checkpoint leases", { error });
    };
    readIndex((error) => {
      const taken = error === undefined ? lessor.takeCheckpoints(clock.monotonic(), CHECKPOINTS_PER_ENTRY) : [];
      // A checkpoint after a new grant of the same ID would shorten the new lease.
      const isRegranted = ({ id }: LeaseCheckpoint): boolean => unappliedGrants.has(id);
      const due = taken.filter((checkpoint) => !isRegranted(checkpoint));
      if (due.length === 0) return ended(error);
      const checkpoints = due.map(({ id, remainingTtlSeconds }) => ({
        ID: id,
        remainingTTL: BigInt(remainingTtlSeconds),
      }));
      for (const checkpoint of due) this.#checkpointsInFlight.set(checkpoint.id, checkpoint);
      const settled: ProposalCallback = (failure) => {
        // An entry that timed out may still be applied.
        if (failure === undefined) for (const { id } of due) this.#checkpointsInFlight.delete(id);
        ended(failure);
      };
      this.#proposeCheckpoints(checkpoints, settled, () => (due.some(isRegranted) ? "leaseExists" : undefined));
    });
  }

  #proposeCheckpoints(
    checkpoints: LeaseCheckpointRequest["checkpoints"],
    callback: ProposalCallback,
    veto?: Veto,
  ): void {
    this.#parts.propose("leaseCheckpoint", LeaseCheckpointRequest.encode({ checkpoints }).finish(), callback, veto);
  }
}
