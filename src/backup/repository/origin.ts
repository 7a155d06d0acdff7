/** `member/restored-from.json`: where a restored or recovered member's data came from, which its next timeline records. */
import { join } from "node:path";
import type { Disk } from "../../platform/disk.ts";
import { formatVersion } from "./repository.ts";
import { isParent, type TimelineParent } from "./timeline.ts";

const fileName = "restored-from.json";
const bytesMax = 4096;

export interface Origin {
  /** The point that `quorate restore` chose in a timeline. */
  readonly parent?: TimelineParent | undefined;
  /** The ID in hex of the cluster that wrote that timeline. Files of earlier releases lack it. */
  readonly parentClusterId?: string | undefined;
  /** The source cluster's ID in hex, if the data came from a disk or a saved snapshot. */
  readonly clusterId?: string | undefined;
}

export async function writeOrigin(disk: Disk, memberDir: string, origin: Origin): Promise<void> {
  const file = await disk.openAsync(join(memberDir, fileName), "createNew", 0o600);
  try {
    await file.write(Buffer.from(`${JSON.stringify({ format: formatVersion, ...origin })}\n`), 0);
    await file.sync();
  } finally {
    await file.closeAsync();
  }
}

/** Empty if the member was not restored, or the file is invalid. */
export async function readOrigin(disk: Disk, memberDir: string): Promise<Origin> {
  const path = join(memberDir, fileName);
  if ((await disk.statAsync(path)) === undefined) return {};
  const file = await disk.openAsync(path, "read");
  try {
    const bytes = Buffer.alloc(bytesMax);
    const origin = JSON.parse(bytes.toString("utf8", 0, await file.read(bytes, 0))) as Origin | null;
    return {
      parent: isParent(origin?.parent) ? origin.parent : undefined,
      parentClusterId: typeof origin?.parentClusterId === "string" ? origin.parentClusterId : undefined,
      clusterId: typeof origin?.clusterId === "string" ? origin.clusterId : undefined,
    };
  } catch (error) {
    if (error instanceof SyntaxError) return {};
    throw error;
  } finally {
    await file.closeAsync();
  }
}
