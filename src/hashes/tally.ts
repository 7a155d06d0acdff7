/** Sorts the responses of peers by whether they agree with a reference hash. base/corruption-verdicts.ts counts the votes. */
import { messageOf } from "../base/errors.ts";
import type { KeyValueHash } from "../mvcc/hash.ts";
import { type HashResponse, ScanOmitted } from "./collector.ts";

/** Error texts with which a member declines to provide a hash. Upstream etcd skips such a member. */
export const declined = {
  unverified: "the database is an unverified copy",
  corrupt: "the database file is corrupt",
  learner: "a learner takes no part in corruption checks",
} as const;

/** A future revision, with which a repair asks whether a peer is verified. The peer first completes a deferred verification. */
export const REPAIR_PROBE_REVISION = Number.MAX_SAFE_INTEGER - 1;

export interface ReferenceHash extends KeyValueHash {
  /** The number of live keys, if it is known and the hash comes from a scan. */
  readonly keyCount?: number;
}

/** Peers that failed, or whose hash is not comparable, appear in none of the lists. */
export interface Tally {
  readonly revision: number;
  readonly agreeing: readonly bigint[];
  /** Grouped by hash. */
  readonly differing: readonly (readonly bigint[])[];
  readonly declining: readonly bigint[];
  /** Large upstream members that were not scanned. */
  readonly omitted: readonly bigint[];
}

export function isDeclined(error: unknown, reason: keyof typeof declined): boolean {
  return error !== undefined && messageOf(error).includes(declined[reason]);
}

/** @param responses - for the revision of `reference`. */
export function tally(reference: ReferenceHash, responses: readonly HashResponse[]): Tally {
  const groups = new Map<number, bigint[]>();
  for (const { target, hash } of responses) {
    if (hash?.compactRevision !== reference.compactRevision) continue;
    // Without live keys the hash depends on the progress of a compaction, so a mismatch proves nothing.
    if (hash.hash !== reference.hash && reference.keyCount === 0) continue;
    groups.set(hash.hash, [...(groups.get(hash.hash) ?? []), target.id]);
  }
  const agreeing = groups.get(reference.hash) ?? [];
  groups.delete(reference.hash);
  const failedWith = (matches: (error: unknown) => boolean): bigint[] =>
    responses.filter(({ error }) => matches(error)).map(({ target }) => target.id);
  return {
    revision: reference.revision,
    agreeing,
    differing: [...groups.values()],
    declining: failedWith((error) => isDeclined(error, "unverified") || isDeclined(error, "corrupt")),
    omitted: failedWith((error) => error instanceof ScanOmitted),
  };
}

/**
 * Chooses between a comparison that omitted members and one of cached hashes. The cached one is older, so it decides only if
 * it shows every difference that the scan shows, or if the scan compared nothing.
 */
export function decisiveTally(scanned: Tally, cached: Tally | undefined): Tally {
  if (cached === undefined || cached.agreeing.length + cached.differing.length === 0) return scanned;
  const differing = cached.differing.flat();
  if (!scanned.differing.flat().every((id) => differing.includes(id))) return scanned;
  if (scanned.agreeing.some((id) => differing.includes(id))) return scanned;
  return differing.length > 0 || scanned.agreeing.length === 0 ? cached : scanned;
}
