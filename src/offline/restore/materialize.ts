/** Builds the database of a restore point: downloads the base, then replays the changes after it. */
import { isIdentityProblem } from "../../backup/encrypt.ts";
import type { Base } from "../../backup/repository/keys.ts";
import { downloadSegment, openSegment } from "../../backup/repository/read-segment.ts";
import { describePoint, type Point, type Repository } from "../../backup/repository/repository.ts";
import type { SegmentContents } from "../../backup/repository/segment.ts";
import { messageOf } from "../../base/errors.ts";
import type { Platform } from "../../platform/platform.ts";
import { tryRemoveAsync } from "../../platform/try-remove.ts";
import { downloadBase, readBaseMetadata } from "./download-base.ts";
import { Replay } from "./replay.ts";
import type { RestorePlan } from "./restore-plan.ts";
import { describeTarget } from "./restore-target.ts";
import { readChain } from "./segment-chain.ts";

export interface RestoreProgress {
  /** `base` counts bytes, `changes` counts entries. */
  readonly phase: "base" | "changes";
  readonly done: number;
  readonly total: number;
}

export interface MaterializeOptions {
  /** A new file. It is not fsynced, and the caller removes it after a failure. */
  readonly path: string;
  /** Keeps every revision since the base's compact revision readable. */
  readonly keepHistory?: boolean | undefined;
  readonly onProgress?: ((progress: RestoreProgress) => void) | undefined;
  /** Reports a corrupt object that other objects have replaced. */
  readonly onWarning?: ((message: string) => void) | undefined;
}

const earlierBasesMax = 2;

/** @returns the point that the database has reached. @throws {Error} that names the failing object. */
export async function materialize(
  platform: Platform,
  repository: Repository,
  plan: RestorePlan,
  options: MaterializeOptions,
): Promise<Point> {
  const failures: string[] = [];
  for (const base of [plan.base, ...plan.earlierBases.slice(0, earlierBasesMax)]) {
    const replay = await openBase(platform, repository, plan, base, options).catch(messageOf);
    if (typeof replay === "string") {
      failures.push(replay);
      await tryRemoveAsync(platform.disk, options.path);
      continue;
    }
    try {
      for (const failure of failures) options.onWarning?.(`${failure}; starting from an earlier base`);
      await replayChanges(repository, plan, replay, options);
      await replay.finish();
      return replay.point;
    } finally {
      await replay.close();
    }
  }
  if (isIdentityProblem(failures[0])) throw new Error(failures[0]);
  const advice =
    plan.earlierBases.length > earlierBasesMax
      ? `The last restorable point may be ${describePoint(plan.earlierBases[earlierBasesMax])}`
      : "No earlier point of this timeline is restorable";
  throw new Error(plan.timeline === undefined ? failures[0] : `${failures.join("; ")}. ${advice}`);
}

async function openBase(
  platform: Platform,
  repository: Repository,
  { timeline, target }: RestorePlan,
  base: Base,
  { path, keepHistory, onProgress }: MaterializeOptions,
): Promise<Replay> {
  const facts = await readBaseMetadata(repository, timeline?.id, base);
  const onBytes = (done: number): void => onProgress?.({ phase: "base", done, total: base.size });
  await downloadBase(repository, { base, facts }, { disk: platform.disk, path, onBytes });
  const replay = await Replay.open(platform, path, base.timeMs, { keepHistory });
  const { index, revision } = replay.point;
  const isTooNew =
    (target.kind === "revision" && revision > target.revision) ||
    (target.kind === "index" && index > target.index) ||
    (target.kind === "time" && revision > base.revision);
  if (!isTooNew) return replay;
  await replay.close();
  throw new Error(
    `${repository.store.url}/${base.key} is newer than its name: it holds revision ${revision}, which is after ${describeTarget(target)}`,
  );
}

async function replayChanges(
  repository: Repository,
  { timeline, target, end }: RestorePlan,
  replay: Replay,
  { onProgress, onWarning }: MaterializeOptions,
): Promise<void> {
  if (timeline === undefined) return;
  const from = replay.point;
  const toIndex = target.kind === "index" ? target.index : end.index;
  const revision = target.kind === "revision" ? target.revision : Infinity;
  if (from.revision >= revision) return;
  for await (const link of readChain(repository, { timeline: timeline.id, from, toIndex, onWarning })) {
    const isLast = target.kind === "time" && link.segment.timeMs > target.timeMs;
    const index = isLast ? (lastMarkUpTo(link, target.timeMs)?.index ?? 0) : toIndex;
    await replay.apply(link, { index, revision });
    const isDone = isLast || replay.point.revision >= revision;
    const total = toIndex - from.index;
    onProgress?.({ phase: "changes", done: isDone ? total : replay.point.index - from.index, total });
    if (isDone) return;
  }
}

function lastMarkUpTo({ marks }: SegmentContents, timeMs: number): Point | undefined {
  const after = marks.findIndex((mark) => mark.timeMs > timeMs);
  return marks[(after < 0 ? marks.length : after) - 1];
}

/** The revision that {@link materialize} will reach; undefined if that takes a replay, or an identity that was not given. */
export async function predictRevision(repository: Repository, plan: RestorePlan): Promise<number | undefined> {
  const { target, timeline, lastSegment, end, beforeEnd } = plan;
  if (target.kind === "revision") return target.revision;
  const isInside =
    target.kind === "time" ? end.timeMs > target.timeMs : target.kind === "index" && end.index > target.index;
  if (!isInside || lastSegment === undefined || timeline === undefined) return end.revision;
  if (target.kind !== "time" || (lastSegment.isEncrypted && repository.identities.length === 0)) return undefined;
  const contents = await openSegment(
    repository,
    timeline.id,
    lastSegment,
    await downloadSegment(repository, lastSegment),
  );
  return Math.max(lastMarkUpTo(contents, target.timeMs)?.revision ?? 0, beforeEnd.revision);
}
