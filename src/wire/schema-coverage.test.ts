/** Every hand-written codec handles every field of its message. `hot/agreement.test.ts` and `raft/codecs.test.ts` check the bytes. */
import { expect, test } from "vitest";
import { missedFields } from "../../test/support/missed-fields.ts";
import { schemaOf } from "../../test/support/proto-json.ts";
import {
  toHotDeleteRangeResponse,
  toHotPutResponse,
  toHotRangeResponse,
  toHotTxnResponse,
} from "../../test/support/wire-reference.ts";
import { runToCompletion, WorkMeter } from "../base/steps.ts";
import * as pb from "./gen/etcdserverpb/rpc.ts";
import { KeyValue } from "./gen/mvccpb/kv.ts";
import { decodeKeyValue, encodeKeyValue } from "./hot/key-value.ts";
import * as requests from "./hot/kv-requests.ts";
import { writeDeleteRangeResponse, writePutResponse, writeRangeResponse } from "./hot/kv-responses.ts";
import { decodeLeaseKeepAliveRequest, writeLeaseKeepAliveResponse } from "./hot/lease-keep-alive.ts";
import { decodeRaftRequest, encodeRaftRequest } from "./hot/raft-request.ts";
import { txnText } from "./hot/request-text.ts";
import { HeaderEncoder } from "./hot/response-header.ts";
import { ResponseParts } from "./hot/response-parts.ts";
import { decodeTxnRequest, encodeTxnRequest } from "./hot/txn-request.ts";
import { writeTxnResponse } from "./hot/txn-response.ts";
import type { EventType } from "./hot/types.ts";
import { encodeEvent, encodeWatchResponseHead } from "./hot/watch.ts";
import { decodeWideTxn } from "./hot/wide-txn.ts";
import { MessageBuilder } from "./message-builder.ts";
import * as confChange from "./raft/conf-change-codec.ts";
import { decodeHardState, encodeHardState } from "./raft/entry-codec.ts";
import { decodeMessage, encodeMessage } from "./raft/message-codec.ts";

function encodedHeader(header = pb.ResponseHeader.create()): Uint8Array {
  return new HeaderEncoder(header).encode(Number(header.revision), Number(header.raftTerm));
}

/** Encodes a response again with a hand-written encoder. */
function rewritten<Message extends { header: pb.ResponseHeader | undefined }, Hot>(
  type: pb.MessageFns<Message>,
  toHot: (message: Message) => Hot,
  write: (hot: Hot, header: Uint8Array, target: Uint8Array, offset: number) => number,
): (bytes: Uint8Array) => Uint8Array {
  return (bytes) => {
    const message = type.decode(bytes);
    const target = new Uint8Array(1024);
    return target.subarray(0, write(toHot(message), encodedHeader(message.header), target, 0));
  };
}

/** The hand-written types cannot hold an operation without a response. */
function toHotTxn(message: pb.TxnResponse): ReturnType<typeof toHotTxnResponse> {
  return toHotTxnResponse({ ...message, responses: message.responses.filter((op) => Object.values(op).some(Boolean)) });
}

function txnInParts(bytes: Uint8Array): unknown {
  const message = pb.TxnResponse.decode(bytes);
  const parts = new ResponseParts();
  runToCompletion(parts.addTxn(toHotTxn(message), encodedHeader(message.header), new WorkMeter()));
  return Array.from(parts.chunks());
}

function watchResponse(bytes: Uint8Array): unknown {
  const message = pb.WatchResponse.decode(bytes);
  const events = message.events.map(({ type, kv = KeyValue.create(), prevKv }) =>
    encodeEvent(type as EventType, KeyValue.encode(kv).finish(), prevKv && KeyValue.encode(prevKv).finish()),
  );
  const response = { ...message, compactRevision: Number(message.compactRevision), events };
  return [encodeWatchResponseHead(response, encodedHeader(message.header)), events];
}

function entryWith(field: number, bytes: Uint8Array): Uint8Array {
  const entry = new MessageBuilder();
  entry.bytesField(field, bytes);
  return entry.bytes;
}

/** As in etcd, the header of an operation has only a revision. */
const operationHeaders = ["range", "put", "delete_range"].flatMap((kind) =>
  ["cluster_id", "member_id", "raft_term"].map((field) => `responses.response_${kind}.header.${field}`),
);

/** The message, what the codec is, the codec, and the fields that it omits on purpose. */
const codecs: [string, string, (bytes: Uint8Array) => unknown, string[]?][] = [
  ["mvccpb.KeyValue", "codec", (bytes) => encodeKeyValue(decodeKeyValue(bytes))],
  ["etcdserverpb.RangeRequest", "codec", (bytes) => requests.encodeRangeRequest(requests.decodeRangeRequest(bytes))],
  ["etcdserverpb.PutRequest", "codec", (bytes) => requests.encodePutRequest(requests.decodePutRequest(bytes))],
  [
    "etcdserverpb.DeleteRangeRequest",
    "codec",
    (bytes) => requests.encodeDeleteRangeRequest(requests.decodeDeleteRangeRequest(bytes)),
  ],
  ["etcdserverpb.TxnRequest", "codec", (bytes) => encodeTxnRequest(decodeTxnRequest(bytes))],
  ["etcdserverpb.TxnRequest", "stepwise decoder", (bytes) => runToCompletion(decodeWideTxn(bytes, new WorkMeter()))],
  [
    "etcdserverpb.TxnRequest",
    "log text",
    (bytes) => txnText(decodeTxnRequest(bytes)),
    // Only the size of a value is logged.
    ["compare.value", "success.request_put.value", "failure.request_put.value"],
  ],
  ["etcdserverpb.RangeResponse", "encoder", rewritten(pb.RangeResponse, toHotRangeResponse, writeRangeResponse)],
  ["etcdserverpb.PutResponse", "encoder", rewritten(pb.PutResponse, toHotPutResponse, writePutResponse)],
  [
    "etcdserverpb.DeleteRangeResponse",
    "encoder",
    rewritten(pb.DeleteRangeResponse, toHotDeleteRangeResponse, writeDeleteRangeResponse),
  ],
  ["etcdserverpb.TxnResponse", "encoder", rewritten(pb.TxnResponse, toHotTxn, writeTxnResponse), operationHeaders],
  ["etcdserverpb.TxnResponse", "encoder in parts", txnInParts, operationHeaders],
  ["etcdserverpb.WatchResponse", "encoder", watchResponse],
  ["etcdserverpb.LeaseKeepAliveRequest", "decoder", decodeLeaseKeepAliveRequest],
  [
    "etcdserverpb.LeaseKeepAliveResponse",
    "encoder",
    rewritten(
      pb.LeaseKeepAliveResponse,
      (message) => message,
      ({ ID, TTL }, ...rest) => writeLeaseKeepAliveResponse(ID, Number(TTL), ...rest),
    ),
  ],
  [
    "etcdserverpb.RequestHeader",
    "codec",
    (bytes) => encodeRaftRequest("put", new Uint8Array(), decodeRaftRequest(entryWith(100, bytes))),
  ],
  ["raftpb.Message", "codec", (bytes) => encodeMessage(decodeMessage(bytes))],
  ["raftpb.HardState", "codec", (bytes) => encodeHardState(decodeHardState(bytes))],
  ["raftpb.ConfChange", "codec", (bytes) => confChange.encodeConfChange(confChange.decodeConfChange(bytes))],
  ["raftpb.ConfChangeV2", "codec", (bytes) => confChange.encodeConfChangeV2(confChange.decodeConfChangeV2(bytes))],
];

test.for(codecs)("%s: the %s handles every field", ([typeName, , convert, omitted = []]) => {
  expect(missedFields(typeName, convert)).toEqual(omitted);
});

test("the decoder of Raft entries knows every request of InternalRaftRequest", () => {
  const unknown = schemaOf("etcdserverpb.InternalRaftRequest").fields.filter(
    ({ number }) => decodeRaftRequest(entryWith(number, new Uint8Array())).kind === "none",
  );
  expect(unknown.map(({ name }) => name).sort()).toEqual(["ID", "header"]);
});
