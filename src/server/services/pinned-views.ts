/**
 * Evicts the clients whose unfinished responses keep the database from reusing its free pages.
 *
 * A view is charged for the pages that have been freed since it was pinned. It is evicted only when that harms writers:
 *
 * - the database has grown on its account, and the next commits could take the space that is left;
 * - it keeps a replaced file open on a volume that is short of space, and its client has stalled for 30 s;
 * - a write is about to be rejected that would fit without the pinned pages.
 */
import type { UnaryCall } from "../../grpc/calls.ts";
import type { ClientBudget } from "../../client-budget/client-budget.ts";
import { stallMs } from "../../client-budget/holder.ts";
import type { Timer } from "../../platform/clock.ts";
import type { Member } from "../contract/member.ts";

/** The interval of backend commits. */
const checkPeriodMs = 100;
const longStallMs = 30_000;
/** Every commit frees a few pages, so a view that holds less is not the cause of a shortage. */
const harmlessBytesMax = 1 << 20;
/** A view leaves this share of the limit to writes, because its pages are reusable only after further commits. */
const marginShare = 1 / 16;
/** Twice the default reserve of a volume. */
const volumeMarginBytes = 256 << 20;

/** A response that reads the database as its client accepts it. */
export interface PacedReader {
  /** Whether it has pinned a view. Most readers do so only when a compaction overtakes them. */
  readonly isPinned: boolean;
  /** Its memory, if that is not yet charged. */
  readonly heldBytes?: number;
}

export const alwaysPinned: PacedReader = { isPinned: true };

type Call = Pick<UnaryCall, "holder" | "hold">;

/** The state of the database when a view was pinned. */
interface Baseline {
  readonly file: object;
  readonly size: number;
  readonly sizeInUse: number;
  /** The view keeps these write buffers in memory after they are committed. */
  readonly bufferedBytes: number;
  /** Identifies those buffers. */
  readonly commits: number;
  /** Lowered when pages that were pending for another reason are released. */
  pendingBytes: number;
}

interface Entry {
  readonly call: Call;
  readonly reader: PacedReader;
  baseline: Baseline;
  chargedBytes: number;
  /** The database's growth on its account at the last check, and the largest increase between two checks. */
  grownBytes: number;
  stepBytes: number;
}

export class PinnedViews {
  readonly #member: Member;
  readonly #budget: ClientBudget;
  readonly #entries = new Set<Entry>();
  #ticker: Timer | undefined;
  #checkedCommits = 0;
  #checkedBufferedBytes = 0;

  constructor(member: Member, budget: ClientBudget) {
    this.#member = member;
    this.#budget = budget;
  }

  /** @returns the function to call when the reader has ended. */
  add(call: Call, reader: PacedReader): () => void {
    const entry = { call, reader, baseline: this.#baseline(), chargedBytes: 0, grownBytes: 0, stepBytes: 0 };
    this.#entries.add(entry);
    this.#ticker ??= this.#member.platform.clock.setTicker(() => this.#check(), checkPeriodMs);
    return () => {
      if (this.#entries.delete(entry)) call.hold(-entry.chargedBytes);
    };
  }

  /** Call before admitting a write, because frequent or large commits can fill a small quota between two periodic checks. */
  beforeWrite(): void {
    if (this.#entries.size === 0) return;
    const { commits, bufferedBytes } = this.#member.backend;
    if (commits !== this.#checkedCommits || bufferedBytes > this.#checkedBufferedBytes + harmlessBytesMax)
      this.#check();
  }

  /** Call before rejecting a write for lack of space. @returns whether a view was evicted, so that it may fit now. */
  evictFor(costBytes: number): boolean {
    const { backend, spaceGate } = this.#member;
    if (backend.sizeNeeded + costBytes >= spaceGate.ordinaryWriteLimit || this.#pendingBytes === 0) return false;
    const count = this.#entries.size;
    for (const entry of this.#entries) {
      const isCause = this.#heldBytes(entry) > harmlessBytesMax || this.#stalledMs(entry) >= stallMs;
      if (entry.reader.isPinned && isCause) this.#evict(entry);
    }
    return this.#entries.size < count;
  }

  get #pendingBytes(): number {
    const { sizeInUse, sizeNeeded } = this.#member.backend;
    return sizeInUse - sizeNeeded;
  }

  #baseline(): Baseline {
    const { file, size, sizeInUse, bufferedBytes, commits } = this.#member.backend;
    return { file, size, sizeInUse, bufferedBytes, commits, pendingBytes: this.#pendingBytes };
  }

  #heldBytes({ baseline }: Entry): number {
    if (baseline.file !== this.#member.backend.file) return 0;
    baseline.pendingBytes = Math.min(baseline.pendingBytes, this.#pendingBytes);
    return this.#pendingBytes - baseline.pendingBytes;
  }

  #stalledMs({ call }: Entry): number {
    return this.#budget.stalledMs(call.holder);
  }

  #check(): void {
    if (this.#entries.size === 0 || this.#member.lifecycle.isStopping) {
      this.#ticker?.cancel();
      this.#ticker = undefined;
      return;
    }
    this.#checkedCommits = this.#member.backend.commits;
    this.#checkedBufferedBytes = this.#member.backend.bufferedBytes;
    const chargedByCommit = new Map<number, number>();
    for (const entry of this.#entries) {
      if (!entry.reader.isPinned) entry.baseline = this.#baseline();
      if (entry.reader.isPinned && this.#isHarmful(entry)) this.#evict(entry);
      else this.#chargeMemory(entry, chargedByCommit);
    }
  }

  #isHarmful(entry: Entry): boolean {
    const { backend, spaceGate } = this.#member;
    if (entry.baseline.file !== backend.file) return this.#stalledMs(entry) >= longStallMs && this.#isVolumeShort;
    const heldBytes = this.#heldBytes(entry);
    if (heldBytes <= harmlessBytesMax) return false;
    // A file that grows has no free pages that fit the writes.
    const measure = backend.size > entry.baseline.size ? "size" : "sizeInUse";
    const leftBytes = Math.max(0, spaceGate.ordinaryWriteLimit - backend[measure]);
    const grownBytes = Math.min(heldBytes, backend[measure] - entry.baseline[measure]);
    entry.stepBytes = Math.max(entry.stepBytes, grownBytes - entry.grownBytes);
    entry.grownBytes = grownBytes;
    const marginBytes =
      spaceGate.ordinaryWriteLimit * marginShare + 2 * Math.max(entry.stepBytes, backend.bufferedBytes);
    return leftBytes < marginBytes && grownBytes > Math.max(2 * leftBytes, harmlessBytesMax);
  }

  /** Whether writes, or the copy of the next defragmentation, may not fit. */
  get #isVolumeShort(): boolean {
    const { backend, config, spaceCounters } = this.#member;
    const neededBytes = backend.size + volumeMarginBytes + Math.max(0, config.space.volumeReserveBytes);
    return (spaceCounters.volumeFreeBytes ?? 0) < neededBytes;
  }

  /** Views of one commit share their write buffers and the cache of a replaced file, so one stalled view is charged for them. */
  #chargeMemory(entry: Entry, chargedByCommit: Map<number, number>): void {
    const { backend, config } = this.#member;
    const cacheBytes =
      entry.baseline.file === backend.file ? 0 : Math.min(config.memory.pageCacheBytes, entry.baseline.size);
    const isStalledView = entry.reader.isPinned && this.#stalledMs(entry) >= stallMs;
    const sharedBytes = isStalledView ? entry.baseline.bufferedBytes + cacheBytes : 0;
    const othersBytes = chargedByCommit.get(entry.baseline.commits) ?? 0;
    chargedByCommit.set(entry.baseline.commits, Math.max(sharedBytes, othersBytes));
    const change = Math.max(sharedBytes - othersBytes, 0) + (entry.reader.heldBytes ?? 0) - entry.chargedBytes;
    entry.chargedBytes += change;
    if (change !== 0) entry.call.hold(change);
  }

  #evict(entry: Entry): void {
    this.#entries.delete(entry);
    this.#budget.evict(entry.call.holder, "database");
  }
}
