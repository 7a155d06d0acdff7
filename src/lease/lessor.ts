/**
 * Leases: granted and revoked by applied log entries, equal on all members; expiry is only watched by the primary (the
 * leader), which proposes the revocations.
 *
 * Pure: every time is an argument, in milliseconds of one monotonic clock. The server calls {@link Lessor.takeExpired}
 * and {@link Lessor.takeCheckpoints} from its 500 ms tick and proposes what they give.
 *
 * A lease knows the keys attached to it by the store's numbers for them (see LeaseBook in src/mvcc). Nothing of expiry
 * is stored: after a restart or a change of leader a lease gets its whole TTL again, or what the last checkpoint left.
 * Source: etcd server/lease/{lessor,lease,lease_queue}.go.
 */
import { assert } from "../base/assert.ts";
import { goSortInSteps } from "../base/go-sort.ts";
import { ShardedMap } from "../base/sharded-map.ts";
import { runAtOnce, type Steps, WorkMeter } from "../base/steps.ts";
import { exponentialBounds, Histogram } from "../base/histogram.ts";
import { EtcdError } from "../wire/errors.ts";
import type { BackendReader } from "../storage/backend/bucket.ts";
import { Attachments } from "./attachments.ts";
import { DueHeap, type Due } from "./due-heap.ts";
import { deleteLeaseRow, readLeaseRows, writeLeaseRow, type LeaseBackend } from "./lease-rows.ts";

/** etcd's MaxLeaseTTL. */
const ttlSecondsMax = 9_000_000_000;
/** Leases that a promotion schedules itself; {@link Lessor.scheduleRemaining} handles the rest. */
const scheduledImmediatelyMax = 512;
const defaultExpiredRetryMs = 3000;

export interface LessorOptions {
  /** Shorter grants are raised to this: ceil(1.5 × election timeout). */
  readonly minTtlSeconds: number;
  /** Whether remaining TTLs of checkpoints go to the lease's row (cluster version ≥ 3.6, or configured). May change later. */
  readonly persistCheckpoints: boolean;
  /** Pause between checkpoints of a lease (etcd: 300,000); 0 (default): none are scheduled. */
  readonly checkpointIntervalMs?: number;
  /** Pause before an expired lease is offered again. Default 3000. */
  readonly expiredRetryMs?: number;
  readonly meter?: WorkMeter;
}

/** What the outside sees of a lease. */
export interface Lease {
  readonly id: bigint;
  /** As granted and stored. */
  readonly ttlSeconds: number;
  /** From the last checkpoint; 0 when none. */
  readonly remainingTtlSeconds: number;
  readonly keyCount: number;
}

export interface LeaseCheckpoint {
  readonly id: bigint;
  readonly remainingTtlSeconds: number;
}

/** What the lessor asks of the store; the shape of LeasedKeys in src/mvcc/lease-book.ts. */
interface AttachedKeys {
  keyOf(item: number): Uint8Array;
  listKeys(leaseId: bigint, items: readonly number[]): Steps<Uint8Array[]>;
  deleteKeys(items: readonly number[]): Steps<void>;
}

class GrantedLease implements Lease {
  readonly id: bigint;
  readonly ttlSeconds: number;
  remainingTtlSeconds: number;
  readonly items: number[] = [];
  /** The `Lessor` epoch in which `expiryMs` and the heap entries are valid. */
  epoch = 0;
  /** Infinity while this member is not the primary. */
  expiryMs = Infinity;
  readonly expiry: Due;
  readonly checkpoint: Due;

  constructor(id: bigint, ttlSeconds: number, remainingTtlSeconds: number) {
    this.id = id;
    this.ttlSeconds = ttlSeconds;
    this.remainingTtlSeconds = remainingTtlSeconds;
    this.expiry = { leaseId: id, dueMs: 0, place: -1 };
    this.checkpoint = { leaseId: id, dueMs: 0, place: -1 };
  }

  get keyCount(): number {
    return this.items.length;
  }

  get effectiveTtlMs(): number {
    return (this.remainingTtlSeconds > 0 ? this.remainingTtlSeconds : this.ttlSeconds) * 1000;
  }
}

/** Leases that were read beside those in use; keys are attached to them as to a lessor. */
export class PreparedLeases {
  readonly leases: ShardedMap<bigint, GrantedLease>;
  readonly attachments = new Attachments();

  constructor(leases: ShardedMap<bigint, GrantedLease>) {
    this.leases = leases;
  }

  attach(leaseId: bigint, item: number): boolean {
    return this.attachments.set(item, this.leases.get(leaseId));
  }
}

export class Lessor {
  readonly #backend: LeaseBackend;
  readonly #minTtlSeconds: number;
  readonly #checkpointIntervalMs: number;
  readonly #expiredRetryMs: number;
  #leases = new ShardedMap<bigint, GrantedLease>();
  #attachments = new Attachments();
  #expiries = new DueHeap();
  #checkpoints = new DueHeap();
  #keys: AttachedKeys | undefined = undefined;
  #isPrimary = false;
  readonly #meter: WorkMeter;
  /** Changes at each promotion and demotion, which therefore need not visit the leases. */
  #epoch = 0;
  #promotedMs = 0;
  #extendMs = 0;
  /** The leases that the last promotion has yet to schedule. */
  #unscheduled: Iterator<GrantedLease, unknown> | undefined;

  /** For metrics: plain numbers that only grow, and the TTLs of grants. */
  readonly counters = { granted: 0, revoked: 0, renewed: 0, ttlSeconds: new Histogram(exponentialBounds(1, 2, 24)) };
  persistCheckpoints: boolean;
  /** Called after a lease is gone. Set by the server, for renewals that wait for a revocation. */
  onRevoked: ((id: bigint) => void) | undefined = undefined;

  private constructor(backend: LeaseBackend, options: LessorOptions) {
    this.#backend = backend;
    this.#meter = options.meter ?? new WorkMeter();
    this.#minTtlSeconds = options.minTtlSeconds;
    this.#checkpointIntervalMs = options.checkpointIntervalMs ?? 0;
    this.#expiredRetryMs = options.expiredRetryMs ?? defaultExpiredRetryMs;
    this.persistCheckpoints = options.persistCheckpoints;
  }

  /** Reads the leases of the backend; keys are attached when the store opens. */
  static open(backend: LeaseBackend, options: LessorOptions): Lessor {
    const lessor = new Lessor(backend, options);
    lessor.#leases = runAtOnce(lessor.prepare(backend)).leases;
    return lessor;
  }

  /** Reads the leases of the database of a snapshot, which is not in use yet; see {@link adopt}. */
  *prepare(reader: BackendReader): Steps<PreparedLeases> {
    const leases = new ShardedMap<bigint, GrantedLease>();
    yield* readLeaseRows(reader, this.#meter, ({ id, ttlSeconds, remainingTtlSeconds }) => {
      leases.set(id, new GrantedLease(id, Math.max(ttlSeconds, this.#minTtlSeconds), remainingTtlSeconds));
    });
    return new PreparedLeases(leases);
  }

  /** Goes on with what was prepared: the database was replaced by that one. The store, which adopts too, binds again. */
  adopt({ leases, attachments }: PreparedLeases): void {
    this.demote();
    this.#leases = leases;
    this.#attachments = attachments;
    this.#keys = undefined;
  }

  get isPrimary(): boolean {
    return this.#isPrimary;
  }

  get leaseCount(): number {
    return this.#leases.size;
  }

  /**
   * Applies a grant. `ttlSeconds` may be anything a client sent.
   *
   * @throws {EtcdError} `leaseNotFound` (id 0), `leaseTtlTooLarge`, `leaseExists`; nothing is written.
   */
  grant(id: bigint, ttlSeconds: number, nowMs: number): Lease {
    if (id === 0n) throw new EtcdError("leaseNotFound");
    if (ttlSeconds > ttlSecondsMax) throw new EtcdError("leaseTtlTooLarge");
    if (this.#leases.has(id)) throw new EtcdError("leaseExists");
    const lease = new GrantedLease(id, Math.max(ttlSeconds, this.#minTtlSeconds), 0);
    lease.epoch = this.#epoch;
    this.#leases.set(id, lease);
    writeLeaseRow(this.#backend, lease);
    this.counters.granted++;
    this.counters.ttlSeconds.observe(lease.ttlSeconds);
    if (this.#isPrimary) {
      this.#refresh(lease, 0, nowMs);
      this.#scheduleCheckpoint(lease, nowMs);
    }
    return lease;
  }

  /**
   * Applies a revocation: the attached keys go in one write transaction, in key order (members must agree on subs), and
   * the lease's row with them.
   *
   * @throws {EtcdError} `leaseNotFound`.
   */
  *revoke(id: bigint): Steps<void> {
    const lease = this.#leases.get(id);
    if (lease === undefined) throw new EtcdError("leaseNotFound");
    assert(this.#keys !== undefined, "lessor without a store");
    yield* this.#keys.deleteKeys(lease.items);
    deleteLeaseRow(this.#backend, id);
    this.#leases.delete(id);
    this.#updateEpoch(lease);
    this.#expiries.remove(lease.expiry);
    this.#checkpoints.remove(lease.checkpoint);
    this.counters.revoked++;
    this.onRevoked?.(id);
  }

  /** Applies a checkpoint: what is left counts from the next promotion on. Unknown ids are ignored. */
  checkpoint(id: bigint, remainingTtlSeconds: number, nowMs: number): void {
    const lease = this.#find(id);
    if (lease === undefined) return;
    lease.remainingTtlSeconds = remainingTtlSeconds;
    if (this.persistCheckpoints) writeLeaseRow(this.#backend, lease);
    if (this.#isPrimary) this.#scheduleCheckpoint(lease, nowMs);
  }

  /** Makes this member watch expiry: every lease gets its time again, plus `extendMs` (the election timeout). */
  promote(extendMs: number, nowMs: number): void {
    this.demote();
    this.#isPrimary = true;
    this.#promotedMs = nowMs;
    this.#extendMs = extendMs;
    this.#unscheduled = this.#leases.values();
    for (let count = 0; count < scheduledImmediatelyMax && this.hasUnscheduled; count++) this.#scheduleNext();
  }

  /** Whether {@link takeExpired} and {@link takeCheckpoints} may miss leases. Their times are correct regardless. */
  get hasUnscheduled(): boolean {
    return this.#unscheduled !== undefined;
  }

  /** Completes a promotion. */
  *scheduleRemaining(): Steps<void> {
    while (this.hasUnscheduled) {
      this.#scheduleNext();
      if (this.#meter.spend()) yield;
    }
  }

  demote(): void {
    this.#isPrimary = false;
    this.#epoch++;
    this.#unscheduled = undefined;
    this.#expiries = new DueHeap();
    this.#checkpoints = new DueHeap();
  }

  /**
   * Renews on the primary ({@link isPrimary} is the caller's to check). When checkpoints are on and
   * `remainingTtlSeconds` is set, the caller first proposes a checkpoint of 0 for it, as etcd does.
   *
   * @returns "expired" when it is over but not revoked yet: wait for {@link onRevoked} (then it is not found) or for demotion.
   * @throws {EtcdError} `leaseNotFound`.
   */
  renew(id: bigint, nowMs: number): Lease | "expired" {
    assert(this.#isPrimary, "renewal on a member that is not primary");
    const lease = this.#find(id);
    if (lease === undefined) throw new EtcdError("leaseNotFound");
    if (lease.expiryMs <= nowMs) return "expired";
    this.#refresh(lease, 0, nowMs);
    this.counters.renewed++;
    return lease;
  }

  lookup(id: bigint): Lease | undefined {
    return this.#leases.get(id);
  }

  /** Whole seconds left, cut toward zero (so 0 or less once it is over); undefined for an unknown lease. */
  remainingSeconds(id: bigint, nowMs: number): number | undefined {
    const lease = this.#find(id);
    return lease === undefined ? undefined : Math.trunc((lease.expiryMs - nowMs) / 1000);
  }

  /** The attached keys as of the first step, sorted, as views of bytes that never change; empty for an unknown lease. */
  *keysOf(id: bigint): Steps<Uint8Array[]> {
    const lease = this.#leases.get(id);
    return lease === undefined || this.#keys === undefined ? [] : yield* this.#keys.listKeys(id, lease.items);
  }

  /** Unordered views. Keys may be attached and detached during the iteration: one that stays is visited at least once. */
  *attachedKeys(id: bigint): Iterable<Uint8Array> {
    const keys = this.#keys;
    const items = this.#leases.get(id)?.items;
    if (keys === undefined || items === undefined) return;
    for (let at = items.length - 1; at >= 0; at = Math.min(at, items.length) - 1) yield keys.keyOf(items[at]);
  }

  /** Ids of all leases, soonest expiry first. */
  *leaseIds(): Steps<bigint[]> {
    const ids: bigint[] = [];
    // Copied, because renewals continue during the sort.
    const expiries: number[] = [];
    const order: number[] = [];
    for (const lease of this.#leases.values()) {
      order.push(ids.push(lease.id) - 1);
      expiries.push(this.#find(lease.id)?.expiryMs ?? Infinity);
      if (this.#meter.spend()) yield;
    }
    yield* goSortInSteps(
      order,
      (a, b) => (expiries[a] === expiries[b] ? a < b : expiries[a] < expiries[b]),
      this.#meter,
    );
    const sorted: bigint[] = [];
    for (const index of order) {
      sorted.push(ids[index]);
      if (this.#meter.spend()) yield;
    }
    return sorted;
  }

  /** Leases over at `nowMs`, at most `limit`; each is offered again after a pause until revoked. */
  takeExpired(nowMs: number, limit: number): bigint[] {
    const expired: bigint[] = [];
    while (expired.length < limit) {
      const entry = this.#expiries.peek();
      if (entry === undefined || entry.dueMs > nowMs) break;
      expired.push(entry.leaseId);
      this.#expiries.schedule(entry, nowMs + this.#expiredRetryMs);
    }
    return expired;
  }

  /** Whether a lease that was taken as expired still is: not if it was granted again, or its primary changed since. */
  isExpired(id: bigint, nowMs: number): boolean {
    const lease = this.#find(id);
    return lease !== undefined && lease.expiryMs <= nowMs;
  }

  hasDueCheckpoint(nowMs: number): boolean {
    return (this.#checkpoints.peek()?.dueMs ?? Infinity) <= nowMs;
  }

  /** Checkpoints due at `nowMs`, at most `limit` (etcd: 1000 an entry), to be proposed. */
  takeCheckpoints(nowMs: number, limit: number): LeaseCheckpoint[] {
    const due: LeaseCheckpoint[] = [];
    for (let visited = 0; visited < limit; visited++) {
      const entry = this.#checkpoints.peek();
      if (entry === undefined || entry.dueMs > nowMs) break;
      this.#checkpoints.remove(entry);
      const lease = this.#leases.get(entry.leaseId)!;
      const remainingTtlSeconds = Math.ceil((lease.expiryMs - nowMs) / 1000);
      if (remainingTtlSeconds <= 0 || remainingTtlSeconds >= lease.ttlSeconds) continue;
      due.push({ id: lease.id, remainingTtlSeconds });
    }
    return due;
  }

  /** For the store: whether the lease is granted. */
  has(leaseId: bigint): boolean {
    return this.#leases.has(leaseId);
  }

  /** For the store, once after each reading of the leases: how to come back to keys. */
  bind(keys: AttachedKeys): void {
    assert(this.#keys === undefined, "lessor bound to two stores");
    this.#keys = keys;
  }

  /** For the store. */
  attach(leaseId: bigint, item: number): boolean {
    return this.#attachments.set(item, this.#leases.get(leaseId));
  }

  /** For the store. */
  detach(leaseId: bigint, item: number): boolean {
    if (!this.#leases.has(leaseId)) return false;
    this.#attachments.set(item, undefined);
    return true;
  }

  /** For the store: 0n when the key is attached to none. */
  leaseOf(item: number): bigint {
    return this.#attachments.leaseOf(item);
  }

  #refresh(lease: GrantedLease, extendMs: number, nowMs: number): void {
    lease.expiryMs = nowMs + extendMs + lease.effectiveTtlMs;
    this.#expiries.schedule(lease.expiry, lease.expiryMs);
  }

  #scheduleCheckpoint(lease: GrantedLease, nowMs: number): void {
    if (this.#checkpointIntervalMs === 0 || lease.effectiveTtlMs <= this.#checkpointIntervalMs) return;
    this.#checkpoints.schedule(lease.checkpoint, nowMs + this.#checkpointIntervalMs);
  }

  /** A lease with valid times. */
  #find(id: bigint): GrantedLease | undefined {
    const lease = this.#leases.get(id);
    if (lease !== undefined) this.#updateEpoch(lease);
    return lease;
  }

  #scheduleNext(): void {
    const next = this.#unscheduled!.next();
    if (next.done === true) this.#unscheduled = undefined;
    else this.#updateEpoch(next.value);
  }

  /** Applies the last promotion or demotion to one lease. */
  #updateEpoch(lease: GrantedLease): void {
    if (lease.epoch === this.#epoch) return;
    lease.epoch = this.#epoch;
    lease.expiry.place = lease.checkpoint.place = -1;
    lease.expiryMs = Infinity;
    if (!this.#isPrimary) return;
    this.#refresh(lease, this.#extendMs, this.#promotedMs);
    this.#scheduleCheckpoint(lease, this.#promotedMs);
  }
}
