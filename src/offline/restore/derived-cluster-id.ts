/**
 * Finds the cluster of a snapshot from its members. A cluster's ID is the hash of its initial members' IDs, and each of those is
 * in the snapshot as a member or as a removed one. Which ones they were is not recorded, so an ID can only be confirmed.
 */
import { formatId } from "../../membership/member.ts";
import { deriveClusterId } from "../../server/consensus/ids.ts";

/** The usual sizes first. */
const initialSizes = [1, 3, 2, 5, 4, 7, 6];
/** About a second. That covers three initial members among 140, or five among 35. */
const attemptsMax = 500_000;

/**
 * Gives each snapshot the first of `known` that its members confirm. Otherwise it gets the ID that the earliest members among the
 * snapshots would have as initial ones, which names its group even if it is not the cluster's.
 */
export function withClusterIds<Snapshot extends { readonly memberIds: readonly bigint[] }>(
  snapshots: readonly Snapshot[],
  known: readonly string[],
): (Snapshot & { readonly clusterId: string })[] {
  const bySize = snapshots.map(({ memberIds }) => memberIds).toSorted((a, b) => a.length - b.length);
  const decided = new Map<readonly bigint[], string>();
  return snapshots.map((snapshot) => {
    const own = snapshot.memberIds;
    const earliest = bySize.find((ids) => ids.length > 0 && ids.every((id) => own.includes(id))) ?? own;
    const decide = (): string => known.find((id) => confirms(earliest, id)) ?? formatId(deriveClusterId(earliest));
    return { ...snapshot, clusterId: decided.getOrInsertComputed(earliest, decide) };
  });
}

function confirms(memberIds: readonly bigint[], clusterId: string): boolean {
  const wanted = BigInt(`0x${clusterId}`);
  return [memberIds.length, ...initialSizes]
    .values()
    .flatMap((size) => subsets(memberIds, size))
    .take(attemptsMax)
    .some((ids) => deriveClusterId(ids) === wanted);
}

function* subsets(ids: readonly bigint[], size: number): Generator<bigint[]> {
  if (size === 0) return yield [];
  for (let at = 0; at + size <= ids.length; at++)
    for (const rest of subsets(ids.slice(at + 1), size - 1)) yield [ids[at], ...rest];
}
