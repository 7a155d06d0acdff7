/** Builds the database of a restore point: downloads the base, then replays the changes after it. */
import { Refusal, refusalIn } from "../../backup/judgement/refusal.ts";
import type { Base } from "../../backup/repository/keys.ts";
import { isDamage, type Point, type Repository } from "../../backup/repository/repository.ts";
import { StoreError } from "../../backup/store/object-store.ts";
import { assert, InvariantError } from "../../base/assert.ts";
import { asError } from "../../base/errors.ts";
import { DiskError } from "../../platform/disk.ts";
import type { Platform } from "../../platform/platform.ts";
import { tryRemoveAsync } from "../../platform/try-remove.ts";
import { openBase } from "./open-base.ts";
import { MismatchError, type Replay } from "./replay.ts";
import type { RestorePlan } from "./restore-plan.ts";
import { describeTarget } from "./restore-target.ts";
import { mismatchChoices } from "./select-base.ts";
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
  /** Keeps this revision and all later ones readable, as far as the base has them. */
  readonly keepHistoryFrom?: number | undefined;
  readonly onProgress?: ((progress: RestoreProgress) => void) | undefined;
  /** Reports the base from which the database was built. */
  readonly onBuilt?: (base: Base) => void;
  /** Reports a corrupt object that other objects have replaced. The plan's warnings are the caller's to report. */
  readonly onWarning?: ((message: string) => void) | undefined;
}

/** The failures that an error message lists. */
const failuresShown = 3;

/** @returns the point that the database has reached. @throws {Error} that names the failing object. */
export async function materialize(
  platform: Platform,
  repository: Repository,
  plan: RestorePlan,
  options: MaterializeOptions,
): Promise<Point> {
  const { toIndex, target } = plan;
  if (toIndex === undefined) throw new Error(`${repository.store.url} is encrypted: give --identity-file`);
  const failures: Error[] = [];
  /** The index of the base from which a replay has failed. */
  let failedIndex = -1;
  for (const base of [plan.base, ...plan.otherBases]) {
    // An earlier base needs the same segments again. One at the target revision needs none.
    if (base.index <= failedIndex && !(target.kind === "revision" && base.revision === target.revision)) continue;
    let replay: Replay | undefined;
    try {
      replay = await openUsableBase(platform, repository, plan, base, options);
      const remedy = base.index < plan.base.index ? "an earlier base" : "another base";
      if (failures.length > 0) options.onWarning?.(`${failures[failures.length - 1].message}; starting from ${remedy}`);
      await replayChanges(repository, plan, toIndex, replay, options);
      await replay.finish();
      options.onBuilt?.(base);
      return replay.point;
    } catch (error) {
      if (isFinal(error)) throw error;
      if (error instanceof MismatchError && plan.timeline !== undefined && replay !== undefined) {
        const choices = mismatchChoices(plan.timeline, plan.nearestBase ?? base, base, replay.point);
        throw new Refusal(error.message, choices, { cause: error });
      }
      failures.push(asError(error));
      if (replay !== undefined) failedIndex = Math.max(failedIndex, base.index);
    } finally {
      await replay?.close();
    }
    await tryRemoveAsync(platform.disk, options.path);
  }
  const hasReplayFailed = failedIndex >= 0;
  // A wrong identity or a denied request says nothing about what is restorable, so no advice follows it.
  const [first, last] = [failures[0], failures[failures.length - 1]];
  const undecided = (hasReplayFailed ? failures.slice(0, -1) : failures).find(
    (failure) => !isDamage(failure) && refusalIn(failure) === undefined,
  );
  if (undecided !== undefined) throw undecided;
  const shown = failures.length > failuresShown ? [...failures.slice(0, failuresShown - 1), last] : failures;
  const text = shown.map(({ message }) => message).join("; ");
  const choices = [...(refusalIn(last)?.choices ?? []), ...(await plan.choices())];
  if (choices.length > 0) throw new Refusal(text, choices, { cause: last });
  if (plan.timeline === undefined || (hasReplayFailed && first === last)) throw first;
  throw new Error(hasReplayFailed ? text : `${text}. No earlier point of this timeline is restorable`);
}

/** Whether another base would fail in the same way. */
function isFinal(error: unknown): boolean {
  return (
    error instanceof InvariantError || error instanceof DiskError || (error instanceof StoreError && error.isTransient)
  );
}

async function openUsableBase(
  platform: Platform,
  repository: Repository,
  { timeline, target, toIndex = 0 }: RestorePlan,
  base: Base,
  { path, keepHistoryFrom, onProgress, onWarning }: MaterializeOptions,
): Promise<Replay> {
  const onBytes = (done: number): void => onProgress?.({ phase: "base", done, total: base.size });
  const options = { timeline: timeline?.id, path, keepHistoryFrom, onBytes };
  const { replay, recordProblem } = await openBase(platform, repository, base, options);
  if (recordProblem !== undefined) onWarning?.(`${recordProblem}; the snapshot's own SHA-256 is correct`);
  const { index, revision } = replay.point;
  const isTooNew =
    target.kind === "revision"
      ? revision > target.revision
      : target.kind !== "latest" && timeline !== undefined && index > toIndex;
  if (!isTooNew) return replay;
  await replay.close();
  throw new Error(
    `${repository.store.url}/${base.key} is newer than its name: it holds revision ${revision}, which is after ${describeTarget(target)}`,
  );
}

async function replayChanges(
  repository: Repository,
  { timeline, target, revision: planned = 0 }: RestorePlan,
  toIndex: number,
  replay: Replay,
  { onProgress, onWarning }: MaterializeOptions,
): Promise<void> {
  if (timeline === undefined) return;
  const from = replay.point;
  const revision = target.kind === "revision" ? target.revision : Infinity;
  if (from.revision >= revision) return;
  for await (const link of readChain(repository, { timeline: timeline.id, from, toIndex, onWarning })) {
    await replay.apply(link, { index: toIndex, revision });
    assert(replay.point.index <= Math.max(from.index, toIndex), "a restore applies no entry after its target");
    assert(replay.point.revision <= revision, "a restore creates no revision after its target");
    const isDone = replay.point.revision >= revision;
    const total = toIndex - from.index;
    onProgress?.({ phase: "changes", done: isDone ? total : replay.point.index - from.index, total });
    if (isDone) return;
  }
  if (replay.point.revision < planned)
    throw new Error(
      `the replay of timeline ${timeline.id} ended at revision ${replay.point.revision} instead of ${planned}`,
    );
}
