/** Makes local, readable copies of remote sources, backup repositories and encrypted backups. */
import { join } from "node:path";
import { messageOf } from "../../base/errors.ts";
import { decryptFile } from "../../backup/encrypt.ts";
import type { Disk } from "../../platform/disk.ts";
import { copyRemote, type RemoteDisk } from "./copy-remote.ts";
import { type FetchedSource, newestBackup } from "./open-sources.ts";
import { isDiskDescriptor } from "./disk-descriptor.ts";
import { isRepository } from "./fetch-repository.ts";
import type { SshOptions } from "./ssh-options.ts";
import { formatRemotePath, parseRemotePath } from "./remote-path.ts";
import type { Workspace } from "./workspace.ts";

export interface FetchContext {
  readonly disk: Disk;
  readonly workspace: Workspace;
  readonly sshOptions: SshOptions;
  /** age identities. Without any, encrypted backups are not decrypted. */
  readonly identities: readonly string[];
  /** Returns the latest state of a backup repository as a database in `directory`. */
  readonly fetchRepository: (url: string, directory: string) => Promise<FetchedSource>;
  readonly onProgress: (step: string) => void;
}

/**
 * @param walDirs - `--wal-dir` for each of `from`; empty: none.
 * @returns the sources that had to be fetched, by their `--from` value.
 * @throws {Error} at the first failure.
 */
export async function fetchSources(
  context: FetchContext,
  from: readonly string[],
  walDirs: readonly string[],
): Promise<ReadonlyMap<string, FetchedSource>> {
  const fetched = new Map<string, FetchedSource>();
  for (const [at, name] of from.entries()) {
    if (isDiskDescriptor(name) || fetched.has(name)) continue;
    if (isRepository(context.disk, name)) {
      fetched.set(name, await context.fetchRepository(name, await context.workspace.directory()));
      continue;
    }
    const remotePath = parseRemotePath(context.disk, name);
    const copy =
      remotePath &&
      (await fetchDisk(context, { remotePath, walDir: walDirs[at] ?? "", sshOptions: context.sshOptions }));
    const found = (await decryptBackup(context, copy ?? { path: name })) ?? copy;
    if (found !== undefined) fetched.set(name, found);
  }
  return fetched;
}

async function fetchDisk({ workspace, onProgress }: FetchContext, disk: RemoteDisk): Promise<FetchedSource> {
  const into = await workspace.directory();
  const { path, walDir, origin } = await copyRemote(disk, { into, freeBytes: await workspace.freeBytes(), onProgress });
  const { remotePath, sshOptions } = disk;
  return {
    path,
    walDir,
    prefix: { local: into, original: formatRemotePath({ ...remotePath, path: "" }) },
    home: { host: remotePath.host, reach: sshOptions, dataDir: origin.path, walDir: origin.walDir },
  };
}

/** Decrypts a backup, or the newest backup of a directory. Undefined for any other source. */
async function decryptBackup(
  { disk, workspace, identities, onProgress }: FetchContext,
  { path, prefix }: Pick<FetchedSource, "path"> & Partial<FetchedSource>,
): Promise<FetchedSource | undefined> {
  if (identities.length === 0 || !disk.exists(path)) return undefined;
  const backup = disk.stat(path).isDirectory
    ? newestBackup(disk, path, { includesEncrypted: true })
    : { path, clusterId: undefined };
  if (backup?.path.endsWith(".age") !== true) return undefined;
  const shown = prefix === undefined ? backup.path : backup.path.replace(prefix.local, prefix.original);
  onProgress(`decrypting ${shown}`);
  const plain = join(await workspace.directory(), "backup.db");
  try {
    await decryptFile(disk, identities, backup.path, plain);
  } catch (cause) {
    throw new Error(`${shown} cannot be decrypted: ${messageOf(cause)}`, { cause });
  }
  return {
    path: plain,
    prefix: { local: plain, original: shown },
    clusterId: backup.clusterId,
    writtenMs: disk.stat(backup.path).modifiedMs,
  };
}
