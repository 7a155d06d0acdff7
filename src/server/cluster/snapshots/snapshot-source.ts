/**
 * Sends snapshots to followers whose next entries have been compacted. Raft only requests a snapshot; it is assembled
 * here from one image of the database, so that all parts describe the same index:
 *
 *     image ──┬─ consistent_index, term, members ────► the message's metadata
 *             ├─ members, cluster version ───────────► its payload (the v2 store)
 *             └─ all bytes ──────────────────────────► the body after it
 *
 * Until the receiver has installed the snapshot and caught up, the in-memory log is not compacted, because it continues from it.
 * Source: etcd server/etcdserver/snapshot_merge.go, `sendMergedSnap`.
 */
import { formatDuration } from "../../../base/duration.ts";
import { formatId } from "../../../membership/member.ts";
import { v2StoreOf, readMemberTable } from "../../../membership/membership.ts";
import { databaseScanMs } from "../../../peer/limits.ts";
import type { PeerTransport } from "../../../peer/transport.ts";
import type { Clock } from "../../../platform/clock.ts";
import type { Logger } from "../../../platform/logger.ts";
import type { MemoryStorage } from "../../../raft/memory-storage.ts";
import type { RawNode } from "../../../raft/raw-node.ts";
import type { Backend, SnapshotImage } from "../../../storage/backend/backend.ts";
import { readConsistentIndex, readTerm } from "../../../storage/backend/schema.ts";
import { type ConfState, createConfState, type Message } from "../../../wire/raft/types.ts";

/** The same limit as in etcd. Each transfer pins the pages of its image. */
const SENDING_MAX = 16;
/** The log is retained for at least this long after a transfer, so that the receiver can fetch the later entries. */
const RELEASE_DELAY_MS = 30_000;
const CATCH_UP_CHECK_MS = 1_000;
/** A receiver responds to heartbeats while it installs. One that has sent nothing for this long is down. */
const SILENCE_MS_MAX = 10_000;
/** An installation scans the database for free pages, and again for the key index. */
const SCANS_PER_INSTALLATION = 2;
/** Every commit frees a few pages, so an image that holds less is not the cause of a shortage. */
const HARMLESS_BYTES_MAX = 1 << 20;

export interface SnapshotSourceParts {
  readonly backend: Backend;
  readonly node: Pick<RawNode, "status">;
  readonly storage: Pick<MemoryStorage, "firstWithin">;
  /** The size to which the in-memory log may grow for a connected follower that lags. */
  readonly laggingBytesMax: number;
  readonly clock: Clock;
  readonly log: Logger;
  readonly memberId: bigint;
  /** Infinity without a quota. */
  readonly quotaBytes: number;
}

/**
 * The entries after `index` are retained. It is the index that Raft requested, not the later one of the image: Raft probes from
 * there while the receiver installs, and would send another snapshot if those entries were compacted.
 */
interface Hold {
  readonly index: number;
}

export class SnapshotSource {
  readonly #parts: SnapshotSourceParts;
  #sending = 0;
  readonly #holds = new Set<Hold>();

  constructor(parts: SnapshotSourceParts) {
    this.#parts = parts;
  }

  /** The in-memory log must not be compacted beyond this index. Infinity if no receiver needs it. */
  get heldIndex(): number {
    return Math.min(this.#laggingIndex(), ...[...this.#holds].map(({ index }) => index));
  }

  /** Whether the receiver of a snapshot holds the log. */
  get hasReceiver(): boolean {
    return this.#holds.size > 0;
  }

  /** A follower that waits only for its in-flight appends gets a longer log, because a snapshot fails its clients' pending writes. */
  #laggingIndex(): number {
    const { node, storage, laggingBytesMax } = this.#parts;
    let index = Infinity;
    for (const { inflights, match, next } of node.status().progress.values()) {
      if (!inflights.isFullByBytes) continue;
      const first = storage.firstWithin(laggingBytesMax);
      if (next >= first) index = Math.min(index, Math.max(match, first - 1));
    }
    return index;
  }

  /** @returns false if too many transfers are in flight. Otherwise the transport reports the result. */
  send(message: Message, transport: PeerTransport): boolean {
    if (this.#sending >= SENDING_MAX) return false;
    this.#sending++;
    const hold = { index: message.snapshot?.metadata.index ?? 0 };
    this.#holds.add(hold);
    this.#parts.backend.snapshot().then(
      (image) => this.#sendImage(message, image, transport, hold),
      // The backend has already reported the fatal error to the member.
      () => {
        this.#sending--;
        this.#holds.delete(hold);
      },
    );
    return true;
  }

  #sendImage(message: Message, image: SnapshotImage, transport: PeerTransport, hold: Hold): void {
    const { clock, log, memberId } = this.#parts;
    const snapshot = {
      data: v2StoreOf(image),
      metadata: {
        index: readConsistentIndex(image),
        term: readTerm(image),
        confState: confStateOf(image),
      },
    };
    const fields = { from: formatId(memberId), to: formatId(message.to), bytes: image.size };
    const startedMs = clock.monotonic();
    log.info("sending merged snapshot", fields);
    transport.sendSnapshot(
      { ...message, snapshot },
      {
        size: image.size,
        read: async (target, position) => {
          const count = await image.read(target, position);
          // The peer may take minutes to respond.
          if (position + count === image.size) image.close();
          return count;
        },
        blocksWrites: () => this.#pinsTooMuch(),
        close: (sent) => {
          image.close();
          this.#sending--;
          if (sent) {
            log.info("sent merged snapshot", { ...fields, took: formatDuration(clock.monotonic() - startedMs) });
            this.#releaseAfterCatchUp(message.to, image.size, transport, hold);
          } else this.#holds.delete(hold);
        },
      },
    );
  }

  /** Whether the free pages that open views keep from reuse exceed a quarter of the space that is left. */
  #pinsTooMuch(): boolean {
    const { backend, quotaBytes } = this.#parts;
    const pinnedBytes = backend.sizeInUse - backend.sizeNeeded;
    return pinnedBytes > Math.max(HARMLESS_BYTES_MAX, (quotaBytes - backend.sizeInUse) / 4);
  }

  /**
   * A receiver acknowledges no entries while it installs the snapshot, which takes minutes for a large database. If the log
   * were compacted meanwhile, it would need one snapshot after another.
   */
  #releaseAfterCatchUp(id: bigint, databaseBytes: number, transport: PeerTransport, hold: Hold): void {
    const { clock, node } = this.#parts;
    const deadlineMs = clock.monotonic() + RELEASE_DELAY_MS + SCANS_PER_INSTALLATION * databaseScanMs(databaseBytes);
    // The connection status is no sign of life: a new member rejects streams until the snapshot tells it its peers.
    const counters = transport.metrics.of(id);
    let heard = { bytes: counters.receivedBytes, atMs: clock.monotonic() };
    const check = (previousLastIndex: number): void => {
      const nowMs = clock.monotonic();
      if (counters.receivedBytes !== heard.bytes) heard = { bytes: counters.receivedBytes, atMs: nowMs };
      const { progress, lastIndex } = node.status();
      const isLagging = (progress.get(id)?.match ?? Infinity) < previousLastIndex;
      const isWaitedFor = isLagging && nowMs - heard.atMs < SILENCE_MS_MAX && nowMs < deadlineMs;
      if (isWaitedFor) clock.setTimer(() => check(lastIndex), CATCH_UP_CHECK_MS);
      else this.#holds.delete(hold);
    };
    clock.setTimer(() => check(node.status().lastIndex), RELEASE_DELAY_MS);
  }
}

/** Derived from the members. The `confState` row is not used: after a restore it still describes the former cluster. */
function confStateOf(image: SnapshotImage): ConfState {
  const members = readMemberTable(image).list();
  return {
    ...createConfState(),
    voters: members.filter(({ isLearner }) => !isLearner).map(({ id }) => id),
    learners: members.filter(({ isLearner }) => isLearner).map(({ id }) => id),
  };
}
