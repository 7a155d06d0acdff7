/**
 * `Election.Observe`: reads the leader, and then streams each of its proclamations from a watch until its key is deleted. As in
 * etcd, the caller's token and permission are checked only by the reads, so once for each leader.
 *
 * @see etcd client/v3/concurrency/election.go, `observe`.
 */
import { emptyBytes, equalBytes, prefixEnd } from "../../../base/bytes.ts";
import type { StreamCall } from "../../../grpc/calls.ts";
import { StoredEvents } from "../../../mvcc/watch/stored-events.ts";
import type { WatchHub } from "../../../mvcc/watch/watch-hub.ts";
import type { WatchEvents, WatchSink, WatchStream } from "../../../mvcc/watch/watch-stream.ts";
import type { Watcher } from "../../../mvcc/watch/watcher.ts";
import { WatchResponse } from "../../../wire/gen/etcdserverpb/rpc.ts";
import { Event_EventType, type KeyValue } from "../../../wire/gen/mvccpb/kv.ts";
import { LeaderResponse } from "../../../wire/gen/v3electionpb/v3election.ts";
import type { ServiceContext } from "../service-context.ts";

export interface LeaderRead {
  /** Undefined without a leader. */
  readonly kv: KeyValue | undefined;
  readonly revision: number;
}

export class ElectionObserver implements WatchSink {
  /** A client that reads slowly catches up from history. */
  hasCapacity = true;
  readonly #context: ServiceContext;
  readonly #hub: WatchHub;
  readonly #call: StreamCall;
  #watch: { readonly stream: WatchStream; readonly ended: () => void } | undefined;
  #leaderKey: Uint8Array | undefined;
  #lastSent: Pick<KeyValue, "key" | "modRevision"> | undefined;
  #isClosed = false;

  constructor(context: ServiceContext, hub: WatchHub, call: StreamCall) {
    this.#context = context;
    this.#hub = hub;
    this.#call = call;
    call.onDrain(() => {
      this.hasCapacity = true;
      this.#watch?.stream.resume();
    });
    call.onClose(() => {
      this.#isClosed = true;
      this.#endWatch();
    });
  }

  /** Resolves when the call ends. @throws what `readLeader` throws. */
  async run(prefix: Uint8Array, readLeader: () => Promise<LeaderRead>): Promise<void> {
    while (!this.#isClosed) {
      const { kv, revision } = await readLeader();
      this.#leaderKey = kv?.key;
      if (kv !== undefined) this.#send(kv, revision);
      const range =
        kv === undefined ? { key: prefix, rangeEnd: prefixEnd(prefix) } : { key: kv.key, rangeEnd: emptyBytes };
      await new Promise<void>((ended) => {
        if (this.#isClosed) return ended();
        const stream = this.#hub.openStream(this);
        this.#watch = { stream, ended };
        stream.watch(0n, { ...range, startRevision: revision + 1, prevKv: false, noPut: false, noDelete: false });
      });
    }
  }

  deliver(_watcher: Watcher, _revision: number, events: WatchEvents): void {
    if (events instanceof StoredEvents) return this.#endWatch();
    for (const event of events) {
      const [{ type, kv }] = WatchResponse.decode(event).events;
      if (kv === undefined || !equalBytes(kv.key, (this.#leaderKey ??= kv.key))) continue;
      if (type === Event_EventType.DELETE) return this.#endWatch();
      this.#send(kv, Number(kv.modRevision));
    }
  }

  compacted(): void {
    this.#endWatch();
  }

  /** Makes {@link run} read the leader again. */
  #endWatch(): void {
    this.#watch?.stream.close();
    this.#watch?.ended();
    this.#watch = undefined;
  }

  #send(kv: KeyValue, revision: number): void {
    if (kv.modRevision === this.#lastSent?.modRevision && equalBytes(kv.key, this.#lastSent.key)) return;
    this.#lastSent = kv;
    const header = this.#context.coldHeader(revision);
    this.hasCapacity = this.#call.send(LeaderResponse.encode({ header, kv }).finish());
  }
}
