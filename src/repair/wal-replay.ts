/**
 * Rebuilds a database from a WAL that still starts at index 1. WAL records are checksummed and independent of any
 * database file.
 */
import type { Platform } from "../platform/platform.ts";
import { rollForward } from "../server/apply/roll-forward.ts";
import { Backend } from "../storage/backend/backend.ts";
import { writeConsistentIndex } from "../storage/backend/schema.ts";
import type { Entry } from "../wire/raft/types.ts";
import { DatabaseCopy } from "./database-diff.ts";

/** @param entries - committed, starting at index 1, at least one. @param path - a new file, which the caller removes. */
export async function replayWal(platform: Platform, entries: readonly Entry[], path: string): Promise<DatabaseCopy> {
  const { disk, clock, log } = platform;
  const backend = await Backend.open(disk, clock, log, path, { noSync: true });
  try {
    await rollForward(platform, backend, entries);
    const { index, term } = entries[entries.length - 1];
    writeConsistentIndex(backend, index, term);
  } finally {
    await backend.close();
  }
  return new DatabaseCopy(disk, path, "the WAL");
}
