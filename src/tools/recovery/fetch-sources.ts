/** Makes local, readable copies of remote sources, backup repositories and encrypted or compressed backups. */
import { join } from "node:path";
import { messageOf } from "../../base/errors.ts";
import { decryptFile } from "../../backup/encrypt.ts";
import { formatOfPath, type GivenFile } from "../../offline/unpack/file-format.ts";
import type { Disk } from "../../platform/disk.ts";
import { copyRemote, type RemoteDisk } from "./copy-remote.ts";
import type { FetchedSource } from "./open-sources.ts";
import { selectBackup } from "./select-backup.ts";
import { isDiskDescriptor } from "./disk-descriptor.ts";
import { isRepository } from "./fetch-repository.ts";
import type { SshOptions } from "./ssh-options.ts";
import { formatRemotePath, parseRemotePath } from "./remote-path.ts";
import type { Workspace } from "./workspace.ts";

export interface FetchContext {
  readonly disk: Disk;
  readonly workspace: Workspace;
  readonly sshOptions: SshOptions;
  /** age identities. Without any, an encrypted backup is an error. */
  readonly identities: readonly string[];
  /** Returns the latest state of a backup repository as a database in `directory`. */
  readonly fetchRepository: (url: string, directory: string) => Promise<FetchedSource>;
  readonly onProgress: (step: string) => void;
  /** `--base`. */
  readonly base?: string | undefined;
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
    const found = (await decodeBackup(context, copy ?? { path: name })) ?? copy;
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

type DecodeContext = Pick<FetchContext, "disk" | "workspace" | "identities" | "onProgress" | "base">;

/** Decrypts and unpacks a backup, or the newest backup of a directory. Undefined if neither is needed, and `--base` names none. @throws {Refusal} */
export async function decodeBackup(
  context: DecodeContext,
  { path, prefix }: Pick<FetchedSource, "path"> & Partial<FetchedSource>,
): Promise<FetchedSource | undefined> {
  const { disk } = context;
  if (!disk.exists(path) || disk.exists(join(path, "member"))) return undefined;
  const backup = selectBackup(disk, path, context.base);
  if (backup === undefined) return undefined;
  for (const warning of backup.warnings) context.onProgress(`warning: ${warning}`);
  const format = formatOfPath(disk, backup.path);
  if (format === undefined && !backup.isNamed) return undefined;
  const name = prefix === undefined ? backup.path : backup.path.replace(prefix.local, prefix.original);
  if (format === undefined)
    return { path: backup.path, prefix: { local: backup.path, original: name }, clusterId: backup.clusterId };
  const isDecrypted = format === "age";
  const decrypted = isDecrypted ? await decrypt(context, backup.path, name) : backup.path;
  const isPlain = formatOfPath(disk, decrypted) === undefined;
  const plain = isPlain ? decrypted : await unpack(context, decrypted, { name, isDecrypted });
  if (isDecrypted && !isPlain) disk.remove(decrypted);
  return {
    path: plain,
    prefix: { local: plain, original: name },
    clusterId: backup.clusterId,
    writtenMs: disk.stat(backup.path).modifiedMs,
  };
}

async function decrypt(
  { disk, workspace, identities, onProgress }: DecodeContext,
  path: string,
  name: string,
): Promise<string> {
  if (identities.length === 0) throw new Error(`${name} is encrypted: give --identity-file`);
  onProgress(`decrypting ${name}`);
  const target = join(await workspace.directory(), "backup.db");
  try {
    await decryptFile(disk, identities, path, target);
  } catch (cause) {
    throw new Error(`${name} cannot be decrypted: ${messageOf(cause)}`, { cause });
  }
  return target;
}

async function unpack({ disk, workspace, onProgress }: DecodeContext, path: string, given: GivenFile): Promise<string> {
  const { unpackSnapshot } = await import("../../offline/unpack/unpack.ts");
  const directory = await workspace.directory();
  onProgress(`unpacking ${given.name}`);
  const space = { directory, freeBytes: await workspace.freeBytes(), spaceAdvice: "choose a larger disk with --to" };
  const source = disk.open(path, "read");
  try {
    const file = disk.open(join(directory, "backup.db"), "createNew", 0o600);
    await unpackSnapshot(source, given, { file, ...space }).finally(() => file.close());
    return file.path;
  } finally {
    source.close();
  }
}
