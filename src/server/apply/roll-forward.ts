/** Applies WAL entries to the database of a stopped member. */
import type { Platform } from "../../platform/platform.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import type { Entry } from "../../wire/raft/types.ts";
import { OfflineApplier } from "./offline-applier.ts";

/**
 * The caller commits and writes the consistent index. Compactions are only scheduled; the next start runs them.
 *
 * @param backend - with a batch limit large enough for all entries.
 * @param entries - consecutive, starting after the database's consistent index.
 * @returns the revision of the last change.
 * @throws {StartError} when the data belongs to a newer version than this program's.
 */
export async function rollForward(platform: Platform, backend: Backend, entries: readonly Entry[]): Promise<number> {
  const applier = await OfflineApplier.open(platform, backend);
  try {
    for (const entry of entries) applier.apply(entry);
    return applier.store.currentRevision;
  } finally {
    await applier.close();
  }
}
