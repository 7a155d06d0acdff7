/** Sends a request and buffers its whole response. */
import { joinBytes } from "../base/bytes.ts";
import type { Platform } from "../platform/platform.ts";
import { reusedResponseTimeoutMs } from "./limits.ts";
import { type Dial, HttpDialer, type HttpRequest } from "./client.ts";
import { HttpSyntaxError, type ResponseHead } from "./head.ts";

export interface HttpResponse {
  readonly head: ResponseHead;
  /** Owned. */
  readonly body: Uint8Array;
}

export interface FetchLimits {
  /** Undefined means no timeout. */
  readonly timeoutMs: number | undefined;
  readonly bodyBytesMax: number;
}

/**
 * A GET that fails on a reused connection before any response is repeated on a new one. Other methods are not
 * idempotent: they fail as on a broken network, and the caller decides whether to retry.
 *
 * @throws a NetworkError, or an {@link HttpSyntaxError} for a malformed or oversized response.
 */
export function fetchWhole(dialer: HttpDialer, request: HttpRequest, limits: FetchLimits): Promise<HttpResponse> {
  return new Promise((resolve, reject) => {
    const parts: Uint8Array[] = [];
    let size = 0;
    let head: ResponseHead | undefined;
    const exchange = dialer.send(request, {
      head(received) {
        head = received;
      },
      data(view) {
        size += view.length;
        if (size > limits.bodyBytesMax) {
          exchange.fail(new HttpSyntaxError(`response body exceeds ${limits.bodyBytesMax} bytes limit`));
          return;
        }
        parts.push(new Uint8Array(view));
      },
      ended() {
        if (head === undefined) reject(new HttpSyntaxError("no response"));
        else resolve({ head, body: joinBytes(parts, size) });
      },
      failed(error) {
        const isRepeatable = exchange.isReused && request.method === "GET" && head === undefined && !dialer.isClosed;
        if (isRepeatable) resolve(fetchWhole(dialer, { ...request, isFrequent: false }, limits));
        else reject(error);
      },
    });
    const timeoutMs = exchange.isReused
      ? Math.min(limits.timeoutMs ?? Infinity, reusedResponseTimeoutMs)
      : limits.timeoutMs;
    if (timeoutMs !== undefined) exchange.expireIn(timeoutMs, "context deadline exceeded");
  });
}

export interface SingleGet extends Pick<HttpRequest, "base" | "host" | "path"> {
  readonly dial: Dial;
  readonly timeoutMs: number;
}

/** Enough for a member's metrics. */
const singleGetBytesMax = 64 << 20;

/** A GET on a connection of its own, for callers without a dialer. */
export function getOnce(platform: Platform, { dial, timeoutMs, ...target }: SingleGet): Promise<HttpResponse> {
  const dialer = new HttpDialer({ platform, dialTimeoutMs: timeoutMs, dial });
  return fetchWhole(dialer, { method: "GET", ...target, fields: [] }, { timeoutMs, bodyBytesMax: singleGetBytesMax });
}
