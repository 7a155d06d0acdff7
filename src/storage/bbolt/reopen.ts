/** Moves an open database to a new mount of its volume. */
import { unlessCorrupt } from "../../base/corruption.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Disk, DiskFile } from "../../platform/disk.ts";
import { readRange } from "../../platform/file-location.ts";
import { notSameFile, reopenIfSame } from "../../platform/remount.ts";
import type { Meta } from "./format.ts";
import { readMeta } from "./meta-pages.ts";

/** A meta page uses only its first sector. */
const unusedMetaOffset = 512;

/** No commit may run meanwhile. @throws {DiskError} unless `path` is the same file, and `meta` is still its newest commit. */
export function reopenDatabase(
  host: { readonly disk: Disk; readonly clock: Clock },
  { file, path, meta }: { readonly file: DiskFile; readonly path: string; readonly meta: Meta },
): Promise<void> {
  const { txid, pageSize } = meta;
  const accept = async (reopened: DiskFile): Promise<void> => {
    const pages = await readRange(reopened, { start: 0, end: 2 * pageSize });
    const readSync = (target: Uint8Array, position: number): number =>
      Buffer.from(pages.subarray(position)).copy(target);
    if (unlessCorrupt(() => readMeta({ readSync }, path).txid) !== txid)
      throw notSameFile(path, "was changed by another process");
    // Changes nothing but the size that the new mount has cached, which may predate the last commits. With a write-back
    // cache, FUSE never asks for it again, and a restart would find a truncated file.
    await reopened.truncateAsync((await file.statAsync()).size);
  };
  // The next commit overwrites this meta page.
  const probeAt = ((txid + 1) % 2) * pageSize + unusedMetaOffset;
  return reopenIfSame(host, { file, path, probeAt, accept });
}
