/** Reads one follower's next entries from the WAL, one batch ahead of the Raft core, which cannot wait for the disk. */
import { promised } from "../../../base/promised.ts";
import { DiskError } from "../../../platform/disk.ts";
import { endOfRun } from "../../../raft/entries.ts";
import type { CommittedReader } from "../../../storage/wal/committed-reader.ts";
import type { Wal } from "../../../storage/wal/wal.ts";
import type { Entry } from "../../../wire/raft/types.ts";

export interface WalFeedParts {
  readonly reader: Pick<CommittedReader, "read">;
  readonly wal: Pick<Wal, "save">;
  readonly batchBytes: number;
  /** The first index of the Raft log in memory. */
  readonly firstIndex: () => number;
  /** The term of the leader's entry at an index. */
  readonly termAt: (index: number) => number;
  readonly onRead: () => void;
  /** The entry was purged or is corrupt, or the disk has failed. The feed then reads nothing more. */
  readonly onUnreadable: (index: number, error: DiskError | undefined) => void;
}

export class WalFeed {
  readonly #parts: WalFeedParts;
  #batch: readonly Entry[] = [];
  #isReading = false;

  constructor(parts: WalFeedParts) {
    this.#parts = parts;
  }

  /** @see CompactedLog.entries */
  entries(low: number, bytesMax: number): Entry[] {
    const batch = this.#batch;
    const start = low - (batch.at(0)?.index ?? Infinity);
    const isRead = start >= 0 && start < batch.length;
    const entries = isRead ? batch.slice(start, endOfRun(batch, start, batch.length, bytesMax)) : [];
    const next = low + entries.length;
    const needsBatch = !isRead || start + entries.length === batch.length;
    if (needsBatch && !this.#isReading && next < this.#parts.firstIndex()) void this.#read(next);
    return entries;
  }

  async #read(from: number): Promise<void> {
    const { onRead, onUnreadable } = this.#parts;
    this.#isReading = true;
    try {
      this.#batch = await this.#readBatch(from);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      return onUnreadable(from, error);
    }
    if (this.#batch.length === 0) return onUnreadable(from, undefined);
    this.#isReading = false;
    onRead();
  }

  async #readBatch(from: number): Promise<readonly Entry[]> {
    const { reader, wal, batchBytes, termAt } = this.#parts;
    let entries = await reader.read(from, batchBytes);
    if (entries?.length === 0) {
      // The WAL writes a new commit index only with the next fsync, and an idle cluster has none.
      await promised((done) => wal.save(undefined, [], true, done));
      entries = await reader.read(from, batchBytes);
    }
    // Index and term identify an entry, so a follower gets nothing but the leader's log, whatever the files hold.
    return entries?.every(({ index, term }) => term === termAt(index)) === true ? entries : [];
  }
}
