/**
 * Handles a stalled WAL. Heartbeats and linearizable reads do not wait for the disk, so followers cannot detect a
 * leader that has stopped writing. That leader would block the cluster for as long as its disk stalls. Therefore:
 *
 *     WAL writes are pending and none has completed for an election timeout
 *       ├─ this member does not campaign until a write completes
 *       └─ it is the leader, and its connected peers form a quorum without it
 *            ├─ transfer leadership to the most up-to-date peer; try the next after each election timeout
 *            └─ all peers have been tried: step down, so that they elect a leader
 *
 * The same happens, a few election timeouts later, if the database keeps entries from being applied and they have filled the log
 * backlog, since a leader then accepts no proposals.
 *
 * A leader that applies ahead of its WAL blocks nobody, and its successor would send it no entries until its disk recovers. It
 * therefore keeps leadership for a limited time, while it applies, is not near its bound, and no follower needs its snapshot.
 *
 * If the peers cannot form a quorum, the member remains the leader: no other leader could commit, and this one still
 * serves reads. Safety is unaffected, because the leader counts itself toward a quorum only for durable entries.
 *
 * Time is counted in ticks, so that a suspended process, whose writes complete within a few ticks of resuming, is not
 * mistaken for a stalled disk. etcd's leader stops sending heartbeats while it waits for the disk, and is replaced for
 * that reason. See docs/decisions/0008-stalled-disk.md.
 */
import { formatId, type ClusterMember } from "../../membership/member.ts";
import type { Logger } from "../../platform/logger.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { DiskStallCounters } from "../contract/member.ts";

/** In election timeouts. A large commit may take longer than one, on all members at once. */
const blockedTimeoutsMax = 4;
/** In election timeouts. The leader's backups and other background work wait for its disk meanwhile. */
const aheadTimeoutsMax = 60;

export interface DiskStallParts {
  readonly node: Pick<RawNode, "id" | "isLeader" | "status" | "transferLeader" | "resign" | "holdCampaigns">;
  readonly log: Logger;
  /** The election timeout, in ticks. */
  readonly electionTicks: number;
  /** Counters of WAL saves. */
  readonly saves: { readonly savesInFlight: number; readonly savesFinished: number };
  /** The applied index, if the log backlog is full and applying waits for the database. */
  readonly blockedAt: () => number | undefined;
  /** The applied index, if a committed entry is not applied. */
  readonly applyingAt: () => number | undefined;
  /** @see ApplyAhead.hasHeadroom */
  readonly hasHeadroom: () => boolean;
  readonly voters: () => readonly ClusterMember[];
  /** Whether the peer is currently connected. */
  readonly isConnected: (id: bigint) => boolean;
}

/** Counts the consecutive ticks at which an index was defined and the same. */
class UnchangedIndex {
  ticks = 0;
  #index: number | undefined;

  tick(index: number | undefined): void {
    this.ticks = index !== undefined && index === this.#index ? this.ticks + 1 : 0;
    this.#index = index;
  }
}

export class DiskStall {
  readonly #parts: DiskStallParts;
  readonly #counters = { stalls: 0, transfers: 0, resignations: 0 };
  #lastSavesFinished = 0;
  /** Ticks with pending writes since the last write completed. */
  #ticks = 0;
  /** The value of `#ticks` from which leadership may be given up, or the next peer tried. */
  #nextAttempt = 0;
  readonly #blocked = new UnchangedIndex();
  readonly #applying = new UnchangedIndex();
  /** Transferees already tried during this stall. */
  readonly #tried = new Set<bigint>();

  constructor(parts: DiskStallParts) {
    this.#parts = parts;
  }

  get counters(): DiskStallCounters {
    return this.#counters;
  }

  /** For how many ticks the disk has made no progress. */
  get waitingTicks(): number {
    return this.#ticks;
  }

  get isStalled(): boolean {
    return this.#ticks >= this.#parts.electionTicks;
  }

  /** Call once per tick, before the Raft core's tick. */
  tick(): void {
    const { saves, electionTicks } = this.#parts;
    const isWalWaiting = saves.savesInFlight > 0 && saves.savesFinished === this.#lastSavesFinished;
    this.#lastSavesFinished = saves.savesFinished;
    this.#blocked.tick(this.#parts.blockedAt());
    this.#applying.tick(this.#parts.applyingAt());
    if (this.#blocked.ticks <= blockedTimeoutsMax * electionTicks && !isWalWaiting) return this.#onProgress();
    this.#ticks++;
    if (this.#ticks === electionTicks) this.#begin(isWalWaiting);
    if (!this.isStalled || this.#ticks < this.#nextAttempt || this.#leadsAhead()) return;
    this.#nextAttempt = this.#ticks + electionTicks;
    this.#relinquishLeadership();
  }

  #leadsAhead(): boolean {
    const { node, hasHeadroom, electionTicks } = this.#parts;
    if (!node.isLeader || this.#ticks >= aheadTimeoutsMax * electionTicks || !hasHeadroom()) return false;
    if (this.#applying.ticks >= electionTicks / 2) return false;
    return [...node.status().progress.values()].every(({ state }) => state !== "snapshot");
  }

  #onProgress(): void {
    const { node, log } = this.#parts;
    if (this.isStalled) {
      node.holdCampaigns(false);
      this.#tried.clear();
      log.info("the disk has recovered from a stall", {
        "local-member-id": formatId(node.id),
        "stalled-ticks": this.#ticks,
      });
    }
    this.#ticks = this.#nextAttempt = 0;
  }

  #begin(isWal: boolean): void {
    const { node, saves, log, electionTicks } = this.#parts;
    this.#counters.stalls++;
    node.holdCampaigns(true);
    const cause = isWal ? "no WAL write has completed for an election timeout" : "apply is blocked by the database";
    log.warn(`${cause}; the disk is stalled`, {
      "local-member-id": formatId(node.id),
      "is-leader": node.isLeader,
      "waiting-writes": saves.savesInFlight,
      "stalled-ticks": electionTicks,
    });
  }

  #relinquishLeadership(): void {
    const { node, log, voters, isConnected } = this.#parts;
    if (!node.isLeader) return;
    const all = voters();
    const peers = all.filter(({ id }) => id !== node.id && isConnected(id));
    const fields = { "local-member-id": formatId(node.id), "connected-voters": peers.length };
    if (peers.length <= all.length / 2) {
      return log.warn("disk is stalled; keeping leadership because the peers cannot form a quorum", fields);
    }
    const target = this.#mostCaughtUp(peers);
    if (target === undefined) {
      this.#counters.resignations++;
      log.warn("disk is stalled; stepping down because no peer accepted the leadership transfer", fields);
      return node.resign();
    }
    this.#tried.add(target);
    this.#counters.transfers++;
    log.warn("disk is stalled; transferring leadership", {
      ...fields,
      "transferee-member-id": formatId(target),
    });
    node.transferLeader(target);
  }

  /** The untried peer with the highest match index. */
  #mostCaughtUp(members: readonly ClusterMember[]): bigint | undefined {
    const { progress } = this.#parts.node.status();
    let best: bigint | undefined;
    let bestMatch = -1;
    for (const { id } of members) {
      const match = progress.get(id)?.match ?? -1;
      if (this.#tried.has(id) || match <= bestMatch) continue;
      best = id;
      bestMatch = match;
    }
    return best;
  }
}
