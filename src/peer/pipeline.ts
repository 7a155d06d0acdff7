/**
 * Sends each message in its own POST request, for a peer whose streams are not attached. Concurrency and queue length
 * are bounded. Source: etcd rafthttp/pipeline.go.
 */
import { formatId } from "../membership/member.ts";
import type { Logger } from "../platform/logger.ts";
import { encodeMessage } from "../wire/raft/message-codec.ts";
import type { Message } from "../wire/raft/types.ts";
import type { RateLimitedLogger } from "./rate-limited-logger.ts";
import type { HttpDialer } from "../http1/client.ts";
import { fetchWhole } from "../http1/fetch.ts";
import { peerHeaders, unstartedField } from "./peer-headers.ts";
import {
  pipelineConcurrency,
  pipelineQueueMax,
  pipelineReuseBytesMax,
  pipelineTimeoutMs,
  smallBodyBytesMax,
} from "./limits.ts";
import type { PeerCounters } from "./metrics.ts";
import type { PeerStatus } from "./peer-status.ts";
import { checkPostResponse, RemovedError } from "./post.ts";
import type { LocalMember, PeerHandlers } from "./types.ts";
import type { UrlPicker } from "./url-picker.ts";

export interface PipelineParts {
  readonly local: LocalMember;
  readonly peerId: bigint;
  readonly dialer: HttpDialer;
  readonly log: Logger;
  readonly logLimiter: RateLimitedLogger;
  readonly picker: UrlPicker;
  readonly status: PeerStatus;
  readonly counters: PeerCounters;
  readonly handlers: PeerHandlers;
}

export class Pipeline {
  readonly #parts: PipelineParts;
  #queue: Message[] = [];
  #activeWorkers = 0;
  #isStopped = false;

  constructor(parts: PipelineParts) {
    this.#parts = parts;
    parts.log.info("started HTTP pipelining with remote peer", this.#fields());
  }

  /** False when the queue is full. */
  push(message: Message): boolean {
    if (this.#queue.length >= pipelineQueueMax) return false;
    this.#queue.push(message);
    if (this.#activeWorkers < pipelineConcurrency) void this.#work();
    return true;
  }

  /** Drops queued messages and ignores the results of in-flight requests. */
  stop(): void {
    this.#isStopped = true;
    this.#queue = [];
    this.#parts.log.info("stopped HTTP pipelining with remote peer", this.#fields());
  }

  /** A worker: posts messages until the queue is empty. Never rejects. */
  async #work(): Promise<void> {
    this.#activeWorkers++;
    for (let message = this.#queue.shift(); message !== undefined; message = this.#queue.shift()) {
      const error = await this.#post(encodeMessage(message));
      if (this.#isStopped) break;
      if (error === undefined) this.#parts.status.activate();
      else this.#failed(error);
    }
    this.#activeWorkers--;
  }

  async #post(body: Uint8Array): Promise<Error | undefined> {
    const { local, peerId, dialer, log, logLimiter, picker, counters, handlers } = this.#parts;
    const url = picker.pick();
    const fields = [["Content-Type", "application/protobuf"] as const, ...peerHeaders(local)];
    if (handlers.isUnstarted?.(peerId) === true) fields.push([unstartedField, "true"]);
    const limits = { timeoutMs: pipelineTimeoutMs, bodyBytesMax: smallBodyBytesMax };
    try {
      const isFrequent = body.length <= pipelineReuseBytesMax;
      const request = { method: "POST", base: url, path: "/raft", fields, body, isFrequent } as const;
      const response = await fetchWhole(dialer, request, limits);
      const problem = checkPostResponse(response, { local, peerId, log, logLimiter, url: `${url.origin}/raft` });
      if (problem === undefined) counters.sentBytes += body.length;
      else picker.unreachable(url);
      return problem;
    } catch (error) {
      picker.unreachable(url);
      return error as Error;
    }
  }

  #failed(error: Error): void {
    const { peerId, status, counters, handlers } = this.#parts;
    status.deactivate("write", "pipeline", error.message);
    if (error instanceof RemovedError) handlers.removedFromCluster(peerId);
    handlers.reportUnreachable(peerId);
    counters.sendFailures++;
  }

  #fields(): Record<string, string> {
    return {
      "local-member-id": formatId(this.#parts.local.memberId),
      "remote-peer-id": formatId(this.#parts.peerId),
    };
  }
}
