/**
 * The memory that a server holds for its clients. Streams, connections and gateway requests are all {@link Holder}s.
 * Requests and responses wait until they can reserve their memory, and stalled holders are evicted to make room for them.
 * docs/decisions/0019-client-budget.md has the guarantees.
 */
import { assert, verify } from "../base/assert.ts";
import type { Steps } from "../base/steps.ts";
import type { Clock, Timer } from "../platform/clock.ts";
import { type Slicer, slicerOf } from "../platform/slicer.ts";
import { EvictionQueue } from "./eviction-queue.ts";
import {
  baseBytesOf,
  checkPeriodMs,
  guaranteedBytesOf,
  type Holder,
  holderUnits,
  isSmall,
  levels,
  progressBytesMin,
  smallBytesMax,
  stallMs,
} from "./holder.ts";
import type { Direction } from "./memory-queue.ts";
import { Reservations } from "./reservations.ts";

/** The resource that the holder withheld from other clients: memory, database pages, or a stream slot. */
export const evictionReasons = ["memory", "database", "streams"] as const;
export type EvictionReason = (typeof evictionReasons)[number];

export type EvictionListener = (holder: Holder, reason: EvictionReason, heldBytes: number, stalledMs: number) => void;

interface Account {
  chargedBytes: number;
  /** The least that it is charged while it has nothing queued. */
  reservedBytes: number;
  /** Held and queued, at the last charge. */
  sizeBytes: number;
  /** The sum of `sizeBytes` over the streams of its session, whose accounts share this object. */
  readonly total: { bytes: number };
  /** Since `idleChecks` was last reset. */
  progressBytes: number;
  /** Counted instead of time, so that a pause of this process is not attributed to clients. */
  idleChecks: number;
}

/** An evicted watcher resumes, but a call fails, and healthy clients also pause on a saturated link or machine. */
const callStallMs = 10_000;
/** The slack is the room between the limit and the ceiling, which lets a short burst pass a small limit. */
const slackShareMax = 1 / 2;
const slackBytesMax = 16 * 1024 * 1024;
/** The largest share of the limit that one holder can reserve. */
const reservedShareMax = 1 / 2;

/** Part of the fixed cost of a stream. */
const unreservedBytesMax = 1024;
/** A stream with a larger backlog gets no further response; the second limit applies above half of the budget. */
const backlogBytesMax = 1024 * 1024;
const backpressureBacklogBytesMax = 64 * 1024;
/** A chunk of at least this size is charged once, however many queues contain it. */
export const sharedChunkBytesMin = 4096;
/** The heap size of an empty chunk. */
const emptyChunkBytes = 128;

export class ClientBudget {
  readonly limitBytes: number;
  /** @see baseBytesOf */
  readonly baseBytes: number;
  bytes = 0;
  readonly evictions: Record<EvictionReason, number> = { memory: 0, database: 0, streams: 0 };
  onEvicted: EvictionListener | undefined;
  readonly #clock: Clock;
  readonly #slicer: Slicer;
  readonly #ceilingBytes: number;
  /** The least that a chunk is charged. It grows with the budget, so that the number of chunks does not. */
  readonly #chunkBytesMin: number;
  readonly #reservations: Reservations;
  readonly #accounts = new Map<Holder, Account>();
  readonly #sessionTotals = new WeakMap<object, Account["total"]>();
  readonly #references = new Map<Uint8Array, number>();
  /** The part of `bytes` in socket buffers. Each connection has its own limit, so the ceiling excludes it. */
  #connectionBytes = 0;
  /** See {@link exempt}. */
  #exempt: { readonly holder: Holder; readonly bytes: number } | undefined;
  #ticker: Timer | undefined;
  #isChecking = false;
  #isEnforcing = false;
  /** Built when the ceiling is exceeded. Each check discards it. */
  #victims: EvictionQueue<Holder> | undefined;

  constructor(clock: Clock, limitBytes: number) {
    this.#clock = clock;
    this.#slicer = slicerOf(clock);
    this.limitBytes = limitBytes;
    this.baseBytes = baseBytesOf(limitBytes);
    this.#chunkBytesMin = Math.floor((emptyChunkBytes * limitBytes) / this.baseBytes);
    this.#ceilingBytes = limitBytes + Math.min(limitBytes * slackShareMax, slackBytesMax);
    this.#reservations = new Reservations(this.#slicer, {
      limitBytes,
      ceilingBytes: this.#ceilingBytes,
      refuse: (holder) => this.evict(holder, "memory", () => holder.refuse?.()),
      usedBytes: () => this.#countedBytes,
      charge: (holder, bytes) => {
        this.#accountOf(holder).reservedBytes = bytes;
        this.update(holder);
      },
    });
  }

  /** The number of requests and responses that wait for memory. */
  get waitingCount(): number {
    return this.#reservations.waitingCount;
  }

  /** Little of the budget is in use. */
  get isAmple(): boolean {
    return !this.#exceeds(levels.step);
  }

  /**
   * Reserves memory before it is spent, until the holder ends or {@link unreserve}. A holder has one reservation, which a
   * further call replaces; within its direction and size class, that needs no wait.
   *
   * @returns false if the holder must wait. `onGranted` is then called when the memory is reserved, unless the holder ends first.
   */
  reserve(holder: Holder, direction: Direction, bytes: number, onGranted: () => void): boolean {
    if (bytes <= unreservedBytesMax || (isSmall(bytes) && this.isAmple)) return true;
    this.#accountOf(holder);
    // An estimate must not get its holder evicted. What it really holds is charged in full.
    const reservedBytes = Math.min(bytes, Math.floor(this.limitBytes * reservedShareMax));
    return this.#reservations.reserve(holder, direction, reservedBytes, onGranted);
  }

  unreserve(holder: Holder): void {
    const account = this.#accounts.get(holder);
    if (account === undefined) return;
    account.reservedBytes = 0;
    this.#reservations.release(holder);
    this.#charge(holder, account);
  }

  /**
   * Whether a watch response should be queued now. It needs no reservation, because it is in memory already.
   *
   * @param backlogBytes - already waiting in its stream.
   * @param isBulk - the stream has recently had a backlog. It leaves some memory to the streams that have not.
   */
  admits(bytes: number, backlogBytes: number, isBulk: boolean): boolean {
    if (backlogBytes > backpressureBacklogBytesMax)
      return backlogBytes < backlogBytesMax && !this.#exceeds(levels.half);
    return isSmall(backlogBytes + bytes) || !this.#exceeds(isBulk ? levels.full : levels.critical);
  }

  /** Charges a queued chunk until {@link release}. Its holder must then be passed to {@link update}. */
  retain(chunk: Uint8Array): void {
    if (chunk.length >= sharedChunkBytesMin) {
      const references = this.#references.get(chunk) ?? 0;
      this.#references.set(chunk, references + 1);
      if (references > 0) return;
    }
    this.bytes += Math.max(chunk.length, this.#chunkBytesMin);
  }

  release(chunk: Uint8Array): void {
    if (chunk.length >= sharedChunkBytesMin) {
      const references = this.#references.get(chunk)!;
      if (references > 1) return void this.#references.set(chunk, references - 1);
      this.#references.delete(chunk);
    }
    this.bytes -= Math.max(chunk.length, this.#chunkBytesMin);
    this.#reservations.wake();
  }

  /**
   * Excludes a queued response of more than half the limit from all levels, until its stream ends or stalls. Its memory is
   * already allocated, and it could otherwise never be delivered. Only one response is exempt at a time.
   */
  exempt(holder: Holder, bytes: number): void {
    if (bytes > this.limitBytes * levels.half) this.#exempt ??= { holder, bytes };
  }

  /**
   * Call when a holder has grown; a decrease is also noticed without a call. Unless the holder is a connection, any
   * stream, this one included, may be terminated before this returns.
   */
  update(holder: Holder): void {
    if (!this.#accounts.has(holder) && holder.heldBytes + holder.queuedBytes === 0) return;
    this.#charge(holder, this.#accountOf(holder));
    this.#victims?.update(holder);
    if (holder.kind === "stream" && this.#exceedsCeiling) this.#enforceCeiling(holder);
  }

  /** The holder has ended. */
  remove(holder: Holder): void {
    if (this.#exempt?.holder === holder) this.#exempt = undefined;
    const account = this.#accounts.get(holder);
    if (account === undefined) return;
    this.#reservations.release(holder);
    this.#charge(holder, account, 0, 0);
    this.#accounts.delete(holder);
  }

  /** For how long the holder is known to have held memory without enough progress. */
  stalledMs(holder: Holder): number {
    return Math.max(0, this.#idleMs(holder) - (holder.progressDelayMs ?? 0));
  }

  /**
   * The time since the holder last made enough progress. Unlike {@link stalledMs}, it makes no allowance for progress that is
   * reported late: it decides evictions for memory, for which other clients are waiting.
   */
  #idleMs(holder: Holder): number {
    return (this.#accounts.get(holder)?.idleChecks ?? 0) * checkPeriodMs;
  }

  evict(holder: Holder, reason: EvictionReason, end = (): void => holder.terminate()): void {
    this.evictions[reason]++;
    this.onEvicted?.(holder, reason, this.#sizeOf(holder), this.#idleMs(holder));
    end();
    this.remove(holder);
  }

  get #countedBytes(): number {
    return this.bytes - (this.#exempt?.bytes ?? 0);
  }

  #exceeds(share: number): boolean {
    return this.#countedBytes >= this.limitBytes * share;
  }

  get #exceedsCeiling(): boolean {
    return this.#countedBytes - this.#connectionBytes > this.#ceilingBytes;
  }

  #accountOf(holder: Holder): Account {
    let account = this.#accounts.get(holder);
    if (account !== undefined) return account;
    const { session } = holder;
    const total = (session && this.#sessionTotals.get(session)) ?? { bytes: 0 };
    if (session !== undefined) this.#sessionTotals.set(session, total);
    account = { chargedBytes: 0, reservedBytes: 0, sizeBytes: 0, total, progressBytes: 0, idleChecks: 0 };
    this.#accounts.set(holder, account);
    this.#ticker ??= this.#clock.setTicker(() => this.#startCheck(), checkPeriodMs);
    return account;
  }

  #sizeOf(holder: Holder): number {
    return chargeOf(holder, this.#accounts.get(holder)) + holder.queuedBytes;
  }

  #charge(
    holder: Holder,
    account: Account,
    bytes = chargeOf(holder, account),
    sizeBytes = bytes + holder.queuedBytes,
  ): void {
    account.total.bytes += sizeBytes - account.sizeBytes;
    account.sizeBytes = sizeBytes;
    const change = bytes - account.chargedBytes;
    account.chargedBytes = bytes;
    this.bytes += change;
    if (holder.kind === "connection") this.#connectionBytes += change;
    if (change < 0) this.#reservations.wake();
  }

  #startCheck(): void {
    this.#victims = undefined;
    if (this.#accounts.size === 0) {
      this.#ticker?.cancel();
      this.#ticker = undefined;
      verify(() => this.#assertIdle());
    }
    if (this.#isChecking) return;
    this.#isChecking = true;
    this.#slicer.start("client eviction", this.#check(), () => (this.#isChecking = false));
  }

  #assertIdle(): void {
    const isEmpty = this.bytes === 0 && this.#connectionBytes === 0 && this.#references.size === 0;
    assert(isEmpty, "a client budget without holders holds zero bytes");
    this.#reservations.assertIdle();
  }

  *#check(): Steps<void> {
    const stalled: Holder[] = [];
    for (const holder of Array.from(this.#accounts.keys())) {
      this.#sample(holder);
      if (this.#idleMs(holder) >= stallMs) {
        if (this.#exempt?.holder === holder) this.#exempt = undefined;
        stalled.push(holder);
      }
      if (this.#slicer.meter.spend(1 / 2)) yield;
    }
    const isNeeded = this.#exceeds(this.waitingCount > 0 ? levels.shared : levels.full);
    if (isNeeded) yield* this.#evictStalled(stalled);
    yield* this.#reservations.endCheck();
  }

  #sample(holder: Holder): void {
    const account = this.#accounts.get(holder);
    if (account === undefined) return;
    this.#charge(holder, account);
    if (account.sizeBytes === 0 && !this.#reservations.has(holder)) this.#accounts.delete(holder);
    account.progressBytes += this.#reservations.sample(holder, holder.takeProgress());
    if (account.progressBytes < progressBytesMin) account.idleChecks++;
    else account.progressBytes = account.idleChecks = 0;
  }

  *#evictStalled(stalled: readonly Holder[]): Steps<void> {
    let stalledBytes = stalled.reduce((sum, holder) => sum + this.#sizeOf(holder), 0);
    const harmlessBytes = this.waitingCount > 0 ? guaranteedBytesOf(this.limitBytes) : this.limitBytes * levels.step;
    const isCritical = this.#exceeds(levels.critical + this.#reservations.forcedBytes / this.limitBytes);
    const queue = this.#ranked(stalled.filter((holder) => this.#mayEvict(holder, isCritical)));
    for (let holder = queue.take(); holder !== undefined && this.#exceeds(levels.shared); holder = queue.take()) {
      if (stalledBytes < harmlessBytes) return;
      if (!this.#mayEvict(holder, isCritical && this.#exceeds(levels.full))) continue;
      stalledBytes -= this.#sizeOf(holder);
      this.evict(holder, "memory");
      if (this.#slicer.meter.spend(holderUnits)) yield;
    }
  }

  #mayEvict(stalled: Holder, isCritical: boolean): boolean {
    const canResume = stalled.isUnary !== true && stalled.kind === "stream" && !this.#reservations.has(stalled);
    if (this.#idleMs(stalled) >= callStallMs) return true;
    // Evicting a lease renewal that is queued behind other streams would free nothing.
    if (canResume) return this.#sizeOf(stalled) > unreservedBytesMax;
    // A waiting request holds the smallest window and its headers.
    return isCritical && !this.#reservations.isGranted(stalled) && this.#sizeOf(stalled) > 2 * smallBytesMax;
  }

  /** Evicts no more than the growth that caused the call, so it needs no slices. */
  #enforceCeiling(grown: Holder): void {
    if (this.#isEnforcing) return;
    this.#isEnforcing = true;
    // Evicting others could not make it fit.
    if (this.#sizeOf(grown) > this.#ceilingBytes && grown !== this.#exempt?.holder) this.evict(grown, "memory");
    if (this.#victims === undefined) {
      for (const [holder, account] of this.#accounts) this.#charge(holder, account);
      this.#victims = this.#ranked(this.#accounts.keys());
    }
    while (this.#exceedsCeiling) {
      const holder = this.#victims.take();
      if (holder === undefined) break;
      if (holder.kind === "stream") this.evict(holder, "memory");
    }
    this.#isEnforcing = false;
  }

  /** Takes linear time. */
  #ranked(holders: Iterable<Holder>): EvictionQueue<Holder> {
    return new EvictionQueue(holders, (holder) => this.#rankOf(holder));
  }

  /**
   * The order of eviction: stalled holders and forced grants first; within them and within the rest, streams, connections, then small holders;
   * then by weight, the largest and the newest, so that under overload the older responses complete.
   *
   * Until a stream stalls, its weight is that of its whole connection, so that a burst evicts its own streams.
   */
  #rankOf(holder: Holder): number | undefined {
    const account = this.#accounts.get(holder);
    if (account === undefined || holder === this.#exempt?.holder) return undefined;
    const bytes = this.#sizeOf(holder);
    const isActive = this.#idleMs(holder) < stallMs && !this.#reservations.isForced(holder);
    const group = isSmall(bytes) ? 2 : Number(holder.kind === "connection");
    const weight = isActive ? Math.min(account.total.bytes, 2 ** 31) : bytes;
    // One byte for each key: `clz32` is at most 32, and falls as its argument grows.
    return (Number(isActive) << 24) | (group << 16) | (Math.clz32(weight) << 8) | Math.clz32(bytes);
  }
}

function chargeOf({ heldBytes, queuedBytes }: Holder, account: Account | undefined): number {
  return queuedBytes > 0 ? heldBytes : Math.max(heldBytes, account?.reservedBytes ?? 0);
}
