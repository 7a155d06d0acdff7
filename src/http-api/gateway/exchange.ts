/**
 * One request to the JSON gateway, from its headers to the end of its response. It connects the decoded body to an ordinary
 * gRPC handler, and the handler to the response. It is independent of the transport, which is HTTP (gateway-handler.ts) or
 * WebSocket (websocket-bridge.ts).
 */
import { assert } from "../../base/assert.ts";
import type { Steps } from "../../base/steps.ts";
import { keepsReservation, type SentListener } from "../../grpc/calls.ts";
import type { Route } from "../../grpc/server-connection.ts";
import type { GrpcServer, LocalRequest } from "../../grpc/server.ts";
import { evictedMessage } from "../../grpc/status.ts";
import type { Clock } from "../../platform/clock.ts";
import { JobQueue } from "../../platform/job-queue.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { Code, EtcdError } from "../../wire/errors.ts";
import { BodyDecoder, jsonPerMessageByte } from "./body-decoder.ts";
import { BodyReservation } from "./body-reservation.ts";
import { ExchangeHolder } from "./exchange-holder.ts";
import { type GatewayRequest, headerOf, type ResolvedRequest, resolveRequest } from "./gateway-request.ts";
import { cancelled, LocalStreamCall, LocalUnaryCall, type LocalCallContext } from "./local-call.ts";
import { type GatewayOutput, Responder } from "./responder.ts";
import type { Status } from "./status.ts";

const evicted: Status = { code: Code.Unavailable, message: evictedMessage };

export interface GatewayContext {
  readonly grpc: GrpcServer;
  readonly clock: Clock;
  /** Follows `grpc.onHandled` for a call with a large response. */
  readonly onSent?: SentListener | undefined;
}

type Call =
  | { readonly kind: "unary"; readonly context: LocalCallContext; start(message: Uint8Array): void }
  | { readonly kind: "serverStream"; start(message: Uint8Array): void }
  | { readonly kind: "bidi"; readonly call: LocalStreamCall };

export class GatewayExchange implements LocalRequest {
  readonly #grpc: GrpcServer;
  readonly #output: GatewayOutput;
  readonly #holder: ExchangeHolder;
  readonly #decoding: JobQueue;
  readonly #body: BodyDecoder;
  readonly #responder: Responder;
  /** Undefined if the request was rejected before its body. */
  readonly #call: Call | undefined;
  #running: LocalUnaryCall | LocalStreamCall | undefined;
  #reservation: BodyReservation | undefined;
  /** The outcome is decided, although the response may still be in transit. */
  #isDone = false;

  constructor(context: GatewayContext, request: GatewayRequest, output: GatewayOutput) {
    const { grpc } = context;
    const slicer = slicerOf(context.clock);
    const resolved = resolveRequest(grpc, request);
    const types = "code" in resolved ? undefined : resolved;
    this.#grpc = grpc;
    this.#output = output;
    this.#holder = new ExchangeHolder(grpc.budget, {
      remote: request.remote,
      path: request.path,
      isHttp1: request.isHttp1 ?? false,
      requestBytes: () => this.#body.heldBytes + (request.pendingBytes?.() ?? 0),
      waitsForServer: () =>
        this.#reservation?.isDone === false || (this.#running !== undefined && this.#call?.kind !== "bidi"),
      unencodedBytes: () => this.#responder.heldBytes,
      unsentBytes: () => output.bufferedBytes,
      abort: () => this.#abort(evicted),
    });
    this.#decoding = new JobQueue(slicer, "JSON decoding", request.body);
    this.#body = new BodyDecoder(types?.requestType, grpc.maxReceiveBytes, slicer.meter, {
      isDone: () => this.#isDone,
      decoded: (message) => this.#receive(message),
      rejected: (status) => this.#rejectBody(status),
    });
    this.#responder = new Responder(types?.responseType, output, slicer, {
      holder: this.#holder,
      ready: () => (this.#running instanceof LocalStreamCall ? this.#running.drained() : undefined),
      abort: () => this.#abort(cancelled),
    });
    if ("code" in resolved) this.#fail(resolved);
    else if (!grpc.addLocal(this)) this.onServerClosed();
    else {
      const { route } = resolved;
      this.#call = this.#prepareCall(context, request, resolved);
      if (route.type === "bidi_stream" && this.#call.kind === "bidi") route.handler(this.#call.call);
    }
  }

  /** Takes a chunk of the body. @param bytes - retained until the JSON value in it is complete. */
  push(bytes: Uint8Array): void {
    this.#decoding.add(this.read(bytes));
  }

  /** Like {@link push}, for a caller that runs the steps itself. */
  *read(bytes: Uint8Array): Steps<void> {
    if (this.#reservation?.isDone === false) yield this.#reservation;
    yield* this.#body.push(bytes);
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

  onServerClosed(): void {
    const { code, message } = new EtcdError("stopped");
    const status = { code, message };
    if (this.#running === undefined) this.#fail(status);
    else this.#running.cancel(status);
  }

  /** The output has drained. */
  drained(): void {
    this.#responder.drained();
  }

  *#readEnd(): Steps<void> {
    yield* this.#body.end();
    if (this.#call?.kind === "bidi") this.#call.call.halfClose();
    // An empty body is an empty request.
    else if (this.#running === undefined && !this.#isDone) this.#start(new Uint8Array(0));
  }

  #prepareCall(
    { grpc, clock, onSent }: GatewayContext,
    request: GatewayRequest,
    { route, metadata, timeoutMs }: ResolvedRequest,
  ): Call {
    const context: LocalCallContext = {
      server: grpc,
      onSent,
      clock,
      stats: route.stats,
      metadata,
      remote: request.remote,
      origin: request.origin,
      timeoutMs,
      arrivedMs: undefined,
      holder: this.#holder,
    };
    switch (route.type) {
      case "unary": {
        const bodyBytesMax = grpc.maxReceiveBytes * jsonPerMessageByte;
        this.#reservation = BodyReservation.of(this.#holder, headerOf(request, "content-length"), bodyBytesMax);
        if (this.#reservation?.isDone === false) context.arrivedMs = clock.monotonic();
        return { kind: "unary", context, start: (message) => this.#startUnary(context, route, message) };
      }
      case "server_stream":
        return { kind: "serverStream", start: (message) => route.handler(this.#openStream(context), message) };
      case "bidi_stream":
        return { kind: "bidi", call: this.#openStream(context) };
    }
  }

  #startUnary(context: LocalCallContext, route: Extract<Route, { type: "unary" }>, message: Uint8Array): void {
    const call = new LocalUnaryCall(context, {
      responded: (response) => {
        if (this.#isDone) return;
        this.#isDone = true;
        this.#responder.respond(response);
      },
      chunkPasses: this.#output.hasFrames === true ? 2 : 1,
      chunked: (size, next, done) => {
        this.#isDone = true;
        this.#responder.respondInChunks(size, next, done);
      },
      failed: (status) => this.#fail(status),
    });
    this.#running = call;
    if (!keepsReservation(route.stats)) call.unreserve();
    call.start(route.handler, message);
  }

  #openStream(context: LocalCallContext): LocalStreamCall {
    const responder = this.#responder;
    const call = new LocalStreamCall(context, {
      needsLength: this.#output.beginChunk !== undefined,
      begin: (size, isMeasuring) => responder.beginStreamMessage(size, isMeasuring),
      writeChunk: (chunk) => responder.push(chunk),
      ended: (status) => {
        if (this.#isDone) return;
        this.#stop();
        responder.endStream(status);
      },
      get bufferedBytes() {
        return responder.bufferedBytes;
      },
    });
    this.#running = call;
    return call;
  }

  #receive(message: Uint8Array): void {
    if (this.#call?.kind === "bidi") this.#call.call.receive(message);
    else if (!this.#isDone) this.#start(message);
  }

  /** As in Go, what follows the request of a method with one request is ignored. */
  #start(message: Uint8Array): void {
    assert(this.#call !== undefined && this.#call.kind !== "bidi", "a request starts a call with one request");
    this.#stopReading();
    this.#call.start(message);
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

  #fail(status: Status): void {
    if (this.#isDone) return;
    this.#stop();
    this.#responder.fail(status);
  }

  #abort(status: Status): void {
    this.#end(status);
    this.#output.abort();
  }

  #end(status: Status): void {
    const isDropped = status === evicted || this.#responder.isInMessage;
    // A request that the budget has kept from reaching its handler counts as a call too.
    if (this.#call?.kind === "unary" && !this.#isDone && (isDropped || this.#reservation?.isDone === false)) {
      this.#running ??= new LocalUnaryCall(this.#call.context);
    }
    this.#holder.close();
    this.#stop();
    this.#responder.close();
    this.#running?.cancel(status);
    this.#running?.finishSending(isDropped ? status.code : Code.OK);
    this.#grpc.removeLocal(this);
  }

  #stop(): void {
    this.#isDone = true;
    this.#stopReading();
  }

  #stopReading(): void {
    this.#body.stop();
    this.#decoding.close();
  }
}
