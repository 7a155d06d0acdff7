/**
 * The limits of an HTTP/2 session. A peer that exceeds one is disconnected with ENHANCE_YOUR_CALM, or gets the error
 * code that RFC 9113 prescribes. No input can consume unbounded memory or CPU time.
 */

/** Token bucket parameters: capacity `burst`, refilled at `perSecond`. */
export interface Rate {
  readonly burst: number;
  readonly perSecond: number;
}

export interface Http2Limits {
  /** SETTINGS_MAX_CONCURRENT_STREAMS. Further streams get REFUSED_STREAM. */
  readonly maxConcurrentStreams: number;
  /** SETTINGS_MAX_HEADER_LIST_SIZE. A larger decoded list resets the stream with FRAME_SIZE_ERROR, as in grpc-go. */
  readonly maxHeaderListSize: number;
  /**
   * Size of an encoded header block across all its frames. Bounds the memory for CONTINUATION frames and the time of
   * one decode.
   */
  readonly maxHeaderBlockBytes: number;
  /** CONTINUATION frames per header block. Tiny frames cost more than their size suggests. */
  readonly maxContinuations: number;
  /** SETTINGS_INITIAL_WINDOW_SIZE. It holds a whole request, unless a server reduces it: see request-windows.ts. */
  readonly streamWindow: number;
  /** The connection's receive window. As in grpc-go, it is replenished as data arrives, without waiting for handlers. */
  readonly connectionWindow: number;
  /** Resets that the peer provokes with stream errors, and its RST_STREAM frames beyond one per stream. */
  readonly resets: Rate;
  /** This and the following rates count only the frames beyond the allowance in `rate-limits.ts`. */
  readonly settings: Rate;
  /** PING frames. gRPC applies its stricter keepalive policy in addition. */
  readonly pings: Rate;
  /** Empty DATA frames without END_STREAM. */
  readonly emptyData: Rate;
  /** PRIORITY, WINDOW_UPDATE, GOAWAY and unknown frames. */
  readonly idleFrames: Rate;
  /** A client closes a connection with more queued bytes than this. A server has a `ClientBudget` instead. */
  readonly maxQueuedBytes: number;
  /** Bytes not subject to flow control (headers, acknowledgements) that wait for the socket; above it the connection is closed. */
  readonly maxUnsentBytes: number;
  /** Time allowed for the client's connection preface, including its SETTINGS frame. */
  readonly prefaceTimeoutMs: number;
}

const KiB = 1024;
const MiB = 1024 * KiB;

export const defaultLimits: Http2Limits = {
  maxConcurrentStreams: 0xffff_ffff,
  maxHeaderListSize: 256 * KiB,
  maxHeaderBlockBytes: 256 * KiB,
  maxContinuations: 64,
  streamWindow: 4 * MiB,
  connectionWindow: 16 * MiB,
  resets: { burst: 5000, perSecond: 1000 },
  settings: { burst: 100, perSecond: 20 },
  // grpc-go measures bandwidth with a ping per round trip, on loopback thousands a second.
  pings: { burst: 20_000, perSecond: 10_000 },
  emptyData: { burst: 1000, perSecond: 100 },
  idleFrames: { burst: 5000, perSecond: 1000 },
  maxQueuedBytes: 1024 * MiB,
  maxUnsentBytes: 16 * MiB,
  prefaceTimeoutMs: 20_000,
};

/** Counts events against a {@link Rate} (a token bucket). Time is passed in. */
export class RateMeter {
  readonly #rate: Rate;
  #tokens: number;
  #refilledMs = 0;

  constructor(rate: Rate) {
    this.#rate = rate;
    this.#tokens = rate.burst;
  }

  /** Counts one event. Returns false if it exceeds the rate. @param nowMs - monotonic. */
  allow(nowMs: number): boolean {
    if (this.#tokens < 1) {
      const refill = ((nowMs - this.#refilledMs) * this.#rate.perSecond) / 1000;
      this.#tokens = Math.min(this.#rate.burst, this.#tokens + refill);
      this.#refilledMs = nowMs;
    } else if (this.#tokens === this.#rate.burst) {
      this.#refilledMs = nowMs;
    }
    if (this.#tokens < 1) return false;
    this.#tokens--;
    return true;
  }
}

/** Maximum queued bytes that one stream sends before the next stream is served. */
export const sliceBytes = 64 * 1024;
