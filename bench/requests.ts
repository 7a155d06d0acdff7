/** Encoded requests of the benchmark's operations. Keys are 55 bytes, values 256, as in Kubernetes' small objects. */
import {
  Compare_CompareResult,
  Compare_CompareTarget,
  LeaseGrantRequest,
  LeaseKeepAliveRequest,
  PutRequest,
  RangeRequest,
  TxnRequest,
  WatchRequest,
} from "../src/wire/gen/etcdserverpb/rpc.ts";
import { emptyBytes } from "../src/base/bytes.ts";
import { decodeTxnRequest, encodeTxnRequest } from "../src/wire/hot/txn-request.ts";
import { WireReader } from "../src/wire/hot/wire-reader.ts";
import { sizeOfVarint, writeVarint } from "../src/wire/hot/wire-writer.ts";

const valueBytes = 256;

/** A 55-byte key such as `/registry/pods/bench/00…042`. */
export function keyOf(index: number, prefix = "/registry/pods/bench"): Uint8Array {
  return Buffer.from(`${prefix}/${String(index).padStart(54 - prefix.length, "0")}`);
}

export const value: Uint8Array = Buffer.alloc(valueBytes, "v");

export function put(key: Uint8Array, content = value): Uint8Array {
  return PutRequest.encode(PutRequest.create({ key, value: content })).finish();
}

export function range(key: Uint8Array, serializable: boolean): Uint8Array {
  return RangeRequest.encode(RangeRequest.create({ key, serializable })).finish();
}

/** Lists `limit` keys starting at `key`. */
export function list(key: Uint8Array, limit: number): Uint8Array {
  const rangeEnd = Buffer.from("/registry/pods/bench0");
  return RangeRequest.encode(RangeRequest.create({ key, rangeEnd, limit: BigInt(limit) })).finish();
}

const guarded = decodeTxnRequest(
  TxnRequest.encode(
    TxnRequest.create({
      compare: [{ result: Compare_CompareResult.EQUAL, target: Compare_CompareTarget.MOD, modRevision: 0n }],
      success: [{ requestPut: PutRequest.create({ value }) }],
      failure: [{ requestRange: RangeRequest.create() }],
    }),
  ).finish(),
);

/**
 * The transaction with which the Kubernetes API server creates (revision 0) or updates an object. It is encoded for
 * each request because the revision changes. Uses the specialized codec: with the generated one, the load generator
 * costs as much as the server.
 */
export function guardedPut(key: Uint8Array, modRevision: number, content = value): Uint8Array {
  const [compare] = guarded.compare;
  const [success] = guarded.success;
  const [failure] = guarded.failure;
  compare.key = key;
  compare.modRevision = modRevision;
  if (success.kind === "put") {
    success.put.key = key;
    success.put.value = content;
  }
  if (failure.kind === "range") failure.range.key = key;
  return encodeTxnRequest(guarded);
}

/**
 * Guarded puts for keys of equal length. Patches the key and revision into the previous request, because full encoding
 * costs a quarter of the load generator's time. Each call overwrites the buffer returned by the previous call.
 */
export class GuardedPuts {
  #request = emptyBytes;
  #key = emptyBytes;
  #keyOffsets: number[] = [];
  #revisionBytes = 0;
  /** The offset after the revision, which is the last field of the comparison, itself the first field of the request. */
  #revisionEnd = 0;

  next(key: Uint8Array, modRevision: number): Uint8Array {
    const revisionBytes = sizeOfVarint(modRevision);
    if (key.length !== this.#key.length || revisionBytes !== this.#revisionBytes) {
      this.#encode(key, modRevision, revisionBytes);
      return this.#request;
    }
    if (key !== this.#key) for (const offset of this.#keyOffsets) this.#request.set(key, offset);
    this.#key = key;
    writeVarint(this.#request, this.#revisionEnd - revisionBytes, modRevision);
    return this.#request;
  }

  #encode(key: Uint8Array, modRevision: number, revisionBytes: number): void {
    this.#request = guardedPut(key, modRevision);
    const reader = new WireReader(this.#request);
    reader.tag();
    this.#revisionEnd = reader.length() + reader.at;
    const request = Buffer.from(this.#request.buffer, this.#request.byteOffset, this.#request.length);
    this.#keyOffsets = [];
    for (let at = request.indexOf(key); at >= 0; at = request.indexOf(key, at + 1)) this.#keyOffsets.push(at);
    this.#key = key;
    this.#revisionBytes = revisionBytes;
  }
}

export function watch(key: Uint8Array): Uint8Array {
  return WatchRequest.encode(WatchRequest.create({ createRequest: { key } })).finish();
}

export function leaseGrant(id: bigint): Uint8Array {
  return LeaseGrantRequest.encode({ ID: id, TTL: 600n }).finish();
}

/** The revision in the header of the response that begins at `start`. */
export function revisionOf(response: Uint8Array, start = 0): number {
  const reader = new WireReader(response, start);
  if (reader.tag() !== 0x0a) return 0;
  reader.enter();
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x18) return reader.int64();
    reader.skip(tag);
  }
  return 0;
}

export function keepAlive(id: bigint): Uint8Array {
  return LeaseKeepAliveRequest.encode({ ID: id }).finish();
}
