/**
 * Makes a server's periodic checks share their wake-ups, which are most of an idle process's CPU time. A ticker whose
 * period is a multiple of 100 ms fires on multiples of 100 ms of the monotonic clock, so its first tick is up to that late.
 * As with Go's tickers, a late tick does not delay the next, and missed ticks are dropped.
 */
import type { Clock, Timer } from "./clock.ts";

export const slotMs = 100;

interface Ticker {
  readonly callback: () => void;
  readonly periodSlots: number;
  slot: number;
}

export class CoalescingClock implements Clock {
  readonly #clock: Clock;
  readonly #slots = new Map<number, { readonly tickers: Set<Ticker>; readonly timer: Timer }>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  now(): number {
    return this.#clock.now();
  }

  monotonic(): number {
    return this.#clock.monotonic();
  }

  setTimer(callback: () => void, delayMs: number): Timer {
    return this.#clock.setTimer(callback, delayMs);
  }

  nextIteration(callback: () => void): void {
    this.#clock.nextIteration(callback);
  }

  setTicker(callback: () => void, periodMs: number): Timer {
    if (periodMs <= 0 || periodMs % slotMs !== 0) return this.#clock.setTicker(callback, periodMs);
    const periodSlots = periodMs / slotMs;
    const ticker = { callback, periodSlots, slot: Math.ceil(this.monotonic() / slotMs) + periodSlots };
    this.#add(ticker);
    return { cancel: () => this.#remove(ticker) };
  }

  #add(ticker: Ticker): void {
    const { slot } = ticker;
    const existing = this.#slots.get(slot);
    if (existing !== undefined) return void existing.tickers.add(ticker);
    const tickers = new Set([ticker]);
    const delayMs = Math.max(Math.ceil(slot * slotMs - this.monotonic()), 0);
    this.#slots.set(slot, { tickers, timer: this.#clock.setTimer(() => this.#fire(slot, tickers), delayMs) });
  }

  #remove(ticker: Ticker): void {
    const entry = this.#slots.get(ticker.slot);
    if (entry?.tickers.delete(ticker) !== true || entry.tickers.size > 0) return;
    entry.timer.cancel();
    this.#slots.delete(ticker.slot);
  }

  #fire(slot: number, tickers: Set<Ticker>): void {
    // Node.js may fire a timer a millisecond early.
    const missedSlots = Math.max(Math.floor(this.monotonic() / slotMs) - slot, 0);
    // A callback may cancel a ticker of this slot, which removes it from the set.
    for (const ticker of tickers) {
      ticker.slot = slot + (Math.floor(missedSlots / ticker.periodSlots) + 1) * ticker.periodSlots;
      this.#add(ticker);
      ticker.callback();
    }
    this.#slots.delete(slot);
  }
}
