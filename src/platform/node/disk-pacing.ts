/**
 * For a process that shares its disk with a member. An fsync of the WAL waits for whatever the device and the file system's
 * journal were given before it, so such a process hands them large writes and large deletions in small steps.
 * Like a priority, the setting applies to the whole process, and so to every writer in it.
 */
import { containsPath } from "../../base/file-path.ts";

/** A file is fsynced after this many bytes: 65 ms on a disk of 16 MB/s. */
export const flushStepBytes = 1 << 20;
/** The blocks of a deleted file are freed in steps of this size. */
export const freeStepBytes = 16 << 20;

let pacing: { readonly privateDir: string | undefined } | undefined;

/**
 * @param privateDir - no other process reads the files in it, so they may be truncated once they are deleted.
 *   Undefined if that holds for every file that this process deletes.
 * @returns a function that ends the pacing.
 */
export function paceDisk(privateDir?: string): () => void {
  pacing = { privateDir };
  return () => (pacing = undefined);
}

export function isPaced(): boolean {
  return pacing !== undefined;
}

export function isFreedInSteps(path: string): boolean {
  return pacing !== undefined && (pacing.privateDir === undefined || containsPath(pacing.privateDir, path));
}
