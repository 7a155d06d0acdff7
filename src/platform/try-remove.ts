/** Removing what nobody needs. */
import { type Disk, DiskError } from "./disk.ts";
import type { Logger } from "./logger.ts";

/**
 * Removes a file that is in nobody's way. That the system does not let us is a reason to tell the operator, and none to stop or
 * to call the work before it a failure.
 *
 * @param log - absent: the work before it has failed already, and that is what is told.
 * @returns whether the file is gone.
 */
export function tryRemove(disk: Disk, path: string, log?: Logger, options?: { readonly recursive: boolean }): boolean {
  try {
    disk.remove(path, options);
  } catch (error) {
    return isGone(error, path, log);
  }
  return true;
}

/** As {@link tryRemove} without blocking the event loop. */
export function tryRemoveAsync(
  disk: Disk,
  path: string,
  log?: Logger,
  options?: { readonly recursive: boolean },
): Promise<boolean> {
  return disk.removeAsync(path, options).then(
    () => true,
    (error: unknown) => isGone(error, path, log),
  );
}

function isGone(error: unknown, path: string, log: Logger | undefined): boolean {
  if (!(error instanceof DiskError)) throw error;
  if (error.code === "ENOENT") return true;
  log?.error("failed to remove a file that is not needed; remove it by hand", { path, error });
  return false;
}
