/**
 * One watch, as an async iterator. Each watch has its own gRPC stream and reads from it only when its events are consumed, so
 * HTTP/2 flow control applies backpressure to this watch alone.
 *
 * An idle watch requests progress notifications. They keep its position ahead of compaction, and their absence reveals an
 * unresponsive member. A member that has lost its leader ends the stream itself.
 */
import { messageOf } from "../../base/errors.ts";
import type { ClientStream, GrpcClient, Metadata } from "../../grpc/client.ts";
import { GrpcError } from "../../grpc/status.ts";
import type { Timer } from "../../platform/clock.ts";
import { Code } from "../../wire/errors.ts";
import { WatchCreateRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import { encodeFields } from "../message-stream.ts";
import { methods } from "../methods.ts";
import { onAbort } from "./abort-listeners.ts";
import type { KeyRange } from "./arguments.ts";
import { CompactedError, EtcdError } from "./errors.ts";
import { classify, publicError, statusOfCancelReason } from "./failures.ts";
import { staleTokensMax } from "./request.ts";
import { decodeWatch, type Decoding } from "./responses.ts";
import type { Transport } from "./transport.ts";
import type { Watch, WatchEvent } from "./types.ts";
import { WatchCursor } from "./watch-cursor.ts";
import { send } from "./watch-streams.ts";

/** An idle watch requests progress after this interval, and switches members after a second interval without a response. */
const probeMsMin = 3000;
/**
 * Members do not report progress during a catch-up or before a future start revision, so the interval doubles up to
 * this.
 */
const probeMsMax = 300_000;
/** The interval also grows with the number of watches, which bounds the load of an idle client. */
const probeMsPerWatch = 10;

const progressRequest = encodeFields(methods.watch.request, { progressRequest: {} });

export interface WatcherOptions<T> {
  readonly range: KeyRange;
  readonly fromRevision: number;
  readonly previous: boolean;
  /** Not yet aborted. */
  readonly signal: AbortSignal | undefined;
  readonly decoding: Decoding<T>;
}

interface OpenStream {
  readonly connection: GrpcClient;
  readonly metadata: Metadata;
  readonly stream: ClientStream;
  readonly responses: AsyncIterator<Uint8Array>;
  readonly ticker: Timer;
  /** Ticks for which the current read has waited; undefined while the consumer has unread events. */
  idleTicks: number | undefined;
}

export class Watcher<T> implements Watch<T> {
  readonly #transport: Transport;
  readonly #options: WatcherOptions<T>;
  readonly #cursor: WatchCursor<T>;
  readonly #removeListeners: (() => void)[];
  #events: WatchEvent<T>[] = [];
  #position = 0;
  #open: OpenStream | undefined;
  /** Shared by concurrent calls of `next`. Never rejects. */
  #reading: Promise<void> | undefined;
  #interruptWait: (() => void) | undefined;
  #probeMs = probeMsMin;
  #failures = 0;
  #staleTokens = 0;
  #isEnded = false;
  /** Thrown by the next call of `next`. */
  #failure: { readonly error: unknown } | undefined;

  constructor(transport: Transport, options: WatcherOptions<T>) {
    this.#transport = transport;
    this.#options = options;
    this.#cursor = new WatchCursor(options.fromRevision);
    transport.watchStreams.watchCount++;
    const { signal } = options;
    this.#removeListeners = [
      onAbort(signal, () => this.#end({ error: signal?.reason })),
      onAbort(transport.closing, () => this.close()),
    ];
    // Starting now keeps a compaction before the first call of `next` from ending the watch.
    void this.#read();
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
      const connection = this.#open?.connection ?? members.current;
      if (connection === undefined) {
        await this.#waitFor((resume) => members.whenConnected(resume));
        continue;
      }
      const open = (this.#open ??= this.#openStream(connection));
      try {
        open.idleTicks = 0;
        const { done, value } = await this.#nextResponse(open);
        open.idleTicks = undefined;
        if (done === true) throw new GrpcError(Code.Unavailable, "the member ended the watch stream");
        if (!this.#isEnded) this.#received(value);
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

  #openStream(connection: GrpcClient): OpenStream {
    const { range, previous } = this.#options;
    const metadata = this.#transport.metadata("leader");
    const stream = connection.stream(methods.watch.path, { metadata });
    const startRevision = BigInt(this.#cursor.restart());
    const createRequest = { ...WatchCreateRequest.create(), ...range, startRevision, prevKv: previous, fragment: true };
    send(stream, encodeFields(methods.watch.request, { createRequest }));
    const probeMs = Math.max(this.#probeMs, this.#transport.watchStreams.watchCount * probeMsPerWatch);
    const ticker = this.#transport.clock.setTicker(() => this.#probe(open), probeMs);
    const responses = stream[Symbol.asyncIterator]();
    const open: OpenStream = { connection, metadata, stream, responses, ticker, idleTicks: undefined };
    return open;
  }

  #probe(open: OpenStream): void {
    if (open.idleTicks === undefined) return;
    if (++open.idleTicks === 1) send(open.stream, progressRequest);
    else {
      this.#probeMs = Math.min(probeMsMax, this.#probeMs * 2);
      open.stream.cancel();
    }
  }

  #received(bytes: Uint8Array): void {
    const response = decodeWatch(bytes, this.#options.decoding);
    if (response.compactRevision !== 0) throw new CompactedError(response.compactRevision);
    if (response.canceled) throw statusOfCancelReason(response.cancelReason);
    this.#staleTokens = 0;
    if (response.created) return;
    this.#failures = 0;
    this.#probeMs = probeMsMin;
    this.#events = this.#cursor.advance(response);
    this.#position = 0;
  }

  /** Prepares the next stream. @throws {EtcdError} if another stream cannot succeed. */
  async #recover({ connection, metadata }: OpenStream, error: GrpcError): Promise<void> {
    const transport = this.#transport;
    this.#closeStream();
    const failure = classify(error);
    if (failure === "notStarted" || failure === "interrupted") transport.members.avoid(connection);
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
    this.#transport.watchStreams.cancel(open.stream);
  }

  #end(failure: { readonly error: unknown } | undefined): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#failure = failure;
    this.#events = [];
    this.#transport.watchStreams.watchCount--;
    this.#closeStream();
    this.#interruptWait?.();
    for (const remove of this.#removeListeners) remove();
  }
}
