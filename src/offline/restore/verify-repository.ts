/** Proves that a timeline restores: replays every window from its oldest base, and compares each recorded HashKV. */
import type { BackupMetadata } from "../../backup/catalog.ts";
import type { Base } from "../../backup/repository/keys.ts";
import { type Point, pointOf, type Repository } from "../../backup/repository/repository.ts";
import { listBases, listMissingBases, type Timeline } from "../../backup/repository/timeline.ts";
import { reachOf, type RestorableWindow, scanCoverage, windowsOf } from "../../backup/repository/windows.ts";
import { messageOf } from "../../base/errors.ts";
import type { KeyValueHash } from "../../mvcc/hash.ts";
import type { Platform } from "../../platform/platform.ts";
import { tryRemoveAsync } from "../../platform/try-remove.ts";
import { checkedChunks, downloadBase, readBaseMetadata } from "./download-base.ts";
import { Replay } from "./replay.ts";
import { BrokenChainError, missingEntries } from "./restore-plan.ts";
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
}

export interface TimelineVerification {
  readonly timeline: string;
  readonly windows: readonly VerifiedWindow[];
  readonly problems: readonly string[];
}

export interface VerifyOptions {
  /** An unused path for the temporary database. */
  readonly path: string;
  /** Starts at the base before the newest one. */
  readonly isNewestOnly?: boolean;
}

export async function verifyTimeline(
  platform: Platform,
  repository: Repository,
  timeline: Timeline,
  { path, isNewestOnly = false }: VerifyOptions,
): Promise<TimelineVerification> {
  const { store } = repository;
  const bases = (await listBases(store, timeline.id)).slice(isNewestOnly ? -2 : 0);
  const problems = (await listMissingBases(store, timeline.id)).map((key) => `${store.url}/${key} is missing`);
  const windows: VerifiedWindow[] = [];
  if (bases.length === 0) return { timeline: timeline.id, windows, problems };
  const { runs } = await scanCoverage(store, timeline.id, bases[0].index + 1);
  const listed = windowsOf(timeline, bases, runs);
  for (const [at, window] of listed.entries()) {
    const end = window.to;
    const resumesAt = Math.min(
      runs.find(({ first }) => first > end.index)?.first ?? Infinity,
      (listed[at + 1]?.from.index ?? Infinity) + 1,
    );
    if (resumesAt !== Infinity)
      problems.push(
        new BrokenChainError(missingEntries(store, timeline.id, end.index + 1, resumesAt - 1), timeline.id, end)
          .message,
      );
    // The segments may end just before a window's last base.
    for (let rest = window.bases; rest.length > 0;) {
      const to = reachOf(rest[0], runs);
      const part = { ...window, from: pointOf(rest[0]), to, bases: rest.filter(({ index }) => index <= to.index) };
      rest = rest.slice(part.bases.length);
      try {
        windows.push(await verifyWindow(platform, repository, part, path));
      } catch (error) {
        problems.push(messageOf(error));
      } finally {
        await tryRemoveAsync(platform.disk, path);
      }
    }
  }
  return { timeline: timeline.id, windows, problems };
}

/** Restores a saved snapshot, and compares its HashKV with its metadata. */
export async function verifySnapshot(
  platform: Platform,
  repository: Repository,
  base: Base,
  path: string,
): Promise<KeyValueHash> {
  const facts = await readBaseMetadata(repository, undefined, base);
  try {
    await downloadBase(repository, { base, facts }, { disk: platform.disk, path });
    const replay = await Replay.open(platform, path, base.timeMs, {});
    try {
      return compareWithBase(repository, replay, base, facts);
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
): Promise<VerifiedWindow> {
  const bases = 1 + later.length;
  const firstFacts = await readBaseMetadata(repository, timeline, first);
  await downloadBase(repository, { base: first, facts: firstFacts }, { disk: platform.disk, path });
  const replay = await Replay.open(platform, path, first.timeMs, { checksHashes: true });
  try {
    if (replay.point.index !== first.index)
      throw new Error(
        `${repository.store.url}/${first.key} holds index ${replay.point.index}, which differs from its name`,
      );
    const hashes = [compareWithBase(repository, replay, first, firstFacts)];
    const checkBase = async (base: Base): Promise<void> => {
      const facts = await readBaseMetadata(repository, timeline, base);
      for await (const chunk of checkedChunks(repository, base, facts)) void chunk;
      hashes.push(compareWithBase(repository, replay, base, facts));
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
    replay.checkRecordedHash();
    const all = [...hashes, ...replay.checkedHashes].sort((a, b) => a.revision - b.revision);
    return { from, to: replay.point, bases, segments, hashesCompared: all.length, lastHash: all[all.length - 1] };
  } finally {
    await replay.close();
  }
}

function compareWithBase({ store }: Repository, replay: Replay, base: Base, facts: BackupMetadata): KeyValueHash {
  const actual = replay.hash();
  if (actual.hash === facts.hash && actual.revision === facts.revision) return actual;
  throw new Error(
    `the restored state has HashKV ${actual.hash} at revision ${actual.revision}, but ${store.url}/${base.key}.json ` +
      `records ${facts.hash} at revision ${facts.revision}`,
  );
}
