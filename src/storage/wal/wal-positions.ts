/** Places near the end of the WAL where a reader can begin, so that it depends on no earlier record of their segment. */
import type { SegmentName } from "./segment.ts";

const spacingBytes = 32 << 10;
/** Together they cover the largest Raft log in memory. */
const positionsMax = 4096;

/** A place between two records. */
export interface WalPosition {
  readonly segment: SegmentName;
  readonly offset: number;
  readonly crc: number;
  /** The last index of the log that the earlier records describe. */
  readonly lastIndex: number;
}

export class WalPositions {
  readonly #positions: WalPosition[] = [];

  /** Oldest first. The caller owns the array. */
  list(): WalPosition[] {
    return [...this.#positions];
  }

  /** Call with the end of each write. */
  note(segment: SegmentName, offset: number, crc: number, lastIndex: number): void {
    const last = this.#positions.at(-1);
    if (last?.segment === segment && offset - last.offset < spacingBytes) return;
    if (this.#positions.push({ segment, offset, crc, lastIndex }) > positionsMax) this.#positions.shift();
  }
}
