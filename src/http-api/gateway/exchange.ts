/**
 * One request to the JSON gateway, from its headers to the end of its response. It is independent of the transport: it
 * takes body bytes and produces headers and text, for HTTP (gateway-handler.ts) and WebSocket (websocket-bridge.ts). It
 * calls the ordinary gRPC handlers.
 */
import { assert } from "../../base/assert.ts";
import type { Steps, WorkMeter } from "../../base/steps.ts";
import type { ChunkReader, SentListener } from "../../grpc/calls.ts";
import { type CallOrigin, keepsReservation } from "../../grpc/calls.ts";
import type { GrpcServer, LocalRequest } from "../../grpc/server.ts";
import { evictedMessage } from "../../grpc/status.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Address } from "../../platform/address.ts";
import { JobQueue, type Pausable } from "../../platform/job-queue.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { Code, EtcdError } from "../../wire/errors.ts";
import { methodTypes } from "../../wire/gen/schema.ts";
import { messageType, type MessageType } from "../../wire/message-type.ts";
import { normalizeRequest, widthOf } from "../../wire/wide-request.ts";
import { BodyReservation } from "./body-reservation.ts";
import { ExchangeHolder } from "./exchange-holder.ts";
import { jsonToMessage } from "./json-decode.ts";
import { messageToJsonText } from "./json-encode.ts";
import { JsonValueError } from "./json-reader.ts";
import { JsonSplitter, JsonSyntaxError } from "./json-splitter.ts";
import { cancelled, LocalStreamCall, LocalUnaryCall, type LocalCallContext } from "./local-call.ts";
import { readMetadata, readTimeout } from "./metadata.ts";
import { type Envelope, jsonSliceBytes, ResponseWriter } from "./response-writer.ts";
import { gatewayRoutes } from "./routes.ts";
import { errorHeaders, httpStatus, statusText, type Status } from "./status.ts";

/** JSON is larger than the protobuf message: by a third for base64, and by more for escapes and field names. */
const jsonPerMessageByte = 2;
/** Bytes of the body scanned without a pause, and per work unit. */
const scanBytes = 4096;
const scanBytesPerUnit = 128;
/** Size of the chunks requested from a chunked response. */
const chunkBytes = 64 * 1024;

const unaryEnvelope: Envelope = ["", ""];

const evicted: Status = { code: Code.Unavailable, message: evictedMessage };

const successHeaders = { "Content-Type": "application/json", "Grpc-Metadata-Content-Type": "application/grpc" };

export interface GatewayContext {
  readonly grpc: GrpcServer;
  readonly clock: Clock;
  /** Follows `grpc.onHandled` for a call with a large response. */
  readonly onSent?: SentListener | undefined;
}

export interface GatewayRequest {
  readonly method: string;
  readonly path: string;
  /** Names in lower case. */
  readonly headers: Readonly<Record<string, string | readonly string[] | undefined>>;
  readonly remote: Address;
  readonly origin: CallOrigin;
  /** True for HTTP/1 and WebSocket. */
  readonly isHttp1?: boolean;
  /** Paused while earlier parts of the body are being decoded. */
  readonly body: Pausable;
  /** Received bytes that have not been passed on yet. */
  readonly pendingBytes?: () => number;
}

/**
 * The destination of the response: either `whole`, or `open`, any number of `write`s and `close`. Calls are ignored
 * after the client disconnects.
 */
export interface GatewayOutput {
  respond(status: number, headers: Readonly<Record<string, string>>, text: string): void;
  open(status: number, headers: Readonly<Record<string, string>>): void;
  /** @returns false under backpressure; `GatewayExchange.drained` is called when it ends. */
  write(text: string): boolean;
  /** Makes the next writes, of this many bytes in total, one chunk. Only for an output that otherwise sends a chunk per write. */
  readonly beginChunk?: ((bytes: number) => void) | undefined;
  /** Chunks are frames, which delimit messages: a message has no final newline, and a unary response is one chunk too. */
  readonly hasFrames?: boolean;
  close(): void;
  /** Ends the response so that the client sees that it is incomplete. */
  abort(): void;
  readonly bufferedBytes: number;
}

type Call =
  | { readonly kind: "unary"; readonly context: LocalCallContext; start(message: Uint8Array): LocalUnaryCall }
  | { readonly kind: "serverStream"; start(message: Uint8Array): LocalStreamCall }
  | { readonly kind: "bidi"; readonly call: LocalStreamCall };

/** The rest of a large unary response. */
interface ResponseSource {
  readonly next: ChunkReader;
  readonly done: () => void;
  readonly size: number;
  /** The unread bytes of the current pass. */
  left: number;
  /** The message follows once more. */
  isMeasuring: boolean;
  isWaiting?: boolean;
}

export class GatewayExchange implements LocalRequest {
  readonly #grpc: GrpcServer;
  readonly #output: GatewayOutput;
  readonly #splitter: JsonSplitter;
  readonly #requestType: MessageType | undefined;
  readonly #responseType: MessageType | undefined;
  readonly #call: Call | undefined;
  readonly #messageBytesMax: number;
  #running: LocalUnaryCall | LocalStreamCall | undefined;
  #isOpen = false;
  #isDone = false;
  readonly #holder: ExchangeHolder;
  readonly #meter: WorkMeter;
  readonly #decoding: JobQueue;
  /** Complete JSON values that wait for decoding. */
  readonly #values: Uint8Array[] = [];
  /** The error that follows those values in the body. */
  #bodyError: Status | undefined;
  readonly #writer: ResponseWriter;
  #source: ResponseSource | undefined;
  readonly #reservation: BodyReservation | undefined;

  constructor({ grpc, clock, onSent }: GatewayContext, request: GatewayRequest, output: GatewayOutput) {
    const slicer = slicerOf(clock);
    this.#grpc = grpc;
    this.#output = output;
    const holder = (this.#holder = new ExchangeHolder(grpc.budget, {
      remote: request.remote,
      path: request.path,
      isHttp1: request.isHttp1 ?? false,
      requestBytes: () => this.#splitter.heldBytes + (request.pendingBytes?.() ?? 0),
      waitsForServer: () =>
        this.#reservation?.isDone === false || (this.#running !== undefined && this.#call?.kind !== "bidi"),
      unencodedBytes: () => this.#writer.heldBytes,
      unsentBytes: () => output.bufferedBytes,
      abort: () => this.#abort(evicted),
    }));
    this.#meter = slicer.meter;
    this.#decoding = new JobQueue(slicer, "JSON decoding", request.body);
    this.#writer = new ResponseWriter(slicer, {
      write: (text) => this.#write(text),
      measured: (bytes) => output.beginChunk?.(bytes),
      ready: () => this.#produce(),
    });
    this.#messageBytesMax = grpc.maxReceiveBytes;
    this.#splitter = new JsonSplitter({
      valueBytesMax: grpc.maxReceiveBytes * jsonPerMessageByte,
      onValue: (value) => this.#values.push(value),
      onTooLarge: (size) => (this.#bodyError = this.#tooLarge(size)),
    });
    const path = gatewayRoutes.get(request.path);
    const route = path === undefined ? undefined : grpc.route(path);
    if (path === undefined || route === undefined) {
      this.#fail({ code: Code.NotFound, message: "Not Found" });
      return;
    }
    if (request.method !== "POST") {
      this.#fail({ code: Code.Unimplemented, message: "Method Not Allowed" });
      return;
    }
    const timeoutMs = readTimeout(first(request.headers["grpc-timeout"]));
    const { remote, origin } = request;
    const metadata = readMetadata(request.headers, "host" in remote ? remote.host : remote.path);
    if (typeof timeoutMs !== "number" || "code" in metadata) {
      this.#fail(typeof timeoutMs === "number" ? (metadata as Status) : timeoutMs);
      return;
    }
    if (!grpc.addLocal(this)) {
      this.onServerClosed();
      return;
    }
    const [requestName, responseName] = methodTypes[path];
    this.#requestType = messageType(requestName);
    this.#responseType = messageType(responseName);
    const context: LocalCallContext = {
      server: grpc,
      onSent,
      clock,
      stats: route.stats,
      metadata,
      remote,
      origin,
      timeoutMs,
      arrivedMs: undefined,
      holder,
    };
    switch (route.type) {
      case "unary":
        this.#reservation = BodyReservation.of(
          holder,
          first(request.headers["content-length"]),
          grpc.maxReceiveBytes * jsonPerMessageByte,
        );
        if (this.#reservation?.isDone === false) context.arrivedMs = clock.monotonic();
        this.#call = {
          kind: "unary",
          context,
          start: (message) => {
            const call = new LocalUnaryCall(context, {
              responded: (response) => this.#respond(response),
              chunkPasses: output.hasFrames === true ? 2 : 1,
              chunked: (size, next, done) => this.#respondInChunks(size, next, done),
              failed: (status) => this.#fail(status),
            });
            this.#running = call;
            if (!keepsReservation(route.stats)) call.unreserve();
            call.start(route.handler, message);
            return call;
          },
        };
        break;
      case "server_stream":
        this.#call = {
          kind: "serverStream",
          start: (message) => {
            const call = this.#streamCall(context);
            route.handler(call, message);
            return call;
          },
        };
        break;
      case "bidi_stream": {
        const call = this.#streamCall(context);
        this.#call = { kind: "bidi", call };
        route.handler(call);
        break;
      }
    }
  }

  // ---- From the client -------------------------------------------------------------------------------------------

  /** Takes a chunk of the body. @param bytes - retained until the JSON value in it is complete. */
  push(bytes: Uint8Array): void {
    this.#decoding.add(this.read(bytes));
  }

  /** Like {@link push}, for a caller that runs the steps itself. */
  *read(bytes: Uint8Array): Steps<void> {
    if (this.#reservation?.isDone === false) yield this.#reservation;
    for (let start = 0; start < bytes.length && !this.#isDone; start += scanBytes) {
      const part = bytes.subarray(start, start + scanBytes);
      yield* this.#scan(() => this.#splitter.push(part));
      if (this.#meter.spend(part.length / scanBytesPerUnit)) yield;
    }
    this.#holder.transferred(bytes.length);
  }

  /** Bytes arrived that may have changed `pendingBytes` or the output's `bufferedBytes`. */
  received(bytes: number): void {
    this.#holder.transferred(bytes);
  }

  /** The body is complete. */
  finish(): void {
    this.#decoding.add(this.#readEnd());
  }

  /** The response is complete, or the client disconnected. */
  onDisconnect(): void {
    this.#end(cancelled);
  }

  #end(status: Status): void {
    const isDropped = status === evicted || this.#writer.isInMessage;
    // A request that the budget has kept from reaching its handler counts as a call too.
    if (this.#call?.kind === "unary" && !this.#isDone && (isDropped || this.#reservation?.isDone === false)) {
      this.#running ??= new LocalUnaryCall(this.#call.context);
    }
    this.#holder.close();
    this.#isDone = true;
    this.#stopReading();
    this.#writer.close();
    this.#releaseSource();
    this.#running?.cancel(status);
    this.#running?.finishSending(isDropped ? status.code : Code.OK);
    this.#grpc.removeLocal(this);
  }

  onServerClosed(): void {
    const status = statusOf(new EtcdError("stopped"));
    if (this.#running === undefined) this.#fail(status);
    else this.#running.cancel(status);
  }

  /** The output has drained. */
  drained(): void {
    this.#writer.drained();
  }

  *#readEnd(): Steps<void> {
    yield* this.#scan(() => this.#splitter.end());
    if (this.#call?.kind === "bidi") this.#call.call.halfClose();
    // An empty body is an empty request.
    else if (this.#running === undefined && !this.#isDone) this.#start(new Uint8Array(0));
  }

  /** Handles the values that `split` completes, then its error. As in Go, what follows the request of a unary method is ignored. */
  *#scan(split: () => void): Steps<void> {
    try {
      split();
    } catch (error) {
      this.#bodyError = statusOf(error);
    }
    try {
      for (let value = this.#values.shift(); value !== undefined; value = this.#values.shift()) {
        yield* this.#decode(value);
        if (this.#meter.spend(2)) yield;
      }
    } catch (error) {
      this.#bodyError = statusOf(error);
    }
    if (this.#bodyError !== undefined) this.#rejectBody(this.#bodyError);
  }

  *#decode(value: Uint8Array): Steps<void> {
    const type = this.#requestType;
    assert(type !== undefined, "bodies are read for known methods only");
    let message = yield* jsonToMessage(type, value, this.#meter);
    if (message.length > this.#messageBytesMax) return this.#rejectBody(this.#tooLarge(message.length));
    if (widthOf(type, message) === Infinity) message = yield* normalizeRequest(type, message, this.#meter);
    if (this.#call?.kind === "bidi") this.#call.call.receive(message);
    else if (!this.#isDone) this.#start(message);
  }

  #stopReading(): void {
    this.#splitter.stop();
    this.#values.length = 0;
    this.#bodyError = undefined;
    this.#decoding.close();
  }

  #start(message: Uint8Array): void {
    assert(this.#call !== undefined && this.#call.kind !== "bidi", "a request starts a call with one request");
    this.#stopReading();
    this.#running = this.#call.start(message);
  }

  /**
   * Handles an invalid body. As in grpc-gateway, a method with one request fails, and a bidirectional stream is
   * half-closed.
   */
  #rejectBody(status: Status): void {
    this.#stopReading();
    if (this.#call?.kind === "bidi" && status.code === Code.InvalidArgument) this.#call.call.halfClose();
    else if (this.#running !== undefined) this.#running.fail(status.code, status.message);
    else this.#fail(status);
  }

  #tooLarge(size: number): Status {
    const message = `grpc: received message larger than max (${size} vs. ${this.#messageBytesMax})`;
    return { code: Code.ResourceExhausted, message };
  }

  // ---- To the client ---------------------------------------------------------------------------------------------

  #streamCall(context: LocalCallContext): LocalStreamCall {
    const output = this.#output;
    const writer = this.#writer;
    const envelope: Envelope = ['{"result":', `}${this.#delimiter}`];
    const call = new LocalStreamCall(context, {
      needsLength: output.beginChunk !== undefined,
      begin: (size, isMeasuring) => this.#beginMessage(size, envelope, isMeasuring),
      writeChunk: (chunk) => this.#push(chunk),
      ended: (status) => this.#streamEnded(status),
      get bufferedBytes() {
        return output.bufferedBytes + writer.queuedBytes;
      },
    });
    this.#running = call;
    return call;
  }

  get #delimiter(): string {
    return this.#output.hasFrames === true ? "" : "\n";
  }

  #push(chunk: Uint8Array): boolean {
    const acceptsMore = this.#writer.push(chunk);
    this.#holder.update();
    return acceptsMore;
  }

  #write(text: string): boolean {
    const acceptsMore = this.#output.write(text);
    this.#holder.transferred(text.length);
    return acceptsMore;
  }

  #beginMessage(size: number, envelope: Envelope, isMeasuring = false): void {
    assert(this.#responseType !== undefined, "a response has a type");
    if (!this.#isOpen) this.#output.open(200, successHeaders);
    this.#isOpen = true;
    this.#writer.begin(this.#responseType, size, envelope, isMeasuring);
  }

  #streamEnded(status: Status): void {
    if (this.#isDone) return;
    this.#isDone = true;
    this.#stopReading();
    this.#writer.afterWrites(() => (this.#writer.isInMessage ? this.#abort() : this.#closeStream(status)));
  }

  #closeStream(status: Status): void {
    if (status.code === Code.OK) {
      // grpc-gateway sets these headers with the first message, so an empty stream has none.
      if (!this.#isOpen) this.#output.open(200, {});
    } else {
      if (!this.#isOpen) this.#output.open(httpStatus(status.code), { "Content-Type": "application/json" });
      this.#output.write(`{"error":${statusText(status)}}${this.#delimiter}`);
    }
    this.#output.close();
  }

  #respond(message: Uint8Array): void {
    if (this.#isDone) return;
    this.#isDone = true;
    if (message.length <= jsonSliceBytes) {
      this.#output.respond(200, successHeaders, this.#textOf(message));
      return this.#holder.update();
    }
    if (this.#output.hasFrames === true) {
      this.#beginMessage(message.length, unaryEnvelope, true);
      this.#push(message);
    }
    this.#beginMessage(message.length, unaryEnvelope);
    this.#push(message);
    this.#writer.afterWrites(() => this.#output.close());
  }

  #respondInChunks(size: number, next: ChunkReader, done: () => void): void {
    const isMeasuring = this.#output.hasFrames === true;
    this.#isDone = true;
    this.#source = { next, done, size, left: size, isMeasuring };
    this.#beginMessage(size, unaryEnvelope, isMeasuring);
    this.#writer.drained();
  }

  /** The writer is idle. */
  #produce(): void {
    if (this.#running instanceof LocalStreamCall) return this.#running.drained();
    const source = this.#source;
    if (source === undefined || source.isWaiting === true) return;
    if (source.left === 0 && source.isMeasuring) {
      source.isMeasuring = false;
      source.left = source.size;
      this.#beginMessage(source.size, unaryEnvelope);
    }
    if (source.left === 0) {
      this.#releaseSource();
      return this.#output.close();
    }
    const chunk = source.next(Math.min(chunkBytes, source.left), () => {
      source.isWaiting = false;
      this.#produce();
    });
    if (chunk === "later") return void (source.isWaiting = true);
    if (chunk === undefined) return this.#abort();
    source.left -= chunk.length;
    if (this.#push(chunk)) this.#writer.drained();
  }

  #releaseSource(): void {
    this.#source?.done();
    this.#source = undefined;
  }

  #abort(status: Status = cancelled): void {
    this.#end(status);
    this.#output.abort();
  }

  #fail(status: Status): void {
    if (this.#isDone) return;
    this.#isDone = true;
    this.#stopReading();
    this.#output.respond(httpStatus(status.code), errorHeaders(status), statusText(status));
  }

  #textOf(message: Uint8Array): string {
    assert(this.#responseType !== undefined, "a response has a type");
    return messageToJsonText(this.#responseType, message);
  }
}

function statusOf(error: unknown): Status {
  if (error instanceof EtcdError) return { code: error.code, message: error.message };
  if (!(error instanceof JsonSyntaxError || error instanceof JsonValueError)) throw error;
  return { code: Code.InvalidArgument, message: error.message };
}

function first(value: string | readonly string[] | undefined): string | undefined {
  return typeof value === "string" || value === undefined ? value : value[0];
}
