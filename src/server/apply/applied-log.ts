/** Reads applied entries from the Raft log in memory, or else from the WAL. */
import type { MemoryStorage } from "../../raft/memory-storage.ts";
import { CommittedReader } from "../../storage/wal/committed-reader.ts";
import type { Entry } from "../../wire/raft/types.ts";
import type { Applied } from "../consensus/applied.ts";
import type { ApplyAhead } from "../consensus/apply-ahead.ts";
import type { MemberContext } from "../consensus/member-context.ts";
import type { CommittedLog } from "../contract/committed-log.ts";
import type { ConsistentIndex } from "./consistent-index.ts";

export class AppliedLog implements CommittedLog {
  onApplied: ((entry: Entry) => void) | undefined = undefined;
  readonly #applied: Applied;
  readonly #ahead: ApplyAhead;
  readonly #consistentIndex: ConsistentIndex;
  readonly #storage: MemoryStorage;
  readonly #wal: CommittedReader;

  constructor({ applied, bootstrapped, consensus, platform }: MemberContext, consistentIndex: ConsistentIndex) {
    this.#applied = applied;
    this.#ahead = consensus.ahead;
    this.#consistentIndex = consistentIndex;
    this.#storage = bootstrapped.storage;
    this.#wal = new CommittedReader(platform.disk, bootstrapped.dirs.walDir);
  }

  get isSettled(): boolean {
    return this.#consistentIndex.index === this.#applied.index;
  }

  get firstIndexInMemory(): number {
    return this.#storage.firstIndex();
  }

  async read(from: number, bytesMax: number): Promise<readonly Entry[] | undefined> {
    const { index: last, term } = this.#applied;
    if (this.#ahead.lead > 0) await this.#ahead.walBarrier();
    if (from < this.#storage.firstIndex()) {
      const entries = await this.#wal.read(from, bytesMax);
      return entries?.filter(({ index }) => index <= last);
    }
    // While a snapshot is installed, the log in memory still holds entries that were never committed.
    if (this.#storage.lastIndex() < last || this.#storage.term(last) !== term) return [];
    this.#wal.reset();
    return this.#storage.entries(from, last + 1, bytesMax);
  }
}
