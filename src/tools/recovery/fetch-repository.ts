/** A backup repository as a source of a recovery: its latest state, which the WALs of surviving disks may extend. */
import { join } from "node:path";
import type { Repository } from "../../backup/repository/repository.ts";
import { parseId } from "../../membership/member.ts";
import type { Disk } from "../../platform/disk.ts";
import type { Platform } from "../../platform/platform.ts";
import { materialize } from "../../offline/restore/materialize.ts";
import { planRestore } from "../../offline/restore/restore-plan.ts";
import { requireSelected } from "../../offline/restore/select-base.ts";
import type { FetchedSource } from "./open-sources.ts";

/** A directory with only snapshots is read in place instead. */
export function isRepository(disk: Disk, name: string): boolean {
  if (disk.exists(name))
    return disk.stat(name).isDirectory && disk.exists(join(name, "timelines")) && !disk.exists(join(name, "member"));
  return /^(s3|file):\//i.test(name);
}

/** Closes the repository. @param directory - receives the database. */
export async function fetchRepository(
  platform: Platform,
  repository: Repository,
  { directory, onProgress }: { readonly directory: string; readonly onProgress: (step: string) => void },
): Promise<FetchedSource> {
  const { store } = repository;
  try {
    const plan = await planRestore(repository, { kind: "latest" });
    requireSelected(repository, plan.base);
    for (const warning of plan.warnings) onProgress(`warning: ${warning}`);
    onProgress(`reading ${store.url} up to revision ${plan.end.revision}`);
    const path = join(directory, "backup.db");
    const { timeMs } = await materialize(platform, repository, plan, { path, onWarning: onProgress });
    return {
      path,
      prefix: { local: path, original: store.url },
      clusterId: parseId(plan.clusterId),
      writtenMs: timeMs,
    };
  } finally {
    store.close();
  }
}
