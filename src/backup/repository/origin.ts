/** `member/restored-from.json`: the point that `quorate restore` chose, which becomes the parent of the next timeline. */
import { join } from "node:path";
import type { Disk } from "../../platform/disk.ts";
import { formatVersion } from "./repository.ts";
import { isParent, type TimelineParent } from "./timeline.ts";

const fileName = "restored-from.json";
const bytesMax = 4096;

export async function writeOrigin(disk: Disk, memberDir: string, parent: TimelineParent): Promise<void> {
  const file = await disk.openAsync(join(memberDir, fileName), "createNew", 0o600);
  try {
    await file.write(Buffer.from(`${JSON.stringify({ format: formatVersion, parent })}\n`), 0);
    await file.sync();
  } finally {
    await file.closeAsync();
  }
}

/** Undefined if the member was not restored from a timeline, or the file is invalid. */
export async function readOrigin(disk: Disk, memberDir: string): Promise<TimelineParent | undefined> {
  const path = join(memberDir, fileName);
  if ((await disk.statAsync(path)) === undefined) return undefined;
  const file = await disk.openAsync(path, "read");
  try {
    const bytes = Buffer.alloc(bytesMax);
    const origin = JSON.parse(bytes.toString("utf8", 0, await file.read(bytes, 0))) as {
      parent?: TimelineParent;
    } | null;
    return isParent(origin?.parent) ? origin.parent : undefined;
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  } finally {
    await file.closeAsync();
  }
}
