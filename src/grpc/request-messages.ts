/**
 * Turns the DATA frames of a server call into request messages: reassembly, decompression, normalization of wide
 * requests, and deferral when the connection's input budget is spent. The state is kept in the call, so that a request
 * allocates no further object.
 */
import { copyBytes, viewOf } from "../base/bytes.ts";
import type { Steps } from "../base/steps.ts";
import type { Http2Stream } from "../http2/stream.ts";
import type { Clock } from "../platform/clock.ts";
import { gunzip } from "../platform/gzip.ts";
import { slicerOf } from "../platform/slicer.ts";
import { Code, EtcdError } from "../wire/errors.ts";
import { normalizeRequest, widthOf } from "../wire/wide-request.ts";
import type { MethodStats } from "./calls.ts";
import { MessageReader, type MessageSink, prefixSize } from "./message-reader.ts";

/** Work units for decoding and dispatching a message, and for setting up its decompression. */
const messageUnits = 2;
const gunzipUnits = 16;

/** The receiving side of a server call. */
export interface ReceivingCall extends Http2Stream, MessageSink {
  readonly connection: { readonly clock: Clock; readonly maxReceiveBytes: number; countReceived(size: number): void };
  readonly method: MethodStats;
  readonly isGzip: boolean;
  readonly isSettled: boolean;
  /** Reassembles messages that do not exactly fill one DATA frame. Created on demand. */
  reader: MessageReader | undefined;
  /** The memory charged for the incomplete message in `reader`. */
  partialBytes: number;
  requestBytes: number;
  receivedMessages: number;
  totalReceivedBytes: number;
  fail(code: number, message: string): void;
  hold(change: number): void;
  /** @param message - decompressed; borrowed. */
  handleMessage(message: Uint8Array): void;
  /** The client half-closed the stream at a message boundary. */
  handleHalfClose(): void;
  /** The client half-closed the stream inside a message. */
  handleTruncatedMessage(): void;
}

/** Handles the payload of a DATA frame, `bytes[start, end)`, borrowed. */
export function receiveData(
  call: ReceivingCall,
  bytes: Uint8Array,
  start: number,
  end: number,
  endStream: boolean,
): void {
  if (!call.isSettled) {
    const length = end - start - prefixSize;
    // Fast path: the frame holds exactly one uncompressed message.
    if (call.reader === undefined && length >= 0 && isWholeMessage(bytes, start, length)) {
      if (length > call.connection.maxReceiveBytes) call.messageTooLarge(length);
      else receiveMessage(call, viewOf(bytes, start + prefixSize, length), 0);
    } else if (end > start) {
      reassemble(call, bytes, start, end);
    }
  }
  // Only now is it known whether the request must wait.
  call.session.consumed(call, end - start);
  if (endStream && !call.isSettled) receiveHalfClose(call);
}

function reassemble(call: ReceivingCall, bytes: Uint8Array, start: number, end: number): void {
  call.reader ??= new MessageReader(call.connection.maxReceiveBytes);
  const reader = call.reader;
  const position = reader.push(bytes, start, end, call);
  // A frame may hold thousands of messages, so the remainder is deferred as a whole.
  if (position < end && !call.isSettled)
    call.session.input.defer(reassembleLater(call, reader, copyBytes(bytes.subarray(position, end))));
  chargePartial(call, reader);
}

function* reassembleLater(call: ReceivingCall, reader: MessageReader, bytes: Uint8Array): Steps<void> {
  let rest: Steps<void> | undefined;
  const oneAtATime: MessageSink = {
    receiveMessage: (message, flag) => {
      rest = deliver(call, message, flag);
      return false;
    },
    messageTooLarge: (length) => call.messageTooLarge(length),
  };
  for (let position = 0; position < bytes.length && !call.isSettled; rest = undefined) {
    position = reader.push(bytes, position, bytes.length, oneAtATime);
    if (rest !== undefined) yield* rest;
    if (call.session.input.endsStep()) yield;
  }
  chargePartial(call, reader);
}

/** Charges the client for the memory of an incomplete message. */
function chargePartial(call: ReceivingCall, reader: MessageReader): void {
  const size = call.isSettled ? 0 : reader.heldBytes;
  const change = size - call.partialBytes;
  call.partialBytes = size;
  if (call.isSettled) call.reader = undefined;
  call.hold(change);
}

/** Handles END_STREAM, after any messages that are still deferred. */
export function receiveHalfClose(call: ReceivingCall): void {
  const { input } = call.session;
  if (input.hasDeferred) input.defer(halfCloseLater(call));
  else deliverHalfClose(call);
}

function* halfCloseLater(call: ReceivingCall): Steps<void> {
  if (slicerOf(call.connection.clock).meter.spend()) yield;
  if (!call.isSettled) deliverHalfClose(call);
}

function deliverHalfClose(call: ReceivingCall): void {
  if (call.reader?.partial === true) call.handleTruncatedMessage();
  else call.handleHalfClose();
}

/** Delivers a message, or defers it if the input budget is spent. @returns whether the next message may follow now. */
export function receiveMessage(call: ReceivingCall, message: Uint8Array, flag: number): boolean {
  if (call.isSettled) return false;
  const { input } = call.session;
  if (input.mustWait) {
    input.defer(deliverLater(call, copyBytes(message), flag));
  } else {
    const rest = deliver(call, message, flag);
    if (rest !== undefined) input.defer(rest);
  }
  return !call.isSettled && !input.mustWait;
}

function* deliverLater(call: ReceivingCall, message: Uint8Array, flag: number): Steps<void> {
  const rest = call.isSettled ? undefined : deliver(call, message, flag);
  if (rest !== undefined) yield* rest;
}

/** Passes a message to the handler. @returns the remaining work if the message is wide. */
function deliver(call: ReceivingCall, message: Uint8Array, flag: number): Steps<void> | undefined {
  const plain = flag === 0 ? message : decompress(call, message, flag);
  if (plain === undefined) return undefined;
  call.requestBytes = plain.length;
  call.receivedMessages++;
  call.totalReceivedBytes += plain.length;
  call.connection.countReceived(plain.length);
  const { requestType } = call.method;
  const width = requestType === undefined ? 0 : widthOf(requestType, plain);
  if (requestType !== undefined && width === Infinity) {
    return deliverNormalized(
      call,
      normalizeRequest(requestType, copyBytes(plain), slicerOf(call.connection.clock).meter),
    );
  }
  call.session.input.spend(messageUnits + (width >>> 3));
  call.handleMessage(plain);
  return undefined;
}

function* deliverNormalized(call: ReceivingCall, normalizing: Steps<Uint8Array>): Steps<void> {
  try {
    const message = yield* normalizing;
    if (!call.isSettled) call.handleMessage(message);
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    call.fail(error.code, error.message);
  }
}

/** Decompresses a message. On an error, fails the call and returns undefined. */
function decompress(call: ReceivingCall, message: Uint8Array, flag: number): Uint8Array | undefined {
  if (flag !== 1) {
    call.fail(Code.Internal, `grpc: received unexpected payload format ${flag}`);
    return undefined;
  }
  if (!call.isGzip) {
    call.fail(Code.Internal, "grpc: compressed flag set with identity or empty encoding");
    return undefined;
  }
  const limit = call.connection.maxReceiveBytes;
  const plain = gunzip(message, limit);
  call.session.input.spend(gunzipUnits + ((plain instanceof Uint8Array ? plain.length : limit) >>> 10));
  if (plain instanceof Uint8Array) return plain;
  if (plain.kind === "too-large") {
    call.fail(Code.ResourceExhausted, `grpc: received message after decompression larger than max ${limit}`);
  } else {
    const what = plain.kind === "header" ? "decompress the message" : "read decompressed data";
    call.fail(Code.Internal, `grpc: failed to ${what}: ${plain.reason}`);
  }
  return undefined;
}

function isWholeMessage(bytes: Uint8Array, start: number, length: number): boolean {
  return (
    bytes[start] === 0 &&
    ((bytes[start + 1] << 24) | (bytes[start + 2] << 16) | (bytes[start + 3] << 8) | bytes[start + 4]) === length
  );
}
