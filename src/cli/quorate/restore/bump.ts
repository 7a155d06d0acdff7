/** `--bump-revision` of `quorate restore`, and its default. */
import { formatTime } from "../../../backup/repository/repository.ts";
import type { RestorePlan } from "../../../offline/restore/restore-plan.ts";
import { defaultBump } from "../../../offline/restore/restore-point.ts";
import { badArguments } from "../../shared/failure.ts";
import type { FlagSet } from "../../shared/flags.ts";

/** Undefined for the default. @throws {CommandFailure} */
export function bumpOf(flags: FlagSet): number | undefined {
  const bump = flags.changed("bump-revision") ? Number(flags.integer("bump-revision")) : undefined;
  if (flags.changed("mark-compacted") && flags.bool("mark-compacted") !== (bump !== 0))
    throw badArguments("--mark-compacted must be true if --bump-revision is above 0, and false otherwise");
  if (!Number.isSafeInteger(bump ?? 0)) throw badArguments("--bump-revision must be below 2^53");
  return bump;
}

/** Tolerates clocks that differ between machines. */
const skewMsMax = 60_000;

/** A given bump is used as it is: it may be that of the first member, whose cluster already runs and uploads. */
export function chooseBump(
  plan: RestorePlan,
  givenBump: number | undefined,
  nowMs: number,
): { readonly bumpRevision: number; readonly bumpWarnings: readonly string[] } {
  const { revision = plan.end.revision, highestRevision, end } = plan;
  const bumpRevision = givenBump ?? defaultBump(revision, highestRevision, nowMs);
  const bumpWarnings: string[] = [];
  if (bumpRevision > 0 && revision + bumpRevision <= highestRevision) {
    bumpWarnings.push(
      `this member starts at revision ${revision + bumpRevision}, but clients may have seen revision ${highestRevision}: ` +
        "omit --bump-revision, unless it was printed for this cluster's first member",
    );
  }
  if (givenBump === undefined && end.timeMs > nowMs + skewMsMax) {
    bumpWarnings.push(
      `this machine's clock (${formatTime(nowMs)}) is earlier than the backup (${formatTime(end.timeMs)}): ` +
        "if the clock is wrong, correct it and restore again, or the revisions of an earlier restore may be reused",
    );
  }
  return { bumpRevision, bumpWarnings };
}
