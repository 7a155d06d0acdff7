/**
 * The recovery plan. It is stored in each data directory from the end of staging until all renames are done, so that the
 * next run can finish an interrupted recovery:
 *
 *     <data-dir>/member.restoring              the new member, complete
 *     <data-dir>/member ──► member.before-…    1. keep the old files
 *     <data-dir>/member.restoring ──► member   2. install the new member
 *
 * A dedicated WAL is installed first: see dedicated-wal.ts.
 */
import { join } from "node:path";
import type { Disk } from "../../platform/disk.ts";
import type { RemoteLocation } from "./source.ts";

export interface NewMember {
  readonly name: string;
  readonly peerUrls: readonly string[];
  /** The client URLs of the old member; empty if unknown. */
  readonly clientUrls: readonly string[];
  readonly dataDir: string;
  /** The `--wal-dir` of an in-place member; undefined if its WAL is in the data directory. */
  readonly walDir?: string;
  /** The remote destination of the new directory, if known. */
  readonly home?: RemoteLocation;
  /** `dataDir` is the old member's own directory, so nothing has to be copied to another machine. */
  readonly isInPlace: boolean;
}

export interface Plan {
  readonly version: 1;
  /** False during an in-place conversion, while the database may be in either state. */
  readonly isReady: boolean;
  /** Hex. */
  readonly oldClusterId: string;
  readonly newClusterId: string;
  readonly token: string;
  readonly members: readonly NewMember[];
  /** The revision at which the new cluster starts. */
  readonly revision: number;
}

/** A subdirectory of an old data directory, for the new members that belong on other machines. */
export const outputDirName = "recovered";

const planName = "recovery.json";
const planBytesMax = 1 << 20;

/** The members in the format of `--initial-cluster`. */
export function initialClusterOf({ members }: Pick<Plan, "members">): string {
  return members.flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`)).join(",");
}

/** The old `member` directory is renamed to this. */
export function previousMemberName({ newClusterId }: Pick<Plan, "newClusterId">): string {
  return `member.before-${newClusterId}`;
}

/** The old segments of a dedicated WAL move to this subdirectory. */
export function previousWalName({ newClusterId }: Pick<Plan, "newClusterId">): string {
  return `before-${newClusterId}`;
}

/** Durable when the promise resolves. */
export async function writePlan(disk: Disk, plan: Plan): Promise<void> {
  const bytes = Buffer.from(`${JSON.stringify(plan, undefined, 2)}\n`, "utf8");
  for (const { dataDir } of plan.members) {
    const path = join(dataDir, planName);
    const file = disk.open(`${path}.part`, "create");
    try {
      file.truncate(0);
      await file.write(bytes, 0);
      await file.sync();
    } finally {
      file.close();
    }
    disk.rename(`${path}.part`, path);
    await disk.syncDirectory(dataDir);
  }
}

/** The plan of a recovery that was interrupted in one of these directories. */
export function unfinishedPlan(disk: Disk, dataDirs: readonly string[]): Plan | undefined {
  for (const dataDir of dataDirs) {
    const path = join(dataDir, planName);
    if (!disk.exists(path)) continue;
    const file = disk.open(path, "read");
    try {
      const bytes = new Uint8Array(Math.min(file.size(), planBytesMax));
      file.readSync(bytes, 0);
      const plan: unknown = JSON.parse(Buffer.from(bytes).toString("utf8"));
      if (isPlan(plan)) return plan;
      throw new Error(`${path} is not a recovery plan; move it away`);
    } finally {
      file.close();
    }
  }
  return undefined;
}

export async function removePlan(disk: Disk, { members }: Plan): Promise<void> {
  for (const { dataDir } of members) {
    const path = join(dataDir, planName);
    if (!disk.exists(path)) continue;
    disk.remove(path);
    await disk.syncDirectory(dataDir);
  }
}

function isPlan(value: unknown): value is Plan {
  if (typeof value !== "object" || value === null) return false;
  const { version, isReady, members } = value as Partial<Plan>;
  return version === 1 && typeof isReady === "boolean" && Array.isArray(members) && members.length > 0;
}
