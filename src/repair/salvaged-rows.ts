/**
 * Uses a corrupt database file as a witness for single rows. bbolt stores a key directly before its value, and a revision is
 * written only once, so a byte search finds a row even when the meta and branch pages are destroyed.
 */
import type { Disk } from "../platform/disk.ts";
import { buckets } from "../storage/backend/bucket.ts";
import type { StoredRow } from "./copy-vote.ts";

const chunkBytes = 4 << 20;

/** @returns those of `rows` that the file contains. */
export function findSalvagedRows(disk: Disk, path: string, rows: readonly StoredRow[]): ReadonlySet<StoredRow> {
  const found = new Set<StoredRow>();
  const patterns = rows.flatMap((row) =>
    row.bucket === buckets.key && row.value !== undefined ? [{ row, bytes: Buffer.concat([row.key, row.value]) }] : [],
  );
  if (patterns.length === 0 || !disk.exists(path)) return found;
  // Chunks overlap by the longest pattern.
  const buffer = Buffer.alloc(chunkBytes + Math.max(...patterns.map(({ bytes }) => bytes.length)));
  const file = disk.open(path, "read");
  try {
    for (let position = 0; position < file.size() && found.size < patterns.length; position += chunkBytes) {
      const chunk = buffer.subarray(0, file.readSync(buffer, position));
      for (const { row, bytes } of patterns) if (!found.has(row) && chunk.includes(bytes)) found.add(row);
    }
  } finally {
    file.close();
  }
  return found;
}
