/** Recognizes a database by its meta pages, which also state its size. */
import { CorruptionError } from "../../base/corruption.ts";
import { readMeta } from "../../storage/bbolt/meta-pages.ts";

/** Holds both meta pages for the page size of any platform. */
export const metaPagesBytes = 128 << 10;

/** @param start - the first {@link metaPagesBytes} of a file. @returns undefined if it is not a database. */
export function databaseSize(start: Buffer): number | undefined {
  const readSync = (target: Uint8Array, position: number): number => start.subarray(position).copy(target);
  try {
    const { highWater, pageSize } = readMeta({ readSync }, "");
    return highWater * pageSize;
  } catch (error) {
    if (error instanceof CorruptionError) return undefined;
    throw error;
  }
}
