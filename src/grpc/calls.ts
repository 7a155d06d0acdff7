/**
 * A gRPC handler's view of one call. The API uses callbacks, so the server allocates no promise or closure per request.
 * A call settles exactly once, on the first of `respond*`, `fail`, `end`, cancellation by the client, its deadline, or
 * loss of the connection. Whatever the handler does afterwards is ignored, so handlers need no checks of their own.
 */
import type { Histogram } from "../base/histogram.ts";
import type { Holder } from "../client-budget/holder.ts";
import type { Address } from "../platform/address.ts";
import type { TlsIdentity } from "../platform/network.ts";
import type { MessageType } from "../wire/message-type.ts";
import type { MemoryWait } from "./memory-wait.ts";
import type { SharedMessage } from "./shared-message.ts";

/** How a request reached the member. */
export interface CallOrigin {
  readonly protocol: "grpc" | "http" | "websocket";
  readonly tls: TlsIdentity | undefined;
  readonly userAgent: string | undefined;
}

/** What the calls of one connection share. */
export interface ClientConnection {
  /** The `identity` of its last call. */
  identity: unknown;
  /** Flow control: the connection's window is not replenished while any holder holds it. */
  holdWindow(holder: object, holds: boolean): void;
}

/** Follows one call. It may keep its own state until the {@link HandledListener} is called. */
export interface CallObserver {
  /** Receives the argument of `respond`, before the call settles. */
  onResponse(message: Uint8Array): void;
}

/** How far a call has come. */
interface CallProgress {
  /** True once the client cancelled, the deadline passed or the connection was lost. */
  readonly cancelled: boolean;
  /** The revision that the request wrote or read, which the handler may set; otherwise 0. */
  revision: number;
  /** Set by the handler once the request may be in the Raft log. */
  wasProposed: boolean;
  observer: CallObserver | undefined;
}

/** The properties of a call that the request statistics read. */
export interface MeteredCall {
  readonly method: MethodStats;
  readonly remote: Address;
  readonly tls: TlsIdentity | undefined;
  /** Totals so far. */
  readonly receivedMessages: number;
  readonly totalReceivedBytes: number;
  readonly totalSentBytes: number;
  /** Opaque state owned by the request statistics. */
  profile: unknown;
  /** Who sent it, as the application has resolved it. */
  identity: unknown;
  /** Undefined for an in-process call. */
  readonly connection: ClientConnection | undefined;
  /** Set for an in-process call, whose HTTP client's certificate grants no permissions and so is not in `tls`. */
  readonly origin?: CallOrigin;
  metadata(name: string): string | undefined;
}

/** What unary and streaming calls have in common. */
interface CallContext extends MeteredCall, CallProgress {
  /** Full method path, such as `/etcdserverpb.KV/Range`. */
  readonly path: string;
  /** Monotonic time in milliseconds; undefined if the client set no deadline. */
  readonly deadline: number | undefined;
  /**
   * The decoded request, which the handler may set for `GrpcServerOptions.onHandled`. Its bytes must be owned, unless
   * the call settles before the handler returns.
   */
  request?: unknown;
  /**
   * The first value of a request header; `name` is lowercase. Values are byte strings: each character is one byte from
   * the wire. A `-bin` value is base64.
   */
  metadata(name: string): string | undefined;
  /** Ends the call with an error status. `message` may be any text; it is percent-encoded on the wire. */
  fail(code: number, message: string): void;
  /** The holder that the server's `ClientBudget` charges for this call. Evicting it ends the call. */
  readonly holder: Holder;
  /** Adjusts by `change` bytes the memory charged for this client. The charge is released when the call ends. */
  hold(change: number): void;
  /**
   * Reserves the memory of a response before it is produced, until the call ends or {@link unreserve}.
   *
   * @returns false if the response must wait. `onGranted` is then called when it may start, unless the call ends first.
   */
  reserve(bytes: number, onGranted: () => void): boolean;
  unreserve(): void;
}

/** One request, one response. */
export interface UnaryCall extends CallContext {
  /** The response, which the handler may set like `request`. */
  response?: unknown;
  /**
   * Called once if the call is cancelled (by the client, the deadline or a lost connection) before the response;
   * immediately if it is already cancelled.
   */
  onCancel(callback: () => void): void;
  /** Sends the response. The call takes ownership of the bytes, so they can wait for flow control without a copy. */
  respond(message: Uint8Array): void;
  /**
   * Sends a response of `size` bytes that `write` encodes at `offset` of `target`. `write` must return `offset + size`.
   * It runs synchronously and exactly once, or not at all if the call has already ended.
   */
  respondWith(size: number, write: (target: Uint8Array, offset: number) => number): void;
  /**
   * Sends a response of exactly `size` bytes that is produced as flow control allows. `next` is called at most twice
   * per event loop iteration. `done` is called exactly once, when everything is sent or the call has ended.
   */
  respondChunked(size: number, next: ChunkReader, done: () => void): void;
  /** How many times the reader of {@link respondChunked} must return the response; default 1. A first pass measures a WebSocket frame. */
  readonly chunkPasses?: number;
}

/**
 * Returns the next chunk of a message, 1 to `maxBytes` bytes, or undefined at the end. The call owns the chunk until it
 * requests the next. After returning "later", the reader must not be called until it has called `resume`.
 */
export type ChunkReader = (maxBytes: number, resume: () => void) => Uint8Array | "later" | undefined;

/** A server-streaming or bidirectional call. */
export interface StreamCall extends CallContext {
  /** Register the callback before the handler returns. Each message is borrowed until the callback returns. */
  onMessage(callback: (message: Uint8Array) => void): void;
  /** Called when the client half-closes the stream; immediately if it already has. */
  onHalfClose(callback: () => void): void;
  /**
   * Called exactly once when the call ends for any reason: completion, cancellation, deadline or a lost connection.
   * Several callbacks may be registered.
   */
  onClose(callback: () => void): void;
  /**
   * Sends one message; the call owns the bytes until they are sent. Returns false if more than `sendHighWaterBytes` are
   * queued: stop sending until `onDrain`.
   */
  send(message: Uint8Array): boolean;
  /**
   * Sends the concatenation of `parts`, `size` bytes, as one message. Parts may be shared between calls and must not be
   * modified.
   */
  sendParts(parts: readonly Uint8Array[], size: number): boolean;
  /**
   * Starts a message whose `size` bytes follow through {@link sendChunk}. No other message may be sent before the last
   * chunk, and ending the call before then resets the stream.
   */
  beginChunks(size: number): void;
  /**
   * How many times each chunked message must be sent, starting from {@link beginChunks}; default 1. The JSON gateway
   * uses a first pass to measure the message's HTTP chunk or WebSocket frame.
   */
  readonly chunkPasses?: number;
  /** Ownership and result as for {@link send}. */
  sendChunk(chunk: Uint8Array): boolean;
  /** Sends a message that is shared by many calls. */
  sendShared(message: SharedMessage): boolean;
  /**
   * Sends messages as fast as the client reads them. `next` is called whenever the send queue is empty, and the call
   * owns the returned bytes until it calls `next` again. Returning undefined stops this; `next` may also end the call
   * then.
   */
  sendEach(next: () => Uint8Array | undefined): void;
  /** Called each time the send queue empties after `send` returned false. */
  onDrain(callback: () => void): void;
  /** Message bytes that are queued for flow control and not yet written to the socket. */
  readonly bufferedBytes: number;
  /** The connection's backlog is high: postpone messages that can be produced later. */
  readonly isBacklogged: boolean;
  /** Ends with status OK after all queued messages. */
  end(): void;
}

/** @param request - borrowed until the handler returns. */
export type UnaryHandler = (call: UnaryCall, request: Uint8Array) => void;

/**
 * Called when the client has sent its single request and half-closed the stream.
 *
 * @param request - owned by the handler.
 */
export type ServerStreamHandler = (call: StreamCall, request: Uint8Array) => void;

/** Called when the call opens; messages follow through `call.onMessage`. */
export type BidiHandler = (call: StreamCall) => void;

/** A call that has succeeded, failed or been cancelled. */
export interface HandledCall extends MeteredCall, CallProgress {
  /** Part of the response is still queued. The {@link SentListener} is called when it has been sent or dropped. */
  readonly isSending: boolean;
  /** Undefined unless the response had to wait for memory. */
  readonly memoryWait: MemoryWait | undefined;
  /** The listener's address; undefined for an in-process call. */
  readonly local: Address | undefined;
  /** First value of a request header; see {@link UnaryCall}. */
  metadata(name: string): string | undefined;
  /** Size of the last message received, or 0. */
  readonly requestBytes: number;
  /** Size of the last message sent, or 0. */
  readonly responseBytes: number;
  /** Set by a unary handler, otherwise undefined. */
  readonly request: unknown;
  readonly response: unknown;
}

/**
 * Called for every call when it settles, which may be before a large response has reached a slow client.
 *
 * @param tookMs - time since the request headers arrived.
 * @param message - the status message; "" on success.
 */
export type HandledListener = (call: HandledCall, code: number, tookMs: number, message: string) => void;

/**
 * @param code - the final status. It is an error if the response was dropped, even though the call had succeeded.
 * @param tookMs - time since the request headers arrived.
 */
export type SentListener = (call: HandledCall, code: number, tookMs: number) => void;

/** Whether a request keeps its reservation until its response. A lock or a campaign may wait indefinitely, and must not. */
export function keepsReservation({ service, type }: MethodStats): boolean {
  return type === "unary" && service === "etcdserverpb.KV";
}

export type MethodType = "unary" | "server_stream" | "bidi_stream";

/** One registered method and its counters, plain numbers that the metrics registry copies when scraped. */
export interface MethodStats {
  readonly path: string;
  /** Such as `etcdserverpb.KV`. */
  readonly service: string;
  /** Such as `Range`. */
  readonly method: string;
  readonly type: MethodType;
  /** If the schema has the method, wide requests are normalized before the handler runs: see wire/wide-request.ts. */
  readonly requestType?: MessageType | undefined;
  started: number;
  /** Finished calls by gRPC status code, 17 numbers. */
  readonly handled: number[];
  messagesReceived: number;
  messagesSent: number;
  /** Time until calls settled; undefined unless `GrpcServerOptions.measuresHandling` is set. */
  readonly handlingSeconds: Histogram | undefined;
}
