/**
 * The memory that a server holds for its clients, and the eviction of those that do not release it. Streams, connections
 * and gateway requests are all {@link Holder}s. See docs/internals/isolation.md.
 *
 *     0 ──────────── 1/2 ──────────── 3/4 ───────────────── 7/8 ───────────────────── the limit and its slack
 *                     short backlogs   stalled holders       only small responses;     any stream is evicted
 *                     only             are evicted           after 3 s, any holder     immediately
 *
 * Responses start to wait at the level at which eviction starts, so a client never waits while nothing is evicted.
 */
import type { Steps } from "../base/steps.ts";
import type { Address } from "../platform/address.ts";
import type { Clock, Timer } from "../platform/clock.ts";
import type { TlsIdentity } from "../platform/network.ts";
import { type Share, type Slicer, slicerOf } from "../platform/slicer.ts";
import { EvictionQueue } from "./eviction-queue.ts";

/** The resource that the holder withheld from other clients: memory, database pages, or a stream slot. */
export const evictionReasons = ["memory", "database", "streams"] as const;
export type EvictionReason = (typeof evictionReasons)[number];

export interface Holder {
  readonly remote: Address;
  readonly tls: TlsIdentity | undefined;
  /** The method or URL path. Undefined for a connection, which is evicted only after streams. */
  readonly path: string | undefined;
  /** Identifies the HTTP/2 connection of a stream. */
  readonly session?: object | undefined;
  /** The identity that is charged for producing and sending its response. Without one, that work never waits for a turn. */
  share?: Share | undefined;
  /** The memory that {@link ClientBudget.update} charges. */
  readonly heldBytes: number;
  /** The size of the chunks that it has charged with {@link ClientBudget.retain}. */
  readonly queuedBytes: number;
  /** @returns the bytes that the client has read or sent since the last call; Infinity if it is waiting for the server. */
  takeProgress(): number;
  /** For how long {@link takeProgress} can report nothing although the client reads steadily. Default 0. */
  readonly progressDelayMs?: number;
  /** Releases its memory and ends with an error that clients retry. */
  terminate(): void;
}

export type EvictionListener = (holder: Holder, reason: EvictionReason, heldBytes: number, stalledMs: number) => void;

interface Account {
  chargedBytes: number;
  /** Held and queued, at the last charge. */
  sizeBytes: number;
  /** The sum of `sizeBytes` over the streams of its session, whose accounts share this object. */
  readonly total: { bytes: number };
  /** Since `idleChecks` was last reset. */
  progressBytes: number;
  /** Counted instead of time, so that a pause of this process is not attributed to clients. */
  idleChecks: number;
}

const checkPeriodMs = 100;
/** A holder is stalled after this long with less than {@link progressBytesMin}. */
export const stallMs = 1000;
const progressBytesMin = 64 * 1024;

// Shares of the limit.
const backpressureShare = 1 / 2;
const evictedToShare = 5 / 8;
export const pressureShare = 3 / 4;
const fullShare = 7 / 8;
/** Evicting the last stalled holders would not help anyone. */
const harmlessShare = 1 / 16;
const fullChecksMax = 30;
/** Lets a short burst pass a small limit. */
const slackBytesMax = 16 * 1024 * 1024;
/** The work of ending one stream. */
export const evictionUnits = 8;

/** A response up to this size never waits for memory, and a holder of no more is evicted last. */
const reserveBytes = 16 * 1024;
/** A stream with a larger backlog gets no further response; the second limit applies above {@link backpressureShare}. */
const backlogBytesMax = 1024 * 1024;
const backpressureBacklogBytesMax = 64 * 1024;
/** A chunk of at least this size is charged once, however many queues contain it. */
export const sharedChunkBytesMin = 4096;
/** The heap size of an empty chunk. */
const chunkBytesMin = 128;

export class ClientBudget {
  readonly limitBytes: number;
  bytes = 0;
  readonly evictions: Record<EvictionReason, number> = { memory: 0, database: 0, streams: 0 };
  onEvicted: EvictionListener | undefined;
  readonly #clock: Clock;
  readonly #slicer: Slicer;
  readonly #ceilingBytes: number;
  readonly #accounts = new Map<Holder, Account>();
  readonly #sessionTotals = new WeakMap<object, Account["total"]>();
  readonly #references = new Map<Uint8Array, number>();
  /** The part of `bytes` in socket buffers. Each connection has its own limit, so the ceiling excludes it. */
  #connectionBytes = 0;
  /** See {@link exempt}. */
  #exempt: { readonly holder: Holder; readonly bytes: number } | undefined;
  #fullChecks = 0;
  #ticker: Timer | undefined;
  #isChecking = false;
  #isEnforcing = false;
  /** Built when the ceiling is exceeded. Each check discards it. */
  #victims: EvictionQueue<Holder> | undefined;

  constructor(clock: Clock, limitBytes: number) {
    this.#clock = clock;
    this.#slicer = slicerOf(clock);
    this.limitBytes = limitBytes;
    this.#ceilingBytes = limitBytes + Math.min(limitBytes / 2, slackBytesMax);
  }

  /**
   * Whether a response that can also be produced later should be queued now.
   *
   * @param backlogBytes - already waiting in its stream.
   * @param isBulk - the stream has recently had a backlog. It leaves some memory to the streams that have not.
   */
  admits(bytes: number, backlogBytes: number, isBulk: boolean): boolean {
    if (backlogBytes > backpressureBacklogBytesMax)
      return backlogBytes < backlogBytesMax && !this.#exceeds(backpressureShare);
    return isReserved(backlogBytes + bytes) || !this.#exceeds(isBulk ? pressureShare : fullShare);
  }

  /** Charges a queued chunk until {@link release}. Its holder must then be passed to {@link update}. */
  retain(chunk: Uint8Array): void {
    if (chunk.length >= sharedChunkBytesMin) {
      const references = this.#references.get(chunk) ?? 0;
      this.#references.set(chunk, references + 1);
      if (references > 0) return;
    }
    this.bytes += Math.max(chunk.length, chunkBytesMin);
  }

  release(chunk: Uint8Array): void {
    if (chunk.length >= sharedChunkBytesMin) {
      const references = this.#references.get(chunk)!;
      if (references > 1) return void this.#references.set(chunk, references - 1);
      this.#references.delete(chunk);
    }
    this.bytes -= Math.max(chunk.length, chunkBytesMin);
  }

  /**
   * Excludes a queued response of more than half the limit from all levels, until its stream ends or stalls. Its memory is
   * already allocated, and it could otherwise never be delivered. Only one response is exempt at a time.
   */
  exempt(holder: Holder, bytes: number): void {
    if (bytes > this.limitBytes * backpressureShare) this.#exempt ??= { holder, bytes };
  }

  /**
   * Call when a holder has grown; a decrease is also noticed without a call. Unless the holder is a connection, any
   * stream, this one included, may be terminated before this returns.
   */
  update(holder: Holder): void {
    let account = this.#accounts.get(holder);
    if (account === undefined) {
      if (sizeOf(holder) === 0) return;
      this.#accounts.set(holder, (account = this.#newAccount(holder)));
      this.#ticker ??= this.#clock.setTicker(() => this.#startCheck(), checkPeriodMs);
    }
    this.#charge(holder, account, holder.heldBytes);
    this.#victims?.update(holder);
    if (holder.path !== undefined && this.#exceedsCeiling) this.#enforceCeiling(holder);
  }

  /** The holder has ended. */
  remove(holder: Holder): void {
    if (this.#exempt?.holder === holder) this.#exempt = undefined;
    const account = this.#accounts.get(holder);
    if (account === undefined) return;
    this.#charge(holder, account, 0, 0);
    this.#accounts.delete(holder);
  }

  /** For how long the holder is known to have held memory without enough progress. */
  stalledMs(holder: Holder): number {
    return Math.max(0, this.#idleMs(holder) - (holder.progressDelayMs ?? 0));
  }

  /** For how long too little progress has been seen. Other clients wait for memory, so its eviction allows for no delay. */
  #idleMs(holder: Holder): number {
    return (this.#accounts.get(holder)?.idleChecks ?? 0) * checkPeriodMs;
  }

  evict(holder: Holder, reason: EvictionReason): void {
    this.evictions[reason]++;
    this.onEvicted?.(holder, reason, sizeOf(holder), this.#idleMs(holder));
    holder.terminate();
    this.remove(holder);
  }

  get #countedBytes(): number {
    return this.bytes - (this.#exempt?.bytes ?? 0);
  }

  #exceeds(share: number): boolean {
    return this.#countedBytes > this.limitBytes * share;
  }

  get #exceedsCeiling(): boolean {
    return this.#countedBytes - this.#connectionBytes > this.#ceilingBytes;
  }

  #newAccount({ session }: Holder): Account {
    const total = (session && this.#sessionTotals.get(session)) ?? { bytes: 0 };
    if (session !== undefined) this.#sessionTotals.set(session, total);
    return { chargedBytes: 0, sizeBytes: 0, total, progressBytes: 0, idleChecks: 0 };
  }

  #charge(holder: Holder, account: Account, bytes: number, sizeBytes = bytes + holder.queuedBytes): void {
    account.total.bytes += sizeBytes - account.sizeBytes;
    account.sizeBytes = sizeBytes;
    const change = bytes - account.chargedBytes;
    account.chargedBytes = bytes;
    this.bytes += change;
    if (holder.path === undefined) this.#connectionBytes += change;
  }

  #startCheck(): void {
    this.#victims = undefined;
    if (this.#accounts.size === 0) {
      this.#ticker?.cancel();
      this.#ticker = undefined;
    }
    if (this.#isChecking) return;
    this.#isChecking = true;
    this.#slicer.start("client eviction", this.#check(), () => (this.#isChecking = false));
  }

  *#check(): Steps<void> {
    const stalled: Holder[] = [];
    let stalledBytes = 0;
    for (const holder of Array.from(this.#accounts.keys())) {
      this.#sample(holder);
      if (this.#idleMs(holder) >= stallMs) {
        if (this.#exempt?.holder === holder) this.#exempt = undefined;
        stalled.push(holder);
        stalledBytes += sizeOf(holder);
      }
      if (this.#slicer.meter.spend(1 / 2)) yield;
    }
    if (this.#exceeds(pressureShare)) {
      yield* this.#evictWhile(stalled, (next) => {
        const helps = stalledBytes > this.limitBytes * harmlessShare;
        stalledBytes -= sizeOf(next);
        return helps && this.#exceeds(evictedToShare);
      });
    }
    this.#fullChecks = this.#exceeds(fullShare) ? this.#fullChecks + 1 : 0;
    if (this.#fullChecks < fullChecksMax) return;
    yield* this.#evictWhile(this.#accounts.keys(), () => this.#exceeds(pressureShare));
  }

  #sample(holder: Holder): void {
    const account = this.#accounts.get(holder);
    if (account === undefined) return;
    this.#charge(holder, account, holder.heldBytes);
    if (sizeOf(holder) === 0) this.#accounts.delete(holder);
    account.progressBytes += holder.takeProgress();
    if (account.progressBytes < progressBytesMin) account.idleChecks++;
    else account.progressBytes = account.idleChecks = 0;
  }

  *#evictWhile(holders: Iterable<Holder>, isNeeded: (next: Holder) => boolean): Steps<void> {
    const queue = this.#ranked(holders);
    for (let holder = queue.take(); holder !== undefined && isNeeded(holder); holder = queue.take()) {
      this.evict(holder, "memory");
      if (this.#slicer.meter.spend(evictionUnits)) yield;
    }
  }

  /** Evicts no more than the growth that caused the call, so it needs no slices. */
  #enforceCeiling(grown: Holder): void {
    if (this.#isEnforcing) return;
    this.#isEnforcing = true;
    // Evicting others could not make it fit.
    if (sizeOf(grown) > this.#ceilingBytes && grown !== this.#exempt?.holder) this.evict(grown, "memory");
    if (this.#victims === undefined) {
      for (const [holder, account] of this.#accounts) this.#charge(holder, account, holder.heldBytes);
      this.#victims = this.#ranked(this.#accounts.keys());
    }
    while (this.#exceedsCeiling) {
      const holder = this.#victims.take();
      if (holder === undefined) break;
      if (holder.path !== undefined) this.evict(holder, "memory");
    }
    this.#isEnforcing = false;
  }

  /** Takes linear time. */
  #ranked(holders: Iterable<Holder>): EvictionQueue<Holder> {
    return new EvictionQueue(holders, (holder) => this.#rankOf(holder));
  }

  /**
   * The order of eviction: stalled holders first; within them and within the rest, streams, connections, then small holders;
   * then by weight, the largest and the newest, so that under overload the older responses complete.
   *
   * Until a stream stalls, its weight is that of its whole connection, so that a burst evicts its own streams. Each idle
   * check doubles the weight. A single one is weak evidence, because the holder may have started just before it.
   */
  #rankOf(holder: Holder): number | undefined {
    const account = this.#accounts.get(holder);
    if (account === undefined || holder === this.#exempt?.holder) return undefined;
    const bytes = sizeOf(holder);
    const checksUntilStalled = Math.max(0, stallMs - this.#idleMs(holder)) / checkPeriodMs;
    const group = (checksUntilStalled > 0 ? 3 : 0) + (isReserved(bytes) ? 2 : Number(holder.path === undefined));
    const weight = checksUntilStalled > 0 ? Math.min(account.total.bytes, 2 ** 31) : bytes;
    return (group * 64 + checksUntilStalled + Math.clz32(weight)) * 33 + Math.clz32(bytes);
  }
}

/** Whether this much memory is available to every stream at any time. */
export function isReserved(bytes: number): boolean {
  return bytes <= reserveBytes;
}

function sizeOf(holder: Holder): number {
  return holder.heldBytes + holder.queuedBytes;
}
