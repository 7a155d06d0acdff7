/** What continuous backup needs from the member that it backs up: one in this process, or one whose WAL is followed. */
import type { ClusterMember } from "../../membership/member.ts";
import type { KeyValueHash } from "../../mvcc/hash.ts";
import type { Member } from "../../server/contract/member.ts";
import type { SnapshotJob } from "../snapshot-pipeline.ts";
import type { TakenBackup } from "../take-backup.ts";
import type { Peers } from "./peers.ts";

export interface SourceMember extends Pick<Member, "platform" | "memberId" | "clusterId"> {
  readonly committedLog: Pick<Member["committedLog"], "onApplied" | "isSettled" | "read">;
  readonly raft: Pick<Member["raft"], "appliedIndex">;
  readonly store: Pick<Member["store"], "currentRevision">;
  readonly backend: Pick<Member["backend"], "size">;
  readonly membership: Record<"members" | "voters", () => readonly Pick<ClusterMember, "id" | "peerUrls">[]>;
  readonly lifecycle: Pick<Member["lifecycle"], "isStopping">;
  readonly events?: Pick<Member["events"], "record">;
  readonly peers: Peers;
  /** Whether the cluster's commits reach this process now: the member has a leader, and a backup follower keeps up with it. */
  readonly receivesCommits: boolean;
  /** Where the recent entries begin, which are cheap to read. A comparison with a timeline looks no further back. */
  readonly firstRecentIndex: number;
  /** Whether nothing can be committed without this process seeing it immediately. */
  readonly seesEveryCommit: boolean;
  /** Earlier entries may identify a history, but must not be added to a timeline. */
  readonly firstUploadableIndex: number;
  /** For the unencrypted copies of a base. */
  readonly scratchDir: string;
  /** Why a third source holds the member's database to be corrupt. A member in this process has its own checks. */
  readonly suspicion?: string | undefined;
  /** Whether a majority has other revisions than the member. */
  isOutvoted?(): Promise<boolean>;
  /** Resolves when everything that was committed before the call is applied. Rejects without a quorum. */
  catchUp(): Promise<void>;
  /** Writes a verified snapshot to `job.directory`. @throws {Error} */
  takeSnapshot(job: BaseJob): Promise<TakenBackup>;
  /** The member's own HashKV at the current revision, if computing it does not block the member. */
  readonly hashKv?: (signal: AbortSignal) => Promise<KeyValueHash | undefined>;
}

export type BaseJob = SnapshotJob & { readonly signal: AbortSignal };
