/**
 * Leases. Applied log entries grant and revoke them identically on all members. Only the primary (the leader) tracks
 * expiry, and it proposes the revocations.
 *
 * The lessor has no clock: every time is an argument, in milliseconds of one monotonic clock. The server calls
 * {@link Lessor.takeExpired} and {@link Lessor.takeCheckpoints} from its 500 ms tick and proposes the results.
 *
 * A lease refers to its keys by the store's item numbers (see LeaseBook in src/mvcc). Expiry times are not persisted:
 * after a restart or a leader change, a lease gets its full TTL again, or the remaining TTL of its last checkpoint.
 * Source: etcd server/lease/{lessor,lease,lease_queue}.go.
 */
import { assert } from "../base/assert.ts";
import { goSortInSteps } from "../base/go-sort.ts";
import type { HashSeed } from "../base/key-hash.ts";
import { PagedNumbers } from "../base/paged-numbers.ts";
import { runToCompletion, type Steps, WorkMeter } from "../base/steps.ts";
import { exponentialBounds, Histogram } from "../base/histogram.ts";
import { EtcdError } from "../wire/errors.ts";
import type { BackendReader } from "../storage/backend/bucket.ts";
import { noLease } from "./attachments.ts";
import { DueHeap } from "./due-heap.ts";
import { deleteLeaseRow, readLeaseRows, writeLeaseRow, type LeaseBackend } from "./lease-rows.ts";
import { LeaseTable } from "./lease-table.ts";

/** etcd's MaxLeaseTTL. */
const ttlSecondsMax = 9_000_000_000;
/** Number of leases that a promotion schedules synchronously; {@link Lessor.scheduleRemaining} handles the rest. */
const scheduledImmediatelyMax = 512;
const defaultExpiredRetryMs = 3000;

export interface LessorOptions {
  /** Shorter grants are raised to this: ceil(1.5 × election timeout). */
  readonly minTtlSeconds: number;
  /** Whether checkpoints are written to the lease's row (cluster version ≥ 3.6, or configured). May change later. */
  readonly persistCheckpoints: boolean;
  /** Interval between checkpoints of a lease (etcd: 300,000). The default, 0, disables checkpoints. */
  readonly checkpointIntervalMs?: number;
  /** Delay before {@link Lessor.takeExpired} returns an unrevoked lease again. Default 3000. */
  readonly expiredRetryMs?: number;
  readonly meter?: WorkMeter;
  /** Random in production, so that clients cannot choose IDs that collide. */
  readonly hashSeed?: HashSeed;
}

/** A copy of a lease's state. */
export interface Lease {
  readonly id: bigint;
  /** The granted TTL. */
  readonly ttlSeconds: number;
  /** Set by the last checkpoint; 0 if there is none. */
  readonly remainingTtlSeconds: number;
  readonly keyCount: number;
}

export interface LeaseCheckpoint {
  readonly id: bigint;
  readonly remainingTtlSeconds: number;
}

/** The store operations that the lessor uses. Mirrors LeasedKeys in src/mvcc/lease-book.ts. */
interface AttachedKeys {
  keyOf(item: number): Uint8Array;
  listKeys(leaseId: bigint, items: Uint32Array): Steps<Uint8Array[]>;
  deleteKeys(items: Uint32Array): Steps<void>;
}

/** The leases of a database that is not in use yet. Keys are attached with the same method as on a lessor. */
export type PreparedLeases = LeaseTable;

export class Lessor {
  readonly #backend: LeaseBackend;
  readonly #minTtlSeconds: number;
  readonly #checkpointIntervalMs: number;
  readonly #expiredRetryMs: number;
  readonly #hashSeed: HashSeed;
  #leases: LeaseTable;
  #expiries = new DueHeap();
  #checkpoints = new DueHeap();
  #keys: AttachedKeys | undefined = undefined;
  #isPrimary = false;
  readonly #meter: WorkMeter;
  /** Changes at each promotion and demotion, which therefore need not visit the leases. */
  #epoch = 0;
  #promotedMs = 0;
  #extendMs = 0;
  /** The slots that the last promotion has yet to schedule. */
  #unscheduled: Iterator<number, unknown> | undefined;

  /** For metrics: monotonic counters, and a histogram of granted TTLs. */
  readonly counters = { granted: 0, revoked: 0, renewed: 0, ttlSeconds: new Histogram(exponentialBounds(1, 2, 24)) };
  persistCheckpoints: boolean;
  /** Called after a lease is revoked. The server sets it, for renewals that wait for a revocation. */
  onRevoked: ((id: bigint) => void) | undefined = undefined;

  private constructor(backend: LeaseBackend, options: LessorOptions) {
    this.#backend = backend;
    this.#meter = options.meter ?? new WorkMeter();
    this.#hashSeed = options.hashSeed ?? { low: 0, high: 0 };
    this.#leases = new LeaseTable(this.#hashSeed);
    this.#minTtlSeconds = options.minTtlSeconds;
    this.#checkpointIntervalMs = options.checkpointIntervalMs ?? 0;
    this.#expiredRetryMs = options.expiredRetryMs ?? defaultExpiredRetryMs;
    this.persistCheckpoints = options.persistCheckpoints;
  }

  /** Reads the leases of the backend; keys are attached when the store opens. */
  static *load(backend: LeaseBackend, options: LessorOptions): Steps<Lessor> {
    const lessor = new Lessor(backend, options);
    lessor.#leases = yield* lessor.prepare(backend);
    return lessor;
  }

  /** Runs {@link load} synchronously. */
  static open(backend: LeaseBackend, options: LessorOptions): Lessor {
    return runToCompletion(Lessor.load(backend, options));
  }

  /** Reads the leases from a snapshot's database, which is not in use yet; see {@link adopt}. */
  *prepare(reader: BackendReader): Steps<PreparedLeases> {
    const leases = new LeaseTable(this.#hashSeed);
    yield* readLeaseRows(reader, this.#meter, (row) => {
      leases.set({ ...row, ttlSeconds: Math.max(row.ttlSeconds, this.#minTtlSeconds) }, 0);
    });
    return leases;
  }

  /** Switches to the prepared leases after the database has been replaced. The store must then call {@link bind} again. */
  adopt(leases: PreparedLeases): void {
    this.demote();
    this.#leases = leases;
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
    if (this.has(id)) throw new EtcdError("leaseExists");
    const lease = { id, ttlSeconds: Math.max(ttlSeconds, this.#minTtlSeconds), remainingTtlSeconds: 0, keyCount: 0 };
    const slot = this.#leases.set(lease, this.#epoch);
    writeLeaseRow(this.#backend, lease);
    this.counters.granted++;
    this.counters.ttlSeconds.observe(lease.ttlSeconds);
    if (this.#isPrimary) {
      this.#refresh(slot, 0, nowMs);
      this.#scheduleCheckpoint(slot, nowMs);
    }
    return lease;
  }

  /**
   * Applies a revocation. Deletes the attached keys in one write transaction, in key order so that all members assign
   * the same sub-revisions, and then the lease's row.
   *
   * @throws {EtcdError} `leaseNotFound`.
   */
  *revoke(id: bigint): Steps<void> {
    const leases = this.#leases;
    const slot = leases.find(id);
    if (slot === noLease) throw new EtcdError("leaseNotFound");
    assert(this.#keys !== undefined, "lessor without a store");
    yield* this.#keys.deleteKeys(leases.attachments.itemsOf(slot));
    deleteLeaseRow(this.#backend, id);
    leases.remove(slot);
    this.#expiries.remove(slot);
    this.#checkpoints.remove(slot);
    this.counters.revoked++;
    this.onRevoked?.(id);
  }

  /** Applies a checkpoint. The remaining TTL takes effect at the next promotion. Unknown IDs are ignored. */
  checkpoint(id: bigint, remainingTtlSeconds: number, nowMs: number): void {
    const slot = this.#find(id);
    if (slot === noLease) return;
    this.#leases.remainingTtlSeconds.set(slot, remainingTtlSeconds);
    if (this.persistCheckpoints) writeLeaseRow(this.#backend, this.#leaseAt(slot, id));
    if (this.#isPrimary) this.#scheduleCheckpoint(slot, nowMs);
  }

  /** Makes this member the primary: every lease's TTL restarts, extended by `extendMs` (the election timeout). */
  promote(extendMs: number, nowMs: number): void {
    this.demote();
    this.#isPrimary = true;
    this.#promotedMs = nowMs;
    this.#extendMs = extendMs;
    this.#unscheduled = this.#leases.slots();
    for (let count = 0; count < scheduledImmediatelyMax && this.hasUnscheduled; count++) this.#scheduleNext();
  }

  /** Whether {@link takeExpired} and {@link takeCheckpoints} may miss leases. Expiry times are correct regardless. */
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
   * Renews a lease. The caller must check {@link isPrimary}. If checkpoints are enabled and `remainingTtlSeconds` is
   * set, the caller first proposes a checkpoint of 0, as etcd does.
   *
   * @returns "expired" if the lease has expired but is not revoked yet: wait for {@link onRevoked} or for demotion.
   * @throws {EtcdError} `leaseNotFound`.
   */
  renew(id: bigint, nowMs: number): Lease | "expired" {
    assert(this.#isPrimary, "renewal on a member that is not primary");
    const slot = this.#find(id);
    if (slot === noLease) throw new EtcdError("leaseNotFound");
    if (this.#leases.expiryMs.get(slot) <= nowMs) return "expired";
    this.#refresh(slot, 0, nowMs);
    this.counters.renewed++;
    return this.#leaseAt(slot, id);
  }

  lookup(id: bigint): Lease | undefined {
    const slot = this.#leases.find(id);
    return slot === noLease ? undefined : this.#leaseAt(slot, id);
  }

  /** Remaining whole seconds, truncated toward zero (0 or less once expired); undefined for an unknown lease. */
  remainingSeconds(id: bigint, nowMs: number): number | undefined {
    const slot = this.#find(id);
    return slot === noLease ? undefined : Math.trunc((this.#leases.expiryMs.get(slot) - nowMs) / 1000);
  }

  /** The attached keys as of the first step, sorted, as views of immutable bytes; empty for an unknown lease. */
  *keysOf(id: bigint): Steps<Uint8Array[]> {
    const slot = this.#leases.find(id);
    if (slot === noLease || this.#keys === undefined) return [];
    return yield* this.#keys.listKeys(id, this.#leases.attachments.itemsOf(slot));
  }

  /**
   * Yields views of the keys, unordered. Keys may be attached and detached during the iteration; a key that stays
   * attached is visited at least once.
   */
  *attachedKeys(id: bigint): Iterable<Uint8Array> {
    const keys = this.#keys;
    const { attachments } = this.#leases;
    const slot = this.#leases.find(id);
    if (keys === undefined || slot === noLease) return;
    const items = attachments.arrayOf(slot);
    // The items in a copy may be detached, and then freed, before the iteration reaches them.
    if (items === undefined) return yield* Array.from(attachments.itemsOf(slot), (item) => keys.keyOf(item));
    for (let at = items.length - 1; at >= 0; at = Math.min(at, items.length) - 1) yield keys.keyOf(items.get(at));
  }

  /** The IDs of all leases, earliest expiry first. */
  *leaseIds(): Steps<bigint[]> {
    const leases = this.#leases;
    const ids: bigint[] = [];
    // Copied, because renewals continue during the sort.
    const expiries = new PagedNumbers(Float64Array);
    const order: number[] = [];
    for (const slot of leases.slots()) {
      if (leases.isUsed(slot)) {
        // A snapshot may have replaced the table since the first step.
        if (leases === this.#leases) this.#updateEpoch(slot);
        expiries.set(ids.length, leases.expiryMs.get(slot));
        order.push(ids.push(leases.idOf(slot)) - 1);
      }
      if (this.#meter.spend()) yield;
    }
    yield* goSortInSteps(order, (a, b) => (expiries.get(a) - expiries.get(b) || a - b) < 0, this.#meter);
    const sorted: bigint[] = [];
    for (const index of order) {
      sorted.push(ids[index]);
      if (this.#meter.spend()) yield;
    }
    return sorted;
  }

  /**
   * Up to `limit` leases that have expired at `nowMs`. Each is returned again after `expiredRetryMs` until it is
   * revoked.
   */
  takeExpired(nowMs: number, limit: number): bigint[] {
    const expired: bigint[] = [];
    while (expired.length < limit && this.#expiries.firstDueMs <= nowMs) {
      const slot = this.#expiries.first;
      expired.push(this.#leases.idOf(slot));
      this.#expiries.schedule(slot, nowMs + this.#expiredRetryMs);
    }
    return expired;
  }

  /** Rechecks a lease from {@link takeExpired}. False if it has since been granted again or the primary has changed. */
  isExpired(id: bigint, nowMs: number): boolean {
    const slot = this.#find(id);
    return slot !== noLease && this.#leases.expiryMs.get(slot) <= nowMs;
  }

  hasDueCheckpoint(nowMs: number): boolean {
    return this.#checkpoints.firstDueMs <= nowMs;
  }

  /** Up to `limit` checkpoints that are due at `nowMs`, for the caller to propose (etcd: 1000 per entry). */
  takeCheckpoints(nowMs: number, limit: number): LeaseCheckpoint[] {
    const due: LeaseCheckpoint[] = [];
    const leases = this.#leases;
    for (let visited = 0; visited < limit && this.hasDueCheckpoint(nowMs); visited++) {
      const slot = this.#checkpoints.first;
      this.#checkpoints.remove(slot);
      const remainingTtlSeconds = Math.ceil((leases.expiryMs.get(slot) - nowMs) / 1000);
      if (remainingTtlSeconds <= 0 || remainingTtlSeconds >= leases.ttlSeconds.get(slot)) continue;
      due.push({ id: leases.idOf(slot), remainingTtlSeconds });
    }
    return due;
  }

  /** Whether the lease exists. */
  has(leaseId: bigint): boolean {
    return this.#leases.find(leaseId) !== noLease;
  }

  /** Gives the lessor access to the keys. The store calls it once after each load of the leases. */
  bind(keys: AttachedKeys): void {
    assert(this.#keys === undefined, "lessor bound to two stores");
    this.#keys = keys;
  }

  /** Attaches a key to a lease. Called by the store. */
  attach(leaseId: bigint, item: number): boolean {
    return this.#leases.attach(leaseId, item);
  }

  /** Detaches a key from its lease. Called by the store. @returns false if the lease does not exist. */
  detach(leaseId: bigint, item: number): boolean {
    if (!this.has(leaseId)) return false;
    this.#leases.attachments.set(item, noLease);
    return true;
  }

  /** The key's lease, or 0n if it has none. */
  leaseOf(item: number): bigint {
    return this.#leases.idOf(this.#leases.attachments.ownerOf(item));
  }

  #leaseAt(slot: number, id: bigint): Lease {
    const { ttlSeconds, remainingTtlSeconds, attachments } = this.#leases;
    return {
      id,
      ttlSeconds: ttlSeconds.get(slot),
      remainingTtlSeconds: remainingTtlSeconds.get(slot),
      keyCount: attachments.countOf(slot),
    };
  }

  #effectiveTtlMs(slot: number): number {
    const remainingTtlSeconds = this.#leases.remainingTtlSeconds.get(slot);
    return (remainingTtlSeconds > 0 ? remainingTtlSeconds : this.#leases.ttlSeconds.get(slot)) * 1000;
  }

  #refresh(slot: number, extendMs: number, nowMs: number): void {
    const expiryMs = nowMs + extendMs + this.#effectiveTtlMs(slot);
    this.#leases.expiryMs.set(slot, expiryMs);
    this.#expiries.schedule(slot, expiryMs);
  }

  #scheduleCheckpoint(slot: number, nowMs: number): void {
    if (this.#checkpointIntervalMs === 0 || this.#effectiveTtlMs(slot) <= this.#checkpointIntervalMs) return;
    this.#checkpoints.schedule(slot, nowMs + this.#checkpointIntervalMs);
  }

  /** The slot of a lease, with its expiry time brought up to date, or {@link noLease}. */
  #find(id: bigint): number {
    const slot = this.#leases.find(id);
    if (slot !== noLease) this.#updateEpoch(slot);
    return slot;
  }

  #scheduleNext(): void {
    const next = this.#unscheduled!.next();
    if (next.done === true) this.#unscheduled = undefined;
    else if (this.#leases.isUsed(next.value)) this.#updateEpoch(next.value);
  }

  /** Applies the last promotion or demotion to one lease. */
  #updateEpoch(slot: number): void {
    const { epoch, expiryMs } = this.#leases;
    if (epoch.get(slot) === this.#epoch) return;
    epoch.set(slot, this.#epoch);
    expiryMs.set(slot, Infinity);
    if (!this.#isPrimary) return;
    this.#refresh(slot, this.#extendMs, this.#promotedMs);
    this.#scheduleCheckpoint(slot, this.#promotedMs);
  }
}
