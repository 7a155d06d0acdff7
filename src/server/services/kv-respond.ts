/**
 * Sends the responses of Range, Put, DeleteRange and Txn. A small response is sent in one write. A large response is
 * sent under flow control, and its pairs are read as the client receives them. Each function takes its own reference to
 * the result's pin.
 */
import { copyBytes, emptyBytes } from "../../base/bytes.ts";
import { Wait } from "../../base/waits.ts";
import type { ChunkReader, UnaryCall } from "../../grpc/calls.ts";
import type { StoreResult, RowPin } from "../../mvcc/read-view.ts";
import { type Slicer, slicerOf } from "../../platform/slicer.ts";
import { Code } from "../../wire/errors.ts";
import {
  sizeOfDeleteRangeResponse,
  sizeOfPutResponse,
  sizeOfRangeResponse,
  writeDeleteRangeResponse,
  writePutResponse,
  writeRangeResponse,
} from "../../wire/hot/kv-responses.ts";
import { ResponseParts } from "../../wire/hot/response-parts.ts";
import { sizeOfTxnResponse, writeTxnResponse } from "../../wire/hot/txn-response.ts";
import type { DeleteRangeResponse, PutResponse, RangeResponse, TxnResponse } from "../../wire/hot/types.ts";
import { alwaysPinned } from "./pinned-views.ts";
import type { ServiceContext } from "./service-context.ts";

/** Upstream's limit for a message that the server sends. */
const responseBytesMax = 2 ** 31 - 1;

/** When the response of a write may be sent; undefined for immediately. @see ApplyAheadHooks.responseDelay */
export type Delay = Promise<unknown> | undefined;

export function respondRange(context: ServiceContext, call: UnaryCall, result: StoreResult<RangeResponse>): void {
  const { response, pin } = result;
  const header = context.header(result.revision);
  call.revision = result.revision;
  call.response = response.count;
  if (pin === undefined) {
    const size = sizeOfRangeResponse(response, header);
    return call.respondWith(size, (target, offset) => writeRangeResponse(response, header, target, offset));
  }
  const parts = new ResponseParts();
  parts.addRange(response, header);
  pin.retain();
  send(context, call, parts, pin);
}

export function respondPut(
  context: ServiceContext,
  call: UnaryCall,
  result: StoreResult<PutResponse>,
  delay: Delay,
): void {
  const { response, pin } = result;
  const header = context.header(result.revision);
  call.revision = result.revision;
  if (pin === undefined) {
    const size = sizeOfPutResponse(response, header);
    return sendSmall(call, size, delay, (target, offset) => writePutResponse(response, header, target, offset));
  }
  const parts = new ResponseParts();
  parts.addPut(response, header);
  pin.retain();
  send(context, call, parts, pin, delay);
}

export function respondDeleteRange(
  context: ServiceContext,
  call: UnaryCall,
  result: StoreResult<DeleteRangeResponse>,
  delay: Delay,
): void {
  const { response, pin } = result;
  const header = context.header(result.revision);
  call.revision = result.revision;
  call.response = response.deleted;
  if (pin === undefined) {
    const size = sizeOfDeleteRangeResponse(response, header);
    return sendSmall(call, size, delay, (target, offset) => writeDeleteRangeResponse(response, header, target, offset));
  }
  const parts = new ResponseParts();
  parts.addDeleteRange(response, header);
  pin.retain();
  send(context, call, parts, pin, delay);
}

export function respondTxn(
  context: ServiceContext,
  call: UnaryCall,
  result: StoreResult<TxnResponse>,
  delay?: Delay,
): void {
  const { response, pin } = result;
  const header = context.header(result.revision);
  call.revision = result.revision;
  call.response = response.succeeded;
  if (pin === undefined) {
    const size = sizeOfTxnResponse(response, header);
    return sendSmall(call, size, delay, (target, offset) => writeTxnResponse(response, header, target, offset));
  }
  const slicer = slicerOf(context.member.platform.clock);
  const parts = new ResponseParts();
  pin.retain();
  slicer.defer(
    "txn response",
    parts.addTxn(response, copyBytes(header), slicer.meter),
    () => send(context, call, parts, pin, delay),
    undefined,
    call.holder.share,
  );
}

function sendSmall(
  call: UnaryCall,
  size: number,
  delay: Delay,
  write: (target: Uint8Array, offset: number) => number,
): void {
  if (delay === undefined) return call.respondWith(size, write);
  // The result is borrowed.
  const message = new Uint8Array(size);
  write(message, 0);
  call.hold(size);
  void delay.then(() => call.respond(message));
}

/** Releases `pin` when the call ends. */
function send(context: ServiceContext, call: UnaryCall, parts: ResponseParts, pin: RowPin, delay?: Delay): void {
  const { size } = parts;
  if (size > responseBytesMax) {
    pin.release();
    return call.fail(
      Code.ResourceExhausted,
      `grpc: trying to send message larger than max (${size} vs. ${responseBytesMax})`,
    );
  }
  const untrack = context.pinnedViews.add(call, alwaysPinned);
  const chunks = parts.chunks(call.chunkPasses);
  const done = (): void => {
    chunks.return(undefined);
    untrack();
    pin.release();
  };
  let hasStarted = false;
  const start = (): void => {
    hasStarted = true;
    call.hold(parts.bufferBytes);
    call.respondChunked(size, chunkReader(call, chunks, slicerOf(context.member.platform.clock)), done);
  };
  const reserve = (): boolean => call.reserve(parts.heldBytes + parts.bufferBytes, start);
  call.hold(parts.heldBytes);
  // A read has its reservation already. The response of a write cannot be produced again, and waits with its pin.
  if (delay === undefined && reserve()) return start();
  call.onCancel(() => {
    if (!hasStarted) done();
  });
  void delay?.then(() => {
    if (!call.cancelled && reserve()) start();
  });
}

/** Splits chunks to the sizes that flow control allows. */
function chunkReader(call: UnaryCall, chunks: Iterator<Uint8Array | Wait, undefined>, slicer: Slicer): ChunkReader {
  let rest: Uint8Array = emptyBytes;
  return (maxBytes, resume) => {
    const chunk = rest.length > 0 ? rest : (chunks.next().value ?? emptyBytes);
    if (chunk instanceof Wait) {
      slicer.after("response sending", chunk, resume, call.holder.share);
      return "later";
    }
    const slice = chunk.subarray(0, maxBytes);
    rest = chunk.subarray(slice.length);
    return slice.length === 0 ? undefined : slice;
  };
}
