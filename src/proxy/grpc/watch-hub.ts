/**
 * All client watches of the proxy, grouped by range. Watches of the same range share one upstream watch if none of them
 * would miss an event. A watch without a start revision gets its own upstream watch, because only the member knows the
 * current revision, and is coalesced once the member has reported it.
 *
 * @see etcd server/proxy/grpcproxy/watch_ranges.go, watch_broadcasts.go
 */
import type { Clock } from "../../platform/clock.ts";
import * as rpc from "../../wire/gen/etcdserverpb/rpc.ts";
import type { Event } from "../../wire/gen/mvccpb/kv.ts";
import { Broadcast, type BroadcastListener, type Receiver } from "./broadcast.ts";
import type { KeyRange } from "./key-range.ts";
import { messageBytes } from "./messages.ts";
import type { Namespace } from "./namespace.ts";
import { callerKey, type Upstream } from "./upstream.ts";
import { WatchUpstream } from "./watch-upstream.ts";

/** As in etcd, a broadcast with this many receivers is not merged into another. */
const coalesceReceiversMax = 5;

export class WatchHub {
  readonly #upstream: Upstream;
  readonly #clock: Clock;
  readonly #namespace: Namespace | undefined;
  /** Upstream streams by caller key. */
  readonly #streams = new Map<string, WatchUpstream>();
  readonly #groups = new Map<string, Set<Broadcast>>();
  readonly #broadcastOf = new Map<Receiver, Broadcast>();
  readonly #listener: BroadcastListener;
  /** Number of events that members did not have to send because watches were coalesced. */
  coalescedEvents = 0;

  constructor(upstream: Upstream, clock: Clock, namespace: Namespace | undefined) {
    this.#upstream = upstream;
    this.#clock = clock;
    this.#namespace = namespace;
    this.#listener = {
      advanced: (broadcast) => this.#coalesce(broadcast),
      ended: (broadcast, orphans) => this.#ended(broadcast, orphans),
      coalesced: (count) => {
        this.coalescedEvents += count;
      },
      toClientEvent: (event: Event) => (namespace === undefined ? event : namespace.event(event)),
    };
  }

  /** Number of watches that share another watch's upstream watch. */
  get coalescedWatchers(): number {
    return this.#broadcastOf.size - this.broadcastCount;
  }

  /** Number of upstream watches. */
  get broadcastCount(): number {
    let count = 0;
    for (const broadcasts of this.#groups.values()) count += broadcasts.size;
    return count;
  }

  add(watch: Receiver): void {
    const broadcastToJoin = this.#findBroadcast(watch);
    if (broadcastToJoin === undefined) this.#start(watch);
    else if (broadcastToJoin.user === callerKey(watch.caller)) this.#join(watch, broadcastToJoin);
    else void this.#joinIfPermitted(watch);
  }

  remove(watch: Receiver): void {
    const broadcast = this.#broadcastOf.get(watch);
    this.#broadcastOf.delete(watch);
    if (broadcast === undefined) return;
    broadcast.leave(watch);
    if (broadcast.receivers.size === 0) this.#stop(broadcast);
  }

  /** The upstream stream that serves a watch, once the member has created the upstream watch. */
  streamOf(watch: Receiver): WatchUpstream | undefined {
    const broadcast = this.#broadcastOf.get(watch);
    return broadcast?.isCreated ? broadcast.upstream : undefined;
  }

  #findBroadcast(watch: Receiver): Broadcast | undefined {
    for (const broadcast of this.#groups.get(groupOf(watch.range)) ?? []) {
      if (broadcast.canAccept(watch)) return broadcast;
    }
    return undefined;
  }

  /**
   * A watch may share another user's broadcast only if its own user may read the range. The members check new upstream
   * watches themselves.
   */
  async #joinIfPermitted(watch: Receiver): Promise<void> {
    const range = this.#upstreamRange(watch.range);
    const key = range.key.length === 0 ? Uint8Array.of(0) : range.key;
    const request = rpc.RangeRequest.fromPartial({ ...range, key, serializable: true, countOnly: true, limit: 1n });
    let isPermitted = true;
    try {
      await this.#upstream.unary("/etcdserverpb.KV/Range", messageBytes(rpc.RangeRequest, request), watch.caller);
    } catch {
      // The watch gets its own upstream watch, which the member rejects with the proper error.
      isPermitted = false;
    }
    if (watch.isClosed) return;
    const broadcastToJoin = isPermitted ? this.#findBroadcast(watch) : undefined;
    if (broadcastToJoin === undefined) this.#start(watch);
    else this.#join(watch, broadcastToJoin);
  }

  #join(watch: Receiver, broadcast: Broadcast): void {
    this.#broadcastOf.set(watch, broadcast);
    broadcast.join(watch);
  }

  #start(watch: Receiver): void {
    const key = callerKey(watch.caller);
    let stream = this.#streams.get(key);
    if (stream === undefined) {
      stream = new WatchUpstream(this.#upstream, this.#clock, watch.caller);
      this.#streams.set(key, stream);
    }
    const group = groupOf(watch.range);
    const broadcast = new Broadcast(stream, this.#listener, {
      range: this.#upstreamRange(watch.range),
      group,
      first: watch,
    });
    this.#broadcastOf.set(watch, broadcast);
    const broadcasts = this.#groups.get(group);
    if (broadcasts === undefined) this.#groups.set(group, new Set([broadcast]));
    else broadcasts.add(broadcast);
  }

  #upstreamRange(range: KeyRange): KeyRange {
    return this.#namespace === undefined ? range : this.#namespace.watchRange(range);
  }

  #coalesce(broadcast: Broadcast): void {
    if (broadcast.receivers.size >= coalesceReceiversMax || broadcast.receivers.size === 0) return;
    for (const other of this.#groups.get(broadcast.group) ?? []) {
      if (!other.mayTakeOver(broadcast)) continue;
      for (const receiver of broadcast.receivers) {
        other.receivers.add(receiver);
        this.#broadcastOf.set(receiver, other);
      }
      broadcast.receivers.clear();
      this.#stop(broadcast);
      return;
    }
  }

  #stop(broadcast: Broadcast): void {
    this.#unregister(broadcast);
    broadcast.stop();
    this.#removeIdleStreams();
  }

  #ended(broadcast: Broadcast, orphans: readonly Receiver[]): void {
    for (const receiver of broadcast.receivers) this.#broadcastOf.delete(receiver);
    this.#unregister(broadcast);
    this.#removeIdleStreams();
    for (const orphan of orphans) {
      this.#broadcastOf.delete(orphan);
      this.#start(orphan);
    }
  }

  #unregister(broadcast: Broadcast): void {
    const broadcasts = this.#groups.get(broadcast.group);
    broadcasts?.delete(broadcast);
    if (broadcasts?.size === 0) this.#groups.delete(broadcast.group);
  }

  #removeIdleStreams(): void {
    for (const [key, stream] of this.#streams) if (stream.size === 0) this.#streams.delete(key);
  }
}

function groupOf({ key, rangeEnd }: KeyRange): string {
  return `${Buffer.from(key).toString("base64")} ${Buffer.from(rangeEnd).toString("base64")}`;
}
