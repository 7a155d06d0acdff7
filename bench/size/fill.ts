/** Writes a compacted database with some later updates straight into a file, which is much faster than putting the objects. */
import { renameSync, rmSync } from "node:fs";
import { writeLeaseRow } from "../../src/lease/lease-rows.ts";
import { PairEncoder } from "../../src/mvcc/stored-pair.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import { Backend } from "../../src/storage/backend/backend.ts";
import { writeFinishedCompact, writeScheduledCompact, writeStorageVersion } from "../../src/storage/backend/schema.ts";
import type { Objects } from "./objects.ts";

const rowsPerCommit = 4096;
const firstRevision = 2;
const leaseSeconds = 36_000;

export async function fill(path: string, objects: Objects): Promise<void> {
  const { disk, clock, log } = createNodePlatform({ log: createStderrLogger("error") });
  const temporary = `${path}.part`;
  rmSync(temporary, { force: true });
  const backend = await Backend.open(disk, clock, log, temporary, { noSync: true });
  const encoder = new PairEncoder();
  const { count, rows, updateStride } = objects;
  for (let row = 0; row < rows; row++) {
    const order = row < count ? row : ((row - count) * updateStride) % count;
    const [index, version] = [objects.createdAt(order), 1 + Math.floor(row / count)];
    const [revision, lease] = [firstRevision + row, objects.lease(index)];
    const value = encoder.encode(
      objects.key(index),
      firstRevision + order,
      revision,
      version,
      objects.value(index),
      lease,
    );
    backend.putRow(revision, 0, false, value);
    if (lease !== 0n && version === 1)
      writeLeaseRow(backend, { id: lease, ttlSeconds: leaseSeconds, remainingTtlSeconds: 0 });
    if (row % rowsPerCommit === 0) await backend.commit();
  }
  writeStorageVersion(backend, "3.6.0");
  writeScheduledCompact(backend, firstRevision + count - 1);
  writeFinishedCompact(backend, firstRevision + count - 1);
  await backend.close();
  renameSync(temporary, path);
}
