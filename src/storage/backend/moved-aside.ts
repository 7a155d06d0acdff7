/**
 * Replaces the database on a volume that cannot rename over an open file, such as NTFS or a Windows share:
 *
 *     db ──► db.replaced-<n>      new file ──► db      fsync the directory      delete db.replaced-<n>
 *
 * After a crash between the two renames, the file that was moved aside is the only database. Renaming it back has the same
 * result as a crash before an atomic rename.
 */
import { join } from "node:path";
import { unlessCorrupt } from "../../base/corruption.ts";
import { type Disk, isDenied } from "../../platform/disk.ts";
import { isBlank } from "../bbolt/blank-file.ts";
import { BoltDb } from "../bbolt/db.ts";
import { readConsistentIndex } from "./schema.ts";

/** Stands for the consistent index of a file that is not a valid database. */
const CORRUPT = -1;

export interface MovedAside {
  /** The file that must become the database, because `db` is missing or has no applied entry. */
  readonly database: string | undefined;
  /** The files that are unusable, or have no entry that `db` lacks. */
  readonly obsolete: readonly string[];
}

/**
 * @param number - the first candidate for `<n>`. A name that the caller may still delete must not be used again.
 * @returns the new path of the old database, if it had to be moved aside. Delete it after the rename is durable.
 * @throws {DiskError} `from` was not renamed. The old database is at `path`, unless renaming it back has failed too.
 */
export async function renameOverDatabase(
  disk: Disk,
  from: string,
  path: string,
  number: number,
): Promise<string | undefined> {
  try {
    await disk.renameAsync(from, path);
    return undefined;
  } catch (error) {
    if (!isDenied(error) || (await disk.statAsync(path)) === undefined) throw error;
  }
  const aside = await unusedPath(disk, path, number);
  await disk.renameAsync(path, aside);
  try {
    await disk.renameAsync(from, path);
  } catch (error) {
    await disk.renameAsync(aside, path);
    throw error;
  }
  return aside;
}

/** Classifies the files that interrupted replacements have left. Reads synchronously, and changes nothing. */
export function findMovedAside(disk: Disk, snapDir: string): MovedAside {
  const names = disk.exists(snapDir) && disk.stat(snapDir).isDirectory ? disk.list(snapDir) : [];
  const files = names
    .filter((name) => /^db\.replaced-[0-9a-f]+$/.test(name))
    .map((name) => ({ path: join(snapDir, name), index: consistentIndexOf(disk, join(snapDir, name)) }))
    .sort((a, b) => b.index - a.index);
  if (files.length === 0) return { database: undefined, obsolete: [] };
  const index = names.includes("db") ? consistentIndexOf(disk, join(snapDir, "db")) : undefined;
  // Upstream etcd creates an empty database when it starts between the two renames.
  const isNeeded = index === undefined ? files[0].index !== CORRUPT : index === 0 && files[0].index > 0;
  const obsolete = index !== undefined && index > 0 ? files.filter((file) => file.index <= index) : [];
  return { database: isNeeded ? files[0].path : undefined, obsolete: obsolete.map(({ path }) => path) };
}

function consistentIndexOf(disk: Disk, path: string): number {
  const file = disk.open(path, "read");
  try {
    if (isBlank(file)) return 0;
  } finally {
    file.close();
  }
  const read = (): number => {
    const db = BoltDb.open(disk, path, { readOnly: true });
    try {
      return readConsistentIndex({ get: (bucket, key) => db.peek().bucket(bucket.bytes)?.get(key) });
    } finally {
      db.close();
    }
  };
  return unlessCorrupt(read) ?? CORRUPT;
}

async function unusedPath(disk: Disk, path: string, first: number): Promise<string> {
  for (let number = first; ; number++) {
    const aside = `${path}.replaced-${number}`;
    if ((await disk.statAsync(aside)) === undefined) return aside;
  }
}
