/**
 * Sends snapshots to followers whose next entries have been compacted. Raft only requests a snapshot; it is assembled
 * here from one image of the database, so that all parts describe the same index:
 *
 *     image ──┬─ consistent_index, term, members ────► the message's metadata
 *             ├─ members, cluster version ───────────► its payload (the v2 store)
 *             └─ all bytes ──────────────────────────► the body after it
 *
 * The receiver then needs the entries that were written meanwhile; see ../catch-up/.
 * Source: etcd server/etcdserver/snapshot_merge.go, `sendMergedSnap`.
 */
import { formatDuration } from "../../../base/duration.ts";
import { formatId } from "../../../membership/member.ts";
import { v2StoreOf, readMemberTable } from "../../../membership/membership.ts";
import type { PeerTransport } from "../../../peer/transport.ts";
import type { Clock } from "../../../platform/clock.ts";
import type { Logger } from "../../../platform/logger.ts";
import type { Backend, SnapshotImage } from "../../../storage/backend/backend.ts";
import { readConsistentIndex, readTerm } from "../../../storage/backend/schema.ts";
import { blocksWrites } from "../../../storage/backend/stalled-reader.ts";
import { type ConfState, createConfState, type Message } from "../../../wire/raft/types.ts";

/** The same limit as in etcd. Each transfer pins the pages of its image. */
const SENDING_MAX = 16;

export interface SnapshotSourceParts {
  readonly backend: Backend;
  readonly clock: Clock;
  readonly log: Logger;
  readonly memberId: bigint;
  /** Infinity without a quota. */
  readonly quotaBytes: number;
}

export class SnapshotSource {
  readonly #parts: SnapshotSourceParts;
  #sending = 0;

  constructor(parts: SnapshotSourceParts) {
    this.#parts = parts;
  }

  /** @returns false if too many transfers are in flight. Otherwise the transport reports the result. */
  send(message: Message, transport: PeerTransport): boolean {
    if (this.#sending >= SENDING_MAX) return false;
    this.#sending++;
    this.#parts.backend.snapshot().then(
      (image) => this.#sendImage(message, image, transport),
      // The backend has already reported the fatal error to the member.
      () => this.#sending--,
    );
    return true;
  }

  #sendImage(message: Message, image: SnapshotImage, transport: PeerTransport): void {
    const { backend, clock, log, memberId, quotaBytes } = this.#parts;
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
        blocksWrites: () => blocksWrites(backend.sizeInUse - backend.sizeNeeded, backend.sizeInUse, quotaBytes),
        close: (sent) => {
          image.close();
          this.#sending--;
          if (sent)
            log.info("sent merged snapshot", { ...fields, took: formatDuration(clock.monotonic() - startedMs) });
        },
      },
    );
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
