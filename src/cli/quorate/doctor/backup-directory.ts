/** Judges the repository in the `--dir` of `doctor` and `preflight`. */
import { StoreError } from "../../../backup/store/object-store.ts";
import { type BackedUpCluster, readBackupStatus } from "../../../offline/restore/backup-status.ts";
import type { Disk } from "../../../platform/disk.ts";
import { NodeClock } from "../../../platform/node/clock.ts";
import { sleep } from "../../../platform/sleep.ts";
import { isLagging } from "../../../tools/diagnosis/backup-concerns.ts";
import type { BackupDirectory } from "../../../tools/diagnosis/checks/backups.ts";
import type { FlagSet, FlagSpec } from "../../shared/flags.ts";
import { directoryFlag } from "../backup/list-command.ts";
import { locationOf, s3ConnectionFlags, withRepository } from "../backup/repository-flags.ts";

export const backupDirectoryFlags: readonly FlagSpec[] = [directoryFlag, ...s3ConnectionFlags];

/** The last upload of a cluster that was idle is old, too. Its next one follows within this time, also after a takeover. */
const nextUpload = { attempts: 5, pauseMs: 2_000 };

/** Needs {@link backupDirectoryFlags}. A directory that does not exist holds no backup. */
export async function readBackups(disk: Disk, flags: FlagSet, cluster: BackedUpCluster): Promise<BackupDirectory> {
  const path = flags.text("dir");
  const location = locationOf(path, flags);
  if (location.kind === "directory" && !disk.exists(location.path)) return { path };
  const clock = new NodeClock();
  return withRepository(path, flags, { disk }, async ({ store }) => {
    const read = (readsBack: boolean) => readBackupStatus(store, { ...cluster, nowMs: clock.now(), readsBack });
    try {
      for (let attempt = 0; attempt < nextUpload.attempts && isLagging(await read(false)); attempt++)
        await sleep(clock, nextUpload.pauseMs);
      const { snapshots: _, retained, untilCompared, ...summary } = await read(true);
      return { path, summary: { ...summary, source: path }, retained, untilCompared };
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return { path, readError: error.message };
    }
  });
}
