/** When a stalled reader of the database, such as a snapshot transfer or a backup, must end so that writes keep fitting. */

/** Every commit frees a few pages, so a reader that holds less is not the cause of a shortage. */
const harmlessBytesMax = 1 << 20;
/** Covers the writes between two checks, and the reserve of the quota. */
const margin = { bytesMin: 256 << 20, share: 1 / 16 };

/**
 * @param heldBytes - the space that is in use only because of the reader.
 * @param limitBytes - Infinity without a quota.
 */
export function blocksWrites(heldBytes: number, sizeInUse: number, limitBytes: number): boolean {
  const leftBytes = limitBytes - sizeInUse;
  const isShort = leftBytes < Math.max(margin.bytesMin, limitBytes * margin.share);
  return isShort && heldBytes > Math.max(harmlessBytesMax, leftBytes / 4);
}
