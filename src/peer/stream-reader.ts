/**
 * The receiving half of a stream: this member dials the peer, which sends its messages in an endless response body. A
 * stream that ends is redialed, at most ten times a second, with the peer's next URL after a failure.
 *
 *     GET /raft/stream/message/<own id>  ─►  200, chunked: messages, and a link heartbeat at least every 5/3 s
 *
 * Source: etcd rafthttp/stream.go, `streamReader`.
 */
import type { Url } from "../base/url.ts";
import { formatId } from "../membership/member.ts";
import type { Timer } from "../platform/clock.ts";
import type { Logger } from "../platform/logger.ts";
import { NetworkError } from "../platform/network.ts";
import { RaftDecodeError } from "../wire/raft/reader.ts";
import type { Message } from "../wire/raft/types.ts";
import { RateLimitedLogger } from "./rate-limited-logger.ts";
import type { HttpDialer, HttpExchange } from "../http1/client.ts";
import type { ResponseHead } from "../http1/head.ts";
import {
  announcedVersion,
  clusterIdMismatchText,
  hasStreams,
  incompatibleVersionText,
  peerHeaders,
} from "./peer-headers.ts";
import { DripDetector } from "../http1/drip-detector.ts";
import { connectionTimeoutMs } from "../http1/limits.ts";
import { redialMs, streamResponseTimeoutMs, livenessCheckPeriodMs } from "./limits.ts";
import type { PeerCounters } from "./metrics.ts";
import type { PeerStatus } from "./peer-status.ts";
import { removedError } from "./post.ts";
import { isLinkHeartbeat, SizeLimitError, type StreamDecoder } from "./stream-codec.ts";
import type { LocalMember, PeerHandlers } from "./types.ts";
import type { UrlPicker } from "./url-picker.ts";

/** Maximum bytes read from an error response. */
const errorBodyBytesMax = 1024;

export interface StreamReaderParts {
  readonly local: LocalMember;
  readonly peerId: bigint;
  /** etcd's name in logs: `stream Message`, `stream MsgApp v2`. */
  readonly name: string;
  /** `/raft/stream/message`, `/raft/stream/msgapp`. */
  readonly endpoint: string;
  readonly makeDecoder: () => StreamDecoder;
  readonly dialer: HttpDialer;
  readonly log: Logger;
  readonly picker: UrlPicker;
  readonly status: PeerStatus;
  readonly counters: PeerCounters;
  readonly receive: (message: Message) => void;
  readonly handlers: Pick<PeerHandlers, "removedFromCluster">;
  readonly opened: (head: ResponseHead) => void;
  readonly ended: () => void;
}

export class StreamReader {
  /** Why the last dial failed; undefined if it succeeded. */
  dialError: string | undefined;
  readonly #parts: StreamReaderParts;
  readonly #logLimiter: RateLimitedLogger;
  readonly #livenessTicker: Timer;
  readonly #drip = new DripDetector();
  #exchange: HttpExchange | undefined;
  #decoder: StreamDecoder | undefined;
  #redial: Timer | undefined;
  #dialedMs = 0;
  #isStopped = false;

  constructor(parts: StreamReaderParts) {
    this.#parts = parts;
    this.#logLimiter = new RateLimitedLogger(parts.dialer.clock);
    this.#livenessTicker = parts.dialer.clock.setTicker(this.#checkLiveness, livenessCheckPeriodMs);
    parts.log.info("started stream reader with remote peer", this.#fields());
    this.#dial();
  }

  get isEstablished(): boolean {
    return this.#decoder !== undefined;
  }

  stop(): void {
    this.#isStopped = true;
    this.#livenessTicker.cancel();
    this.#redial?.cancel();
    this.#exchange?.cancel();
    this.#exchange = undefined;
    this.#decoder = undefined;
    this.#parts.log.info("stopped stream reader with remote peer", this.#fields());
  }

  #dial(): void {
    const { local, peerId, dialer, endpoint, picker } = this.#parts;
    const url = picker.pick();
    this.#dialedMs = dialer.clock.monotonic();
    this.#drip.reset(this.#dialedMs);
    let errorHead: ResponseHead | undefined;
    let errorBody = "";
    this.#exchange = dialer.send(
      {
        method: "GET",
        base: url,
        path: `${endpoint}/${formatId(local.memberId)}`,
        fields: [...peerHeaders(local), ["X-Raft-To", formatId(peerId)]],
      },
      {
        head: (head) => {
          if (head.status === 200 && this.#supportsStreams(head)) this.#establish(head);
          else errorHead = head;
        },
        data: (view) => {
          if (errorHead === undefined) this.#receive(view);
          else if (errorBody.length < errorBodyBytesMax) errorBody += Buffer.from(view).toString("utf8");
          // An older server may respond with a stream that never ends.
          if (errorHead?.status === 200) this.#exchange?.fail(new NetworkError("EPROTO", "unsupported stream type"));
        },
        ended: () => {
          if (errorHead !== undefined) this.#rejected(url, errorHead, errorBody);
          else this.#lost(undefined);
        },
        failed: (error) => {
          if (this.#decoder !== undefined) return this.#lost(error);
          picker.unreachable(url);
          this.#dialFailed(error.message);
        },
      },
    );
  }

  #supportsStreams(head: ResponseHead): boolean {
    const version = announcedVersion(head.fields.get("x-server-version"));
    return version !== undefined && hasStreams(version, this.#parts.local);
  }

  #establish(head: ResponseHead): void {
    this.#decoder = this.#parts.makeDecoder();
    this.dialError = undefined;
    this.#logLimiter.clear();
    this.#parts.opened(head);
    this.#parts.status.activate();
    this.#parts.log.info("established TCP streaming connection with remote peer", this.#fields());
  }

  #receive(view: Uint8Array): void {
    const { counters } = this.#parts;
    counters.receivedBytes += view.length;
    this.#drip.received(view.length, this.#receivedMs);
    try {
      this.#decoder?.push(view, this.#deliver);
    } catch (error) {
      if (!(error instanceof RaftDecodeError || error instanceof SizeLimitError)) throw error;
      this.#exchange?.fail(error);
    }
  }

  readonly #deliver = (message: Message): void => {
    this.#drip.reset(this.#receivedMs);
    if (this.#isStopped || isLinkHeartbeat(message)) return;
    this.#parts.receive(message);
  };

  get #receivedMs(): number {
    return this.#exchange?.lastReceivedMs ?? 0;
  }

  /** An established stream has ended. `error` is undefined if the peer closed it cleanly. */
  #lost(error: Error | undefined): void {
    const reason = error?.message ?? "EOF";
    this.#decoder = undefined;
    this.#parts.log.warn("lost TCP streaming connection with remote peer", { ...this.#fields(), error: reason });
    const isClosed = error === undefined || (error instanceof NetworkError && error.code === "ECONNRESET");
    if (!isClosed) this.#parts.status.deactivate("read", this.#parts.name, reason);
    this.#parts.ended();
    this.#dialAgain();
  }

  #rejected(url: Url, head: ResponseHead, text: string): void {
    const { local, peerId, picker } = this.#parts;
    picker.unreachable(url);
    if (head.status === 410) {
      this.#parts.handlers.removedFromCluster(peerId);
      return this.#dialFailed(removedError().message);
    }
    if (head.status === 404) {
      return this.#dialFailed(`peer ${formatId(peerId)} failed to find local node ${formatId(local.memberId)}`);
    }
    if (head.status !== 412) return this.#dialFailed(`unhandled http status ${head.status}`);
    this.#dialFailed(this.#preconditionFailed(head, text.replace(/\n$/, "")));
  }

  #preconditionFailed(head: ResponseHead, text: string): string {
    const { local, peerId, log } = this.#parts;
    const ids = { "remote-peer-id": formatId(peerId), "local-member-id": formatId(local.memberId), error: text };
    if (text === incompatibleVersionText) {
      if (this.#logLimiter.shouldLog(text)) {
        log.warn("request sent was ignored by remote peer due to server version incompatibility", ids);
      }
      return text;
    }
    if (text !== clusterIdMismatchText) return `unhandled error ${JSON.stringify(text)} when precondition failed`;
    if (this.#logLimiter.shouldLog(text)) {
      log.warn("request sent was ignored by remote peer due to cluster ID mismatch", {
        ...ids,
        "remote-peer-cluster-id": head.fields.get("x-etcd-cluster-id") ?? "",
        "local-member-cluster-id": formatId(local.clusterId),
      });
    }
    return text;
  }

  #dialFailed(reason: string): void {
    this.dialError = `failed to dial ${formatId(this.#parts.peerId)}: ${reason}`;
    this.#parts.status.deactivate("dial", this.#parts.name, reason);
    this.#dialAgain();
  }

  #dialAgain(): void {
    this.#exchange = undefined;
    if (this.#isStopped) return;
    const { clock } = this.#parts.dialer;
    const waitMs = Math.max(0, this.#dialedMs + redialMs - clock.monotonic());
    this.#redial = clock.setTimer(() => this.#dial(), waitMs);
  }

  /** Detects a peer that accepts but never responds, and a stream that has gone silent or never completes a message. */
  readonly #checkLiveness = (): void => {
    const exchange = this.#exchange;
    const nowMs = this.#parts.dialer.clock.monotonic();
    if (exchange === undefined || exchange.isDialing) return this.#drip.reset(nowMs);
    const limitMs = this.#decoder === undefined ? streamResponseTimeoutMs : connectionTimeoutMs;
    if (nowMs - exchange.lastReceivedMs < limitMs && !this.#drip.isDripping(nowMs)) return;
    exchange.fail(new NetworkError("ETIMEDOUT", "i/o timeout"));
  };

  #fields(): Record<string, string> {
    return {
      "stream-reader-type": this.#parts.name,
      "local-member-id": formatId(this.#parts.local.memberId),
      "remote-peer-id": formatId(this.#parts.peerId),
    };
  }
}
