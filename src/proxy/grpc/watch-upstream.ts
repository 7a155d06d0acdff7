/**
 * One Watch stream to a member, shared by all callers with the same credentials.
 *
 * A member ignores a progress request while any watch of the stream is unsynced, compacted or starts in the future. That watch
 * may belong to another client, so progress requests are repeated until the member responds.
 */
import type { ClientError } from "../../client/client-error.ts";
import { messageStream } from "../../client/message-stream.ts";
import { methods } from "../../client/methods.ts";
import { type StreamWatch, WatchStream } from "../../client/tools/watch-stream.ts";
import type { GrpcError } from "../../grpc/status.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import type { ResponseHeader, WatchResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import { grpcErrorOf } from "./forward.ts";
import type { KeyRange } from "./key-range.ts";
import { anonymousCaller, type Caller, type Upstream } from "./upstream.ts";

/** A progress request without a response is repeated at this interval. */
const progressRepeatMs = 200;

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

type OnProgress = (header: ResponseHeader | undefined) => void;

export class WatchUpstream {
  readonly #clock: Clock;
  readonly #stream: WatchStream;
  readonly #watches = new Map<MemberWatch, StreamWatch>();
  /** Callbacks waiting for a progress notification for the whole stream. */
  readonly #progressWaiters: OnProgress[] = [];
  #progressTicker: Timer | undefined;

  constructor(upstream: Upstream, clock: Clock, { credentials, requiresLeader }: Caller) {
    this.#clock = clock;
    // The stream outlives the call that opened it, so it has no deadline or signal.
    const caller: Caller = { ...anonymousCaller, credentials, requiresLeader };
    this.#stream = new WatchStream({
      clock,
      open: async () => messageStream(methods.watch, await upstream.stream(methods.watch.path, caller)),
      endsWithoutLeader: true,
      // The token belongs to the caller; the proxy cannot refresh it.
      isStaleToken: () => false,
      progress: ({ header }) => {
        for (const onProgress of this.#takeProgressWaiters()) onProgress(header);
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
        if (response.canceled) this.#remove(watch);
        watch.response(response);
      },
      failed: (error: ClientError) => {
        this.#remove(watch);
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
    this.#stream.cancel(streamWatch);
    this.#remove(watch);
  }

  /** Calls back when the member reports that all watches are synced up to a revision. */
  requestProgress(onProgress: OnProgress): void {
    this.#progressWaiters.push(onProgress);
    this.#stream.requestProgress();
    this.#progressTicker ??= this.#clock.setTicker(() => this.#stream.repeatProgressRequest(), progressRepeatMs);
  }

  /** The stream is closed with its last watch. */
  #remove(watch: MemberWatch): void {
    this.#watches.delete(watch);
    if (this.#watches.size > 0) return;
    this.#takeProgressWaiters();
    this.#stream.close();
  }

  #takeProgressWaiters(): OnProgress[] {
    this.#progressTicker?.cancel();
    this.#progressTicker = undefined;
    return this.#progressWaiters.splice(0);
  }
}
