/**
 * A member in another process as the source of continuous backup. Each poll moves the entries that the member has applied
 * through these stages:
 *
 *     WAL ──committed──► replica ──confirmed by the member──► uploader
 */
import { join } from "node:path";
import { formatId } from "../../membership/member.ts";
import type { Platform } from "../../platform/platform.ts";
import { sleep } from "../../platform/sleep.ts";
import type { LogPosition } from "../../storage/wal/committed-reader.ts";
import type { Member } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { BackupTool } from "../backup-tool.ts";
import type { Peers } from "../continuous/peers.ts";
import type { BaseJob, SourceMember } from "../continuous/source.ts";
import { readOrigin } from "../repository/origin.ts";
import type { TakenBackup } from "../take-backup.ts";
import { ConfirmedLog } from "./confirmed-log.ts";
import type { MemberEndpoint, MemberIdentity, MemberStatus } from "./member-endpoint.ts";
import type { MemberWal } from "./member-wal.ts";
import { ReplicaCheck } from "./replica-check.ts";
import { ReplicaShrinker } from "./replica-shrinker.ts";
import { type Replica, ReplicaError } from "./replica.ts";
import { takeBase } from "./take-base.ts";
import { type Connect, Witnesses } from "./witnesses.ts";
import type { WorkDirectory } from "./work-directory.ts";

/** Applied in one event loop iteration. */
const batchBytes = 256 << 10;
/** Applied before the replica is compared with the member again. */
const batchesPerPoll = 16;
/** A follower that has not caught up for this long misses commits, so its marks are late and its lag grows. */
const staleMs = 2_000;
/** etcd retains this many entries before its last Raft snapshot, so they are usually in the WAL. */
const recentEntries = 5_000;
const catchUpMsMax = 10_000;
const waitPauseMs = 20;

export interface FollowedParts {
  readonly platform: Platform;
  readonly dataDir: string;
  readonly endpoint: MemberEndpoint;
  readonly connect: Connect;
  readonly wal: MemberWal;
  readonly work: WorkDirectory;
  readonly replica: Replica;
  readonly tool: BackupTool;
  readonly identity: MemberIdentity;
}

export type PollResult = "current" | "behind" | "replaced";

export class FollowedMember implements SourceMember {
  readonly platform: Platform;
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly committedLog: ConfirmedLog;
  readonly scratchDir: string;
  readonly lifecycle = { isStopping: false };
  readonly seesEveryCommit = false;
  readonly #parts: FollowedParts;
  readonly #check: ReplicaCheck;
  readonly #shrinker: ReplicaShrinker;
  #members: readonly Member[] = [];
  #hasLeader = false;
  /** Monotonic. */
  #caughtUpMs = -Infinity;
  /** False at the start, and after a failed poll: the member may have been restarted on other data. */
  #isContinuous: boolean;

  /** @param isNew - the replica was just created from this WAL's member. */
  constructor(parts: FollowedParts, isNew: boolean) {
    ({ memberId: this.memberId, clusterId: this.clusterId } = parts.identity);
    this.platform = parts.platform;
    this.committedLog = new ConfirmedLog(parts.wal, parts.replica);
    this.scratchDir = parts.work.scratchDir;
    this.#parts = parts;
    const witnesses = new Witnesses(parts.platform, parts.connect, parts.identity, () => this.#members);
    this.#check = new ReplicaCheck(parts.endpoint, parts.replica, witnesses);
    this.#shrinker = new ReplicaShrinker(parts);
    this.#isContinuous = isNew;
  }

  get raft(): SourceMember["raft"] {
    return { appliedIndex: this.committedLog.index };
  }

  get receivesCommits(): boolean {
    return this.#hasLeader && this.platform.clock.monotonic() - this.#caughtUpMs < staleMs;
  }

  get firstRecentIndex(): number {
    return Math.max(1, this.committedLog.index - recentEntries);
  }

  get store(): SourceMember["store"] {
    return { currentRevision: this.committedLog.revision };
  }

  get backend(): SourceMember["backend"] {
    return this.#parts.replica;
  }

  get suspicion(): string | undefined {
    return this.#check.suspicion;
  }

  get firstUploadableIndex(): number {
    return this.#parts.replica.progress?.firstIndex ?? Infinity;
  }

  readonly membership: SourceMember["membership"] = {
    members: () => this.#members.map(({ ID, peerURLs }) => ({ id: ID, peerUrls: peerURLs })),
    voters: () =>
      this.#members.flatMap(({ ID, peerURLs, isLearner }) => (isLearner ? [] : { id: ID, peerUrls: peerURLs })),
  };

  /** Followers cannot reach each other, so they learn of each other's uploads from the repository. */
  readonly peers: Peers = {
    origin: () => readOrigin(this.platform.disk, join(this.#parts.dataDir, "member")),
    reportOf: () => Promise.resolve("absent"),
    poll: () => Promise.resolve(new Map(this.#members.map(({ ID }) => [formatId(ID), "absent"]))),
  };

  /**
   * @returns `behind` if more entries are ready, and `replaced` if the endpoint no longer has this WAL's IDs or entries.
   * @throws {ReplicaError} or an {Error} that a later poll may not have.
   */
  async poll(): Promise<PollResult> {
    const { endpoint, wal, replica } = this.#parts;
    const wasContinuous = this.#isContinuous;
    const startedMs = this.platform.clock.monotonic();
    this.#isContinuous = false;
    const status = await endpoint.status();
    if (status.memberId !== this.memberId || status.clusterId !== this.clusterId) return "replaced";
    this.#hasLeader = status.leaderId !== 0n;
    this.#check.noteAlarm(status);
    await (wasContinuous ? wal.requireUnchanged() : this.#resume());
    if (status.appliedIndex < replica.position.index) return "replaced";
    if (this.#members.length === 0) await this.#listMembers(false);
    const hasMore = await this.#apply(status);
    const { index } = replica.position;
    if (index > this.committedLog.index) this.committedLog.confirm(await this.#check.compareRevisions(status));
    await this.#check.compareHashes();
    if (index === status.appliedIndex) this.#caughtUpMs = startedMs;
    if (!hasMore) this.#shrinker.follow(status.databaseBytes);
    this.#isContinuous = true;
    return hasMore ? "behind" : "current";
  }

  async catchUp(): Promise<void> {
    await this.#listMembers(true);
    const { appliedIndex } = await this.#parts.endpoint.status();
    const untilMs = this.platform.clock.monotonic() + catchUpMsMax;
    await this.#whenConfirmed(appliedIndex, () => {
      if (this.platform.clock.monotonic() > untilMs) throw new Error("the follower has not caught up with its member");
    });
  }

  isOutvoted(): Promise<boolean> {
    return this.#check.isOutvoted();
  }

  takeSnapshot(job: BaseJob): Promise<TakenBackup> {
    const whenConfirmed = (index: number): Promise<void> =>
      this.#whenConfirmed(index, () => job.signal.throwIfAborted());
    return takeBase({ ...this.#parts, membership: this.membership, check: this.#check, whenConfirmed }, job);
  }

  async #resume(): Promise<void> {
    const { wal, replica } = this.#parts;
    const request = replica.progress?.lastRequest;
    if (request === undefined || !(await wal.resume(request)))
      throw new ReplicaError("the member's WAL no longer holds the replica's last request");
  }

  /** Applies the entries up to the member's applied index. @returns whether it stopped at the limit of a poll. */
  async #apply({ appliedIndex, leaderId }: MemberStatus): Promise<boolean> {
    const { wal, replica } = this.#parts;
    let committed: LogPosition | undefined;
    for (let batch = 0; replica.position.index < appliedIndex; batch++) {
      if (batch === batchesPerPoll) return true;
      const from = replica.position.index + 1;
      const entries = await wal.follow(from, batchBytes, committed);
      if (entries === undefined) throw new ReplicaError(`entry ${from} was purged, or replaced by a snapshot`);
      if (entries.length > 0) {
        this.committedLog.append(await replica.apply(entries.filter(({ index }) => index <= appliedIndex)));
        continue;
      }
      // The WAL records the last commit only with the next entry, and until then may hold an overwritten entry at that index.
      if (committed !== undefined || leaderId === 0n) break;
      const term = await this.#listMembers(true).catch(() => undefined);
      if (term === undefined) break;
      committed = { index: appliedIndex, term };
    }
    return false;
  }

  /** @returns the term of the response. */
  async #listMembers(isLinearizable: boolean): Promise<number> {
    const { members, term } = await this.#parts.endpoint.members(isLinearizable);
    this.#members = members;
    return term;
  }

  /** Resolves when the entry is confirmed, and a poll since this call has found the same history. @param giveUp - ends the wait by throwing. */
  async #whenConfirmed(index: number, giveUp: () => void): Promise<void> {
    const sinceMs = this.platform.clock.monotonic();
    while (this.committedLog.index < index || this.#caughtUpMs < sinceMs) {
      giveUp();
      await sleep(this.platform.clock, waitPauseMs);
    }
  }
}
