/** Best-effort removal of obsolete files. */
import { type Disk, DiskError } from "./disk.ts";
import type { Logger } from "./logger.ts";

/**
 * Removes a file that is no longer needed. A failure is logged, but neither stops the member nor fails the preceding
 * work.
 *
 * @param log - omit it if the preceding work has failed and that error is being reported instead.
 * @returns whether the file was removed or did not exist.
 */
export function tryRemove(disk: Disk, path: string, log?: Logger, options?: { readonly recursive: boolean }): boolean {
  try {
    disk.remove(path, options);
  } catch (error) {
    return handleFailure(error, path, log);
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
    (error: unknown) => handleFailure(error, path, log),
  );
}

function handleFailure(error: unknown, path: string, log: Logger | undefined): boolean {
  if (!(error instanceof DiskError)) throw error;
  if (error.code === "ENOENT") return true;
  log?.error("failed to remove a file that is not needed; remove it by hand", { path, error });
  return false;
}
