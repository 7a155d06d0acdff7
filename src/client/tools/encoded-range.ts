/**
 * A range response whose pairs stay encoded until they are iterated. As objects, small pairs take ten times the memory, and
 * millions of them exceed the JavaScript heap.
 */
import { emptyBytes } from "../../base/bytes.ts";
import type { CallOptions, Client } from "./client.ts";
import type { Fields } from "../message-stream.ts";
import { type Method, methods } from "../methods.ts";
import { type RangeRequest, RangeResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { WireReader } from "../../wire/hot/wire-reader.ts";

/** The part of an array that encoded pairs provide too. For them, `length` and `at` take linear time. */
export type Pairs = Iterable<KeyValue> & Pick<readonly KeyValue[], "length" | "at">;

export interface EncodedRange extends Omit<RangeResponse, "kvs"> {
  readonly kvs: Pairs;
}

/** `RangeResponse.kvs` and `RangeStreamResponse.range_response`. */
const pairTag = 0x12;
const chunkTag = 0x0a;

/** @throws {ClientError} */
export async function fetchRange(
  client: Client,
  request: Fields<RangeRequest>,
  options: CallOptions = {},
): Promise<EncodedRange> {
  return rangeOf([await client.call(undecoded(methods.range), request, options)]);
}

/** The same through `KV.RangeStream` of etcd 3.7. A broken stream is not retried. @throws {ClientError} */
export async function fetchStreamedRange(
  client: Client,
  request: Fields<RangeRequest>,
  options: CallOptions = {},
): Promise<EncodedRange> {
  const stream = await client.open(undecoded(methods.rangeStream), options);
  // If the server has already rejected the call, reading reports the reason.
  stream.send(request).catch(() => undefined);
  stream.halfClose();
  const chunks: Uint8Array[] = [];
  for await (const message of stream) chunks.push(...fields(message, chunkTag));
  return rangeOf(chunks);
}

function undecoded<Request, Response>(method: Method<Request, Response>): Method<Request, Uint8Array> {
  return { ...method, response: { decode: (bytes) => bytes } };
}

/** @param chunks - encoded `RangeResponse` messages, which are merged. */
function rangeOf(chunks: readonly Uint8Array[]): EncodedRange {
  const encoded = () => chunks.values().flatMap((chunk) => fields(chunk, pairTag));
  let length: number | undefined;
  const kvs: Pairs = {
    *[Symbol.iterator]() {
      for (const chunk of chunks) for (const pair of fields(chunk, pairTag)) yield decodePair(pair);
    },
    get length() {
      return (length ??= encoded().reduce((count) => count + 1, 0));
    },
    at(index) {
      const wanted = index < 0 ? kvs.length + index : index;
      const pair = encoded().find((_, at) => at === wanted);
      return pair && decodePair(pair);
    },
  };
  return { ...RangeResponse.decode(Buffer.concat(chunks.flatMap(otherFields))), kvs };
}

/** The generated decoder allocates two empty buffers for each pair, which costs more than the decoding. */
function decodePair(bytes: Uint8Array): KeyValue {
  const kv = { key: emptyBytes, createRevision: 0n, modRevision: 0n, version: 0n, value: emptyBytes, lease: 0n };
  for (const reader = new WireReader(bytes); reader.hasMore;) {
    const tag = reader.tag();
    if (tag === 0x0a) kv.key = reader.view();
    else if (tag === 0x10) kv.createRevision = reader.bigInt64();
    else if (tag === 0x18) kv.modRevision = reader.bigInt64();
    else if (tag === 0x20) kv.version = reader.bigInt64();
    else if (tag === 0x2a) kv.value = reader.view();
    else if (tag === 0x30) kv.lease = reader.bigInt64();
    else reader.skip(tag);
  }
  return kv;
}

function* fields(message: Uint8Array, fieldTag: number): Iterable<Uint8Array> {
  for (const reader = new WireReader(message); reader.hasMore;) {
    const tag = reader.tag();
    if (tag === fieldTag) yield reader.view();
    else reader.skip(tag);
  }
}

/** Every field except the pairs, with its tag. */
function otherFields(message: Uint8Array): Uint8Array[] {
  const found: Uint8Array[] = [];
  for (const reader = new WireReader(message); reader.hasMore;) {
    const start = reader.at;
    const tag = reader.tag();
    reader.skip(tag);
    if (tag !== pairTag) found.push(message.subarray(start, reader.at));
  }
  return found;
}
