/**
 * One upstream watch whose events are delivered to any number of client watches of the same range. Each receiver tracks
 * its next revision, so it can move between broadcasts without missing or repeating an event.
 *
 * Many clients resume after the revision in a response's header, so it must not be beyond an event that is still to come.
 *
 * @see etcd server/proxy/grpcproxy/watch_broadcast.go, watcher.go
 */
import { emptyBytes } from "../../base/bytes.ts";
import type { GrpcError } from "../../grpc/status.ts";
import { ResponseHeader, WatchResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import { type Event, Event_EventType } from "../../wire/gen/mvccpb/kv.ts";
import type { KeyRange } from "./key-range.ts";
import { callerKey, type Caller } from "./upstream.ts";
import type { MemberWatch, WatchUpstream } from "./watch-upstream.ts";

/** Upstream etcd ends a replayed response after this many revisions, but gives it the current revision. */
const replayRevisionsMax = 1000;

/** A client watch, as seen by a broadcast. */
export interface Receiver {
  /** The range without the namespace prefix. */
  readonly range: KeyRange;
  readonly caller: Caller;
  /** The client has cancelled the watch or disconnected. */
  readonly isClosed: boolean;
  /** Lowest revision of the next event to deliver; 0 until the current revision is known. */
  nextRevision: bigint;
  readonly wantsProgress: boolean;
  readonly wantsPrevious: boolean;
  readonly dropsPuts: boolean;
  readonly dropsDeletes: boolean;
  /**
   * @param head - the response without the watch ID and the events.
   * @param events - encoded, and shared with other receivers; may be empty.
   */
  deliver(head: WatchResponse, events: Uint8Array): void;
  failed(error: GrpcError): void;
}

/** Callbacks from a broadcast to the hub. */
export interface BroadcastListener {
  /** The broadcast received a response, so another broadcast may now be able to take over its receivers. */
  advanced(broadcast: Broadcast): void;
  /**
   * The member cancelled the watch, or the stream failed. `orphans` have not been notified, because the cause may apply
   * only to the user who opened the watch.
   */
  ended(broadcast: Broadcast, orphans: readonly Receiver[]): void;
  /** One upstream response served `count` additional receivers. */
  coalesced(count: number): void;
  /** Converts a member's event to the client's view, without the namespace prefix. */
  toClientEvent(event: Event): Event;
}

export class Broadcast implements MemberWatch {
  readonly range: KeyRange;
  /** Equal for all broadcasts of the same client range. */
  readonly group: string;
  readonly receivers = new Set<Receiver>();
  /** The caller key of the credentials that opened the upstream watch. */
  readonly user: string;
  readonly #upstream: WatchUpstream;
  readonly #listener: BroadcastListener;
  /** All earlier revisions have been delivered; 0 until the current revision is known. */
  nextRevision: bigint;
  #header: ResponseHeader | undefined;
  /** The highest revision that the member has reported. */
  #memberRevision = 0n;
  /** The broadcast has caught up with the member's revision. Until then, it would delay receivers at later revisions. */
  #isCurrent = false;

  /** @param range - with the namespace prefix. */
  constructor(
    upstream: WatchUpstream,
    listener: BroadcastListener,
    { range, group, first }: { range: KeyRange; group: string; first: Receiver },
  ) {
    this.#upstream = upstream;
    this.#listener = listener;
    this.range = range;
    this.group = group;
    this.user = callerKey(first.caller);
    this.nextRevision = first.nextRevision;
    this.receivers.add(first);
    upstream.add(this);
  }

  get isCreated(): boolean {
    return this.#header !== undefined;
  }

  get upstream(): WatchUpstream {
    return this.#upstream;
  }

  /**
   * Whether a receiver can join without missing events. A receiver without a start revision can join only before the
   * current revision is known.
   */
  canAccept({ nextRevision }: Receiver): boolean {
    if (nextRevision === 0n || this.nextRevision === 0n) return nextRevision === this.nextRevision;
    return this.#isCurrent ? this.nextRevision <= nextRevision : this.nextRevision === nextRevision;
  }

  /** Adds a receiver that {@link canAccept} allows. It gets `created` immediately if the upstream watch already exists. */
  join(receiver: Receiver): void {
    this.receivers.add(receiver);
    if (this.#header === undefined) return;
    receiver.deliver({ ...emptyResponse, header: this.#header, created: true }, emptyBytes);
  }

  /** Whether all receivers of `other` can continue on this broadcast. */
  mayTakeOver(other: Broadcast): boolean {
    return other !== this && this.#isCurrent && other.isCreated && other.nextRevision >= this.nextRevision;
  }

  leave(receiver: Receiver): void {
    this.receivers.delete(receiver);
  }

  stop(): void {
    this.#upstream.cancel(this);
  }

  response(response: WatchResponse): void {
    const isFirst = this.#header === undefined;
    // The watch was recreated after a reconnect, which is hidden from the receivers.
    if (response.created && !isFirst && !response.canceled) return;
    const { header = emptyHeader } = response;
    const event = response.events.at(-1)?.kv?.modRevision;
    const current = header.revision + 1n;
    // A `created` response does not imply that the events since the start revision have been delivered.
    if (event !== undefined) this.nextRevision = event + 1n;
    else if (!response.canceled && (!response.created || this.nextRevision === 0n)) {
      if (current > this.nextRevision) this.nextRevision = current;
    }
    this.#header = event !== undefined && mayBePartial(response) ? { ...header, revision: event } : header;
    if (header.revision > this.#memberRevision) this.#memberRevision = header.revision;
    this.#isCurrent ||= this.nextRevision > this.#memberRevision;
    if (this.receivers.size > 1) this.#listener.coalesced(this.receivers.size - 1);
    if (!response.canceled) {
      this.#broadcast(response, current);
      this.#listener.advanced(this);
      return;
    }
    const { compactRevision } = response;
    const orphans =
      compactRevision === 0n
        ? this.#takeOtherUsers()
        : this.#take(({ nextRevision }) => nextRevision >= compactRevision);
    this.#broadcast({ ...response, created: response.created && isFirst }, current);
    this.#listener.ended(this, orphans);
  }

  failed(error: GrpcError): void {
    const orphans = this.#takeOtherUsers();
    for (const receiver of this.receivers) receiver.failed(error);
    this.#listener.ended(this, orphans);
  }

  #takeOtherUsers(): Receiver[] {
    return this.#take(({ caller }) => callerKey(caller) !== this.user);
  }

  #take(isOrphan: (receiver: Receiver) => boolean): Receiver[] {
    const orphans = [...this.receivers].filter(isOrphan);
    for (const orphan of orphans) this.receivers.delete(orphan);
    return orphans;
  }

  #broadcast(response: WatchResponse, current: bigint): void {
    const clientEvents = response.events.map((event) => this.#listener.toClientEvent(event));
    const last = response.events.at(-1)?.kv?.modRevision;
    const head: WatchResponse = { ...response, header: this.#header, events: [] };
    const isProgress = !response.created && !response.canceled && clientEvents.length === 0;
    const encoded = new Map<string, Uint8Array>();
    for (const receiver of this.receivers) {
      if (isProgress && (!receiver.wantsProgress || current < receiver.nextRevision)) continue;
      let events: Uint8Array = emptyBytes;
      if (clientEvents.length > 0) {
        const { nextRevision, wantsPrevious, dropsPuts, dropsDeletes } = receiver;
        const from = clientEvents.findIndex(({ kv }) => (kv?.modRevision ?? 0n) >= nextRevision);
        if (from < 0) continue;
        const key = `${from} ${wantsPrevious} ${dropsPuts} ${dropsDeletes}`;
        events = encoded.get(key) ?? eventsFor(receiver, clientEvents.slice(from));
        encoded.set(key, events);
      }
      if (receiver.nextRevision === 0n) receiver.nextRevision = current;
      if (last !== undefined && last >= receiver.nextRevision) receiver.nextRevision = last + 1n;
      const isEmpty = !isProgress && !response.created && !response.canceled && events.length === 0;
      if (!isEmpty) receiver.deliver(head, events);
    }
  }
}

function mayBePartial({ events }: WatchResponse): boolean {
  if (events.length < replayRevisionsMax) return false;
  return new Set(events.map(({ kv }) => kv?.modRevision)).size >= replayRevisionsMax;
}

function eventsFor({ wantsPrevious, dropsPuts, dropsDeletes }: Receiver, events: readonly Event[]): Uint8Array {
  const wanted = events.filter(({ type }) => !(type === Event_EventType.PUT ? dropsPuts : dropsDeletes));
  const delivered = wantsPrevious ? wanted : wanted.map((event) => ({ ...event, prevKv: undefined }));
  return delivered.length === 0 ? emptyBytes : WatchResponse.encode({ ...emptyResponse, events: delivered }).finish();
}

const emptyHeader = ResponseHeader.create();

/** A response with all fields at their defaults. */
export const emptyResponse: WatchResponse = {
  header: undefined,
  watchId: 0n,
  created: false,
  canceled: false,
  compactRevision: 0n,
  cancelReason: "",
  fragment: false,
  events: [],
};
