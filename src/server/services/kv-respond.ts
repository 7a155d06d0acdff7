/**
 * Sends the responses of Range, DeleteRange and Txn: a small one in one piece, a large one under flow control, reading its
 * pairs as the client receives them. Each function takes its own reference to the answer's pin.
 */
import { copyBytes, emptyBytes } from "../../base/bytes.ts";
import type { UnaryCall } from "../../grpc/calls.ts";
import type { Answer, RowPin } from "../../mvcc/read-view.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { Code } from "../../wire/errors.ts";
import {
  sizeOfDeleteRangeResponse,
  sizeOfRangeResponse,
  writeDeleteRangeResponse,
  writeRangeResponse,
} from "../../wire/hot/kv-responses.ts";
import { ResponseParts } from "../../wire/hot/response-parts.ts";
import { sizeOfTxnResponse, writeTxnResponse } from "../../wire/hot/txn-response.ts";
import type { DeleteRangeResponse, RangeResponse, TxnResponse } from "../../wire/hot/types.ts";
import { alwaysPinned } from "./pinned-views.ts";
import type { ServiceContext } from "./service-context.ts";

/** Upstream's limit for a message that the server sends. */
const responseBytesMax = 2 ** 31 - 1;

export function respondRange(context: ServiceContext, call: UnaryCall, answer: Answer<RangeResponse>): void {
  const { response, pin } = answer;
  const header = context.header(answer.revision);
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

export function respondDeleteRange(
  context: ServiceContext,
  call: UnaryCall,
  answer: Answer<DeleteRangeResponse>,
): void {
  const { response, pin } = answer;
  const header = context.header(answer.revision);
  call.response = response.deleted;
  if (pin === undefined) {
    const size = sizeOfDeleteRangeResponse(response, header);
    return call.respondWith(size, (target, offset) => writeDeleteRangeResponse(response, header, target, offset));
  }
  const parts = new ResponseParts();
  parts.addDeleteRange(response, header);
  pin.retain();
  send(context, call, parts, pin);
}

export function respondTxn(context: ServiceContext, call: UnaryCall, answer: Answer<TxnResponse>): void {
  const { response, pin } = answer;
  const header = context.header(answer.revision);
  call.response = response.succeeded;
  if (pin === undefined) {
    const size = sizeOfTxnResponse(response, header);
    return call.respondWith(size, (target, offset) => writeTxnResponse(response, header, target, offset));
  }
  const slicer = slicerOf(context.member.platform.clock);
  const parts = new ResponseParts();
  pin.retain();
  slicer.defer("txn response", parts.addTxn(response, copyBytes(header), slicer.meter), () =>
    send(context, call, parts, pin),
  );
}

/** Releases `pin` when the call is over. */
function send(context: ServiceContext, call: UnaryCall, parts: ResponseParts, pin: RowPin): void {
  const { size } = parts;
  if (size > responseBytesMax) {
    pin.release();
    return call.fail(
      Code.ResourceExhausted,
      `grpc: trying to send message larger than max (${size} vs. ${responseBytesMax})`,
    );
  }
  const ended = context.pinnedViews.add(call, alwaysPinned);
  call.hold(parts.heldBytes);
  call.respondChunked(size, pieceReader(call, parts), () => {
    ended();
    pin.release();
  });
}

/** Splits chunks to the sizes that flow control allows. */
function pieceReader(call: UnaryCall, parts: ResponseParts): (maxBytes: number) => Uint8Array | undefined {
  const chunks = parts.chunks();
  let rest: Uint8Array = emptyBytes;
  let chunkBytes = 0;
  return (maxBytes) => {
    if (rest.length === 0) rest = chunks.next().value ?? emptyBytes;
    if (rest.length > chunkBytes) {
      call.hold(rest.length - chunkBytes);
      chunkBytes = rest.length;
    }
    const piece = rest.subarray(0, maxBytes);
    rest = rest.subarray(piece.length);
    return piece.length === 0 ? undefined : piece;
  };
}
