/** `member/restored-from.json`: where a restored or recovered cluster's data came from, which its next timeline records. */
import type { Disk } from "../../platform/disk.ts";
import { records } from "../../storage/member/file-kinds.ts";
import { MemberFiles } from "../../storage/member/member-files.ts";
import { formatVersion } from "./repository.ts";
import { isParent, type TimelineParent } from "./timeline.ts";

export interface Origin {
  /** The point that `quorate restore` chose in a timeline. */
  readonly parent?: TimelineParent | undefined;
  /** The ID in hex of the cluster that wrote that timeline. Files of earlier releases lack it. */
  readonly parentClusterId?: string | undefined;
  /** The source cluster's ID in hex, if the data came from a disk or a saved snapshot. */
  readonly clusterId?: string | undefined;
}

export function writeOrigin(disk: Disk, memberDir: string, origin: Origin): void {
  new MemberFiles(disk, memberDir).write(records.origin, { format: formatVersion, ...origin });
}

/** Empty if the cluster was not restored, or the file is invalid. */
export async function readOrigin(disk: Disk, memberDir: string): Promise<Origin> {
  return (await new MemberFiles(disk, memberDir).readAsync(records.origin, parseOrigin)) ?? {};
}

export function isKnown({ parent, clusterId }: Origin): boolean {
  return parent !== undefined || clusterId !== undefined;
}

export function parseOrigin(json: unknown): Origin {
  const origin = json as Origin | null;
  return {
    parent: isParent(origin?.parent) ? origin.parent : undefined,
    parentClusterId: typeof origin?.parentClusterId === "string" ? origin.parentClusterId : undefined,
    clusterId: typeof origin?.clusterId === "string" ? origin.clusterId : undefined,
  };
}
