/**
 * `etcdserverpb.KV` through the proxy: applies the namespace, serves serializable reads from the cache, and optionally
 * ensures that response revisions never decrease.
 *
 * @see etcd server/proxy/grpcproxy/kv.go, client/v3/ordering
 */
import type { GrpcServer } from "../../grpc/server.ts";
import { GrpcError } from "../../grpc/status.ts";
import type { Slicer } from "../../platform/slicer.ts";
import { Code, EtcdError } from "../../wire/errors.ts";
import * as rpc from "../../wire/gen/etcdserverpb/rpc.ts";
import { WireReader } from "../../wire/hot/wire-reader.ts";
import { isWideTxn } from "../../wire/wide-request.ts";
import { asyncUnaryHandler } from "./forward.ts";
import type { KeyRange } from "./key-range.ts";
import { prefixKeys, stripKeys } from "./kv-namespace.ts";
import { messageBytes, readMessage } from "./messages.ts";
import type { Namespace } from "./namespace.ts";
import type { RangeCache } from "./range-cache.ts";
import { callerKey, anonymousCaller, type Caller, type Upstream } from "./upstream.ts";

/** Number of stale responses per member before the request fails. */
const staleResponsesMax = 5;
const noGreaterRevision = "etcdclient: no cluster members have a revision higher than the previously received revision";

const emptyEnd = new Uint8Array(0);
const allKeys: KeyRange = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
/** Each range is compared with the cache's entries; a transaction with more ranges invalidates all keys instead. */
const invalidatedRangesMax = 32;

export interface KvOptions {
  readonly namespace: Namespace | undefined;
  /** `--experimental-serializable-ordering`. */
  readonly keepsOrder: boolean;
  readonly cache: RangeCache;
  readonly slicer: Slicer;
}

const rangePath = "/etcdserverpb.KV/Range";
const compactPath = "/etcdserverpb.KV/Compact";

export class KvProxy {
  readonly #upstream: Pick<Upstream, "unary" | "endpoints">;
  readonly #options: KvOptions;
  /** Highest revision in any response so far. Tracked only with `keepsOrder`. */
  #seenRevision = 0n;

  constructor(upstream: Pick<Upstream, "unary" | "endpoints">, options: KvOptions) {
    this.#upstream = upstream;
    this.#options = options;
  }

  register(server: Pick<GrpcServer, "unary">): void {
    const write = (path: string, touched: (request: Uint8Array) => readonly KeyRange[]): void =>
      server.unary(
        path,
        asyncUnaryHandler(async (bytes, caller) => this.#write(path, bytes, caller, touched(bytes))),
      );
    server.unary(
      rangePath,
      asyncUnaryHandler((bytes, caller) => this.#range(bytes, caller)),
    );
    write("/etcdserverpb.KV/Put", (bytes) => [{ key: readMessage(rpc.PutRequest, bytes).key, rangeEnd: emptyEnd }]);
    write("/etcdserverpb.KV/DeleteRange", (bytes) => [readMessage(rpc.DeleteRangeRequest, bytes)]);
    write("/etcdserverpb.KV/Txn", invalidatedByTxn);
    server.unary(
      compactPath,
      asyncUnaryHandler(async (bytes, caller) => {
        const { revision } = readMessage(rpc.CompactionRequest, bytes);
        const response = await this.#upstream.unary(compactPath, bytes, caller);
        this.#options.cache.compacted(revision);
        return response;
      }),
    );
  }

  /** Checks that the members respond, with a linearizable read. Rejects with the read's error. */
  async probe(timeoutMs: number, now: number): Promise<void> {
    const request = rpc.RangeRequest.fromPartial({ key: Buffer.from("a"), keysOnly: true });
    await this.#send(rangePath, messageBytes(rpc.RangeRequest, request), {
      ...anonymousCaller,
      deadline: now + timeoutMs,
    });
  }

  async #range(bytes: Uint8Array, caller: Caller): Promise<Uint8Array> {
    const { cache } = this.#options;
    const request = readMessage(rpc.RangeRequest, bytes);
    // Only the members can authorize a read, so a cached response is served only to the same caller.
    const id = callerKey(caller) + cacheKey(request);
    if (request.serializable) {
      if (cache.isCompacted(request.revision)) throw new EtcdError("compacted");
      const cached = cache.find(id, this.#seenRevision);
      if (cached !== undefined) return cached;
    }
    const read = cache.begin(id, request, request.revision);
    try {
      const response = await this.#send(rangePath, bytes, caller);
      cache.store(read, response, revisionOf(response));
      return response;
    } catch (error) {
      cache.discard(read);
      throw error;
    }
  }

  async #write(path: string, bytes: Uint8Array, caller: Caller, ranges: readonly KeyRange[]): Promise<Uint8Array> {
    const invalidate = (): void => {
      for (const range of ranges) this.#options.cache.invalidate(range);
    };
    invalidate();
    try {
      return await this.#send(path, bytes, caller);
    } finally {
      // A write that failed may still have been applied.
      invalidate();
    }
  }

  async #send(path: string, bytes: Uint8Array, caller: Caller): Promise<Uint8Array> {
    const { namespace, keepsOrder, slicer } = this.#options;
    const sent =
      namespace === undefined ? bytes : await slicer.run("namespace", prefixKeys(namespace, path, bytes, slicer.meter));
    for (let stale = 0; ; stale++) {
      const seen = this.#seenRevision;
      const received = await this.#upstream.unary(path, sent, caller);
      if (namespace === undefined && !keepsOrder) return received;
      const responseRevision = revisionOf(received);
      if (keepsOrder && responseRevision < seen) {
        // The next attempt goes to the next member.
        if (stale < staleResponsesMax * this.#upstream.endpoints.length) continue;
        throw new GrpcError(Code.Unknown, noGreaterRevision);
      }
      if (keepsOrder && responseRevision > this.#seenRevision) this.#seenRevision = responseRevision;
      return namespace === undefined
        ? received
        : slicer.run("namespace", stripKeys(namespace, path, received, slicer.meter));
    }
  }
}

/** Decodes only the header, the first field of every response. */
function revisionOf(response: Uint8Array): bigint {
  const reader = new WireReader(response);
  return reader.hasMore && reader.tag() === 0x0a ? rpc.ResponseHeader.decode(reader.view()).revision : 0n;
}

/** A wide transaction is forwarded undecoded: only the members know `--max-txn-ops`. */
function invalidatedByTxn(bytes: Uint8Array): readonly KeyRange[] {
  if (isWideTxn(bytes)) return [allKeys];
  const ranges = touchedBy(readMessage(rpc.TxnRequest, bytes));
  return ranges.length > invalidatedRangesMax ? [allKeys] : ranges;
}

/** The same for a serializable and a linearizable read. */
function cacheKey(request: rpc.RangeRequest): string {
  const bytes = messageBytes(rpc.RangeRequest, { ...request, serializable: true });
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("latin1");
}

/** The ranges that a transaction may write or compares. A comparison can reveal that a cached response is stale. */
function touchedBy({ compare, success, failure }: rpc.TxnRequest): KeyRange[] {
  const ranges: KeyRange[] = [...compare];
  for (const { requestPut, requestDeleteRange, requestTxn } of [...success, ...failure]) {
    if (requestPut !== undefined) ranges.push({ key: requestPut.key, rangeEnd: emptyEnd });
    if (requestDeleteRange !== undefined) ranges.push(requestDeleteRange);
    if (requestTxn !== undefined) ranges.push(...touchedBy(requestTxn));
  }
  return ranges;
}
