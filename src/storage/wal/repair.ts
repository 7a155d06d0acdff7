/**
 * Repairs a WAL whose last write was torn by a crash: the last segment is copied to `<name>.broken` and truncated to
 * its last valid record. Source: etcd server/storage/wal/repair.go.
 */
import { basename } from "node:path";
import { CorruptionError } from "../../base/corruption.ts";
import type { Disk, DiskFile } from "../../platform/disk.ts";
import type { Logger } from "../../platform/logger.ts";
import type { WalTail } from "./wal-reader.ts";
import { CORRUPT_ADVICE } from "./record-reader.ts";

const COPY_SIZE = 1 << 20;

/** For detecting empty blocks: a segment holds zeros after its last record. */
const zeros = new Uint8Array(COPY_SIZE);

/**
 * Truncates the torn tail of the last segment. Durable on return.
 *
 * @throws {CorruptionError} if an earlier segment ends prematurely. Each segment is fsynced before the
 *   next gets its final name, so a crash cannot cause that.
 */
export async function repairTornTail(disk: Disk, tail: WalTail, log: Logger): Promise<void> {
  const { path, offset, segments } = tail;
  if (basename(path) !== segments[segments.length - 1].name) {
    throw new CorruptionError({ path, offset }, "unexpected EOF", CORRUPT_ADVICE);
  }
  log.info("repairing", { path });
  const file = disk.open(path, "write");
  try {
    await copyFile(disk, file, `${path}.broken`);
    file.truncate(offset);
    await file.sync();
  } finally {
    file.close();
  }
  log.info("repaired", { path, error: "unexpected EOF" });
}

/** Copies sparsely: a full disk is one cause of a torn write, and the copy must fit into the space freed since. */
async function copyFile(disk: Disk, source: DiskFile, path: string): Promise<void> {
  const copy = disk.open(path, "create");
  try {
    copy.truncate(0);
    const block = new Uint8Array(COPY_SIZE);
    for (let position = 0; ; position += COPY_SIZE) {
      const count = source.readSync(block, position);
      const isEmpty = Buffer.compare(block.subarray(0, count), zeros.subarray(0, count)) === 0;
      if (!isEmpty) await copy.write(block.subarray(0, count), position);
      if (count === COPY_SIZE) continue;
      copy.truncate(position + count);
      break;
    }
  } finally {
    copy.close();
  }
}
