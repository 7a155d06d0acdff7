/**
 * The revision at which a restored or recovered cluster starts. The sources cannot show the revisions of an earlier restore whose
 * cluster was lost before its first backup, so the revision comes from the clock, which counts faster than a cluster writes.
 */

const epochMs = Date.UTC(2026, 0, 1);
/** Stays below 10^14 until 2057. Lua, and so APISIX, prints larger numbers inexactly. */
const revisionsPerMs = 100;
/** A clock that gives more is wrong, and would leave too few revisions below 2^53. */
const clockRevisionMax = 2 ** 50;
/** The bump that etcd recommends for Kubernetes. */
const unseenRevisionsMax = 1_000_000_000;

/**
 * With correct clocks, the result exceeds every revision of every earlier restore.
 *
 * @param highestRevision - the highest one in any source. The result always exceeds it, and is below 2^53 if it can be.
 */
export function startRevision(highestRevision: number, nowMs: number): number {
  const counted = Math.floor(nowMs - epochMs) * revisionsPerMs;
  const clockRevision = counted <= clockRevisionMax ? counted : 0;
  if (clockRevision > highestRevision) return clockRevision;
  // This clock is wrong, or an earlier restore started ahead of it. A later restore of the same sources must still start higher.
  const growth = Math.max(0, clockRevision, Math.floor(nowMs));
  const room = Number.MAX_SAFE_INTEGER - highestRevision;
  return highestRevision + Math.max(1, Math.min(unseenRevisionsMax + growth, Math.floor(room / 2)));
}
