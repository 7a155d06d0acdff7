/**
 * Whether a starting member is loading its data or catching up. Progress is measured instead of inferred from the phase of the
 * start, because every phase can also wait: for a lock, a name, a peer or a backup repository.
 */
import type { Member } from "../../../server/contract/member.ts";

/** A waiting member reads small files, such as its auto-join record, again and again. */
const loadedBytesMin = 256 * 1024;
/** The leader retries a snapshot forever, also if the member can never accept it, for example because its disk is full. */
const failedSnapshotsMax = 3;

export interface StartingMember extends Pick<Member, "isReady" | "peerLink"> {
  readonly raft: Pick<Member["raft"], "appliedIndex" | "leaderId">;
  readonly counters: Pick<Member["counters"], "snapshotsInstalling">;
  readonly lifecycle: Pick<Member["lifecycle"], "isStopping">;
}

export class StartProgress {
  readonly #fileBytes: () => number;
  #member: StartingMember | undefined;
  #lastBytes = 0;
  #lastIndex = 0;

  /** @param fileBytes - the total that the process has read from and written to files. */
  constructor(fileBytes: () => number) {
    this.#fileBytes = fileBytes;
  }

  /** The member has opened its data. */
  follow(member: StartingMember): void {
    this.#member = member;
    this.#lastIndex = member.raft.appliedIndex;
  }

  /** Whether there was progress since the last call. */
  hasAdvanced(): boolean {
    const bytes = this.#fileBytes() - this.#lastBytes;
    this.#lastBytes += bytes;
    const member = this.#member;
    if (member === undefined || member.lifecycle.isStopping) return bytes >= loadedBytesMin;
    const { appliedIndex, leaderId } = member.raft;
    const hasApplied = appliedIndex > this.#lastIndex;
    this.#lastIndex = appliedIndex;
    const leader = member.peerLink(leaderId);
    // A member that waits for its promotion, or cannot send its publication, may apply the cluster's writes forever.
    if (member.isReady || leader?.hasOutbound === false || leader?.hasInbound === false) return false;
    const isReceiving = leader?.isReceivingSnapshot === true && leader.snapshotReceiveFailures < failedSnapshotsMax;
    // Background tasks use the files too.
    const hasSnapshot = isReceiving || member.counters.snapshotsInstalling > 0;
    return hasApplied || (hasSnapshot && bytes > 0);
  }
}
