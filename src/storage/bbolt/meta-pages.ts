/** Finds the two meta pages of a bbolt file. */
import { CorruptionError } from "../../base/corruption.ts";
import type { DiskFile } from "../../platform/disk.ts";
import { decodeMeta, defaultPageSize, type Meta, pageHeaderSize } from "./format.ts";

type Readable = Pick<DiskFile, "readSync">;

const metaBytes = 128;
/** The page size is stored in the meta pages, but the position of the second meta page depends on it. */
const metaPositions = [0, ...Array.from({ length: 15 }, (_, shift) => 1024 << shift)];
export const restoreAdvice = "restore the file from a snapshot, or remove the member and add it again";

/** The newer valid meta. @throws {CorruptionError} when neither is valid. */
export function readMeta(file: Readable, path: string): Meta {
  const pageSize = findPageSize(file);
  const read = (page: number): Meta | string => {
    const bytes = new Uint8Array(Math.max(pageSize, metaBytes));
    const count = file.readSync(bytes, page * pageSize);
    return decodeMeta(bytes.subarray(0, count));
  };
  const first = read(0);
  const second = read(1);
  if (typeof first === "string") {
    if (typeof second !== "string") return second;
    throw new CorruptionError(
      { path, offset: 0 },
      `${first}: both meta pages are corrupt (page 0: ${first}, page 1: ${second})`,
      restoreAdvice,
    );
  }
  return typeof second === "string" || first.txid > second.txid ? first : second;
}

/** Makes every later open of the file fail. Open databases are unaffected, because they keep their meta in memory. */
export async function invalidateMetaPages(file: DiskFile): Promise<void> {
  const bytes = new Uint8Array(metaBytes);
  let pageSize: number | undefined;
  for (const position of metaPositions) pageSize ??= pageSizeIn(bytes, await file.read(bytes, position));
  const magic = new Uint8Array(4);
  for (const page of [0, 1]) await file.write(magic, page * (pageSize ?? defaultPageSize) + pageHeaderSize);
}

function findPageSize(file: Readable): number {
  const bytes = new Uint8Array(metaBytes);
  let pageSize: number | undefined;
  for (const position of metaPositions) pageSize ??= pageSizeIn(bytes, file.readSync(bytes, position));
  return pageSize ?? defaultPageSize;
}

function pageSizeIn(bytes: Uint8Array, count: number): number | undefined {
  const meta = decodeMeta(bytes.subarray(0, count));
  return typeof meta === "string" ? undefined : meta.pageSize;
}
