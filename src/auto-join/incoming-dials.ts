/**
 * The members that dial a waiting process in search of its predecessor. A dial proves that a cluster exists, and that the
 * dialing member has no connection to any other process with the ID that it asks for.
 */
import type { Exchange } from "../http1/server-connection.ts";
import { peerIdentityOf, tryParseId } from "../peer/peer-headers.ts";
import type { Clock } from "../platform/clock.ts";
import { sleep } from "../platform/sleep.ts";

/** A disconnected member dials several times a second. */
const validMs = 5_000;
const dialsMax = 32;
const pollMs = 50;

export interface IncomingDial {
  readonly from: bigint;
  readonly to: bigint;
  readonly peerUrls: readonly string[];
  readonly atMs: number;
}

export class IncomingDials {
  readonly #clock: Clock;
  #dials: IncomingDial[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Ignores requests that do not open a Raft stream. */
  note(exchange: Exchange): void {
    const { from, peerUrls } = peerIdentityOf(exchange);
    const to = tryParseId(exchange.field("x-raft-to"));
    if (from === undefined || to === undefined) return;
    const others = this.recent().filter((dial) => dial.from !== from || dial.to !== to);
    this.#dials = [...others, { from, to, peerUrls, atMs: this.#clock.monotonic() }].slice(-dialsMax);
  }

  /** @returns whether any member dials for `memberId` within the timeout. */
  async waitFor(memberId: bigint, timeoutMs: number): Promise<boolean> {
    const endMs = this.#clock.monotonic() + timeoutMs;
    while (!this.recent().some(({ to }) => to === memberId)) {
      if (this.#clock.monotonic() >= endMs) return false;
      await sleep(this.#clock, pollMs);
    }
    return true;
  }

  recent(): IncomingDial[] {
    return this.#dials.filter(({ atMs }) => this.#clock.monotonic() - atMs < validMs);
  }
}
