/** Lets the backend replace its file while no other process can open it. */
import type { Disk } from "../../platform/disk.ts";

export interface DatabaseLock {
  /** Locks `from`, gives it the owner and mode of the database, and renames it over the database. A rejection means no rename. */
  replace(from: string): Promise<void>;
  /** Unlocks the replaced files. Call it only after the rename is durable. Their data pages stay readable. */
  releaseReplaced(): Promise<void>;
  /** If the volume was mounted again, takes the locks there and calls `reopen`. Keeps them unless it throws. */
  followRemount(reopen: () => Promise<void>): Promise<void>;
}

/** For a database that no other process can open, such as a temporary copy. */
export function withoutLock(disk: Disk, path: string): DatabaseLock {
  return {
    replace: (from) => disk.renameAsync(from, path),
    releaseReplaced: () => Promise.resolve(),
    followRemount: () => Promise.resolve(),
  };
}
