/**
 * `etcdserverpb.Watch`: one bidirectional stream carries any number of watches. Events come from the hub encoded and
 * shared; here each response gets its own header and is fragmented if the watch requests it.
 *
 * @see etcd server/etcdserver/api/v3rpc/watch.go.
 */
import { isVerified } from "../../../base/assert.ts";
import { FailpointPath } from "../../../base/failpoint-path.ts";
import { ShardedMap } from "../../../base/sharded-map.ts";
import type { Steps } from "../../../base/steps.ts";
import { copyBytes } from "../../../base/bytes.ts";
import type { StreamCall } from "../../../grpc/calls.ts";
import { isSmall } from "../../../client-budget/holder.ts";
import { StoredEvents } from "../../../mvcc/watch/stored-events.ts";
import type { WatchHub } from "../../../mvcc/watch/watch-hub.ts";
import {
  sizeOfEvents,
  WatchRejectedError,
  type WatchEvents,
  type WatchSink,
  type WatchStream,
} from "../../../mvcc/watch/watch-stream.ts";
import type { WatchContext, WatchJob } from "../../../mvcc/watch/watched-store.ts";
import type { Watcher } from "../../../mvcc/watch/watcher.ts";
import type { Timer } from "../../../platform/clock.ts";
import {
  WatchCreateRequest_FilterType,
  WatchRequest,
  type WatchCreateRequest,
} from "../../../wire/gen/etcdserverpb/rpc.ts";
import { cancelReasons, EtcdError, statusText } from "../../../wire/errors.ts";
import type { WatchResponse } from "../../../wire/hot/types.ts";
import { encodeWatchResponseHead } from "../../../wire/hot/watch.ts";
import { saturate } from "../../../wire/hot/words.ts";
import { decodeRequest } from "../../../wire/wire-error.ts";
import type { RequestAudit } from "../../contract/audit.ts";
import type { EndSpan } from "../../contract/stream-tracer.ts";
import type { Label } from "../../statistics/label.ts";
import { checkDelivery } from "./delivery-check.ts";
import type { LeaderGuard } from "../leader-guard.ts";
import type { ServiceContext } from "../service-context.ts";
import { MessageGate, type MethodRegistry } from "../token-gate.ts";
import { WatchResponses } from "./watch-response.ts";
import { watchContext } from "./watch-jobs.ts";
import { WatchOutbox } from "./watch-outbox.ts";

/** For this long after a backlog, a stream yields memory to the streams without one. */
const bulkMs = 500;
/** Shortest pause between progress notifications. */
const progressIntervalMinMs = 100;

const noEvents: readonly Uint8Array[] = [];

export class WatchService {
  readonly #context: ServiceContext;
  readonly #hub: WatchHub;
  readonly #guard: LeaderGuard;
  readonly #responses: WatchResponses;
  readonly #jobs: WatchContext;
  readonly #audit: RequestAudit | undefined;

  constructor(context: ServiceContext, hub: WatchHub, guard: LeaderGuard, audit?: RequestAudit) {
    this.#audit = audit;
    this.#context = context;
    this.#hub = hub;
    this.#guard = guard;
    this.#responses = new WatchResponses(context);
    this.#jobs = watchContext(context.member);
  }

  register(server: MethodRegistry): void {
    server.bidi("/etcdserverpb.Watch/Watch", (call) => {
      if (!this.#context.admit(call, "stream")) return;
      const session = new WatchSession(this.#context, this.#hub, this.#responses, this.#jobs, call, this.#audit);
      this.#guard.track(call);
      this.#context.statistics.requests.trackStream(call);
      const gate = new MessageGate(this.#context, call);
      call.onMessage((bytes) =>
        gate.pass(bytes, (message) => this.#context.attemptRequest(call, "watch", () => session.request(message))),
      );
      // As in etcd, a client that half-closes keeps receiving events. Only cancellation ends the stream.
      call.onDrain(() => session.resume());
      call.onClose(() => session.close());
    });
  }
}

/** The options of a watch other than its range. */
interface WatchSettings {
  readonly prefix: Label;
  readonly fragment: boolean;
  readonly progressNotify: boolean;
  /** Events were sent in the current progress interval, so the next notification is skipped. */
  hasSentEvents: boolean;
  readonly endSpan: EndSpan | undefined;
}

class WatchSession implements WatchSink {
  readonly #context: ServiceContext;
  readonly #call: StreamCall;
  readonly #stream: WatchStream;
  readonly #settings = new ShardedMap<bigint, WatchSettings>();
  readonly #responses: WatchResponses;
  readonly #jobs: WatchContext;
  readonly #audit: RequestAudit | undefined;
  /** Created for the first large revision. */
  #outbox: WatchOutbox | undefined;
  #notifying: WatchJob | undefined;
  /** All responses pass through this, so that a failpoint can pause them. Undefined if failpoints are disabled. */
  readonly #path: FailpointPath | undefined;
  #progress: Timer | undefined;
  /** Caches the last watcher and its options. Most streams have one watch and so need no lookup. */
  #lastWatcher: Watcher | undefined;
  #lastSettings: WatchSettings | undefined;
  /** The statistics count the stream's traffic under this prefix. */
  #prefix: Label | undefined;
  /** The size of the last response if it was not accepted; otherwise 0. */
  #rejectedBytes = 0;
  #drainedMs = -Infinity;

  constructor(
    context: ServiceContext,
    hub: WatchHub,
    responses: WatchResponses,
    jobs: WatchContext,
    call: StreamCall,
    audit: RequestAudit | undefined,
  ) {
    this.#audit = audit;
    this.#context = context;
    this.#responses = responses;
    this.#call = call;
    this.#stream = hub.openStream(this);
    context.statistics.watchLag.track(call, this.#stream);
    this.#jobs = jobs;
    const { failpoints: points } = context.member.platform;
    if (points !== undefined) {
      const onUnblocked = (): void => this.#stream.resume();
      this.#path = new FailpointPath({ points, onUnblocked, onError: (error) => context.raise(error) });
    }
  }

  get hasCapacity(): boolean {
    return this.accepts(this.#rejectedBytes);
  }

  accepts(bytes: number): boolean {
    const call = this.#call;
    const backlogBytes = call.bufferedBytes + (this.#outbox?.waitingBytes ?? 0);
    const isAccepted = isSmall(backlogBytes + bytes) || this.#admits(bytes, backlogBytes);
    this.#rejectedBytes = isAccepted ? 0 : bytes;
    return isAccepted && this.#path?.isBlocked !== true;
  }

  #admits(bytes: number, backlogBytes: number): boolean {
    const { budget, member } = this.#context;
    const isBulk = member.platform.clock.monotonic() - this.#drainedMs < bulkMs;
    // Reads can keep the connection under backpressure indefinitely, so a stream may always have one response.
    return (backlogBytes === 0 || !this.#call.isBacklogged) && budget.admits(bytes, backlogBytes, isBulk);
  }

  request(bytes: Uint8Array): void {
    const { createRequest, cancelRequest, progressRequest } = decodeRequest(
      (input: Uint8Array) => WatchRequest.decode(input),
      copyBytes(bytes),
    );
    if (createRequest !== undefined) this.#create(createRequest);
    else if (cancelRequest !== undefined) this.#cancel(cancelRequest.watchId);
    else if (progressRequest !== undefined) this.#stream.requestProgress();
  }

  resume(): void {
    this.#drainedMs = this.#context.member.platform.clock.monotonic();
    this.#outbox?.resume();
    this.#stream.resume();
  }

  close(): void {
    this.#progress?.cancel();
    this.#notifying?.cancel();
    this.#outbox?.close();
    this.#stream.close();
  }

  deliver(watcher: Watcher, revision: number, events: WatchEvents): void {
    const settings = watcher === this.#lastWatcher ? this.#lastSettings : this.#loadSettings(watcher);
    if (settings === undefined) return;
    settings.hasSentEvents = true;
    if (settings.prefix !== this.#prefix) this.#countUnder(settings.prefix);
    if (events instanceof StoredEvents) return this.#deliverLarge(watcher.id, settings, revision, events);
    if (isVerified("assert")) checkDelivery(watcher, events);
    if (this.#path === undefined) return this.#sendEvents(watcher.id, settings, revision, events);
    this.#path.pass("beforeSendWatchResponse", () => this.#sendEvents(watcher.id, settings, revision, events));
  }

  #countUnder(prefix: Label): void {
    this.#prefix = prefix;
    this.#context.statistics.requests.switchPrefix(this.#call, prefix);
  }

  #deliverLarge(watchId: bigint, { fragment }: WatchSettings, revision: number, events: StoredEvents): void {
    const { pinnedViews } = this.#context;
    const outbox = (this.#outbox ??= new WatchOutbox(this.#call, this.#jobs, pinnedViews, () => this.#stream.resume()));
    const sizes = fragment ? events.fragmentSizes : [events.encodedBytes];
    const head = (isLast: boolean): Uint8Array => this.#head({ watchId, fragment: !isLast }, revision);
    events.revision.retain();
    if (this.#path === undefined) outbox.sendLarge({ events, sizes, head });
    else this.#path.pass("beforeSendWatchResponse", () => outbox.sendLarge({ events, sizes, head }));
  }

  #sendEvents(id: bigint, { fragment }: WatchSettings, revision: number, events: readonly Uint8Array[]): void {
    const { metrics, member } = this.#context;
    const startedMs = metrics.watchSends.begin(member.platform.clock);
    if (fragment && sizeOfEvents(events) >= this.#jobs.fragmentBytesMax) this.#sendFragments(id, revision, events);
    else if (this.#outbox?.isBusy === true) this.#write({ watchId: id, events }, revision);
    else this.#responses.send(this.#call, id, revision, events);
    metrics.eventsSent(member.platform.clock, startedMs, events.length);
  }

  #removeSettings(id: bigint): void {
    this.#lastWatcher = undefined;
    this.#settings.delete(id);
  }

  #loadSettings(watcher: Watcher): WatchSettings | undefined {
    this.#lastWatcher = watcher;
    this.#lastSettings = this.#settings.get(watcher.id);
    return this.#lastSettings;
  }

  compacted(watcher: Watcher, compactRevision: number): void {
    this.#removeSettings(watcher.id);
    this.#send({ watchId: watcher.id, canceled: true, compactRevision }, 0);
  }

  #create(request: WatchCreateRequest): void {
    const { filters, startRevision } = request;
    const key = request.key.length === 0 ? new Uint8Array(1) : request.key;
    const refusal = this.#audit?.refusalOfWatch(this.#call, { key, rangeEnd: request.rangeEnd });
    let watcher: Watcher;
    try {
      if (refusal !== undefined) throw new WatchRejectedError(refusal);
      if (startRevision >= 0n) this.#requirePermission(key, request.rangeEnd);
      watcher = this.#stream.watch(request.watchId, {
        key,
        rangeEnd: request.rangeEnd,
        startRevision: saturate(startRevision),
        prevKv: request.prevKv,
        noPut: filters.includes(WatchCreateRequest_FilterType.NOPUT),
        noDelete: filters.includes(WatchCreateRequest_FilterType.NODELETE),
      });
    } catch (error) {
      if (!(error instanceof WatchRejectedError)) throw error;
      this.#record(key, request, error.cause instanceof EtcdError ? error.cause : error);
      const { currentRevision } = this.#context.member.store;
      this.#send({ watchId: -1n, created: true, canceled: true, cancelReason: error.message }, currentRevision);
      return;
    }
    this.#record(key, request, undefined);
    this.#lastWatcher = undefined;
    const prefix = this.#context.statistics.requests.prefixes.of(key);
    if (this.#prefix === undefined) this.#countUnder(prefix);
    this.#settings.set(watcher.id, {
      prefix,
      fragment: request.fragment,
      progressNotify: request.progressNotify,
      hasSentEvents: false,
      endSpan: this.#context.streamTracer?.watch(this.#call, key, request),
    });
    if (request.progressNotify) this.#startProgress();
    this.#send({ watchId: watcher.id, created: true }, this.#context.member.store.currentRevision);
  }

  /** A watch on a compacted revision is created, and then cancelled before it delivers an event. */
  #record(key: Uint8Array, request: WatchCreateRequest, rejection: Error | undefined): void {
    if (this.#audit === undefined) return;
    const startRevision = saturate(request.startRevision);
    const isCompacted = startRevision > 0 && startRevision < this.#context.member.store.compactRevision;
    const error = rejection?.message ?? (isCompacted ? cancelReasons.compacted : undefined);
    this.#audit.watched(this.#call, { key, rangeEnd: request.rangeEnd, startRevision, error });
  }

  /** As in etcd, permission is checked only at creation; revoking it does not cancel existing watches. */
  #requirePermission(key: Uint8Array, rangeEnd: Uint8Array): void {
    const { callers, member } = this.#context;
    if (!member.auth.isEnabled) return;
    try {
      member.auth.authorizer.requireRead(callers.of(this.#call), key, rangeEnd);
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      throw new WatchRejectedError(statusText(error.code, error.message), { cause: error });
    }
  }

  #cancel(id: bigint): void {
    const revision = this.#stream.cancel(id);
    if (revision === undefined) return;
    this.#settings.get(id)?.endSpan?.();
    this.#removeSettings(id);
    this.#send({ watchId: id, canceled: true }, revision);
  }

  progressed(revision: number): void {
    this.#send({ watchId: -1n }, revision);
  }

  /** One timer per stream, with jitter so that streams do not notify at the same time. */
  #startProgress(): void {
    if (this.#progress !== undefined) return;
    const { config, platform } = this.#context.member;
    const interval = Math.max(config.watchProgressNotifyIntervalMs, progressIntervalMinMs);
    const jitter = platform.random.float() * (interval / 10);
    this.#progress = platform.clock.setTicker(() => {
      this.#notifying ??= this.#jobs.defer("watch progress", this.#notifyProgress());
    }, interval + jitter);
  }

  *#notifyProgress(): Steps<void> {
    for (const watcher of this.#stream.watchers.values()) {
      if (this.#jobs.meter.spend(2)) yield;
      const { id } = watcher;
      const settings = this.#settings.get(id);
      if (settings?.progressNotify !== true) continue;
      const revision = settings.hasSentEvents ? undefined : this.#stream.progress(watcher);
      settings.hasSentEvents = false;
      if (revision !== undefined) this.#send({ watchId: id }, revision, this.#context.metrics.watchProgressSeconds);
    }
    this.#notifying = undefined;
  }

  #sendFragments(watchId: bigint, revision: number, events: readonly Uint8Array[]): void {
    let start = 0;
    while (start < events.length) {
      let bytes = events[start].length;
      let end = start + 1;
      while (end < events.length && bytes + events[end].length < this.#jobs.fragmentBytesMax)
        bytes += events[end++].length;
      this.#write({ watchId, events: events.slice(start, end), fragment: end < events.length }, revision);
      start = end;
    }
  }

  /** Sends a response without events. @param histogram - records its latency. */
  #send(
    response: Partial<WatchResponse> & { watchId: bigint },
    revision: number,
    histogram = this.#context.metrics.watchControlSeconds,
  ): void {
    const { clock } = this.#context.member.platform;
    const write = (): void => {
      const startedMs = clock.monotonic();
      this.#write(response, revision);
      histogram.observe((clock.monotonic() - startedMs) / 1000);
    };
    if (this.#path === undefined) write();
    else this.#path.pass(undefined, write);
  }

  #write(response: Partial<WatchResponse> & { watchId: bigint }, revision: number): void {
    const { events = noEvents } = response;
    const parts = [this.#head(response, revision), ...events];
    if (this.#outbox?.isBusy === true) return this.#outbox.enqueue(parts);
    let size = 0;
    for (const part of parts) size += part.length;
    this.#call.sendParts(parts, size);
  }

  #head(response: Partial<WatchResponse> & { watchId: bigint }, revision: number): Uint8Array {
    return encodeWatchResponseHead(
      {
        watchId: response.watchId,
        created: response.created ?? false,
        canceled: response.canceled ?? false,
        compactRevision: response.compactRevision ?? 0,
        cancelReason: response.cancelReason ?? "",
        fragment: response.fragment ?? false,
        events: noEvents,
      },
      this.#context.header(revision),
    );
  }
}
