/**
 * Detects that the history of a watch was replaced, as by a restore from an older snapshot. Revisions then count from the
 * snapshot again, and a watch that resumed at its position would skip the changes up to there.
 *
 * etcd has no identifier for a history, and a restore may keep the cluster ID. So the watch checks what it has seen: the cluster
 * ID, the highest revision and the last event. `WatchCursor` adds that no event follows the last one. Until its first event,
 * the watch checks the state of its range before the start revision instead.
 */
import { copyBytes, emptyBytes } from "../../base/bytes.ts";
import { SortOrder, SortTarget } from "../../wire/hot/types.ts";
import type { KeyRange } from "./arguments.ts";
import { CompactedError, RestoredError } from "./errors.ts";
import { rawKeyspace } from "./keyspace.ts";
import { rangeRpc } from "./kv-requests.ts";
import { type RangeFields, rangeRequest } from "./range-request.ts";
import type { Header, RangeResult, WatchResult } from "./responses.ts";
import type { Transport } from "./transport.ts";
import type { CallOptions, Entry } from "./types.ts";

/** The fingerprint of a value covers its length and this many bytes at each end, because one is computed for each response. */
const fingerprintBytes = 256;
/** To find the newest key of a range, etcd reads all values. A larger range is only counted. */
const sortedKeysMax = 1000;

/** The state of a key at a revision. */
interface Witness {
  readonly key: Uint8Array;
  readonly revision: number;
  readonly fingerprint: number;
  /** A transaction can put a key and delete a range that contains it, and a filter hides one of the two events. */
  readonly mayBeOverwritten: boolean;
}

/** The state of the watched range at a revision. */
interface Summary {
  readonly revision: number;
  readonly count: number;
  /** The highest `modRevision`, or 0 if it is unknown. */
  readonly newestRevision: number;
}

export class WatchHistory {
  readonly #transport: Transport;
  readonly #range: KeyRange;
  readonly #isFiltered: boolean;
  /** 0 while unknown. */
  #clusterId: bigint;
  #revision: number;
  /** The monotonic time at which `#revision` was seen. */
  #seenMs: number;
  #witness: Witness | undefined;
  /** Only before the first event. */
  #summary: Summary | undefined;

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
    this.#see(revision);
    if (lastPair === undefined || fragment) return;
    const fingerprint = fingerprintOf(lastPair.version === 0 ? undefined : lastPair);
    const key = copyBytes(lastPair.key);
    this.#witness = { key, revision: lastPair.modRevision, fingerprint, mayBeOverwritten: this.#isFiltered };
    this.#summary = undefined;
  }

  /** Records the state at the revision before the start, if that can be read. Never rejects. */
  async anchor(revision: number, signal: AbortSignal): Promise<void> {
    const found = await this.#summarize(revision, { signal, timeoutMs: Infinity }).catch(() => undefined);
    if (found === undefined || this.#witness !== undefined) return;
    const { summary, newest } = found;
    this.#summary = summary;
    if (newest === undefined) return;
    this.#witness = { key: newest.key, revision, fingerprint: fingerprintOf(newest), mayBeOverwritten: false };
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
    const { clusterId, revision } = await readHeader(this.#transport, this.#range, options);
    this.#checkCluster(clusterId);
    this.#checkRevision(revision);
    try {
      if (this.#witness !== undefined) await this.#verifyWitness(this.#witness, options);
      if (this.#summary !== undefined) await this.#verifySummary(this.#summary, options);
    } catch (error) {
      if (!(error instanceof CompactedError)) throw error;
    }
  }

  async #verifyWitness({ key, revision, fingerprint, mayBeOverwritten }: Witness, options: CallOptions): Promise<void> {
    const entry = (await this.#read({ key, rangeEnd: emptyBytes }, { revision }, options)).entries.at(0);
    const isOpposite = fingerprint === 0 ? entry?.modRevision === revision : entry === undefined;
    if (fingerprintOf(entry) !== fingerprint && !(mayBeOverwritten && isOpposite)) throw differs(revision);
  }

  async #verifySummary({ revision, count, newestRevision }: Summary, options: CallOptions): Promise<void> {
    const { summary } = await this.#summarize(revision, options);
    if (summary.count !== count || summary.newestRevision !== newestRevision) throw differs(revision);
  }

  async #summarize(
    revision: number,
    options: CallOptions,
  ): Promise<{ summary: Summary; newest: Entry<Uint8Array> | undefined }> {
    const range = this.#range;
    const { count, clusterId } = await this.#read(range, { revision, countOnly: true }, options);
    this.#checkCluster(clusterId);
    this.#see(revision);
    const order = { revision, limit: 1, sortTarget: SortTarget.Mod, sortOrder: SortOrder.Descend };
    const newest =
      count > 0 && count <= sortedKeysMax ? (await this.#read(range, order, options)).entries.at(0) : undefined;
    return { summary: { revision, count, newestRevision: newest?.modRevision ?? 0 }, newest };
  }

  #read(range: KeyRange, fields: RangeFields, options: CallOptions): Promise<RangeResult<Uint8Array>> {
    return this.#transport.call(rangeRpc(rangeRequest(range, fields), rawKeyspace), options);
  }

  #see(revision: number): void {
    if (revision <= this.#revision) return;
    this.#revision = revision;
    this.#seenMs = this.#transport.clock.monotonic();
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

function differs(revision: number): RestoredError {
  return new RestoredError(`revision ${revision} differs from the one that the watch has seen`);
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
