/**
 * Limits the number of accepted connections, or of TLS handshakes. Files and sockets share the process's descriptor limit, so
 * without a reserve, idle clients could prevent the member from opening its next WAL segment.
 *
 * At the limit, a new connection replaces an inactive connection of the host that has the most. If there is none, the new
 * connection is closed, so that a client library tries its next endpoint.
 *
 * @see etcd server/embed/etcd.go, `reservedInternalFDNum` and `LimitListener`. Go's listener leaves the client in the
 *   kernel's queue.
 */
import { assert } from "../base/assert.ts";
import type { Clock } from "./clock.ts";

/** Reaching the limit is reported again once usage has fallen below this fraction of it. */
const rearmShare = 0.9;
/** A connection that was active more recently is evicted only for a host with fewer connections. */
const inactiveMsMin = 500;
/** The older half of a host's connections probably predates its leak, so their inactivity counts this much less. */
const establishedWeight = 1 / 100;
/**
 * Rate limit for evictions that do not even out the hosts' shares. An evicted client reconnects immediately and would
 * evict the next one endlessly, whereas a rejected client backs off.
 */
const evictionBurst = 64;
const evictionsPerSecond = 20;

/** One connection's share of a {@link ConnectionLimiter}. */
export class ConnectionSlot {
  /** Closes the connection. Each new owner of the socket replaces it. */
  close: () => void;
  /** Set for connections whose number has another bound, and that receive nothing while they work. */
  isExempt = false;
  /** Whether a request, such as a watch, is in progress. The socket's owner replaces this if it tracks requests. */
  hasRequests: () => boolean = () => false;
  activeMs: number;
  /** Returns the slot. Further calls have no effect. */
  readonly release: () => void;
  readonly #clock: Clock;

  constructor(clock: Clock, close: () => void, release: () => void) {
    this.#clock = clock;
    this.activeMs = clock.monotonic();
    this.close = close;
    this.release = release;
  }

  /** Records that the client has sent or received bytes. */
  touch(): void {
    this.activeMs = this.#clock.monotonic();
  }
}

export class ConnectionLimiter {
  #max: number;
  readonly #clock: Clock;
  readonly #onFull: () => void;
  /** The slots of each host, oldest first. No set is empty. */
  readonly #hosts = new Map<string, Set<ConnectionSlot>>();
  /** Invariant: 0 <= taken <= max. */
  #taken = 0;
  #isReported = false;
  #evictionsLeft = evictionBurst;
  #refilledMs = 0;

  /** @param onFull - called when a connection first arrives at the limit, and again only after usage has fallen. */
  constructor(max: number, clock: Clock, onFull: () => void) {
    assert(max > 0, "the connection limit is positive");
    this.#max = max;
    this.#clock = clock;
    this.#onFull = onFull;
  }

  raiseTo(max: number): void {
    this.#max = Math.max(this.#max, max);
  }

  /**
   * @param close - closes the connection if it is evicted later.
   * @returns undefined if the caller must close the connection.
   */
  take(host: string, close: () => void): ConnectionSlot | undefined {
    if (this.#taken === this.#max && !this.#evictFor(host)) return undefined;
    const slots = this.#hosts.get(host) ?? new Set();
    const slot: ConnectionSlot = new ConnectionSlot(this.#clock, close, () => {
      if (!slots.delete(slot)) return;
      if (slots.size === 0) this.#hosts.delete(host);
      if (--this.#taken < (this.#max - 1) * rearmShare) this.#isReported = false;
    });
    this.#hosts.set(host, slots.add(slot));
    this.#taken++;
    return slot;
  }

  #evictFor(host: string): boolean {
    if (!this.#isReported) this.#onFull();
    this.#isReported = true;
    const nowMs = this.#clock.monotonic();
    const own = this.#hosts.get(host) ?? new Set<ConnectionSlot>();
    let largest = own;
    for (const slots of this.#hosts.values()) if (slots.size > largest.size) largest = slots;
    let victim = largest.size > own.size + 1 ? leastActive([largest], nowMs, 0) : undefined;
    if (victim === undefined && this.#mayEvict(nowMs)) {
      // The shares are even, or the new connection comes from the largest host.
      const hosts = [...this.#hosts.values()].filter(({ size }) => size >= own.size);
      victim = leastActive(hosts, nowMs, inactiveMsMin);
      if (victim !== undefined) this.#evictionsLeft--;
    }
    victim?.release();
    victim?.close();
    return victim !== undefined;
  }

  #mayEvict(nowMs: number): boolean {
    const refill = ((nowMs - this.#refilledMs) * evictionsPerSecond) / 1000;
    this.#evictionsLeft = Math.min(evictionBurst, this.#evictionsLeft + refill);
    this.#refilledMs = nowMs;
    return this.#evictionsLeft >= 1;
  }
}

interface Victim {
  readonly slot: ConnectionSlot;
  /** Weighted; see {@link establishedWeight}. */
  readonly inactiveMs: number;
  /** Inactive and without requests, so its client loses nothing. */
  readonly isIdle: boolean;
}

/** Idle first, then longest inactive. */
function isBetterVictim(candidate: Victim, best: Victim): boolean {
  if (candidate.isIdle !== best.isIdle) return candidate.isIdle;
  return candidate.inactiveMs >= best.inactiveMs;
}

/** The best victim among the slots whose weighted inactivity is at least `minMs`. */
function leastActive(
  hosts: readonly ReadonlySet<ConnectionSlot>[],
  nowMs: number,
  minMs: number,
): ConnectionSlot | undefined {
  let best: Victim | undefined;
  for (const slots of hosts) {
    let established = slots.size >> 1;
    for (const slot of slots) {
      const inactiveMs = (nowMs - slot.activeMs) * (established-- > 0 ? establishedWeight : 1);
      if (slot.isExempt || inactiveMs < minMs) continue;
      const candidate = { slot, inactiveMs, isIdle: inactiveMs >= inactiveMsMin && !slot.hasRequests() };
      if (best === undefined || isBetterVictim(candidate, best)) best = candidate;
    }
  }
  return best?.slot;
}
