/** Removes the plain copies that a killed backup or verification left in a directory whose backups are encrypted. */
import { join } from "node:path";
import { type Disk, DiskError } from "../platform/disk.ts";
import type { Platform } from "../platform/platform.ts";
import { tryRemoveAsync } from "../platform/try-remove.ts";
import { basesFolder, timelinePattern, timelinesFolder } from "./repository/keys.ts";

/** The start of a bbolt file, or of a segment. */
const plainStart = /^(.{16}\xed\xda\x0c\xed|\x1f\x8b)/s; // oxlint-disable-line no-control-regex

/** Their age does not matter: a writer that still uses one is about to store plain data, and fails instead. */
export async function removePlainLeftovers({ disk, log }: Pick<Platform, "disk" | "log">, root: string): Promise<void> {
  const namesIn = async (directory: string): Promise<string[]> =>
    (await disk.listAsync(directory).catch(unlessUnreadable)) ?? [];
  const timelines = (await namesIn(join(root, timelinesFolder))).filter((id) => timelinePattern.test(id));
  for (const directory of [root, ...timelines.map((id) => join(root, basesFolder(id)))]) {
    for (const name of await namesIn(directory)) {
      const path = join(directory, name);
      if ((await isPlainCopy(disk, path, name).catch(unlessUnreadable)) !== true) continue;
      if (await tryRemoveAsync(disk, path, log, { recursive: true }))
        log.withCaller("backup/plain-leftovers.ts").warn("removed an unencrypted temporary copy", { path });
    }
  }
}

async function isPlainCopy(disk: Disk, path: string, name: string): Promise<boolean> {
  if (/^\.(verifying-.*|saving-.*\.scratch)$/.test(name)) return true;
  if (!/^\.saving-.*\.part$/.test(name)) return false;
  // Other members write encrypted objects and records under such names.
  const file = await disk.openAsync(path, "read");
  try {
    const start = Buffer.alloc(20);
    await file.read(start, 0);
    return plainStart.test(start.toString("latin1"));
  } finally {
    await file.closeAsync();
  }
}

function unlessUnreadable(error: unknown): undefined {
  if (!(error instanceof DiskError)) throw error;
  return undefined;
}
