/**
 * Compares this member's HashKV with its peers': at startup (feature gate `InitialCorruptCheck`) and, on the leader,
 * periodically over all data (`--corrupt-check-time`) or over the hashes of recent compactions (`CompactHashCheck`).
 * A mismatch at the same revision and compact revision prevents the start, or raises the CORRUPT alarm, which stops all writes.
 * Unlike in etcd, learners are not asked, so that a learner cannot stop the cluster. Source: etcd server/etcdserver/corrupt.go.
 */
import { memberVerdict } from "../../../base/corruption-verdicts.ts";
import { AlarmType } from "../../../alarm/alarm-store.ts";
import { Backoff } from "../../../base/backoff.ts";
import { CorruptionError } from "../../../base/corruption.ts";
import { formatDuration } from "../../../base/duration.ts";
import { PRESENT } from "../../../hashes/collector.ts";
import type { Comparison } from "../../../hashes/comparison.ts";
import { isDeclined } from "../../../hashes/declined.ts";
import type { PeerTarget } from "../../../hashes/peer-target.ts";
import { type ClusterMember, formatId } from "../../../membership/member.ts";
import type { Membership } from "../../../membership/membership.ts";
import type { KeyValueHash } from "../../../mvcc/hash.ts";
import type { Store } from "../../../mvcc/store.ts";
import type { RevisionHash } from "../../../peer/handlers.ts";
import type { Clock, Timer } from "../../../platform/clock.ts";
import type { Logger } from "../../../platform/logger.ts";
import { AlarmRequest, AlarmRequest_AlarmAction as AlarmAction } from "../../../wire/gen/etcdserverpb/rpc.ts";
import { EtcdError } from "../../../wire/errors.ts";
import type { Standing } from "../../contract/member.ts";
import { DifferentDataError } from "../../contract/start-error.ts";
import { hashKv, type LocalHash, type PeerHash, type PeerHashes } from "./peer-hashes.ts";

/** The longest pause between two checks of a compaction whose hash a peer lacks. */
const rescanMsMax = 3_600_000;

export interface CorruptionCheckParts {
  readonly memberId: bigint;
  readonly hashes: PeerHashes;
  readonly clock: Clock;
  readonly log: Logger;
  readonly requestTimeoutMs: number;
  /** The hash of a peer with another history is no evidence of corruption. */
  readonly mayHaveOtherHistory?: (peerId: bigint) => boolean;
  readonly membership: Pick<Membership, "members">;
  readonly store: Store;
  /** False while the database is an unverified copy, which does not count toward a majority. */
  readonly isVerified: () => boolean;
}

/** Settings and dependencies of the leader's periodic checks. */
export interface LeaderChecks {
  /** 0: never. */
  readonly intervalMs: number;
  /** 0: never. */
  readonly compactionIntervalMs: number;
  readonly isLeader: () => boolean;
  readonly readIndex: () => Promise<void>;
  readonly proposeAlarm: (request: Uint8Array) => void;
}

/** A member whose data differs, and the log entry that reports it. */
interface Mismatch {
  readonly id: bigint;
  readonly message: string;
  readonly fields: Record<string, unknown>;
}

interface Parts extends CorruptionCheckParts {
  /** False if the peers may belong to a second cluster. Their majority then proves no corruption. */
  readonly sharesHistory?: () => Promise<boolean>;
}

export class CorruptionCheck {
  readonly #parts: Parts;
  readonly #timers: Timer[] = [];
  /** The newest compaction whose hash all members have confirmed. */
  #checkedRevision = 0;
  /** The compaction whose hashes have last raised the alarm. */
  #reportedRevision = 0;
  /** A peer that lacks the hash of its latest compaction, as after a restart, scans its database for each request. */
  #rescan: { readonly revision: number; readonly backoff: Backoff; dueMs: number } | undefined;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  /** @throws {DifferentDataError} when a peer differs and no majority confirms this member. */
  async beforeStart(): Promise<Standing> {
    const { log, memberId, requestTimeoutMs } = this.#parts;
    const local = { "local-member-id": formatId(memberId) };
    log.info("starting initial corruption check", { ...local, timeout: formatDuration(requestTimeoutMs) });
    const own = await hashKv(this.#parts, PRESENT);
    const peers = await this.#counterparts(own);
    for (const { target, hash, error } of peers) {
      const { id, urls } = target;
      const fields = {
        ...local,
        "local-member-revision": own.hashRevision,
        "local-member-compact-revision": own.compactRevision,
        "local-member-hash": own.hash,
        "remote-peer-id": formatId(id),
        "remote-peer-endpoints": urls,
      };
      if (hash === undefined) {
        const reason = error instanceof EtcdError ? error.reason : undefined;
        if (reason === "futureRevision") log.warn("cannot fetch hash from slow remote peer", { ...fields, error });
        if (reason === "compacted") {
          log.warn("cannot fetch hash from remote peer; local member is behind", { ...fields, error });
        }
        continue;
      }
      if (hash.hash === own.hash) continue;
      const isComparable = hash.compactRevision === own.compactRevision;
      const subject = isComparable ? "hash values" : "compact revision values";
      log.warn(`found different ${subject} from remote peer`, {
        ...fields,
        "remote-peer-revision": hash.currentRevision,
        "remote-peer-compact-revision": hash.compactRevision,
        "remote-peer-hash": hash.hash,
      });
    }
    const comparison = this.#parts.hashes.compare(own, peers);
    const majority = majorityOf(this.#parts, comparison);
    if (!comparison.differs) {
      log.info("initial corruption checking passed; no corruption", local);
      if (comparison.missing.size === 0) return "unanimous";
      return majority === "local" ? "confirmed" : "undecided";
    }
    if (majority !== "local") {
      const isOutvoted = majority === "peers" && (await this.#parts.sharesHistory?.()) !== false;
      throw new DifferentDataError(`${formatId(memberId)} found data inconsistency with peers`, isOutvoted);
    }
    const ids = comparison.against(memberId).differing.flat().map(formatId);
    log.error("a majority confirms the data of this member; other members are corrupt", {
      ...local,
      "corrupt-member-ids": ids,
    });
    return "confirmed";
  }

  /** Starts the periodic checks, which run only while this member is the leader. */
  startPeriodic(checks: LeaderChecks): void {
    const { log, memberId } = this.#parts;
    if (checks.intervalMs > 0) {
      const fields = { "local-member-id": formatId(memberId), interval: formatDuration(checks.intervalMs) };
      log.info("enabled corruption checking", fields);
    }
    this.#every(checks.intervalMs, checks, () => this.#checkAll(checks));
    this.#every(checks.compactionIntervalMs, checks, () => this.#checkCompactions(checks));
  }

  stop(): void {
    for (const timer of this.#timers) timer.cancel();
  }

  /** Skips a run while the previous run of the same check is in progress. The two kinds of check are independent. */
  #every(ms: number, checks: LeaderChecks, check: () => Promise<void>): void {
    if (ms <= 0) return;
    let isRunning = false;
    const run = async (): Promise<void> => {
      if (!checks.isLeader() || isRunning) return;
      isRunning = true;
      try {
        await check();
      } catch (error) {
        this.#parts.log.warn("failed to check hash KV", { error });
        if (error instanceof CorruptionError) raiseAlarm(checks, this.#parts.memberId);
      } finally {
        isRunning = false;
      }
    };
    this.#timers.push(this.#parts.clock.setTicker(() => void run(), ms));
  }

  /**
   * The alarm blocks all writes, so a mismatch is checked twice. A follower that compacted after the leader was hashed
   * responds with the compaction's cached hash, which follows slightly different rules. By the second check the leader
   * has compacted too.
   */
  async #checkAll(checks: LeaderChecks): Promise<void> {
    let found = await this.#compareAll(checks);
    if (found.mismatches.length > 0) found = await this.#compareAll(checks);
    const { mismatches, peersChecked } = found;
    for (const { message, fields } of mismatches) this.#parts.log.warn(message, fields);
    // One alarm is enough to stop writes. The warnings above name all affected members.
    if (mismatches.length > 0) raiseAlarm(checks, mismatches[0].id);
    this.#parts.log.info("finished peer corruption check", { "number-of-peers-checked": peersChecked });
  }

  /** After a linearizable read on the leader, no follower's earlier response can be ahead of the leader. */
  async #compareAll(checks: LeaderChecks): Promise<{ mismatches: Mismatch[]; peersChecked: number }> {
    const before = await hashKv(this.#parts, PRESENT);
    const peers = await this.#counterparts(before);
    await checks.readIndex();
    const after = await hashKv(this.#parts, PRESENT);
    const mismatches = [...this.#mismatchOfLeader(before, after)];
    const majority = majorityOf(this.#parts, this.#parts.hashes.compare(before, peers));
    if (majority === "peers") {
      const fields = { "leader-revision": before.revision, "leader-hash": before.hash };
      mismatches.push({
        id: this.#parts.memberId,
        message: "the leader's hash differs from that of a majority",
        fields,
      });
    }
    let peersChecked = 0;
    for (const { target, hash, error } of peers) {
      const { id } = target;
      if (isDeclined(error, "corrupt")) {
        mismatches.push({
          id,
          message: "a follower cannot read its database file",
          fields: { "follower-peer-id": formatId(id), error },
        });
      }
      if (hash === undefined) continue;
      peersChecked++;
      mismatches.push(...mismatchesOfFollower(id, hash, { before, after, hasMajority: majority === "local" }));
    }
    return { mismatches, peersChecked };
  }

  #mismatchOfLeader(before: RevisionHash, after: RevisionHash): Mismatch[] {
    const { hashRevision, compactRevision } = before;
    const isSameState = after.hashRevision === hashRevision && after.compactRevision === compactRevision;
    if (!isSameState || after.hash === before.hash) return [];
    const fields = {
      "revision-1": hashRevision,
      "compact-revision-1": compactRevision,
      "hash-1": before.hash,
      "revision-2": hashRevision,
      "compact-revision-2": compactRevision,
      "hash-2": after.hash,
    };
    return [{ id: this.#parts.memberId, message: "found hash mismatch", fields }];
  }

  /** Checks the newest compaction first. Once all members confirm a compaction, older compactions need no check. */
  async #checkCompactions(checks: LeaderChecks): Promise<void> {
    const { log, memberId, requestTimeoutMs, store } = this.#parts;
    log.info("starting compact hash check", {
      "local-member-id": formatId(memberId),
      timeout: formatDuration(requestTimeoutMs),
    });
    const unchecked = store.compactionHashes.filter(({ revision }) => revision > this.#checkedRevision);
    let checked = 0;
    for (const own of unchecked.toReversed()) {
      checked++;
      if (await this.#checkCompaction(checks, own)) break;
    }
    log.info("finished compaction hash check", { "number-of-hashes-checked": checked });
  }

  /** @returns whether older compactions need no check: all members have confirmed this one, or the alarm is raised. */
  async #checkCompaction(checks: LeaderChecks, own: KeyValueHash): Promise<boolean> {
    const { log, clock } = this.#parts;
    if (this.#rescan?.revision === own.revision && clock.monotonic() < this.#rescan.dueMs) return false;
    const peers = await this.#peerHashes(own.revision);
    if (peers.length === 0) return false;
    let vote = this.#vote(own, peers);
    // A peer that has not compacted yet computed its hash by slightly different rules.
    if (vote.differs) vote = this.#vote(own, await this.#hashesOfCompacted(own.revision));
    if (vote.differs) {
      // The hashes never change. After a repair, or if the corrupt value was compacted, they must not raise the alarm again.
      if (own.revision === this.#reportedRevision && (await this.#areAllEqual())) this.#checkedRevision = own.revision;
      else this.#reportMinority(checks, own, vote);
      this.#reportedRevision = own.revision;
      return true;
    }
    if (peers.some(({ hash }) => hash?.compactRevision === own.revision)) this.#delayRescan(checks, own.revision);
    const fields = {
      "number-of-peers-checked": vote.hashes.size - 1,
      revision: own.revision,
      compactRevision: own.compactRevision,
    };
    if (vote.missing.size > 0) {
      log.warn("skipped revision in compaction hash check; was not able to check all peers", {
        ...fields,
        "number-of-peers": peers.length,
      });
      return false;
    }
    log.info("successfully checked hash on whole cluster", fields);
    this.#checkedRevision = own.revision;
    return true;
  }

  /** The hash may still appear, because a peer that is compacting responds in the same way. */
  #delayRescan({ compactionIntervalMs: first }: LeaderChecks, revision: number): void {
    if (this.#rescan?.revision !== revision)
      this.#rescan = { revision, backoff: new Backoff({ first: first / 2, max: rescanMsMax }), dueMs: 0 };
    this.#rescan.dueMs = this.#parts.clock.monotonic() + this.#rescan.backoff.nextMs();
  }

  /** Whether the current data of every voter equals this member's. */
  async #areAllEqual(): Promise<boolean> {
    const own = await hashKv(this.#parts, PRESENT);
    const { differs, missing } = this.#parts.hashes.compare(own, await this.#counterparts(own));
    return !differs && missing.size === 0;
  }

  /** Logs the peers that have no comparable hash. */
  #vote(own: KeyValueHash, peers: readonly PeerHash[]): Comparison {
    const vote = this.#parts.hashes.compare(own, peers, true);
    for (const { target, hash } of peers.filter((peer) => vote.missing.has(peer.target.id))) {
      const reason =
        hash === undefined
          ? "no response"
          : `the peer's CompactRevision ${hash.compactRevision} doesn't match leader's CompactRevision ${own.compactRevision}`;
      this.#parts.log.warn("Skipped peer's hash", {
        "number-of-peers": peers.length,
        "leader-id": formatId(this.#parts.memberId),
        "peer-id": formatId(target.id),
        reason,
      });
    }
    return vote;
  }

  /** The hashes at `revision`, only from the peers that had compacted to that revision before the request. */
  async #hashesOfCompacted(revision: number): Promise<PeerHash[]> {
    const present = await this.#peerHashes(PRESENT);
    const responses = await this.#peerHashes(revision);
    return responses.map((peer) => {
      const compacted = present.find(({ target }) => target.id === peer.target.id)?.hash?.compactRevision ?? -1;
      return compacted >= revision ? peer : { ...peer, hash: undefined };
    });
  }

  /** Reports the members that differ from a majority. Without a majority, the alarm is raised for the whole cluster. */
  #reportMinority(checks: LeaderChecks, own: KeyValueHash, vote: Comparison): void {
    const [local, ...differing] = vote.sides;
    const [largest] = differing.toSorted((a, b) => b.length - a.length);
    const majority = majorityOf(this.#parts, vote);
    const majorityIds = { local, peers: largest, none: undefined }[majority];
    const leader = {
      "leader-id": formatId(this.#parts.memberId),
      "leader-revision": own.revision,
      "leader-compact-revision": own.compactRevision,
      "leader-hash": own.hash,
    };
    if (majorityIds === undefined) {
      const message = "Detected compaction hash mismatch but cannot identify the corrupted members";
      this.#parts.log.error(`${message}, so intentionally set the memberID as 0`, leader);
      raiseAlarm(checks, 0n);
    }
    for (const ids of [local, ...differing]) {
      if (ids === majorityIds) continue;
      if (majorityIds !== undefined) for (const id of ids) raiseAlarm(checks, id);
      this.#parts.log.error("Detected compaction hash mismatch", {
        ...leader,
        "peer-hash": vote.hashes.get(ids[0]),
        "peer-ids": ids.map(formatId).join(","),
        "quorum-exist": majorityIds !== undefined,
      });
    }
  }

  #peerHashes(revision: number): Promise<PeerHash[]> {
    return this.#parts.hashes.collect(targetsOf(this.#parts), { revision, mayScan: true });
  }

  #counterparts(own: LocalHash): Promise<PeerHash[]> {
    return this.#parts.hashes.counterparts(targetsOf(this.#parts), own, { mayScan: true });
  }
}

/** The other voters. */
function peersOf({ membership, memberId }: CorruptionCheckParts): ClusterMember[] {
  return membership.members().filter(({ id, isLearner }) => id !== memberId && !isLearner);
}

export function targetsOf(parts: CorruptionCheckParts): PeerTarget[] {
  return peersOf(parts).map((peer) => {
    const target = parts.hashes.target(peer);
    const hashOfSameHistory = async (revision: number): Promise<RevisionHash> => {
      const hash = await target.hashKv(revision);
      // Checked last, because a peer that has just started may be isolated while it computes the hash.
      if (parts.mayHaveOtherHistory?.(peer.id) === true) throw new Error("the peer may have another history");
      return hash;
    };
    return { ...target, hashKv: hashOfSameHistory };
  });
}

/** Which side's data a majority holds, among the voters and this member. */
export function majorityOf(parts: CorruptionCheckParts, found: Comparison): "local" | "peers" | "none" {
  const { agreeing, differing } = found.against(parts.memberId);
  return memberVerdict({
    // A peer may have been removed since it responded.
    members: Math.max(peersOf(parts).length + 1, found.hashes.size),
    isVerified: parts.isVerified(),
    agreeing: agreeing.length,
    differing: differing.map((ids) => ids.length),
  });
}

/** The mismatches in a follower's hash, which it computed between the leader's two hashes. */
function mismatchesOfFollower(
  id: bigint,
  hash: RevisionHash,
  leader: { readonly before: RevisionHash; readonly after: RevisionHash; readonly hasMajority: boolean },
): Mismatch[] {
  const { before, after, hasMajority } = leader;
  const mismatches: Mismatch[] = [];
  const follower = { "follower-peer-id": formatId(id) };
  const compactRevisions = {
    "leader-compact-revision": after.compactRevision,
    "follower-compact-revision": hash.compactRevision,
  };
  if (hash.currentRevision > after.currentRevision) {
    const revisions = { "leader-revision": after.currentRevision, "follower-revision": hash.currentRevision };
    const message = "revision from follower must be less than or equal to leader's";
    mismatches.push({ id, message, fields: { ...revisions, ...follower } });
  }
  if (hash.compactRevision > after.compactRevision) {
    const message = "compact revision from follower must be less than or equal to leader's";
    mismatches.push({ id, message, fields: { ...compactRevisions, ...follower } });
  }
  if (hash.compactRevision === before.compactRevision && hash.hash !== before.hash) {
    const hashes = { "leader-hash": before.hash, "follower-hash": hash.hash };
    const message = "same compact revision then hashes must match";
    // In a tie the leader may be the corrupt one. ID 0 stands for the whole cluster.
    mismatches.push({ id: hasMajority ? id : 0n, message, fields: { ...compactRevisions, ...hashes, ...follower } });
  }
  return mismatches;
}

export function raiseAlarm({ proposeAlarm }: Pick<LeaderChecks, "proposeAlarm">, id: bigint): void {
  const request = { action: AlarmAction.ACTIVATE, memberID: id, alarm: AlarmType.Corrupt };
  proposeAlarm(AlarmRequest.encode(request).finish());
}
