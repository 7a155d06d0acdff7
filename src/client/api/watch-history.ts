/**
 * Detects that the history of a watch was replaced, as by a restore from an older snapshot. Revisions then count from the
 * snapshot again, and a watch that resumed at its position would skip the changes up to there.
 *
 * etcd has no identifier for a history, and a restore may keep the cluster ID. So the watch checks what it has seen: the cluster
 * ID, the highest revision and the last event. `WatchCursor` adds that no event follows the last one.
 */
import { copyBytes, emptyBytes } from "../../base/bytes.ts";
import { reasons } from "../../wire/errors.ts";
import type { KeyRange } from "./arguments.ts";
import { CompactedError, EtcdError, RestoredError } from "./errors.ts";
import { rawKeyspace } from "./keyspace.ts";
import { rangeRpc } from "./kv-requests.ts";
import { rangeRequest } from "./range-request.ts";
import type { Header, RangeResult, WatchResult } from "./responses.ts";
import type { Transport } from "./transport.ts";
import type { CallOptions, Entry } from "./types.ts";

/** The fingerprint of a value covers its length and this many bytes at each end, because one is computed for each response. */
const fingerprintBytes = 256;

export class WatchHistory {
  readonly #transport: Transport;
  readonly #range: KeyRange;
  readonly #isFiltered: boolean;
  /** 0 while unknown. */
  #clusterId: bigint;
  #revision: number;
  /** The monotonic time at which `#revision` was seen. */
  #seenMs: number;
  #lastEvent: { readonly key: Uint8Array; readonly revision: number; readonly fingerprint: number } | undefined;

  constructor(
    transport: Transport,
    { range, seen, filters }: { range: KeyRange; seen: Header | undefined; filters: readonly unknown[] },
  ) {
    this.#isFiltered = filters.length > 0;
    this.#transport = transport;
    this.#range = range;
    this.#clusterId = seen?.clusterId ?? 0n;
    this.#revision = seen?.revision ?? 0;
    this.#seenMs = transport.clock.monotonic();
  }

  /** @throws {RestoredError} if the response is from another cluster. */
  record({ clusterId, revision, lastPair, fragment }: WatchResult<unknown>): void {
    // etcd's gRPC proxy makes up the headers of some responses, without a cluster ID.
    if (clusterId === 0n) return;
    this.#checkCluster(clusterId);
    if (revision > this.#revision) {
      this.#revision = revision;
      this.#seenMs = this.#transport.clock.monotonic();
    }
    if (lastPair === undefined || fragment) return;
    const fingerprint = fingerprintOf(lastPair.version === 0 ? undefined : lastPair);
    this.#lastEvent = { key: copyBytes(lastPair.key), revision: lastPair.modRevision, fingerprint };
  }

  /** Compares the header of a linearizable read that was sent at `sentMs`. @throws {RestoredError} */
  compare({ clusterId, revision, sentMs }: Header & { readonly sentMs: number }): void {
    if (sentMs <= this.#seenMs) return;
    this.#checkCluster(clusterId);
    this.#checkRevision(revision);
  }

  /** Resolves when a member with a quorum has confirmed the history. @throws {RestoredError} */
  async verify(signal: AbortSignal): Promise<void> {
    const options = { signal, timeoutMs: Infinity };
    const { clusterId, revision } =
      (await this.#verifyLastEvent(options)) ?? (await readHeader(this.#transport, this.#range, options));
    this.#checkCluster(clusterId);
    this.#checkRevision(revision);
  }

  /** @returns undefined if there is no event to compare. */
  async #verifyLastEvent(options: CallOptions): Promise<Header | undefined> {
    if (this.#lastEvent === undefined) return undefined;
    const { key, revision, fingerprint } = this.#lastEvent;
    let found: RangeResult<Uint8Array>;
    try {
      const request = rangeRequest({ key, rangeEnd: emptyBytes }, { revision });
      found = await this.#transport.call(rangeRpc(request, rawKeyspace), options);
    } catch (error) {
      if (error instanceof CompactedError) return undefined;
      if (!(error instanceof EtcdError) || error.message !== reasons.futureRevision.message) throw error;
      throw new RestoredError(`revision ${revision}, which the watch received, does not exist`);
    }
    const entry = found.entries.at(0);
    // A transaction can put a key and delete a range that contains it, and a filter hides one of the two events.
    const mayBeOverwritten = fingerprint === 0 ? entry?.modRevision === revision : entry === undefined;
    if (fingerprintOf(entry) === fingerprint || (this.#isFiltered && mayBeOverwritten)) return found;
    throw new RestoredError(`revision ${revision} differs from the one that the watch received`);
  }

  #checkCluster(clusterId: bigint): void {
    if (this.#clusterId === 0n) this.#clusterId = clusterId;
    if (clusterId === this.#clusterId) return;
    throw new RestoredError(`the cluster ID changed from ${this.#clusterId.toString(16)} to ${clusterId.toString(16)}`);
  }

  #checkRevision(revision: number): void {
    if (revision < this.#revision) throw new RestoredError(`the revision fell from ${this.#revision} to ${revision}`);
  }
}

/** Reads the current revision linearizably, with the permission that a watch of `range` needs. */
export function readHeader(transport: Transport, { key }: KeyRange, options: CallOptions): Promise<Header> {
  const request = rangeRequest({ key, rangeEnd: emptyBytes }, { countOnly: true });
  return transport.call(rangeRpc(request, rawKeyspace), options);
}

/** FNV-1a. 0 for a deleted key. */
function fingerprintOf(pair: Entry<Uint8Array> | undefined): number {
  if (pair === undefined) return 0;
  const { value, createRevision, modRevision, version, lease } = pair;
  let hash = 0x811c9dc5;
  const add = (word: number): void => void (hash = Math.imul(hash ^ word, 0x01000193));
  for (const word of [createRevision, modRevision, version, Number(BigInt.asIntN(32, lease)), value.length]) add(word);
  const headEnd = Math.min(value.length, fingerprintBytes);
  for (let index = 0; index < headEnd; index++) add(value[index]);
  for (let index = Math.max(headEnd, value.length - fingerprintBytes); index < value.length; index++) add(value[index]);
  return hash;
}
