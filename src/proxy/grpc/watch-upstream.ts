/** One Watch stream to a member, shared by all callers with the same credentials. */
import type { ClientError } from "../../client/client-error.ts";
import { messageStream } from "../../client/message-stream.ts";
import { methods } from "../../client/methods.ts";
import { type StreamWatch, WatchStream } from "../../client/tools/watch-stream.ts";
import type { GrpcError } from "../../grpc/status.ts";
import type { Clock } from "../../platform/clock.ts";
import type { ResponseHeader, WatchResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import { grpcErrorOf } from "./forward.ts";
import type { KeyRange } from "./key-range.ts";
import { anonymousCaller, type Caller, type Upstream } from "./upstream.ts";

/** An upstream watch. */
export interface MemberWatch {
  readonly range: KeyRange;
  /** The revision at which to start, or to resume after a reconnect; 0 for the current revision. */
  readonly nextRevision: bigint;
  /** Receives `created` (again after each reconnect), events and progress notifications. `canceled` is the last response. */
  response(response: WatchResponse): void;
  /** The stream failed permanently. No callback follows. */
  failed(error: GrpcError): void;
}

export class WatchUpstream {
  readonly #stream: WatchStream;
  readonly #watches = new Map<MemberWatch, StreamWatch>();
  /** Callbacks waiting for a progress notification for the whole stream. */
  #progressWaiters: ((header: ResponseHeader | undefined) => void)[] = [];

  constructor(upstream: Upstream, clock: Clock, { credentials, requiresLeader }: Caller) {
    // The stream outlives the call that opened it, so it has no deadline or signal.
    const caller: Caller = { ...anonymousCaller, credentials, requiresLeader };
    this.#stream = new WatchStream({
      clock,
      open: async () => messageStream(methods.watch, await upstream.stream(methods.watch.path, caller)),
      endsWithoutLeader: true,
      // The token belongs to the caller; the proxy cannot refresh it.
      isStaleToken: () => false,
      progress: ({ header }) => {
        const waiters = this.#progressWaiters;
        this.#progressWaiters = [];
        for (const onProgress of waiters) onProgress(header);
      },
    });
  }

  /** Number of pending and active watches. */
  get size(): number {
    return this.#watches.size;
  }

  add(watch: MemberWatch): void {
    const streamWatch: StreamWatch = {
      get request() {
        return { ...watch.range, startRevision: watch.nextRevision, progressNotify: true, prevKv: true };
      },
      response: (response) => {
        if (response.canceled) this.#watches.delete(watch);
        watch.response(response);
      },
      failed: (error: ClientError) => {
        this.#watches.delete(watch);
        watch.failed(grpcErrorOf(error));
      },
    };
    this.#watches.set(watch, streamWatch);
    this.#stream.add(streamWatch);
  }

  /** Cancels a watch. It receives no further callbacks. */
  cancel(watch: MemberWatch): void {
    const streamWatch = this.#watches.get(watch);
    if (streamWatch === undefined) return;
    this.#watches.delete(watch);
    this.#stream.cancel(streamWatch);
    if (this.#watches.size > 0) return;
    this.#progressWaiters = [];
    this.#stream.close();
  }

  /** Calls back when the member reports that all watches are synced up to a revision. */
  requestProgress(onProgress: (header: ResponseHeader | undefined) => void): void {
    this.#progressWaiters.push(onProgress);
    this.#stream.requestProgress();
  }
}
