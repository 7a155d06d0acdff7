/** Hashes this member's store, and compares a hash with those of its peers. */
import {
  HashCollector,
  type HashRequest,
  type HashResponse,
  hasReason,
  ScanOmitted,
} from "../../../hashes/collector.ts";
import { Comparison } from "../../../hashes/comparison.ts";
import { type PeerTarget, peerTarget, type PeerTargetOptions } from "../../../hashes/peer-target.ts";
import { type ClusterMember, formatId } from "../../../membership/member.ts";
import type { HashSource, KeyValueHash } from "../../../mvcc/hash.ts";
import type { Store } from "../../../mvcc/store.ts";
import type { RevisionHash } from "../../../peer/handlers.ts";
import type { Clock } from "../../../platform/clock.ts";
import type { Logger } from "../../../platform/logger.ts";
import { slicerOf } from "../../../platform/slicer.ts";

export interface PeerHashesParts extends Pick<PeerTargetOptions, "client" | "clusterId" | "requestTimeoutMs"> {
  readonly memberId: bigint;
  readonly store: Store;
  readonly backend: { readonly size: number };
  readonly clock: Clock;
  readonly log: Logger;
  readonly leaderId: () => bigint;
}

export interface WitnessTargets {
  readonly reachable: readonly PeerTarget[];
  /** After this many independent agreements, no further witness is asked. */
  readonly sufficient: number;
}

export type LocalHash = KeyValueHash & { readonly keyCount: number };
export type PeerHash = HashResponse<PeerTarget>;

/** Hashes this member's store, in slices. @throws {EtcdError} `compacted`, `futureRevision`. @throws {CorruptionError} */
export async function hashKv(
  { store, clock }: { readonly store: Store; readonly clock: Clock },
  revision: number,
  source?: HashSource,
): Promise<RevisionHash & LocalHash> {
  const { currentRevision, keyCount } = store;
  const slicer = slicerOf(clock);
  const hash = await slicer.run("hash", store.hashKv(revision, source).run(slicer.meter));
  return { ...hash, hashRevision: hash.revision, currentRevision, keyCount };
}

export function unasked(peers: readonly PeerTarget[], responses: readonly PeerHash[]): PeerTarget[] {
  return peers.filter(({ id }) => !responses.some(({ target }) => target.id === id));
}

export class PeerHashes {
  readonly #parts: PeerHashesParts;
  readonly #collector: HashCollector;

  constructor(parts: PeerHashesParts) {
    this.#parts = parts;
    this.#collector = new HashCollector(parts.clock);
  }

  /** A target is valid for one comparison, because a peer may be restarted with another program. */
  target(
    peer: Pick<ClusterMember, "id" | "peerUrls">,
    databaseBytes = this.#parts.backend.size,
    options: Pick<PeerTargetOptions, "acceptsCopy" | "timeoutFactor"> = {},
  ): PeerTarget {
    return peerTarget({ ...this.#parts, ...options, databaseBytes, leaderId: this.#parts.leaderId() }, peer);
  }

  /** @throws the reason why the peer provides no hash. */
  async request(peer: PeerTarget, request: HashRequest<PeerTarget>): Promise<RevisionHash> {
    const [{ hash, error }] = await this.#collector.collect([peer], request);
    if (hash === undefined) throw error;
    return hash;
  }

  /** Logs the failures. Never rejects. */
  async collect(peers: readonly PeerTarget[], request: HashRequest<PeerTarget>): Promise<PeerHash[]> {
    const responses = await this.#collector.collect(peers, request);
    for (const { target, error } of responses) {
      if (error === undefined || error instanceof ScanOmitted) continue;
      this.#parts.log.warn("failed hash kv request", {
        "local-member-id": formatId(this.#parts.memberId),
        "requested-revision": request.revision,
        "remote-peer-endpoint": target.urls.join(),
        error,
      });
    }
    return responses;
  }

  /** `local` stands for this member. */
  compare(local: KeyValueHash | LocalHash, responses: readonly PeerHash[], isCached = false): Comparison {
    return new Comparison({ ...local, id: this.#parts.memberId }, responses, isCached);
  }

  /** The hashes that are comparable with `local`, which comes from a scan. */
  counterparts(
    peers: readonly PeerTarget[],
    { revision, compactRevision, keyCount }: LocalHash,
    options: Pick<HashRequest<PeerTarget>, "mayScan" | "isEnough">,
  ): Promise<PeerHash[]> {
    return this.collect(peers, { ...options, revision, bypassesCache: compactRevision === revision && keyCount > 0 });
  }

  /**
   * Asks the witnesses of a copy in turn, until further responses cannot change the verdict.
   *
   * @param earlier - from {@link askEarly}.
   */
  async confirm(
    { reachable, sufficient }: WitnessTargets,
    copy: LocalHash,
    mayScan: boolean,
    earlier: readonly PeerHash[] = [],
  ): Promise<Comparison> {
    const compareWith = (responses: readonly PeerHash[]): Comparison => this.compare(copy, [...earlier, ...responses]);
    const isEnough = (responses: readonly PeerHash[]): boolean =>
      compareWith(responses).confirming(this.#parts.memberId).length >= sufficient;
    return compareWith(await this.counterparts(unasked(reachable, earlier), copy, { mayScan, isEnough }));
  }

  /**
   * Asks `sufficient` witnesses while the local hash is computed. A hash is comparable only if its scan begins before the next
   * compaction, which may be less than one scan away. Never rejects.
   */
  async askEarly(
    { reachable, sufficient }: WitnessTargets,
    { revision, compactRevision }: Pick<LocalHash, "revision" | "compactRevision">,
    mayScan: boolean,
  ): Promise<PeerHash[]> {
    // The request then depends on the number of keys.
    if (compactRevision === revision) return [];
    const isEnough = ({ length }: readonly PeerHash[]): boolean => length >= sufficient;
    const inTurn = sufficient < reachable.length ? { isEnough } : {};
    const responses = await this.collect(reachable, { revision, mayScan, ...inTurn });
    // A lagging witness is asked again.
    return responses.filter(
      ({ error, hash }) =>
        !hasReason(error, "futureRevision") && (hash?.compactRevision ?? Infinity) >= compactRevision,
    );
  }

  /**
   * Compares the cached hash of the compaction before the latest. The peer port does not show whether an upstream member has
   * the latest hash, for which it would otherwise scan. Once it has applied a later compaction, it never scans.
   *
   * @returns undefined if this member has no such hash.
   */
  async compareCached(peers: readonly PeerTarget[]): Promise<Comparison | undefined> {
    const { compactionHashes, compactRevision } = this.#parts.store;
    const own = compactionHashes.findLast(({ revision }) => revision < compactRevision);
    if (own === undefined) return undefined;
    const reads = await Promise.allSettled(peers.map((peer) => peer.catchUp()));
    const caughtUp = peers.filter((_, at) => reads[at].status === "fulfilled");
    return this.compare(own, await this.#collector.collect(caughtUp, { revision: own.revision, mayScan: true }), true);
  }
}
