/**
 * One watch, as an async iterator. Each watch has its own gRPC stream and reads from it only when its events are consumed, so
 * HTTP/2 flow control applies backpressure to this watch alone.
 *
 * An idle watch has its member checked, and moves only if that fails. Silence on the stream proves nothing: a member reports no
 * progress during a catch-up or before the start revision exists, and etcd's gRPC proxy never does. An idle watch also requests
 * progress notifications, which keep its position ahead of compaction.
 */
import { messageOf } from "../../base/errors.ts";
import type { ClientStream, Metadata } from "../../grpc/client.ts";
import { GrpcError } from "../../grpc/status.ts";
import type { Timer } from "../../platform/clock.ts";
import { Code } from "../../wire/errors.ts";
import { WatchCreateRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import { encodeFields } from "../message-stream.ts";
import { methods } from "../methods.ts";
import { onAbort } from "./abort-listeners.ts";
import type { KeyRange } from "./arguments.ts";
import { EtcdError } from "./errors.ts";
import { classify, publicError, statusOfCancelReason } from "./failures.ts";
import type { Keyspace } from "./keyspace.ts";
import type { Member } from "./member.ts";
import { staleTokensMax } from "./request.ts";
import { decodeWatch, type Header } from "./responses.ts";
import type { Transport } from "./transport.ts";
import type { Watch, WatchEvent } from "./types.ts";
import { WatchCursor } from "./watch-cursor.ts";
import { readHeader, WatchHistory } from "./watch-history.ts";

const tickMsMin = 3000;
/** The interval grows with the number of watches, which bounds the load of an idle client. */
const tickMsPerWatch = 10;
/** The interval between unanswered progress requests doubles up to this many ticks. etcd's gRPC proxy logs an error for each. */
const progressTicksMax = 100;
/** A silent stream whose token is outdated is opened again after this many ticks. The number doubles up to the same limit. */
const reopenTicksMin = 2;

/** Shared, because the default reason would capture a stack trace for each watch. */
const endedReason = "the watch has ended";

const progressRequest = encodeFields(methods.watch.request, { progressRequest: {} });

export interface WatcherOptions<T> {
  readonly range: KeyRange;
  readonly fromRevision: number;
  /** What a linearizable read before the watch returned. */
  readonly seen: Header | undefined;
  /** Records the state of the range before the start, which costs two reads. See `WatchHistory`. */
  readonly isAnchored: boolean;
  readonly previous: boolean;
  readonly filters: WatchCreateRequest["filters"];
  /** Not yet aborted. */
  readonly signal: AbortSignal | undefined;
  readonly keyspace: Keyspace<T>;
}

interface OpenStream {
  readonly member: Member;
  readonly metadata: Metadata;
  readonly stream: ClientStream;
  readonly responses: AsyncIterator<Uint8Array>;
  readonly ticker: Timer;
  readonly stopListening: () => void;
  /** False while the consumer has unread events. */
  isWaiting: boolean;
  isCreated: boolean;
  /** The ticks since the last response at which a progress request could have been answered. */
  silentTicks: number;
}

export class Watcher<T> implements Watch<T> {
  readonly #transport: Transport;
  readonly #options: WatcherOptions<T>;
  readonly #cursor: WatchCursor<T>;
  readonly #history: WatchHistory;
  /** Aborts the reads of `#history`. */
  readonly #ended = new AbortController();
  readonly #removeListeners: (() => void)[];
  #events: WatchEvent<T>[] = [];
  #position = 0;
  #open: OpenStream | undefined;
  /** Shared by concurrent calls of `next`. Never rejects. */
  #reading: Promise<void> | undefined;
  #interruptWait: (() => void) | undefined;
  /** The last stream failed, so the next one may reach a restored cluster. */
  #isInterrupted = false;
  /** The metadata of the first stream, or of the last that delivered events or progress. */
  #provenMetadata: Metadata;
  #reopenTicks = reopenTicksMin;
  #failures = 0;
  #staleTokens = 0;
  #isEnded = false;
  /** Thrown by the next call of `next`. */
  #failure: { readonly error: unknown } | undefined;

  constructor(transport: Transport, options: WatcherOptions<T>) {
    this.#transport = transport;
    this.#options = options;
    this.#cursor = new WatchCursor(options.fromRevision);
    this.#history = new WatchHistory(transport, options);
    this.#provenMetadata = transport.metadata("leader");
    transport.watchStreams.watchCount++;
    const { signal } = options;
    this.#removeListeners = [
      onAbort(signal, () => this.#end({ error: signal?.reason })),
      onAbort(transport.closing, () => this.close()),
    ];
    // Starting now keeps a compaction before the first call of `next` from ending the watch.
    void this.#read();
    if (options.isAnchored && options.fromRevision > 1)
      void this.#history.anchor(options.fromRevision - 1, this.#ended.signal);
  }

  async next(): Promise<IteratorResult<WatchEvent<T>, undefined>> {
    while (this.#position === this.#events.length && !this.#isEnded) await this.#read();
    if (!this.#isEnded) return { done: false, value: this.#events[this.#position++] };
    const failure = this.#failure;
    this.#failure = undefined;
    if (failure !== undefined) throw failure.error;
    return { done: true, value: undefined };
  }

  async return(): Promise<IteratorResult<WatchEvent<T>, undefined>> {
    this.close();
    return { done: true, value: undefined };
  }

  close(): void {
    this.#end(undefined);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.close();
  }

  #read(): Promise<void> {
    return (this.#reading ??= this.#readEvents().then(
      () => (this.#reading = undefined),
      (cause: unknown) => {
        const isKnown = cause instanceof EtcdError;
        this.#end({ error: isKnown ? cause : new EtcdError("Internal", messageOf(cause), { cause }) });
      },
    ));
  }

  /** Returns when there are new events or the watch has ended. */
  async #readEvents(): Promise<void> {
    const { members } = this.#transport;
    while (!this.#isEnded && this.#position === this.#events.length) {
      if (this.#isInterrupted) {
        await this.#history.verify(this.#ended.signal);
        this.#isInterrupted = false;
        continue;
      }
      const member = this.#open?.member ?? members.current;
      if (member === undefined) {
        await this.#waitFor((resume) => members.whenConnected(resume));
        continue;
      }
      const open = (this.#open ??= this.#openStream(member));
      try {
        open.isWaiting = true;
        const { done, value } = await this.#nextResponse(open);
        open.isWaiting = false;
        open.isCreated = true;
        open.silentTicks = 0;
        if (done === true) throw new GrpcError(Code.Unavailable, "the member ended the watch stream");
        if (!this.#isEnded) this.#received(open, value);
      } catch (error) {
        if (!(error instanceof GrpcError)) throw error;
        if (!this.#isEnded) await this.#recover(open, error);
      }
    }
  }

  /** Ending the watch interrupts the wait without waiting for the member. */
  #nextResponse({ responses }: OpenStream): Promise<IteratorResult<Uint8Array>> {
    return new Promise((resolve, reject) => {
      this.#interruptWait = () => resolve({ done: true, value: undefined });
      responses.next().then(resolve, reject);
    });
  }

  #openStream(member: Member): OpenStream {
    const { range, previous, filters } = this.#options;
    const { clock, watchStreams } = this.#transport;
    const metadata = this.#transport.metadata("leader");
    const stream = member.connection.stream(methods.watch.path, { metadata });
    const startRevision = BigInt(this.#cursor.restart());
    const fields = { startRevision, prevKv: previous, filters, fragment: true, progressNotify: true };
    const createRequest = { ...WatchCreateRequest.create(), ...range, ...fields };
    send(stream, encodeFields(methods.watch.request, { createRequest }));
    const open: OpenStream = {
      member,
      metadata,
      stream,
      responses: stream[Symbol.asyncIterator](),
      ticker: clock.setTicker(() => this.#tick(open), Math.max(tickMsMin, watchStreams.watchCount * tickMsPerWatch)),
      stopListening: member.whenAbandoned(() => stream.cancel()),
      isWaiting: false,
      isCreated: false,
      silentTicks: 0,
    };
    return open;
  }

  #tick(open: OpenStream): void {
    if (!open.isWaiting) return;
    const transport = this.#transport;
    const { observed } = transport.watchStreams;
    try {
      // Behind a proxy, a restore does not interrupt the stream.
      if (observed !== undefined) this.#history.compare(observed);
    } catch (error) {
      this.#end({ error });
      return;
    }
    // The member behind a retired connection is no longer probed.
    if (!open.member.connection.usable) return open.stream.cancel();
    // The member may be waiting for the Raft index in a token that has been replaced.
    if (!open.isCreated && open.metadata !== transport.metadata("leader")) open.stream.cancel();
    transport.watchStreams.observe(() => readHeader(transport, this.#options.range, { signal: transport.closing }));
    if (open.member !== transport.members.current) open.member.check(tickMsMin / 2);
    const hasNothingToReport = observed !== undefined && observed.revision < this.#cursor.nextRevision;
    if (open.silentTicks > 0 && hasNothingToReport) return;
    // etcd's gRPC proxy resumes its own watch with the stream's token, and does not report a rejection.
    if (open.silentTicks >= this.#reopenTicks && this.#provenMetadata !== transport.metadata("leader")) {
      this.#reopenTicks = Math.min(2 * this.#reopenTicks, progressTicksMax);
      open.stream.cancel();
      return;
    }
    const ticks = ++open.silentTicks;
    if ((ticks & (ticks - 1)) === 0 || ticks % progressTicksMax === 0) send(open.stream, progressRequest);
  }

  #received(open: OpenStream, bytes: Uint8Array): void {
    const response = decodeWatch(bytes, this.#options.keyspace);
    this.#history.record(response);
    if (response.compactRevision !== 0) {
      this.#cursor.compacted(response.compactRevision);
      this.#closeStream();
      return;
    }
    if (response.canceled) throw statusOfCancelReason(response.cancelReason);
    this.#staleTokens = 0;
    if (response.created) return;
    this.#provenMetadata = open.metadata;
    this.#reopenTicks = reopenTicksMin;
    this.#failures = 0;
    this.#events = this.#cursor.advance(response);
    this.#position = 0;
  }

  /** Prepares the next stream. @throws {EtcdError} if another stream cannot succeed. */
  async #recover({ member, metadata }: OpenStream, error: GrpcError): Promise<void> {
    const transport = this.#transport;
    this.#closeStream();
    this.#isInterrupted = true;
    const failure = classify(error);
    if (failure === "notStarted" || failure === "interrupted" || failure === "misdirected")
      transport.members.avoid(member);
    else if (failure !== "staleToken" || ++this.#staleTokens > staleTokensMax) throw publicError(error);
    else {
      const outcome: { rejection?: EtcdError | undefined } = {};
      await this.#waitFor((resume) => {
        void transport.refreshToken(metadata).then((rejection) => {
          outcome.rejection = rejection;
          resume();
        });
        return undefined;
      });
      if (outcome.rejection !== undefined) throw outcome.rejection;
    }
    await this.#waitFor((resume) => transport.clock.setTimer(resume, transport.pauseMs(++this.#failures)));
  }

  /** Resolves when `resume` is called or the watch ends. */
  async #waitFor(start: (resume: () => void) => Timer | undefined): Promise<void> {
    if (this.#isEnded) return;
    await new Promise<void>((resolve) => {
      const timer = start(resolve);
      this.#interruptWait = () => {
        timer?.cancel();
        resolve();
      };
    });
  }

  #closeStream(): void {
    const open = this.#open;
    if (open === undefined) return;
    this.#open = undefined;
    open.ticker.cancel();
    open.stopListening();
    open.stream.cancel();
  }

  #end(failure: { readonly error: unknown } | undefined): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#failure = failure;
    this.#events = [];
    this.#transport.watchStreams.watchCount--;
    this.#closeStream();
    this.#ended.abort(endedReason);
    this.#interruptWait?.();
    for (const remove of this.#removeListeners) remove();
  }
}

function send(stream: ClientStream, message: Uint8Array): void {
  // Reading from the stream reports the same failure.
  stream.send(message).catch(() => undefined);
}
