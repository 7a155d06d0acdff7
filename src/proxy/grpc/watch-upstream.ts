/** The watches at members that callers with the same credentials share: one stream for all of them. */
import type { ClientError } from "../../client/client-error.ts";
import { messageStream } from "../../client/message-stream.ts";
import { methods } from "../../client/methods.ts";
import { type StreamWatch, WatchStream } from "../../client/tools/watch-stream.ts";
import type { GrpcError } from "../../grpc/status.ts";
import type { Clock } from "../../platform/clock.ts";
import type { ResponseHeader, WatchResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import { grpcErrorOf } from "./forward.ts";
import type { KeyRange } from "./key-range.ts";
import { nobody, type Caller, type Upstream } from "./upstream.ts";

/** A watch at a member. */
export interface MemberWatch {
  readonly range: KeyRange;
  /** Where it begins, or goes on after a loss; 0: now. */
  readonly nextRevision: bigint;
  /** Created (each time it is), events, progress; `canceled` is the last. */
  response(response: WatchResponse): void;
  /** The stream cannot be had any more; nothing follows. */
  failed(error: GrpcError): void;
}

export class WatchUpstream {
  readonly #stream: WatchStream;
  readonly #watches = new Map<MemberWatch, StreamWatch>();
  /** Who waits to hear how far all watches are. */
  #progressWaiters: ((header: ResponseHeader | undefined) => void)[] = [];

  constructor(upstream: Upstream, clock: Clock, { credentials, requiresLeader }: Caller) {
    // A stream outlives the call that it was first opened for.
    const caller: Caller = { ...nobody, credentials, requiresLeader };
    this.#stream = new WatchStream({
      clock,
      open: async () => messageStream(methods.watch, await upstream.stream(methods.watch.path, caller)),
      endsWithoutLeader: true,
      // The token is the caller's: nobody here can get another one.
      isStaleToken: () => false,
      progress: ({ header }) => {
        const waiters = this.#progressWaiters;
        this.#progressWaiters = [];
        for (const told of waiters) told(header);
      },
    });
  }

  /** Watches that are asked for or running. */
  get size(): number {
    return this.#watches.size;
  }

  add(watch: MemberWatch): void {
    const atMember: StreamWatch = {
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
    this.#watches.set(watch, atMember);
    this.#stream.add(atMember);
  }

  /** Nothing is told to `watch` any more. */
  cancel(watch: MemberWatch): void {
    const atMember = this.#watches.get(watch);
    if (atMember === undefined) return;
    this.#watches.delete(watch);
    this.#stream.cancel(atMember);
    if (this.#watches.size > 0) return;
    this.#progressWaiters = [];
    this.#stream.close();
  }

  /** Calls back when the member says that all watches have been told everything up to a revision. */
  requestProgress(told: (header: ResponseHeader | undefined) => void): void {
    this.#progressWaiters.push(told);
    this.#stream.requestProgress();
  }
}
