/** Proves that a timeline restores: replays every window from its oldest base, and compares each recorded HashKV. */
import type { BackupMetadata } from "../../backup/catalog.ts";
import { describeMismatch, openMismatches } from "../../backup/judgement/judge.ts";
import { isCoveredByLaterTimeline } from "../../backup/repository/abandoned-timeline.ts";
import { isBaseIntact } from "../../backup/repository/bases.ts";
import type { Base, Note } from "../../backup/repository/keys.ts";
import { DamageError, type Point, pointOf, type Repository } from "../../backup/repository/repository.ts";
import type { TimelineSummary } from "../../backup/repository/timeline-summary.ts";
import { readVerification, type VerifiedRange } from "../../backup/repository/verification.ts";
import { reachOf, type RestorableWindow, scanRuns, windowsOf } from "../../backup/repository/windows.ts";
import { StoreError, unlessPermanent } from "../../backup/store/object-store.ts";
import { messageOf } from "../../base/errors.ts";
import type { KeyValueHash } from "../../mvcc/hash.ts";
import { DiskError } from "../../platform/disk.ts";
import type { Platform } from "../../platform/platform.ts";
import { tryRemoveAsync } from "../../platform/try-remove.ts";
import { BrokenChainError, missingEntries } from "./broken-chain.ts";
import { findHead } from "../../backup/repository/segment-listing.ts";
import { differsFromRecord, openBase, readRecord } from "./open-base.ts";
import { MismatchError, type Replay } from "./replay.ts";
import { readChain } from "./segment-chain.ts";

export interface VerifiedWindow {
  readonly from: Point;
  readonly to: Point;
  readonly bases: number;
  readonly segments: number;
  /** How many recorded hashes the replay matched. */
  readonly hashesCompared: number;
  /** The newest matched hash. Later revisions were checked only by their number. */
  readonly lastHash: KeyValueHash;
  readonly compared: Point;
  /** To download and open the first base, and to replay the changes after the last one. */
  readonly restoreMs: number;
}

export interface TimelineVerification {
  readonly timeline: string;
  readonly windows: readonly VerifiedWindow[];
  readonly problems: readonly string[];
  /** For the problems that the members cannot see in the listing. */
  readonly notes: readonly Note[];
  readonly range?: VerifiedRange | undefined;
}

export interface VerifyOptions {
  /** An unused path for the temporary database. */
  readonly path: string;
  /** Starts at the base before the newest one. */
  readonly isNewestOnly?: boolean;
}

/** @throws {Error} if the store or the scratch disk fails, which says nothing about the backup. */
export async function verifyTimeline(
  platform: Platform,
  repository: Repository,
  summary: TimelineSummary,
  { path, isNewestOnly = false }: VerifyOptions,
): Promise<TimelineVerification> {
  const { store } = repository;
  const { timeline } = summary;
  // A replay from a disputed base proves nothing.
  const before = summary.bases.slice(0, -1).findLastIndex(({ isDisputed }) => isDisputed !== true);
  const bases = summary.bases.slice(isNewestOnly ? (before < 0 ? -2 : before) : 0);
  const lostBases = summary.lostBases.filter(({ index }) => !isNewestOnly || index >= (bases.at(0)?.index ?? 0));
  const problems = lostBases.map(({ key }) => `${store.url}/${key} is missing`);
  const windows: VerifiedWindow[] = [];
  const notes: Note[] = [];
  if (bases.length === 0) return { timeline: timeline.id, windows, problems, notes };
  const replayedIndex = (await readVerification(store, timeline.id).catch(unlessPermanent))?.range?.endIndex ?? 0;
  const last = replayedIndex > summary.last.index ? await findHead(store, timeline.id) : summary.last;
  if (replayedIndex > Math.max(last?.index ?? 0, summary.last.index)) {
    const lost = { first: summary.last.index + 1, last: replayedIndex };
    if (!(await isCoveredByLaterTimeline(repository, summary, lost)))
      problems.push(missingEntries(store, timeline.id, lost.first, lost.last));
  }
  const runs = await scanRuns(store, timeline.id, bases[0].index + 1);
  const listed = windowsOf(timeline, bases, runs);
  for (const [at, window] of listed.entries()) {
    const end = window.to;
    const resumesAt = Math.min(
      runs.find(({ first }) => first > end.index)?.first ?? Infinity,
      (listed[at + 1]?.from.index ?? Infinity) + 1,
    );
    // Right after the uploader has taken a base, the segments before it may still be on their way.
    const isPending = isNewestOnly && !runs.some(({ first }) => first > end.index);
    const gap = { first: end.index + 1, last: resumesAt - 1 };
    if (resumesAt !== Infinity && !isPending && !(await isCoveredByLaterTimeline(repository, summary, gap)))
      problems.push(
        new BrokenChainError(missingEntries(store, timeline.id, gap.first, gap.last), timeline.id, end).message,
      );
    // The segments may end just before a window's last base.
    for (let rest = window.bases; rest.length > 0;) {
      const to = reachOf(rest[0], runs);
      const reached = rest.filter(({ index }) => index <= to.index);
      const start = Math.max(
        0,
        reached.findIndex(({ isDisputed }) => isDisputed !== true),
      );
      const part = { ...window, from: pointOf(reached[start]), to, bases: reached.slice(start) };
      rest = rest.slice(reached.length);
      try {
        windows.push(await verifyWindow(platform, repository, part, path, (note) => notes.push(note)));
      } catch (error) {
        if (error instanceof DiskError || (error instanceof StoreError && error.isTransient)) throw error;
        problems.push(messageOf(error));
      } finally {
        await tryRemoveAsync(platform.disk, path);
      }
    }
  }
  problems.push(...openMismatches(summary).map((note) => describeMismatch(timeline.id, note)));
  const newest = windows.at(-1);
  const range = newest && {
    fromRevision: windows[0].from.revision,
    compared: newest.compared,
    endIndex: newest.to.index,
    restoreMs: newest.restoreMs,
  };
  return { timeline: timeline.id, windows, problems, notes, range };
}

/** Restores a saved snapshot, and compares its HashKV with its metadata. */
export async function verifySnapshot(
  platform: Platform,
  repository: Repository,
  base: Base,
  path: string,
): Promise<KeyValueHash> {
  try {
    const { replay, record } = await openBase(platform, repository, base, { timeline: undefined, path });
    try {
      return await compareWithBase(repository, replay, base, record);
    } finally {
      await replay.close();
    }
  } finally {
    await tryRemoveAsync(platform.disk, path);
  }
}

async function verifyWindow(
  platform: Platform,
  repository: Repository,
  { timeline, from, to, bases: [first, ...later] }: RestorableWindow,
  path: string,
  addNote: (note: Note) => void,
): Promise<VerifiedWindow> {
  const bases = 1 + later.length;
  const { store } = repository;
  const { clock } = platform;
  const noteDamage = ({ index, timeMs }: Base, error: unknown): never => {
    if (error instanceof DamageError) addNote({ kind: "damaged", index, timeMs });
    throw error;
  };
  const startedMs = clock.monotonic();
  const opening = openBase(platform, repository, first, { timeline, path, checksHashes: true });
  const { replay, record, recordProblem } = await opening.catch((error: unknown) => noteDamage(first, error));
  const openMs = clock.monotonic() - startedMs;
  let confirmed = first;
  try {
    if (replay.point.index !== first.index)
      throw new Error(
        `${repository.store.url}/${first.key} holds index ${replay.point.index}, which differs from its name`,
      );
    if (record !== undefined && recordProblem !== undefined) throw new Error(recordProblem);
    const hashes = [await compareWithBase(repository, replay, first, record)];
    let replayFromMs = clock.monotonic();
    const checkBase = async (base: Base): Promise<void> => {
      const facts = await readRecord(repository, timeline, base);
      // Its record is lost or still being uploaded. The replay makes this base redundant.
      if (facts === undefined) return;
      if (!(await isBaseIntact(store, base.key, facts)))
        noteDamage(base, differsFromRecord(`${store.url}/${base.key}`));
      // A restore replays past it.
      if (base.isDisputed === true) return;
      hashes.push(await compareWithBase(repository, replay, base, facts));
      [confirmed, replayFromMs] = [base, clock.monotonic()];
    };
    let segments = 0;
    for await (const link of readChain(repository, { timeline, from, toIndex: to.index, isStrict: true })) {
      for (const base of later.splice(0, later.filter(({ index }) => index <= link.segment.index).length)) {
        await replay.apply(link, { index: base.index, revision: Infinity });
        await checkBase(base);
      }
      await replay.apply(link, { index: to.index, revision: Infinity });
      segments++;
    }
    for (const base of later) await checkBase(base);
    const restoreMs = Math.ceil(openMs + clock.monotonic() - replayFromMs);
    replay.checkRecordedHash();
    const all = [...hashes, ...replay.checkedHashes].sort((a, b) => a.revision - b.revision);
    const { point, checkedPoint = confirmed } = replay;
    const compared = pointOf(checkedPoint.revision > confirmed.revision ? checkedPoint : confirmed);
    const lastHash = all[all.length - 1];
    return { from, to: point, bases, segments, hashesCompared: all.length, lastHash, compared, restoreMs };
  } catch (error) {
    if (error instanceof MismatchError)
      addNote({ kind: "mismatch", index: confirmed.index, laterIndex: replay.point.index });
    const corrupt = error instanceof BrokenChainError ? error.corrupt : undefined;
    if (corrupt !== undefined) addNote({ kind: "gap", first: corrupt.first, index: corrupt.index });
    throw error;
  } finally {
    await replay.close();
  }
}

async function compareWithBase(
  { store }: Repository,
  replay: Replay,
  base: Base,
  facts: BackupMetadata | undefined,
): Promise<KeyValueHash> {
  const actual = await replay.hash();
  if (facts === undefined) return actual;
  if (actual.hash === facts.hash && actual.revision === facts.revision) return actual;
  throw new MismatchError(
    `the restored state has HashKV ${actual.hash} at revision ${actual.revision}, but ${store.url}/${base.key}.json ` +
      `records ${facts.hash} at revision ${facts.revision}`,
  );
}
