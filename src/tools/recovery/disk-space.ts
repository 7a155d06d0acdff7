/** Selects how the new databases are created, according to the free disk space. */
import { dirname } from "node:path";
import { humanSize } from "../../base/human-size.ts";
import type { Disk } from "../../platform/disk.ts";
import type { NewMember, Plan } from "./plan.ts";
import type { State } from "./select-source.ts";
import { memberPaths } from "./read-source.ts";

/** The values appear in the JSON report. */
export const CopyStrategy = {
  /** Each member gets its own copy. */
  Copies: "copies",
  /** Databases for other machines are hard links to one file. */
  Shared: "shared",
  /** No copy fits: the old database is converted in place. */
  InPlace: "taken over",
} as const;
export type CopyStrategy = (typeof CopyStrategy)[keyof typeof CopyStrategy];

/** Headroom for the database's growth during the WAL replay, and for the new member's WAL. */
export const spareBytes = 2 << 20;
/** An interrupted attempt may have used part of the headroom. */
const spareBytesMin = spareBytes / 2;

/** Rejects if there is not enough free space. */
export async function selectCopyStrategy(disk: Disk, { members }: Plan, state: State): Promise<CopyStrategy> {
  const size = (state.database?.sizeBytes ?? 0) + spareBytes;
  const byDevice = new Map<number, NewMember[]>();
  for (const member of members) {
    const { device } = disk.stat(existingAncestor(disk, member.dataDir));
    byDevice.set(device, [...(byDevice.get(device) ?? []), member]);
  }
  let isShared = false;
  for (const onDevice of byDevice.values()) {
    // If the free space is unknown, try the copy.
    const free = (await disk.volume(existingAncestor(disk, onDevice[0].dataDir)))?.freeBytes ?? Infinity;
    const inPlace = onDevice.filter(({ isInPlace }) => isInPlace).length;
    if (free >= onDevice.length * size) continue;
    isShared = true;
    if (free >= (inPlace + Math.min(1, onDevice.length - inPlace)) * size) continue;
    if (free >= spareBytesMin && isOwnDatabase(members, state)) return CopyStrategy.InPlace;
    throw new Error(
      `not enough disk space: ${onDevice.length} database(s) of ${humanSize(size)} do not fit into ` +
        `${humanSize(free)} at ${onDevice[0].dataDir}. Specify a directory on another disk with --to. Or recover ` +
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

function existingAncestor(disk: Disk, path: string): string {
  return disk.exists(path) || dirname(path) === path ? path : existingAncestor(disk, dirname(path));
}
