/**
 * Where compile caches are kept. A cache is executable code, so it is used only if nobody can replace it who could not
 * already run code as this user. These functions throw the file system's errors.
 */
import {
  closeSync,
  constants,
  existsSync,
  fchmodSync,
  fstatSync,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { dirname, isAbsolute, join } from "node:path";

/** Several times the largest cache. */
const cacheBytesMax = 32 << 20;
/** Per folder: five bundles, for a few versions of Node.js. */
const cacheFilesMax = 20;
const cacheFilePattern = /\.v8cache(?:\.\w+)?$/;

const Mode = { groupWrite: 0o020, otherWrite: 0o002, sticky: 0o1000 } as const;
const sharedWrite = Mode.groupWrite | Mode.otherWrite;

/** Undefined on Windows, whose access control lists Node.js cannot read. */
const user = process.geteuid?.();

export interface CacheFolder {
  readonly path: string;
  /** The users whose files are trusted. */
  readonly owners: readonly (number | undefined)[];
}

/** The bundle's own folder: whoever can write it can replace the bundle as well, except in a sticky folder like /tmp. */
export function installationFolder(bundle: string): CacheFolder | undefined {
  const path = dirname(bundle);
  if ((statSync(path).mode & Mode.sticky) !== 0) return undefined;
  return { path, owners: [0, user, statSync(bundle).uid] };
}

/** `quorate` in the user's cache folder. That one is never created: a member's home is often its data directory. */
export function userFolder(): CacheFolder | undefined {
  const { XDG_CACHE_HOME: given = "", HOME: home = "" } = process.env;
  const configured = isAbsolute(given) ? given : join(home, ".cache");
  if (user === undefined || !isAbsolute(configured)) return undefined;
  const parent = realpathSync.native(configured);
  if (!isPrivate(parent)) return undefined;
  for (let ancestor = dirname(parent); ; ancestor = dirname(ancestor)) {
    const { uid, mode } = lstatSync(ancestor);
    if ((uid !== 0 && uid !== user) || ((mode & sharedWrite) !== 0 && (mode & Mode.sticky) === 0)) return undefined;
    if (ancestor === dirname(ancestor)) break;
  }
  const path = join(parent, "quorate");
  return !existsSync(path) || isPrivate(path) ? { path, owners: [user] } : undefined;
}

function isPrivate(folder: string): boolean {
  const stats = lstatSync(folder);
  return stats.isDirectory() && stats.uid === user && (stats.mode & sharedWrite) === 0;
}

/** @returns undefined if the file is missing or not trusted. */
export function readCacheFile({ path, owners }: CacheFolder, name: string): Buffer | undefined {
  const file = join(path, name);
  if (!existsSync(file)) return undefined;
  // Opening a named pipe would block.
  const descriptor = openSync(file, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
  try {
    const stats = fstatSync(descriptor);
    const isTrusted = user === undefined || (owners.includes(stats.uid) && (stats.mode & sharedWrite) === 0);
    return isTrusted && stats.isFile() && stats.size <= cacheBytesMax ? readFileSync(descriptor) : undefined;
  } finally {
    closeSync(descriptor);
  }
}

/** Replaces the file atomically, without an fsync: readers verify a digest. @param content - not called for a read-only folder. */
export function writeCacheFile({ path }: CacheFolder, name: string, content: () => Uint8Array): void {
  if (!existsSync(path)) mkdirSync(path, 0o700);
  // Containers that share a folder may have equal process IDs.
  const temporary = join(path, `${name}.${Math.random().toString(36).slice(2)}`);
  const descriptor = openSync(temporary, "wx", 0o644);
  try {
    try {
      // Whatever the umask, the service's user must be able to read what root wrote.
      fchmodSync(descriptor, 0o644);
      writeFileSync(descriptor, content());
    } finally {
      closeSync(descriptor);
    }
    renameSync(temporary, join(path, name));
  } finally {
    rmSync(temporary, { force: true });
  }
  removeOldest(path);
}

/** Also removes the temporary files of killed writers, eventually. */
function removeOldest(folder: string): void {
  const files = readdirSync(folder)
    .filter((name) => cacheFilePattern.test(name))
    .map((name) => join(folder, name))
    .map((path) => ({ path, writtenMs: lstatSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0 }))
    .sort((a, b) => b.writtenMs - a.writtenMs);
  for (const { path } of files.slice(cacheFilesMax)) rmSync(path, { force: true });
}
