/**
 * Rate limits for frames that cost the receiver more than the sender, as configured in `limits.ts`. Exceeding one
 * closes the connection with ENHANCE_YOUR_CALM.
 */
import { ConnectionError, ErrorCode } from "./error-code.ts";
import { type Http2Limits, RateMeter } from "./limits.ts";

/** WINDOW_UPDATE frames allowed per DATA frame sent: for the stream and the connection, each possibly in parts. */
const windowUpdatesPerFrame = 16;
/** Maximum accumulated allowance. */
const windowUpdateAllowanceMax = 100_000;

export class FrameRateLimits {
  readonly #resets: RateMeter;
  readonly #settings: RateMeter;
  readonly #pings: RateMeter;
  readonly #emptyData: RateMeter;
  readonly #idleFrames: RateMeter;
  /** The remaining WINDOW_UPDATE allowance, and the number of sent frames already credited to it. */
  #windowUpdateAllowance = 0;
  #framesSentSeen = 0;
  #freeResets = 0;

  constructor(limits: Http2Limits) {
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
    count(this.#settings, nowMs, "too many SETTINGS frames");
  }

  ping(nowMs: number): void {
    count(this.#pings, nowMs, "too many PING frames");
  }

  emptyData(nowMs: number): void {
    count(this.#emptyData, nowMs, "too many empty DATA frames");
  }

  /** A frame without effect. */
  idleFrame(nowMs: number, message: string): void {
    count(this.#idleFrames, nowMs, message);
  }

  /** Counts a WINDOW_UPDATE. Only those beyond the allowance for sent frames count against the rate limit. */
  windowUpdate(nowMs: number, framesSent: number): void {
    if (framesSent !== this.#framesSentSeen) {
      const allowance = (framesSent - this.#framesSentSeen) * windowUpdatesPerFrame;
      this.#windowUpdateAllowance = Math.min(this.#windowUpdateAllowance + allowance, windowUpdateAllowanceMax);
      this.#framesSentSeen = framesSent;
    }
    if (this.#windowUpdateAllowance > 0) this.#windowUpdateAllowance--;
    else count(this.#idleFrames, nowMs, "too many WINDOW_UPDATE frames");
  }
}

/** @throws {ConnectionError} */
function count(meter: RateMeter, nowMs: number, message: string): void {
  if (!meter.allow(nowMs)) throw new ConnectionError(ErrorCode.enhanceYourCalm, message);
}
