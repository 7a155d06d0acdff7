/** Whether the new databases fit on their disks, and what is done when they do not. */
import { dirname } from "node:path";
import { humanSize } from "../base/human-size.ts";
import type { Disk } from "../platform/disk.ts";
import type { NewMember, Plan } from "./plan.ts";
import type { State } from "./select-source.ts";
import { memberPaths } from "./read-source.ts";

/** How the new databases come to be. */
export const CopyStrategy = {
  /** Each is a copy. */
  Copies: "copies",
  /** Those that go to other machines are one file with several names. */
  Shared: "shared",
  /** There is no room for any: the old database itself becomes the new one. */
  TakenOver: "taken over",
} as const;
export type CopyStrategy = (typeof CopyStrategy)[keyof typeof CopyStrategy];

/** For what the log adds to a database, and for the log of a new member. */
export const spareBytes = 2 << 20;
/** An attempt that was cut off may have used some of it. */
const leastBytes = spareBytes / 2;

/** @throws {Error} by rejection, when there is no room in any way. */
export async function selectCopyStrategy(disk: Disk, { members }: Plan, state: State): Promise<CopyStrategy> {
  const size = (state.database?.sizeBytes ?? 0) + spareBytes;
  const byDevice = new Map<number, NewMember[]>();
  for (const member of members) {
    const { device } = disk.stat(existing(disk, member.dataDir));
    byDevice.set(device, [...(byDevice.get(device) ?? []), member]);
  }
  let isShared = false;
  for (const together of byDevice.values()) {
    // A file system that does not say has to show it.
    const free = (await disk.volume(existing(disk, together[0].dataDir)))?.freeBytes ?? Infinity;
    const inPlace = together.filter(({ isInPlace }) => isInPlace).length;
    if (free >= together.length * size) continue;
    isShared = true;
    if (free >= (inPlace + Math.min(1, together.length - inPlace)) * size) continue;
    if (free >= leastBytes && isOwnDatabase(members, state)) return CopyStrategy.TakenOver;
    throw new Error(
      `no room: ${together.length} database(s) of ${humanSize(size)} do not fit into ${humanSize(free)} at ` +
        `${together[0].dataDir}. Name a directory on another disk with --to. Or make a cluster of one member whose disk is here, ` +
        "with --initial-cluster and its name, which needs 2 MB, and add the others to it",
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
