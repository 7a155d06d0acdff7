/**
 * A peer that contacted this member before this member applied its addition. It needs responses so that this member can
 * catch up. It is reached only through the pipeline, and is dropped once it becomes a regular peer. Source: etcd
 * rafthttp/remote.go.
 */
import type { Logger } from "../platform/logger.ts";
import type { Message } from "../wire/raft/types.ts";
import { formatId } from "../membership/member.ts";
import { RateLimitedLogger } from "./rate-limited-logger.ts";
import type { HttpDialer } from "../http1/client.ts";
import type { PeerCounters } from "./metrics.ts";
import { typeName } from "./peer.ts";
import { PeerStatus } from "./peer-status.ts";
import { Pipeline } from "./pipeline.ts";
import type { LocalMember, PeerHandlers } from "./types.ts";
import { UrlPicker } from "./url-picker.ts";

export interface RemoteParts {
  readonly peerId: bigint;
  readonly urls: readonly string[];
  readonly local: LocalMember;
  readonly dialer: HttpDialer;
  readonly log: Logger;
  readonly counters: PeerCounters;
  readonly handlers: PeerHandlers;
}

export class Remote {
  readonly #parts: RemoteParts;
  readonly #status: PeerStatus;
  readonly #pipeline: Pipeline;
  readonly #logLimiter: RateLimitedLogger;

  constructor(parts: RemoteParts) {
    const { peerId, dialer, log, counters } = parts;
    this.#parts = parts;
    this.#logLimiter = new RateLimitedLogger(dialer.clock);
    this.#status = new PeerStatus({ peerId, clock: dialer.clock, log, counters });
    this.#status.onFailure = () => {
      if (this.#status.isActive) parts.handlers.connectionChanged?.(peerId, "down");
    };
    this.#pipeline = new Pipeline({
      ...parts,
      logLimiter: this.#logLimiter,
      picker: new UrlPicker(parts.urls),
      status: this.#status,
    });
  }

  get urls(): readonly string[] {
    return this.#parts.urls;
  }

  send(message: Message): void {
    if (this.#pipeline.push(message)) return;
    const { log, local, peerId, counters } = this.#parts;
    counters.sendFailures++;
    if (!this.#logLimiter.shouldLog("full")) return;
    const which = this.#status.isActive ? "internal Raft message" : "Raft message";
    log.warn(`dropped ${which} since sending buffer is full (overloaded network)`, {
      "message-type": typeName(message.type),
      "local-member-id": formatId(local.memberId),
      from: formatId(message.from),
      "remote-peer-id": formatId(peerId),
      "remote-peer-active": this.#status.isActive,
    });
  }

  stop(): void {
    this.#pipeline.stop();
    this.#status.retire();
  }
}
