/**
 * What the local Raft log proves about this member's history. Committed entries never change, so two members that have
 * committed different entries at one index belong to different histories, whatever their lag.
 */
import { updateCrc32c } from "../../../base/crc32c.ts";
import type { EntryChecksum, HistoryReport } from "../../../peer/history-handler.ts";
import type { MemoryStorage } from "../../../raft/memory-storage.ts";
import { type Entry, EntryType, type Message, MessageType } from "../../../wire/raft/types.ts";
import { decodeEntryRequest, shortEntryBytesMax } from "../../apply/entry-request.ts";
import type { Applied } from "../../consensus/applied.ts";
import type { ApplyAhead } from "../../consensus/apply-ahead.ts";
import type { Bootstrapped } from "../../contract/bootstrapped.ts";

/** The term of a bootstrapped or restored log. Every leader has a higher term. */
export const BOOTSTRAP_TERM = 1;
/** Several entries are compared, because the first entry of every leader is empty. */
const COMPARED_ENTRIES = 8;
/** Bytes checksummed at each end of an entry. They include its request ID, which is unique. */
const SAMPLE_BYTES = 256;
/** Bounds the search for publications among the entries that are not applied yet. */
const UNAPPLIED_BYTES_MAX = 256 * 1024;

/** Undefined if the entry does not identify a history. Every member writes the bootstrap entries itself, from its own flags. */
export function checksumOf({ term, data }: Entry): number | undefined {
  if (term <= BOOTSTRAP_TERM || data.length === 0) return undefined;
  return updateCrc32c(updateCrc32c(0, data.subarray(0, SAMPLE_BYTES)), data.subarray(-SAMPLE_BYTES));
}

type Restart = Pick<Bootstrapped, "savedSnapshot" | "skipped">;
type Ahead = Pick<ApplyAhead, "durableIndex">;

export class LogHistory {
  readonly #storage: MemoryStorage;
  readonly #applied: Pick<Applied, "index" | "term">;
  readonly #commitAtStart: number;
  readonly #restart: Restart | undefined;
  readonly #ahead: Ahead | undefined;

  /** @param restart - the entries before `storage` that were not loaded. */
  constructor(storage: MemoryStorage, applied: Pick<Applied, "index" | "term">, restart?: Restart, ahead?: Ahead) {
    this.#ahead = ahead;
    this.#restart = restart;
    this.#storage = storage;
    this.#applied = applied;
    this.#commitAtStart = storage.initialState().hardState.commit;
  }

  /** Whether the WAL holds an entry that a leader created. */
  get hasLeaderEntry(): boolean {
    return Math.max(this.#applied.term, this.#storage.term(this.#storage.lastIndex()) ?? 0) > BOOTSTRAP_TERM;
  }

  get isReplayed(): boolean {
    return this.#applied.index >= this.#commitAtStart;
  }

  /** The stored entries up to this index are committed. */
  get committed(): number {
    const { index, term } = this.#applied;
    const durableIndex = this.#ahead?.durableIndex ?? index;
    if (durableIndex < index) return Math.max(durableIndex, this.#commitAtStart);
    // While a snapshot is installed, the log in memory still holds entries that were never committed.
    return this.isReplayed && this.#storage.term(index) === term ? index : this.#commitAtStart;
  }

  report(upTo: number): Pick<HistoryReport, "entries" | "publishing"> {
    const last = Math.min(upTo, this.committed);
    const indexes = Array.from({ length: COMPARED_ENTRIES }, (_, back) => last - back);
    if (last < this.committed) indexes.push(this.committed);
    return { entries: indexes.flatMap((index) => this.#checksumAt(index) ?? []), publishing: this.publishing() };
  }

  /** `unknown`: the logs have no entry in common that identifies a history. */
  compare(remote: readonly EntryChecksum[]): "same" | "different" | "unknown" {
    const newest = this.#checksumAt(this.committed);
    let isSame = false;
    for (const { index, term, checksum } of remote) {
      // Terms never decrease along a log, which shows a rollback even if the entries are compacted.
      if (newest !== undefined && (index - newest.index) * (term - newest.term) < 0) return "different";
      const local = this.#checksumAt(index);
      if (local === undefined) continue;
      if (areDifferent(local, { index, term, checksum })) return "different";
      isSame ||= local.checksum !== undefined && checksum !== undefined;
    }
    return isSame ? "same" : "unknown";
  }

  get lastIndex(): number {
    return this.#storage.lastIndex();
  }

  /** Whether a report for {@link lastIndex} shows that the peer has not committed the last local entry. */
  endsOutside(remote: readonly EntryChecksum[]): boolean {
    const { lastIndex } = this;
    const other = remote.find(({ index }) => index === lastIndex);
    if (other === undefined) return remote.length > 0 && remote.every(({ index }) => index < lastIndex);
    const local = this.#checksumAt(lastIndex, lastIndex);
    return local !== undefined && areDifferent(local, other);
  }

  /** Whether an append shows that a current leader lacks a committed entry, which Raft rules out within one history. */
  contradicts(message: Message, currentTerm: number): boolean {
    if (message.type !== MessageType.App || message.term < currentTerm) return false;
    const { committed } = this;
    if (message.index > committed) return false;
    if (!this.#mayHave(message.index, message.logTerm)) return true;
    for (const { index, term } of message.entries) {
      if (index > committed) break;
      if (!this.#mayHave(index, term)) return true;
    }
    return false;
  }

  #mayHave(index: number, term: number): boolean {
    return (this.#storage.term(index) ?? this.#skippedAt(index)?.term ?? term) === term;
  }

  #checksumAt(index: number, limit = this.committed): EntryChecksum | undefined {
    if (index <= 0 || index > limit) return undefined;
    const term = this.#storage.term(index);
    const entry = term === undefined ? undefined : this.#storage.entries(index, index + 1, Infinity)?.[0];
    if (entry !== undefined) return entryChecksum(index, entry.term, checksumOf(entry));
    return this.#skippedAt(index) ?? (term === undefined ? undefined : { index, term });
  }

  #skippedAt(index: number): EntryChecksum | undefined {
    if (this.#restart === undefined) return undefined;
    const { savedSnapshot, skipped } = this.#restart;
    if (skipped.terms.length === 0) return undefined;
    if (index === savedSnapshot.index) return { index, term: savedSnapshot.term };
    const position = index - savedSnapshot.index - 1;
    if (position < 0 || position >= skipped.terms.length) return undefined;
    return entryChecksum(index, skipped.terms[position], skipped.checksums[position]);
  }

  /** The members whose publication is in the log but not applied yet. */
  publishing(): bigint[] {
    const end = this.#storage.lastIndex() + 1;
    const start = this.#applied.index + 1;
    const entries = start < end ? this.#storage.entries(start, end, UNAPPLIED_BYTES_MAX) : undefined;
    return entries?.flatMap(publisherOf) ?? [];
  }
}

function areDifferent(a: EntryChecksum, b: EntryChecksum): boolean {
  return a.term !== b.term || (a.checksum !== undefined && b.checksum !== undefined && a.checksum !== b.checksum);
}

function entryChecksum(index: number, term: number, checksum: number | undefined): EntryChecksum {
  return checksum === undefined ? { index, term } : { index, term, checksum };
}

function publisherOf({ type, data }: Entry): bigint[] {
  if (type !== EntryType.Normal || data.length === 0 || data.length > shortEntryBytesMax) return [];
  try {
    const request = decodeEntryRequest(data);
    return request.kind === "clusterMemberAttrSet" ? [request.clusterMemberAttrSet.memberID] : [];
  } catch {
    // The apply loop reports an entry that cannot be decoded.
    return [];
  }
}
