/** Opens `--from`: a repository, a directory of snapshots under any names, or one snapshot file. */
import { randomUUID } from "node:crypto";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { isContradicted } from "../../../backup/judgement/judge.ts";
import { judgeFile } from "../../../backup/judgement/evidence.ts";
import { listTimelineIds } from "../../../backup/repository/timeline.ts";
import type { Backups } from "../../../offline/restore/restore-plan.ts";
import { listSavedSnapshots } from "../../../offline/restore/select-snapshot.ts";
import { findSnapshotFiles } from "../../../offline/restore/snapshot-files.ts";
import type { Disk } from "../../../platform/disk.ts";
import { badArguments } from "../../shared/failure.ts";
import type { FlagSet } from "../../shared/flags.ts";
import { locationOf, withRepository } from "../backup/repository-flags.ts";

export interface BackupsOptions {
  readonly disk: Disk;
  /** The ID of the running cluster, in hex. */
  readonly runningId?: string | undefined;
  readonly onWarning: (message: string) => void;
}

/** A name for a file that is unlinked as soon as it is created. */
export function temporaryPath(): string {
  return join(tmpdir(), `.quorate-${randomUUID()}`);
}

export async function withBackups<Result>(
  flags: FlagSet,
  { disk, runningId, onWarning }: BackupsOptions,
  use: (backups: Backups) => Promise<Result>,
): Promise<Result> {
  const clusterId = clusterIdOf(flags);
  const location = locationOf(flags.text("from"), flags);
  const path = location.kind === "directory" ? location.path : undefined;
  const file = path !== undefined && disk.exists(path) && !disk.stat(path).isDirectory ? path : undefined;
  if (file !== undefined && flags.changed("timeline")) throw badArguments("--timeline needs a repository, not a file");
  const judgement = file === undefined ? undefined : judgeFile(disk, file);
  if (judgement !== undefined && isContradicted(judgement)) onWarning(judgement.reason);
  return withRepository(file === undefined ? flags.text("from") : dirname(file), flags, { disk }, async (opened) => {
    const { store, timeline } = opened;
    const repository = { ...opened, clusterId };
    // In a bucket, each file would have to be downloaded.
    const hasOwnBackups = async (): Promise<boolean> =>
      (await listTimelineIds(store)).length > 0 || (await listSavedSnapshots(store)).length > 0;
    if (timeline !== undefined || (path === undefined && (await hasOwnBackups()))) return use(repository);
    const files = await findSnapshotFiles(repository, {
      disk,
      isLocal: path !== undefined,
      only: file && basename(file),
      path: temporaryPath(),
      clusterIds: [clusterId, runningId].filter((id) => id !== undefined),
    });
    return use({ ...repository, files });
  });
}

function clusterIdOf(flags: FlagSet): string | undefined {
  if (!flags.changed("cluster-id")) return undefined;
  const text = flags.text("cluster-id");
  if (!/^[0-9a-f]{1,16}$/i.test(text)) throw badArguments("--cluster-id must be hexadecimal, as backup list prints it");
  return BigInt(`0x${text}`).toString(16);
}
