/** Requests HashKV from peers, over the endpoint that upstream etcd also serves, and compares it with a local hash. */
import { messageOf } from "../../base/errors.ts";
import { type ClusterMember, formatId } from "../../membership/member.ts";
import type { HashSource, KeyValueHash } from "../../mvcc/hash.ts";
import type { Store } from "../../mvcc/store.ts";
import type { PeerClient } from "../../peer/client.ts";
import type { RevisionHash } from "../../peer/handlers.ts";
import { databaseScanMs } from "../../peer/limits.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import { sleep } from "../../platform/sleep.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { EtcdError } from "../../wire/errors.ts";

/**
 * Requests the current revision without naming it, which forces a scan. For a named revision at which it was compacted, a
 * member returns the hash recorded by that compaction, which refers to the previous compact revision.
 */
export const PRESENT = 0;

/** Error texts with which a member declines to provide a hash. Upstream etcd skips such a member. */
export const declined = {
  unverified: "the database is an unverified copy",
  corrupt: "the database file is corrupt",
  learner: "a learner takes no part in corruption checks",
} as const;

/** Time for a follower to apply a revision that it reported as a future one. */
const LAG_RETRY_MS = 200;

export interface PeerHashesParts {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly client: Pick<PeerClient, "hashKv">;
  readonly clock: Clock;
  readonly log: Logger;
  readonly requestTimeoutMs: number;
  /** The hash of a peer with another history is no evidence of corruption. */
  readonly mayHaveOtherHistory?: (peerId: bigint) => boolean;
}

export interface LocalHash extends KeyValueHash {
  readonly keyCount: number;
}

export interface PeerHash {
  readonly id: bigint;
  readonly urls: readonly string[];
  /** Undefined when the peer is unreachable or isolated, declines, or does not have the revision. */
  readonly hash: RevisionHash | undefined;
  readonly error?: unknown;
}

/** Peers without a comparable hash appear in none of the lists. */
export interface HashComparison {
  readonly agreeing: readonly bigint[];
  /** Grouped by hash. */
  readonly differing: readonly (readonly bigint[])[];
  readonly declining: readonly bigint[];
}

export function isDeclined(error: unknown, reason: keyof typeof declined): boolean {
  return error !== undefined && messageOf(error).includes(declined[reason]);
}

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

/** Tries each URL of the peer. Never rejects. */
export async function requestHash(parts: PeerHashesParts, peer: ClusterMember, revision: number): Promise<PeerHash> {
  const { client, clusterId, memberId, requestTimeoutMs, log } = parts;
  const { id, peerUrls: urls } = peer;
  let lastError: unknown;
  for (const url of urls) {
    try {
      const hash = await client.hashKv(url, clusterId, revision, requestTimeoutMs);
      // Checked last, because a peer that has just started may be isolated while it computes the hash.
      return { id, urls, hash: parts.mayHaveOtherHistory?.(id) === true ? undefined : hash };
    } catch (error) {
      lastError = error;
      log.warn("failed hash kv request", {
        "local-member-id": formatId(memberId),
        "requested-revision": revision,
        "remote-peer-endpoint": url,
        error,
      });
    }
  }
  return { id, urls, hash: undefined, error: lastError };
}

/** Requests the hash at the revision of `local`. On an idle cluster compacted at that revision, only {@link PRESENT} is comparable. */
export async function requestCounterpart(
  parts: PeerHashesParts,
  peer: ClusterMember,
  local: LocalHash,
): Promise<PeerHash> {
  if (local.compactRevision === local.revision && local.keyCount > 0) {
    const present = await requestHash(parts, peer, PRESENT);
    if (present.hash === undefined || present.hash.currentRevision === local.revision) return present;
  }
  return requestHash(parts, peer, local.revision);
}

export function hashTimeoutMs(requestTimeoutMs: number, databaseBytes: number): number {
  return requestTimeoutMs + databaseScanMs(databaseBytes);
}

/**
 * @param databaseBytes - extends the timeout.
 * @param agreeingMax - if given, the peers hash one at a time, and only until this many agree. Upstream etcd applies no
 * entry while it hashes, so concurrent requests would block the clients of all peers.
 */
export async function compareWithPeers(
  parts: PeerHashesParts,
  peers: readonly ClusterMember[],
  local: LocalHash,
  databaseBytes: number,
  agreeingMax?: number,
): Promise<HashComparison> {
  const requestTimeoutMs = hashTimeoutMs(parts.requestTimeoutMs, databaseBytes);
  const request = (peer: ClusterMember): Promise<PeerHash> =>
    requestCounterpart({ ...parts, requestTimeoutMs }, peer, local);
  const requestWithRetry = async (peer: ClusterMember): Promise<PeerHash> => {
    const response = await request(peer);
    if (!(response.error instanceof EtcdError && response.error.reason === "futureRevision")) return response;
    await sleep(parts.clock, LAG_RETRY_MS);
    return request(peer);
  };
  if (agreeingMax === undefined) return compareHashes(local, await Promise.all(peers.map(requestWithRetry)));
  const responses: PeerHash[] = [];
  for (const peer of peers) {
    responses.push(await requestWithRetry(peer));
    if (compareHashes(local, responses).agreeing.length >= agreeingMax) break;
  }
  return compareHashes(local, responses);
}

export function compareHashes(local: LocalHash, peers: readonly PeerHash[]): HashComparison {
  const groups = new Map<number, bigint[]>();
  for (const { id, hash } of peers) {
    if (hash?.compactRevision !== local.compactRevision) continue;
    // Without live keys the hash depends on the progress of a compaction, so a mismatch proves nothing.
    if (hash.hash === local.hash || local.keyCount > 0) groups.set(hash.hash, [...(groups.get(hash.hash) ?? []), id]);
  }
  const agreeing = groups.get(local.hash) ?? [];
  groups.delete(local.hash);
  const declining = peers.filter(({ error }) => isDeclined(error, "unverified") || isDeclined(error, "corrupt"));
  return { agreeing, differing: [...groups.values()], declining: declining.map(({ id }) => id) };
}
