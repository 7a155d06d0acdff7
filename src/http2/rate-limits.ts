/**
 * Rate limits for frames that cost the receiver more than the sender, as configured in `limits.ts`. Exceeding one
 * closes the connection with ENHANCE_YOUR_CALM.
 *
 * Libraries send such frames in proportion to their traffic, for example a WINDOW_UPDATE for each new stream. Requests and
 * responses therefore earn an allowance, and only the frames beyond it count.
 */
import { ConnectionError, ErrorCode } from "./error-code.ts";
import { type Http2Limits, RateMeter } from "./limits.ts";

/** Earned per stream opened, DATA frame with a payload received, and HEADERS or DATA frame sent. */
const allowancePerFrame = 16;
const allowanceMax = 100_000;

export class FrameRateLimits {
  readonly #resets: RateMeter;
  readonly #settings: RateMeter;
  readonly #pings: RateMeter;
  readonly #emptyData: RateMeter;
  readonly #idleFrames: RateMeter;
  readonly #usefulFrames: () => number;
  #usefulFramesSeen = 0;
  #allowance = 0;
  #freeResets = 0;

  /** @param usefulFrames - the number of frames so far that earn an allowance. */
  constructor(limits: Http2Limits, usefulFrames: () => number) {
    this.#usefulFrames = usefulFrames;
    this.#resets = new RateMeter(limits.resets);
    this.#settings = new RateMeter(limits.settings);
    this.#pings = new RateMeter(limits.pings);
    this.#emptyData = new RateMeter(limits.emptyData);
    this.#idleFrames = new RateMeter(limits.idleFrames);
  }

  /**
   * Counts an RST_STREAM. One per stream is free: a cancelled request costs no more than a completed one, because its work
   * is dropped with it and `input.ts` bounds the requests per event loop iteration.
   */
  resetReceived(nowMs: number, openedStreams: number): void {
    if (this.#freeResets < openedStreams) this.#freeResets++;
    else this.reset(nowMs, "too many RST_STREAM frames");
  }

  /** Counts a frame that causes an RST_STREAM to be sent. */
  reset(nowMs: number, message: string): void {
    count(this.#resets, nowMs, message);
  }

  /**
   * Counts one more reset for each further multiple of the limit in a header list's size. Otherwise a slow server could
   * not decode HPACK bombs fast enough for them to exceed the rate.
   */
  oversizedHeaders(nowMs: number, multiple: number): void {
    for (let counted = 2; counted <= multiple; counted++) this.reset(nowMs, "too many oversized header lists");
  }

  settings(nowMs: number): void {
    this.#spend(this.#settings, nowMs, "too many SETTINGS frames");
  }

  ping(nowMs: number): void {
    this.#spend(this.#pings, nowMs, "too many PING frames");
  }

  emptyData(nowMs: number): void {
    this.#spend(this.#emptyData, nowMs, "too many empty DATA frames");
  }

  idleFrame(nowMs: number, message: string): void {
    this.#spend(this.#idleFrames, nowMs, message);
  }

  #spend(meter: RateMeter, nowMs: number, message: string): void {
    const frames = this.#usefulFrames() - this.#usefulFramesSeen;
    this.#usefulFramesSeen += frames;
    this.#allowance = Math.min(this.#allowance + frames * allowancePerFrame, allowanceMax);
    if (this.#allowance > 0) this.#allowance--;
    else count(meter, nowMs, message);
  }
}

/** @throws {ConnectionError} */
function count(meter: RateMeter, nowMs: number, message: string): void {
  if (!meter.allow(nowMs)) throw new ConnectionError(ErrorCode.enhanceYourCalm, message);
}
