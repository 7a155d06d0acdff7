/**
 * The judgement of a restore point (docs/decisions/0024-judging-backups.md). It is pure: evidence.ts reads what it needs.
 *
 *     bad         there is evidence of harm
 *     unchecked   there is none, and no proof of the opposite either
 *     good        it has passed a test restore, and a second source has the same data, unless the cluster has only one voter
 */
import type { Verdict } from "../../base/backup-summary.ts";
import { type BackupMetadata, isConverted } from "../catalog.ts";
import { type Base, type Note, noteKey } from "../repository/keys.ts";
import type { Point } from "../repository/repository.ts";
import type { Verification } from "../repository/verification.ts";

const verdictOfCause = {
  damaged: "bad",
  disputed: "bad",
  mismatch: "bad",
  dropped: "bad",
  unrecorded: "unchecked",
  unconfirmed: "unchecked",
  unverified: "unchecked",
  uncompared: "unchecked",
  confirmed: "good",
} as const satisfies Record<string, Verdict>;

export interface Judgement {
  readonly verdict: Verdict;
  readonly cause: keyof typeof verdictOfCause;
  /** A clause that follows the verdict. */
  readonly reason: string;
}

/** A snapshot or a base. */
export interface StoredBackup extends Pick<Base, "key" | "revision" | "timeMs" | "isDisputed" | "isDamaged"> {
  /** Undefined if the object was not listed. */
  readonly size?: number | undefined;
  /** Undefined if it is missing, corrupt or was not read. */
  readonly record?: BackupMetadata | undefined;
}

export interface SnapshotEvidence {
  readonly snapshot: StoredBackup;
  /** The cluster's snapshots that exist. */
  readonly others: readonly StoredBackup[];
  /** The timelines, in the same repository, of the Raft log that the cluster had at the snapshot's time. */
  readonly timelines?: readonly Omit<TimelineEvidence, "verification" | "earlier">[];
}

export interface NotedTimeline {
  readonly id: string;
  readonly notes: readonly Note[];
}

export interface TimelineEvidence extends NotedTimeline {
  readonly bases: readonly Base[];
  readonly verification: Verification;
  /** The earlier timelines of the same Raft log. */
  readonly earlier: readonly NotedTimeline[];
}

/** The state that the changes after `base` lead to at `end`. */
export interface ReplayEvidence {
  readonly timeline: TimelineEvidence;
  readonly base: Base & StoredBackup;
  readonly end: Pick<Point, "index" | "revision">;
}

type Mismatch = Note & { readonly kind: "mismatch" };

export function judge(evidence: SnapshotEvidence | ReplayEvidence): Judgement {
  const isSnapshot = "snapshot" in evidence;
  const backup = isSnapshot ? evidence.snapshot : evidence.base;
  // Damage comes last, because a restore decides on it by reading the object.
  return (
    dispute(backup) ??
    (isSnapshot ? (snapshotDifference(evidence) ?? timelineDifference(evidence)) : replayDifference(evidence)) ??
    damage(backup, isSnapshot) ??
    (isSnapshot ? undefined : replayDamage(evidence)) ??
    missingProof(backup, isSnapshot ? undefined : evidence) ??
    because("confirmed", "it has passed a test restore and its comparisons")
  );
}

/** Whether the point has passed a test restore, held all committed writes, and is not bad. */
export function isTested({ cause }: Judgement): boolean {
  return cause === "confirmed" || cause === "uncompared" || cause === "unverified";
}

/** Whether the data may be wrong although every object is intact, so that only the operator may select it. */
export function isContradicted({ verdict, cause }: Judgement): boolean {
  return verdict === "bad" && cause !== "damaged";
}

/**
 * Whether nothing has checked the rows that are new in this base, which its member may have corrupted since it wrote them. The
 * changes since an earlier base still have them.
 */
export function hasUncheckedRows(timeline: TimelineEvidence, base: Base & StoredBackup): boolean {
  const { record } = base;
  if (record === undefined || record.witnessed === true || record.replayed === true) return false;
  // Earlier releases recorded only the lack of a comparison.
  if (record.rowChecks === undefined && record.uncompared !== true && record.peerUrls?.length !== 1) return false;
  const verification = { ...timeline.verification, attemptedMs: 0 };
  return missingVerification({ timeline: { ...timeline, verification }, base, end: base }) !== undefined;
}

/** The mismatches that no dispute explains. Until their notes are deleted, the base before them may be the only correct one. */
export function openMismatches({ notes }: Pick<NotedTimeline, "notes">): Mismatch[] {
  return notes
    .filter((note) => note.kind === "mismatch")
    .filter(({ laterIndex }) => !notes.some(({ kind, index }) => kind === "disputed" && index === laterIndex));
}

export function describeMismatch(timeline: string, note: Mismatch): string {
  return (
    `the base at index ${note.index} or the changes after it differ from a member's state at index ${note.laterIndex}, so one ` +
    `side may hold corrupt data; when that is resolved, delete ${noteKey(timeline, note)}`
  );
}

function because(cause: Judgement["cause"], reason: string): Judgement {
  return { verdict: verdictOfCause[cause], cause, reason };
}

function isWitnessed({ record }: StoredBackup): boolean {
  return record?.witnessed === true;
}

function dispute({ key, isDisputed, record }: StoredBackup): Judgement | undefined {
  if (isDisputed !== true && record?.disputed !== true) return undefined;
  return because(
    "disputed",
    `${key} is disputed and may hold corrupt data: the members' hashes differed, and no majority confirmed it`,
  );
}

function damage({ key, size, record, isDamaged }: StoredBackup, isSnapshot: boolean): Judgement | undefined {
  const expected = record === undefined || (isSnapshot && isConverted(key, record)) ? undefined : record.size;
  if (size === 0) return because("damaged", `${key} is empty`);
  if (size !== undefined && size !== (expected ?? size))
    return because("damaged", `${key} has ${size} bytes instead of the recorded ${expected}`);
  return isDamaged === true ? because("damaged", `${key} was read, and is corrupt`) : undefined;
}

function replayDamage({ timeline, base, end }: ReplayEvidence): Judgement | undefined {
  const gap = gapBetween(timeline, base, end);
  return (
    gap &&
    because(
      "damaged",
      `the entries ${gap.first} to ${gap.index} were found missing or corrupt; if you have replaced them, delete ${noteKey(timeline.id, gap)}`,
    )
  );
}

export function gapBetween(
  { notes }: Pick<NotedTimeline, "notes">,
  from: Pick<Point, "index">,
  to: Pick<Point, "index">,
): (Note & { readonly kind: "gap" }) | undefined {
  if (to.index <= from.index) return undefined;
  return notes
    .filter((note) => note.kind === "gap")
    .find(({ first, index }) => index > from.index && first <= to.index);
}

/** A release without row checks passes on the retained snapshot, but not the difference. */
function differenceOf(
  { record, timeMs }: StoredBackup,
  others: readonly StoredBackup[],
): BackupMetadata["differsFrom"] {
  if (record?.rowChecks !== undefined || !Array.isArray(record?.retained)) return record?.differsFrom;
  const checked = others.findLast((other) => other.timeMs <= timeMs && other.record?.rowChecks !== undefined);
  const inherited = record.differsFrom ?? checked?.record?.differsFrom;
  return record.retained.includes(inherited?.name) ? inherited : record.differsFrom;
}

/** A snapshot copies the database that a timeline's mismatch is about. Only a peer's hash clears it. */
function timelineDifference({ snapshot, timelines = [] }: SnapshotEvidence): Judgement | undefined {
  if (isWitnessed(snapshot)) return undefined;
  for (const timeline of timelines) {
    const revisionAt = (index: number): number => timeline.bases.findLast((base) => base.index <= index)?.revision ?? 0;
    const note = openMismatches(timeline).find(({ index }) => snapshot.revision >= revisionAt(index));
    if (note !== undefined) return because("mismatch", describeMismatch(timeline.id, note));
  }
  return undefined;
}

function snapshotDifference({ snapshot, others }: SnapshotEvidence): Judgement | undefined {
  const { key } = snapshot;
  const { name, revision } = differenceOf(snapshot, others) ?? {};
  const earlier = others.find((other) => isNamed(other, name));
  const lost = revision === undefined ? (earlier ?? others.find((other) => isBeforeDrop(other, snapshot))) : undefined;
  if (lost !== undefined) {
    return because(
      "dropped",
      `${key} does not continue ${lost.key}, so the cluster has lost its data or was restored; if the former has the data that you want, delete the latter, and otherwise restore the latter and delete the former`,
    );
  }
  const sides = others.flatMap((other) => {
    if (other === earlier && revision !== undefined) return { other, revision };
    const difference = other.record?.differsFrom;
    return isNamed(snapshot, difference?.name) && difference?.revision !== undefined
      ? { other, revision: difference.revision }
      : [];
  });
  const open = sides.find(({ other }) => !(isWitnessed(snapshot) && !isWitnessed(other)));
  return (
    open &&
    because(
      "mismatch",
      `${key} and ${open.other.key} differ at revision ${open.revision}, so one of them holds corrupt data; when that is resolved, delete the earlier one`,
    )
  );
}

/** The operator may have compressed or encrypted the backup since another record named it. */
function isNamed({ key }: StoredBackup, name: string | undefined): boolean {
  return typeof name === "string" && key.startsWith(name.replace(/\.db(\.age)?$/, "."));
}

function isBeforeDrop(other: StoredBackup, { revision, timeMs, record }: StoredBackup): boolean {
  if (record === undefined || other.revision <= revision) return false;
  if (record.sequence !== undefined)
    return Array.isArray(record.retained) && record.retained.some((name: string) => isNamed(other, name));
  // The writer could not read the earlier records. Backups of different members may have been concurrent.
  // A time may come from a name, which has whole seconds.
  const isEarlier = Math.floor(other.timeMs / 1_000) < Math.floor(timeMs / 1_000);
  return record.unconfirmed !== true && isEarlier && other.record?.endpoint === record.endpoint;
}

function replayDifference({ timeline, base, end }: ReplayEvidence): Judgement | undefined {
  const isReplayed = end.index > base.index;
  const unconfirmed = timeline.notes
    .filter((note) => note.kind === "unconfirmed")
    .find(({ index, laterIndex }) => isReplayed && base.index < laterIndex && end.index > index);
  if (unconfirmed !== undefined) {
    return because(
      "mismatch",
      `a replay of the entries ${unconfirmed.index + 1} to ${unconfirmed.laterIndex} had another hash than the member, so the result ` +
        `may be a state that never existed; when that is resolved, delete ${noteKey(timeline.id, unconfirmed)}`,
    );
  }
  // A peer's hash clears the base. It clears the changes too, unless they contradict another base.
  const isCleared = ({ laterIndex }: Mismatch): boolean =>
    isWitnessed(base) &&
    (!isReplayed || base.index >= laterIndex || !timeline.bases.some(({ index }) => index === laterIndex));
  for (const each of [timeline, ...timeline.earlier]) {
    const note = openMismatches(each).find((mismatch) => end.index >= mismatch.index && !isCleared(mismatch));
    if (note !== undefined) return because("mismatch", describeMismatch(each.id, note));
  }
  return undefined;
}

function missingProof({ key, record }: StoredBackup, replay: ReplayEvidence | undefined): Judgement | undefined {
  if (record === undefined) return because("unrecorded", `${key} has no record`);
  if (record.unconfirmed === true) return because("unconfirmed", `${key} may be stale: no quorum confirmed it`);
  const unverified = replay && missingVerification(replay);
  if (unverified !== undefined) return because("unverified", unverified);
  return record.uncompared === true ? because("uncompared", `no peer has confirmed the data of ${key}`) : undefined;
}

function missingVerification({ timeline, base, end }: ReplayEvidence): string | undefined {
  const { attemptedMs, succeededMs, range } = timeline.verification;
  if (attemptedMs > succeededMs) return "the last verification failed";
  // Earlier releases recorded only the time.
  const own = { revision: base.timeMs <= succeededMs ? base.revision : 0 };
  const { fromRevision, compared } = range ?? { fromRevision: base.revision, compared: own };
  if (base.revision < fromRevision || base.revision > compared.revision) return "no verification has covered it";
  return end.revision > compared.revision
    ? `no verification has compared the changes after revision ${compared.revision}`
    : undefined;
}
