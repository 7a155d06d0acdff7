/**
 * Decides which committed entries are applied before they are in the local WAL, and how far the applied state is durable.
 *
 *     in the WAL │ applied ahead │ committed, waiting │ not committed
 *                ▲ durableIndex  ▲ applied index
 *
 * A committed entry is durable on a quorum, so a client may see its effect. The local disk may not: database commits wait for
 * {@link ApplyAhead.walBarrier}, and Raft snapshots end at {@link ApplyAhead.durableIndex}. With a bound of zero, both change nothing.
 * response-pacer.ts keeps this member's clients from outrunning its disk. See docs/decisions/0021-apply-ahead.md.
 */
import { isDisplacement } from "../../platform/file-location.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import type { Wal } from "../../storage/wal/wal.ts";
import { isDataRequest } from "../../wire/hot/raft-request.ts";
import { type Entry, EntryType } from "../../wire/raft/types.ts";
import { electionTicksOf, type MemberConfig } from "../contract/config.ts";
import type { Applied } from "./applied.ts";
import type { LogBacklog } from "./log-backlog.ts";

/** The share of the bound and of the write buffer that leaves a leader the time to transfer leadership. */
const HEADROOM_SHARE = 1 / 4;

export interface ApplyAheadParts {
  readonly config: MemberConfig;
  readonly node: Pick<RawNode, "stableCommitted" | "applyAhead">;
  readonly applied: Pick<Applied, "index">;
  readonly backlog: Pick<LogBacklog, "unsavedBytes">;
  readonly backend: Pick<Backend, "bufferCapacity">;
  readonly wal: Pick<Wal, "synced">;
}

export class ApplyAhead {
  readonly #parts: ApplyAheadParts;
  /** The lead ends before the entries that wait for the WAL fill the log backlog, or their effects the write buffer. */
  readonly #bytesMax: number;
  /** The committed entries through this index are in the WAL. */
  #stableIndex = 0;
  /** The last entry that was released before it was in the WAL. */
  #releasedIndex = 0;
  readonly #watchReads = new Set<{ ticks: number }>();
  /** A client whose watch has stopped must not keep writing: a controller would keep its lease with stale caches. */
  #isWatchStalled = false;

  constructor(parts: ApplyAheadParts) {
    const { applyAhead, memory } = parts.config;
    this.#parts = parts;
    this.#bytesMax = applyAhead ? Math.min(memory.raftLogBytes, memory.writeBufferBytes) : 0;
  }

  /** The last applied entry that is in the local WAL. The membership and the cluster version are the same as at the applied index. */
  get durableIndex(): number {
    const { index } = this.#parts.applied;
    return this.#releasedIndex > this.#stableIndex ? Math.min(index, this.#stableIndex) : index;
  }

  /** Whether an entry that has been released for applying is in the local WAL. */
  isDurable(index: number): boolean {
    return index <= this.#stableIndex || this.#releasedIndex <= this.#stableIndex;
  }

  /** The number of applied entries that are not in the local WAL. */
  get lead(): number {
    return this.#parts.applied.index - this.durableIndex;
  }

  /** Whether the bound is not near. */
  get hasHeadroom(): boolean {
    const { backlog, backend } = this.#parts;
    return Math.min(this.#bytesMax - backlog.unsavedBytes, backend.bufferCapacity) > this.#bytesMax * HEADROOM_SHARE;
  }

  /** Call before each Ready, and only if the entries of all earlier ones were passed to the WAL. */
  advance(): void {
    const { node, backlog } = this.#parts;
    this.#stableIndex = Math.max(this.#stableIndex, node.stableCommitted);
    if (backlog.unsavedBytes < this.#bytesMax && !this.#isWatchStalled)
      this.#releasedIndex = node.applyAhead(changesOnlyData);
  }

  /** Call when the delivery of watch events waits for a read. @returns the function to call when the wait is over. */
  noteWatchRead(): () => void {
    const read = { ticks: 0 };
    this.#watchReads.add(read);
    return () => void this.#watchReads.delete(read);
  }

  tick(): void {
    const ticksMax = electionTicksOf(this.#parts.config);
    this.#isWatchStalled = false;
    for (const read of this.#watchReads) if (++read.ticks > ticksMax) this.#isWatchStalled = true;
  }

  /** Resolves when the entries that have been applied are in the WAL; undefined if they already are. @throws the WAL's error. */
  walBarrier(): Promise<void> | undefined {
    if (this.#releasedIndex <= this.#stableIndex) return undefined;
    return this.#parts.wal.synced().catch((error: unknown) => {
      // The WAL has left the data directory. `snapshot save` needs the commit, because the database may be the last copy.
      if (!isDisplacement(error)) throw error;
    });
  }
}

/** Other entries may change what a Raft snapshot or a marker file records. */
function changesOnlyData({ type, data }: Entry): boolean {
  return type === EntryType.Normal && (data.length === 0 || isDataRequest(data));
}
