/**
 * Serves followers from the leader's WAL once their next entries have left the Raft log in memory.
 *
 *     purged │ kept for a follower ····· WAL ············································ │
 *            ▲ heldIndex                              │ Raft log in memory               │
 *
 * That applies to the receiver of a snapshot, and to a follower that waits only for its in-flight appends, because a snapshot
 * would fail its clients' pending writes. Any other follower gets a snapshot, as from etcd. hold.ts decides when to give up.
 *
 * If the WAL's volume has less space than the memory budget, a receiver's entries stay in the Raft log in memory instead.
 * See docs/decisions/0022-catch-up-from-the-wal.md.
 */
import { humanSize } from "../../../base/human-size.ts";
import { formatId } from "../../../membership/member.ts";
import type { Logger } from "../../../platform/logger.ts";
import type { CompactedLog } from "../../../raft/compacted-log.ts";
import type { EntryId } from "../../../raft/log.ts";
import type { Progress } from "../../../raft/progress.ts";
import { CommittedReader } from "../../../storage/wal/committed-reader.ts";
import type { Entry } from "../../../wire/raft/types.ts";
import { type SnapshotCause, snapshotCauses } from "../../../wire/snapshot-causes.ts";
import type { MemberContext } from "../../consensus/member-context.ts";
import type { FollowerCatchUp } from "../../contract/member.ts";
import { Hold, type LogEnd } from "./hold.ts";
import { type ReplayFacts, replayBytesMax } from "./replay-limit.ts";
import { WalFeed } from "./wal-feed.ts";

const CHECK_MS = 1_000;
/** Read in one event loop iteration. It is the size of an append, so that catching up is not slower than a busy leader's writes. */
const CHUNK_BYTES = 1 << 20;
const BATCH_BYTES_MAX = 4 << 20;

const noFollowers: ReadonlyMap<bigint, Follower> = new Map();

export interface WalCatchUpParts {
  readonly base: MemberContext;
  readonly backend: ReplayFacts["database"];
  readonly quotaBytes: number;
  /** The volume of the WAL. */
  readonly volume: { readonly headroomBytes: number; poll(): Promise<void> };
  /** A counter of the bytes from a peer. */
  readonly receivedBytes: (id: bigint) => number;
}

/** A follower that has not caught up since its first snapshot, or since it began to lag. */
interface Follower {
  snapshots: number;
  /** Why it needed the last snapshot, if that was not the first. */
  cause: SnapshotCause | undefined;
  /** Why the last hold has ended. */
  released: SnapshotCause | undefined;
  held: Held | undefined;
}

interface Held {
  readonly hold: Hold;
  readonly place: "wal" | "memory";
  readonly feed: WalFeed;
  readonly termAt: (index: number) => number;
}

export class WalCatchUp implements CompactedLog {
  /** Called when the kept segments may take too much of the volume. */
  onPurgeNeeded: () => void = () => undefined;
  /** What a follower last reported about its space. */
  spaceOf: (id: bigint) => ReplayFacts["report"] = () => undefined;
  readonly #parts: WalCatchUpParts;
  readonly #log: Logger;
  /** Read it through {@link #followers}. */
  #leadership = { term: 0, followers: new Map<bigint, Follower>() };
  #keptBytes = 0;
  #isCheckDue = false;

  constructor(parts: WalCatchUpParts) {
    this.#parts = parts;
    this.#log = parts.base.log.withCaller("server/cluster/catch-up/wal-catch-up.ts");
  }

  /** The WAL must keep the entries after this index. Infinity if no follower needs it. */
  get heldIndex(): number {
    return this.#heldIndexIn("wal");
  }

  get followers(): FollowerCatchUp[] {
    return [...this.#followers].map(([id, { snapshots, cause, held }]) => ({
      id,
      snapshots,
      cause,
      lagBytes: held?.hold.isResponding === true ? held.hold.lagBytes : undefined,
    }));
  }

  /** Call before the entries through `index` leave the Raft log in memory. @returns the last index that may leave it. */
  beforeCompaction(index: number): number {
    const { consensus, bootstrapped } = this.#parts.base;
    const offset = bootstrapped.storage.firstIndex() - 1;
    for (const { id, state, inflights, match, next } of consensus.node.status().progress.values()) {
      const held = this.#followers.get(id)?.held;
      const heldIndex = Math.max(match, offset);
      if (held === undefined) {
        if (inflights.isFullByBytes && next > offset && heldIndex < index) this.#hold(id, heldIndex, false);
      } else if (state === "replicate" && match >= offset && match < held.hold.index) {
        // A late acknowledgement has resumed replication before the snapshot's index, and any probe will begin there.
        this.#hold(id, match, true);
      }
    }
    return Math.min(index, this.#heldIndexIn("memory"));
  }

  /**
   * Call after a purge. The kept segments may take half of the space above the reserve; the database and its defragmentation
   * need the rest.
   *
   * @param keptBytes - the size of the segments that stayed only because of {@link heldIndex}.
   */
  async afterPurge(keptBytes: number): Promise<void> {
    this.#keptBytes = keptBytes;
    if (keptBytes === 0) return;
    await this.#parts.volume.poll();
    if (!this.#isShortOfSpace) return;
    const { heldIndex } = this;
    const details = { "kept-segments-size": humanSize(keptBytes) };
    for (const [id, follower] of this.#followers)
      if (follower.held?.place === "wal" && follower.held.hold.index === heldIndex)
        this.#release(id, follower, "volume-full", details);
  }

  snapshotRequested(id: bigint, index: number): void {
    const follower = this.#getOrAdd(id);
    if (follower.snapshots++ > 0) {
      const cause = follower.released ?? "not-installed";
      // A failed transfer is repeated after a heartbeat, and has its own warning.
      if (cause !== "not-installed" || cause !== follower.cause) {
        const fields = { "remote-peer-id": formatId(id), snapshots: follower.snapshots, cause };
        this.#log.warn("follower needs another snapshot", { ...fields, ...snapshotCauses[cause] });
      }
      follower.cause = cause;
    }
    this.#hold(id, index, true);
  }

  term(id: bigint, index: number): number | undefined {
    const held = this.#followers.get(id)?.held;
    return held !== undefined && index >= held.hold.index ? held.termAt(index) : undefined;
  }

  entries(id: bigint, low: number, bytesMax: number): Entry[] {
    return this.#followers.get(id)?.held?.feed.entries(low, bytesMax) ?? [];
  }

  /** Nothing outlasts this member's leadership. */
  get #followers(): ReadonlyMap<bigint, Follower> {
    const { node } = this.#parts.base.consensus;
    return node.isLeader && node.term === this.#leadership.term ? this.#leadership.followers : noFollowers;
  }

  get #isShortOfSpace(): boolean {
    return this.#keptBytes > Math.max(0, this.#parts.volume.headroomBytes);
  }

  /**
   * The bytes of entries that the WAL can keep: the segments that stay anyway, and a third of the free space. The database may
   * grow by another third, and {@link afterPurge} leaves the last one free.
   */
  get #walCapacity(): number {
    const { config, bootstrapped } = this.#parts.base;
    if (config.maxWals === 0) return Infinity;
    return (config.maxWals - 1) * bootstrapped.wal.segmentSize + Math.max(0, this.#parts.volume.headroomBytes) / 3;
  }

  get #end(): LogEnd {
    const { storage } = this.#parts.base.bootstrapped;
    return { index: storage.lastIndex(), bytes: storage.appendedBytes };
  }

  #heldIndexIn(place: Held["place"]): number {
    return Math.min(
      ...[...this.#followers.values()].map(({ held }) => (held?.place === place ? held.hold.index : Infinity)),
    );
  }

  #getOrAdd(id: bigint): Follower {
    const follower = this.#followers.get(id) ?? {
      snapshots: 0,
      cause: undefined,
      released: undefined,
      held: undefined,
    };
    const { node } = this.#parts.base.consensus;
    if (node.term !== this.#leadership.term) this.#leadership = { term: node.term, followers: new Map() };
    if (node.isLeader) this.#leadership.followers.set(id, follower);
    return follower;
  }

  /** @param index - its term must be in the Raft log in memory. */
  #hold(id: bigint, index: number, hasSnapshot: boolean): void {
    const { config, platform, bootstrapped, consensus } = this.#parts.base;
    const { raftLogBytes, heldRaftLogBytes } = config.memory;
    const follower = this.#getOrAdd(id);
    const end = this.#end;
    const start = { index, bytes: end.bytes - bootstrapped.storage.bytesAfter(index) };
    const hold = new Hold(start, end, hasSnapshot, platform.clock.monotonic(), config.snapshotCatchUpEntries);
    const termAt = termLookup(consensus.node.termsFrom(index));
    const feed = new WalFeed({
      reader: new CommittedReader(
        platform.disk,
        bootstrapped.dirs.walDir,
        CHUNK_BYTES,
        bootstrapped.wal.positions.list(),
      ),
      wal: bootstrapped.wal,
      batchBytes: Math.min(BATCH_BYTES_MAX, raftLogBytes / 4),
      firstIndex: () => bootstrapped.storage.firstIndex(),
      termAt,
      onRead: () => consensus.report((node) => node.resumeAppends(id)),
      onUnreadable: (from, error) => {
        if (follower.held?.hold === hold) this.#release(id, follower, "wal-unreadable", { index: from, error });
      },
    });
    const place = hasSnapshot && this.#walCapacity < heldRaftLogBytes ? "memory" : "wal";
    follower.held = { hold, place, feed, termAt };
    follower.released = undefined;
    this.#scheduleCheck();
  }

  #release(id: bigint, follower: Follower, cause: SnapshotCause, details: object = {}): void {
    if (cause !== "not-installed") {
      const lag = humanSize(follower.held?.hold.lagBytes ?? 0);
      const fields = { "remote-peer-id": formatId(id), cause, reason: snapshotCauses[cause].reason, lag };
      this.#log.warn("stopped keeping the WAL for a follower", { ...fields, ...details });
    }
    follower.held = undefined;
    follower.released = cause;
  }

  #scheduleCheck(): void {
    if (this.#isCheckDue || this.#followers.size === 0) return;
    this.#isCheckDue = true;
    this.#parts.base.lifecycle.after(CHECK_MS, () => {
      this.#isCheckDue = false;
      const { progress } = this.#parts.base.consensus.node.status();
      const { followers } = this.#leadership;
      for (const [id, follower] of followers) {
        const current = this.#followers.has(id) ? progress.get(id) : undefined;
        if (current === undefined || this.#hasCaughtUp(follower, current)) followers.delete(id);
      }
      if (this.#isShortOfSpace) this.onPurgeNeeded();
      else if (this.#keptBytes > 0) void this.#parts.volume.poll();
      this.#scheduleCheck();
    });
  }

  #hasCaughtUp(follower: Follower, progress: Progress): boolean {
    const { base, backend, quotaBytes, receivedBytes } = this.#parts;
    const firstIndex = base.bootstrapped.storage.firstIndex();
    if (follower.held === undefined) return progress.state === "replicate" && progress.match >= firstIndex;
    const { hold, place } = follower.held;
    const outcome = hold.check({
      nowMs: base.platform.clock.monotonic(),
      progress,
      end: this.#end,
      firstIndex,
      databaseBytes: backend.size,
      replayBytesMax: (phase) =>
        replayBytesMax({
          ...phase,
          database: backend,
          quotaBytes,
          report: this.spaceOf(progress.id),
          shortLagBytes: 2 * base.config.memory.raftLogBytes + progress.inflights.bytesMax,
        }),
      receivedBytes: receivedBytes(progress.id),
    });
    if (outcome === "caught-up") return true;
    const isMemoryFull = place === "memory" && hold.lagBytes > base.config.memory.heldRaftLogBytes;
    if (outcome !== undefined || isMemoryFull) this.#release(progress.id, follower, outcome ?? "volume-full");
    return false;
  }
}

/** @param starts - the first index of each term, in order. The last term has all later entries. */
function termLookup(starts: readonly EntryId[]): (index: number) => number {
  return (index) => starts.findLast((start) => start.index <= index)?.term ?? 0;
}
