/** Selects how the new databases are created, according to the free disk space. */
import { dirname } from "node:path";
import { humanSize } from "../../base/human-size.ts";
import type { Disk } from "../../platform/disk.ts";
import type { NewMember, Plan } from "./plan.ts";
import type { State } from "./select-source.ts";
import { memberPaths } from "./read-source.ts";

/** The values appear in the JSON report. */
export const CopyStrategy = {
  /** Each is a copy. */
  Copies: "copies",
  /** Databases for other machines are hard links to one file. */
  Shared: "shared",
  /** No copy fits: the old database is converted in place. */
  TakenOver: "taken over",
} as const;
export type CopyStrategy = (typeof CopyStrategy)[keyof typeof CopyStrategy];

/** For what the WAL adds to a database, and for the WAL of a new member. */
export const spareBytes = 2 << 20;
/** An attempt that was interrupted may have used some of it. */
const leastBytes = spareBytes / 2;

/** @throws {Error} by rejection, when there is not enough free space. */
export async function selectCopyStrategy(disk: Disk, { members }: Plan, state: State): Promise<CopyStrategy> {
  const size = (state.database?.sizeBytes ?? 0) + spareBytes;
  const byDevice = new Map<number, NewMember[]>();
  for (const member of members) {
    const { device } = disk.stat(existing(disk, member.dataDir));
    byDevice.set(device, [...(byDevice.get(device) ?? []), member]);
  }
  let isShared = false;
  for (const together of byDevice.values()) {
    // If the free space is unknown, try the copy.
    const free = (await disk.volume(existing(disk, together[0].dataDir)))?.freeBytes ?? Infinity;
    const inPlace = together.filter(({ isInPlace }) => isInPlace).length;
    if (free >= together.length * size) continue;
    isShared = true;
    if (free >= (inPlace + Math.min(1, together.length - inPlace)) * size) continue;
    if (free >= leastBytes && isOwnDatabase(members, state)) return CopyStrategy.TakenOver;
    throw new Error(
      `not enough disk space: ${together.length} database(s) of ${humanSize(size)} do not fit into ` +
        `${humanSize(free)} at ${together[0].dataDir}. Specify a directory on another disk with --to. Or recover ` +
        "a one-member cluster from a local disk (pass its name in --initial-cluster), which needs 2 MB, and add " +
        "the other members later",
    );
  }
  return isShared ? CopyStrategy.Shared : CopyStrategy.Copies;
}

function isOwnDatabase(members: readonly NewMember[], { database }: State): boolean {
  const [{ dataDir, isInPlace }] = members;
  return members.length === 1 && isInPlace && database?.path === memberPaths(dataDir).database;
}

function existing(disk: Disk, path: string): string {
  return disk.exists(path) || dirname(path) === path ? path : existing(disk, dirname(path));
}
