/** Compares members over their client ports. Neither lag, concurrent writes nor a compaction can cause a difference. */
import { sleep } from "../platform/sleep.ts";
import { compareCachedHashes } from "./cached-hashes.ts";
import type { ClientTarget } from "./client-target.ts";
import { type HashCollector, type HashResponse, hasReason, isCostlyToScan, ScanOmitted } from "./collector.ts";
import { comparableGroups, differs, type HashGroup } from "./hash-groups.ts";

/** A concurrent compaction makes hashes incomparable. */
const ATTEMPTS_MAX = 5;
const COSTLY_ATTEMPTS_MAX = 2;
const PAUSE_MS = 500;

export interface MemberComparison {
  /** Newest first. */
  readonly groups: readonly HashGroup[];
  /** The outcome of the last request for a hash of the current data. */
  readonly responses: readonly HashResponse<ClientTarget>[];
}

/** Never rejects. @param mayScan - without it, large upstream members are compared by their cached hashes. */
export async function compareMembers(
  collector: HashCollector,
  members: readonly ClientTarget[],
  mayScan: boolean,
): Promise<MemberComparison> {
  const isCostly = await Promise.all(members.map(isCostlyToScan));
  const omitted = members.filter((_, at) => isCostly[at] && !mayScan);
  const scanned = members.filter((member) => !omitted.includes(member));
  const attemptsMax = mayScan && isCostly.includes(true) ? COSTLY_ATTEMPTS_MAX : ATTEMPTS_MAX;
  const current = await compareCurrent(collector, scanned, attemptsMax);
  if (omitted.length === 0 || members.length < 2) return current;
  const unscanned = scanned.length < 2 ? members : omitted;
  return {
    groups: [...current.groups, ...(await compareCachedHashes(collector, members))],
    responses: [
      ...current.responses,
      ...unscanned.map((target) => ({ target, hash: undefined, error: new ScanOmitted() })),
    ],
  };
}

async function compareCurrent(
  collector: HashCollector,
  members: readonly ClientTarget[],
  attemptsMax: number,
): Promise<MemberComparison> {
  if (members.length < 2) return { groups: [], responses: [] };
  let suspect: HashGroup | undefined;
  for (let attempt = 1; ; attempt++) {
    const { revision, bypassesCache } = await commonRevision(members);
    const responses = await collector.collect(members, { revision, bypassesCache, mayScan: true });
    const groups = comparableGroups(responses, { revision, isCached: false });
    const differing = groups.find(differs);
    if (differing ? isProven(differing, suspect) : !wasInterrupted(responses)) return { groups, responses };
    if (attempt === attemptsMax) return { groups: groups.filter((group) => !differs(group)), responses };
    suspect = differing ?? suspect;
    await sleep(collector.clock, PAUSE_MS);
  }
}

/** The lowest current revision that is not compacted. A member that lags further cannot be compared. */
async function commonRevision(members: readonly ClientTarget[]): Promise<{ revision: number; bypassesCache: boolean }> {
  const positionOf = (member: ClientTarget) =>
    member.status().then(
      ({ header }) => [{ member, revision: Number(header?.revision) }],
      () => [],
    );
  const positions = (await Promise.all(members.map(positionOf))).flat().sort((a, b) => a.revision - b.revision);
  const newest = positions.at(-1);
  for (const { revision } of positions) {
    if (!(await newest!.member.isCompacted(revision - 1))) return { revision, bypassesCache: false };
    if (!(await newest!.member.isCompacted(revision))) return { revision, bypassesCache: true };
  }
  return { revision: newest?.revision ?? 1, bypassesCache: true };
}

/** Without live keys, upstream's hash of one revision changes while a compaction runs. A real difference is found again. */
function isProven(group: HashGroup, earlier: HashGroup | undefined): boolean {
  const hashesOf = ({ responses }: HashGroup): string => responses.map(({ hash }) => hash.hash).join();
  return earlier !== undefined && (earlier.revision !== group.revision || hashesOf(earlier) === hashesOf(group));
}

function wasInterrupted(responses: readonly HashResponse[]): boolean {
  const compactRevisions = new Set(responses.flatMap(({ hash }) => hash?.compactRevision ?? []));
  return compactRevisions.size > 1 || responses.some(({ error }) => hasReason(error, "compacted"));
}
