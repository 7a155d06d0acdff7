/** Compares members over their client ports. Neither lag, concurrent writes nor a compaction can cause a difference. */
import { sleep } from "../platform/sleep.ts";
import { compareCachedHashes } from "./cached-hashes.ts";
import type { ClientTarget } from "./client-target.ts";
import { type HashCollector, isCostlyToScan } from "./collector.ts";
import { Comparison } from "./comparison.ts";

/** A concurrent compaction makes hashes incomparable. */
const ATTEMPTS_MAX = 5;
const COSTLY_ATTEMPTS_MAX = 2;
const PAUSE_MS = 500;

export interface ComparisonPolicy {
  /** Without it, large upstream members are compared by their cached hashes. */
  readonly mayScan: boolean;
  /** A failed request is repeated too. */
  readonly needsAll?: boolean;
}

/**
 * Never rejects. A member that has stopped responding is left out.
 *
 * @returns the comparison of the current data, followed by those of cached hashes if it omitted a member.
 */
export async function compareMembers(
  collector: HashCollector,
  targets: readonly ClientTarget[],
  policy: ComparisonPolicy,
): Promise<Comparison[]> {
  // Behind a load balancer, two URLs may lead to one member.
  const members = [...new Map(targets.map((target) => [target.id, target])).values()];
  if (members.length < 2) return [new Comparison(0, [])];
  const current = await compareCurrent(collector, members, policy);
  return [current, ...(current.absent("omitted").length > 0 ? await compareCachedHashes(collector, members) : [])];
}

async function compareCurrent(
  collector: HashCollector,
  members: readonly ClientTarget[],
  { mayScan, needsAll = false }: ComparisonPolicy,
): Promise<Comparison> {
  const isCostly = await Promise.all(members.map(isCostlyToScan));
  const costly = members.filter((_, at) => isCostly[at]);
  const attemptsMax = mayScan && costly.length > 0 ? COSTLY_ATTEMPTS_MAX : ATTEMPTS_MAX;
  // The hash of a single member is of no use.
  const asked = mayScan || members.length - costly.length > 1 ? members : costly;
  let suspect: Comparison | undefined;
  for (let attempt = 1; ; attempt++) {
    const positions = await positionsOf(asked);
    const request = { ...(await commonRevision(positions)), mayScan };
    const responses = await collector.collect([...positions.keys()], request);
    const found = new Comparison(request.revision, responses);
    const isUnproven = found.differs && !isProven(found, suspect);
    const isIncomplete = found.absent("compacted", "lagging", ...(needsAll ? (["failed"] as const) : [])).length > 0;
    if (!isUnproven && (!isIncomplete || attempt === attemptsMax)) return found;
    if (attempt === attemptsMax) return withoutHashes(found);
    if (found.differs) suspect = found;
    await sleep(collector.clock, PAUSE_MS);
  }
}

/** The current revision of each member that responds. */
async function positionsOf(members: readonly ClientTarget[]): Promise<Map<ClientTarget, number>> {
  const statuses = await Promise.all(members.map((member) => member.status().catch(() => undefined)));
  return new Map(statuses.flatMap((status, at) => (status ? [[members[at], Number(status.header?.revision)]] : [])));
}

/** The lowest current revision that is not compacted. A member that lags further cannot be compared. */
async function commonRevision(
  positions: ReadonlyMap<ClientTarget, number>,
): Promise<{ revision: number; bypassesCache: boolean }> {
  const ascending = [...positions].sort(([, a], [, b]) => a - b);
  const [newest, newestRevision = 1] = ascending.at(-1) ?? [];
  for (const [, revision] of ascending) {
    if (!(await newest!.isCompacted(revision - 1))) return { revision, bypassesCache: false };
    if (!(await newest!.isCompacted(revision))) return { revision, bypassesCache: true };
  }
  return { revision: newestRevision, bypassesCache: true };
}

/** Without live keys, upstream's hash of one revision changes while a compaction runs. A real difference is found again. */
function isProven(found: Comparison, earlier: Comparison | undefined): boolean {
  if (earlier === undefined) return false;
  return (
    earlier.revision !== found.revision || [...earlier.hashes].every(([id, hash]) => found.hashes.get(id) === hash)
  );
}

function withoutHashes(unproven: Comparison): Comparison {
  for (const id of unproven.hashes.keys()) unproven.missing.set(id, { reason: "compacted" });
  unproven.hashes.clear();
  return unproven;
}
