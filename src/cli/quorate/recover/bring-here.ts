/** Brings here what a recovery cannot read where it is: disks and backups of other machines, and encrypted backups. */
import { join } from "node:path";
import { messageOf } from "../../../base/errors.ts";
import { decryptFile } from "../../../backup/encrypt.ts";
import type { Disk } from "../../../platform/disk.ts";
import { copyRemote, type RemoteDisk } from "./copy-remote.ts";
import { type Brought, newestBackup } from "./open-sources.ts";
import { isPastedLine } from "./pasted-line.ts";
import type { Reach } from "./reach.ts";
import { formatRemotePlace, remotePlaceOf } from "./remote-place.ts";
import type { Workspace } from "./workspace.ts";

export interface Bringing {
  readonly disk: Disk;
  readonly workspace: Workspace;
  readonly reach: Reach;
  /** Of age; empty: encrypted backups stay closed. */
  readonly identities: readonly string[];
  readonly tell: (step: string) => void;
}

/**
 * @param walDirs - `--wal-dir` for each of `from`; empty: none.
 * @returns those that had to be brought, by the name they were given. @throws {Error} by rejection, for the first that cannot be.
 */
export async function bringHere(
  bringing: Bringing,
  from: readonly string[],
  walDirs: readonly string[],
): Promise<ReadonlyMap<string, Brought>> {
  const brought = new Map<string, Brought>();
  for (const [at, name] of from.entries()) {
    if (isPastedLine(name) || brought.has(name)) continue;
    const place = remotePlaceOf(bringing.disk, name);
    const copy = place && (await bringDisk(bringing, { place, walDir: walDirs[at] ?? "", reach: bringing.reach }));
    const found = (await openSealed(bringing, copy ?? { path: name })) ?? copy;
    if (found !== undefined) brought.set(name, found);
  }
  return brought;
}

async function bringDisk({ workspace, tell }: Bringing, disk: RemoteDisk): Promise<Brought> {
  const into = workspace.directory();
  const { path, walDir, origin } = await copyRemote(disk, { into, freeBytes: await workspace.freeBytes(), tell });
  const { place, reach } = disk;
  return {
    path,
    walDir,
    prefix: { here: into, there: formatRemotePlace({ ...place, path: "" }) },
    home: { host: place.host, reach, dataDir: origin.path, walDir: origin.walDir },
  };
}

/** An encrypted backup in the clear; of a directory its newest. Undefined for everything else. */
async function openSealed(
  { disk, workspace, identities, tell }: Bringing,
  { path, prefix }: Pick<Brought, "path"> & Partial<Brought>,
): Promise<Brought | undefined> {
  if (identities.length === 0 || !disk.exists(path)) return undefined;
  const backup = disk.stat(path).isDirectory
    ? newestBackup(disk, path, { isSealedToo: true })
    : { path, clusterId: undefined };
  if (backup?.path.endsWith(".age") !== true) return undefined;
  const shown = prefix === undefined ? backup.path : backup.path.replace(prefix.here, prefix.there);
  tell(`opening ${shown}`);
  const plain = join(workspace.directory(), "backup.db");
  try {
    await decryptFile(disk, identities, backup.path, plain);
  } catch (cause) {
    throw new Error(`${shown} cannot be opened: ${messageOf(cause)}`, { cause });
  }
  return {
    path: plain,
    prefix: { here: plain, there: shown },
    clusterId: backup.clusterId,
    writtenMs: disk.stat(backup.path).modifiedMs,
  };
}
