import type { DiskFile } from "../../platform/disk.ts";
import { defaultPageSize, encodeNewFile } from "./format.ts";

/** A new file with the largest page size. */
const newFileBytesMax = 4 * 65536;

/**
 * Whether a file holds only zeros and parts of a new database, as after a crash during its creation. bbolt rejects such a
 * file, but reinitializing it cannot lose data.
 */
export function isBlank(file: DiskFile, pageSize = defaultPageSize): boolean {
  const size = file.size();
  if (size === 0) return true;
  if (size > newFileBytesMax) return false;
  const bytes = new Uint8Array(size);
  file.readSync(bytes, 0);
  const newFile = encodeNewFile(pageSize);
  return bytes.every((byte, at) => byte === 0 || byte === newFile[at]);
}
