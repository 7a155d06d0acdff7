/** Turns the known states of one key into its writes. */
import { managerOf } from "../kubernetes/manager.ts";
import type { Reading } from "../undelete/object-facts.ts";
import { isSameVersion } from "./collect-versions.ts";
import type { KeyState } from "./version-log.ts";
import { Version } from "./version.ts";

export interface Write {
  /** Undefined for a deletion in a gap. */
  readonly revision: number | undefined;
  /** Milliseconds since 1970; undefined unless a continuous backup has recorded it. */
  readonly timeMs: number | undefined;
  /** Undefined if it cannot be known. */
  readonly manager: string | undefined;
  /** It stands for an unknown number of writes: it is the difference between the two sides of a gap, or two snapshots. */
  readonly isInGap: boolean;
  /** Set if the content stayed the same. */
  readonly routine: "status" | "unchanged" | undefined;
  /** Undefined if the key was absent. */
  readonly before: Version | undefined;
  readonly after: Version | undefined;
}

export interface WriteContext {
  readonly reading: Reading;
  readonly timeOf: (revision: number) => number | undefined;
}

/** @param states - oldest first. */
export function* writesOf(states: Iterable<KeyState>, { reading, timeOf }: WriteContext): Generator<Write> {
  let before: Version | undefined;
  let isFirst = true;
  for (const { position, isWrite, kv } of states) {
    const isInitial = isFirst && !isWrite;
    isFirst = false;
    if (isSameVersion(before?.kv, kv)) continue;
    const after = kv && new Version(kv, reading);
    if (!isInitial) {
      const revision = isWrite ? position : kv && Number(kv.modRevision);
      yield describeWrite(before, after, {
        revision,
        timeMs: isWrite ? timeOf(position) : undefined,
        isInGap: !isWrite,
      });
    }
    before = after;
  }
}

function describeWrite(
  before: Version | undefined,
  after: Version | undefined,
  when: Pick<Write, "revision" | "timeMs" | "isInGap">,
): Write {
  const isSameKey = before?.kv.createRevision === after?.kv.createRevision;
  const isSingleWrite = after?.kv.version === (before?.kv.version ?? 0n) + 1n && (before === undefined || isSameKey);
  const isRoutine = before !== undefined && after !== undefined && isSameKey && before.hasContentOf(after);
  return {
    ...when,
    before,
    after,
    routine: isRoutine ? (before.hasStatusOf(after) ? "unchanged" : "status") : undefined,
    // Most writes are hidden, so this is computed on demand.
    get manager() {
      const isComparable = isSingleWrite && (before === undefined || before.object !== undefined);
      return isComparable ? managerOf(before?.object, after?.object, when.timeMs) : undefined;
    },
  };
}
