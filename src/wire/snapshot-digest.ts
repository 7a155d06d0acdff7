/** `snapshot save` appends the SHA-256 of the database, so the file size is 32 modulo 512. A copy of `member/snap/db` has no digest. */

export const digestSize = 32;
/** Smallest sector of a disk; page sizes are multiples of it. */
const sectorSize = 512;

/** Whether a file of `size` bytes ends in a digest. */
export function hasDigest(size: number): boolean {
  return size % sectorSize === digestSize;
}
