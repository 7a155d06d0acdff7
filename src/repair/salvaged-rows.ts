/**
 * Uses a corrupt database file as a witness for single rows. bbolt stores a key directly before its value, and a revision is
 * written only once, so a byte search finds a row even when the meta and branch pages are destroyed.
 */
import type { Disk } from "../platform/disk.ts";
import { buckets } from "../storage/backend/bucket.ts";
import type { StoredRow } from "./copy-vote.ts";

const chunkBytes = 1 << 20;

/** Whether the file contains every row with exactly its value. */
export async function containsRows(disk: Disk, path: string, rows: readonly StoredRow[]): Promise<boolean> {
  if (rows.length === 0) return true;
  let missing = rows.flatMap(({ bucket, key, value }) =>
    bucket === buckets.key && value !== undefined ? [Buffer.concat([key, value])] : [],
  );
  if (missing.length < rows.length || !disk.exists(path)) return false;
  // Chunks overlap by the longest row.
  const buffer = Buffer.alloc(chunkBytes + Math.max(...missing.map(({ length }) => length)));
  const file = disk.open(path, "read");
  try {
    const size = file.size();
    for (let position = 0; position < size && missing.length > 0; position += chunkBytes) {
      const chunk = buffer.subarray(0, await file.read(buffer, position));
      missing = missing.filter((bytes) => !chunk.includes(bytes));
    }
  } finally {
    file.close();
  }
  return missing.length === 0;
}
