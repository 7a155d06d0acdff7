/**
 * Reads a file that a user named, up to a size limit. It may be a pipe or a device, whose size is not known in advance. A pipe can
 * be read only once, so later reads return the same contents.
 */
import { type BigIntStats, closeSync, fstatSync, openSync, readSync, statSync } from "node:fs";
import { open, stat } from "node:fs/promises";
import { fileBytesMax, FileTooLargeError } from "../../base/file-limits.ts";
import { decodeUserText } from "../../base/user-text.ts";

const reasons: Readonly<Record<string, string>> = {
  ENOENT: "no such file or directory",
  EACCES: "permission denied",
  EISDIR: "is a directory",
};

const chunkBytes = 16 * 1024;

/** The contents of pipes, and the reads in progress, by device and inode. */
const pipeContents = new Map<string, Buffer>();
const pipeLoads = new Map<string, Promise<Buffer | undefined>>();

/** @throws {Error} that names the file, when it cannot be read or exceeds `bytesMax`. */
export function readUserBytes(path: string, bytesMax: number): Buffer {
  let bytes: Buffer | undefined;
  try {
    bytes = readOnce(path, bytesMax);
  } catch (cause) {
    throw openError(path, cause);
  }
  if (bytes === undefined) throw new FileTooLargeError(path, bytesMax);
  return bytes;
}

/** As {@link readUserBytes}, in the thread pool. */
export async function loadUserBytes(path: string, bytesMax: number): Promise<Buffer> {
  const bytes = await loadOnce(path, bytesMax).catch((cause: unknown) => Promise.reject(openError(path, cause)));
  if (bytes === undefined) throw new FileTooLargeError(path, bytesMax);
  return bytes;
}

function pipeIdOf(stats: BigIntStats | undefined): string | undefined {
  return stats?.isFIFO() === true ? `${stats.dev} ${stats.ino}` : undefined;
}

function readOnce(path: string, bytesMax: number): Buffer | undefined {
  const id = pipeIdOf(statSync(path, { bigint: true, throwIfNoEntry: false }));
  if (id === undefined) return readUpTo(path, bytesMax);
  return pipeContents.get(id) ?? remember(id, readUpTo(path, bytesMax));
}

async function loadOnce(path: string, bytesMax: number): Promise<Buffer | undefined> {
  const id = pipeIdOf(await stat(path, { bigint: true }).catch(() => undefined));
  if (id === undefined) return loadUpTo(path, bytesMax);
  if (!pipeContents.has(id) && !pipeLoads.has(id)) {
    const load = loadUpTo(path, bytesMax).then((bytes) => remember(id, bytes));
    pipeLoads.set(
      id,
      load.finally(() => pipeLoads.delete(id)),
    );
  }
  return pipeContents.get(id) ?? pipeLoads.get(id);
}

function remember(id: string, bytes: Buffer | undefined): Buffer | undefined {
  if (bytes !== undefined) pipeContents.set(id, bytes);
  return bytes;
}

function openError(path: string, cause: unknown): Error {
  const { code = "", message } = cause as NodeJS.ErrnoException;
  return new Error(`open ${path}: ${reasons[code] ?? message}`, { cause });
}

/** @returns undefined when the file is longer. */
async function loadUpTo(path: string, bytesMax: number): Promise<Buffer | undefined> {
  const file = await open(path, "r");
  try {
    const expected = (await file.stat()).size;
    if (expected > bytesMax) return undefined;
    const chunk = Buffer.alloc(Math.max(expected, chunkBytes));
    const parts: Buffer[] = [];
    for (let size = 0; size <= bytesMax;) {
      const { bytesRead } = await file.read(chunk, 0, chunk.length, null);
      if (bytesRead === 0) return Buffer.concat(parts);
      parts.push(Buffer.from(chunk.subarray(0, bytesRead)));
      size += bytesRead;
    }
    return undefined;
  } finally {
    await file.close();
  }
}

/** @returns undefined when the file is longer. */
function readUpTo(path: string, bytesMax: number): Buffer | undefined {
  const descriptor = openSync(path, "r");
  try {
    if (fstatSync(descriptor).size > bytesMax) return undefined;
    const chunk = Buffer.alloc(chunkBytes);
    const parts: Buffer[] = [];
    for (let size = 0; size <= bytesMax;) {
      const count = readSync(descriptor, chunk);
      if (count === 0) return Buffer.concat(parts);
      parts.push(Buffer.from(chunk.subarray(0, count)));
      size += count;
    }
    return undefined;
  } finally {
    closeSync(descriptor);
  }
}

/**
 * Reads a text file in any supported encoding, with line endings normalized to `\n`.
 *
 * @throws {Error} that names the file: `open PATH: no such file or directory`, `PATH is not UTF-8 text ...`.
 */
export function readUserText(path: string): string {
  return decodeUserText(readUserBytes(path, fileBytesMax.text), path);
}

/** As {@link readUserText}, in the thread pool. */
export async function loadUserText(path: string): Promise<string> {
  return decodeUserText(await loadUserBytes(path, fileBytesMax.text), path);
}
