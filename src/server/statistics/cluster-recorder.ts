/** Records elections, membership changes, alarms and compactions in a member's event log. */
import { AlarmType } from "../../alarm/alarm-store.ts";
import { formatId } from "../../membership/member.ts";
import type { Member } from "../contract/member.ts";
import { changesBetween, type ClusterState, electionBetween } from "./cluster-changes.ts";

const alarmNames: Readonly<Record<number, string>> = { [AlarmType.NoSpace]: "NOSPACE", [AlarmType.Corrupt]: "CORRUPT" };

type Source = Pick<Member, "events" | "raft" | "membership" | "alarms" | "store" | "isReady">;

export class ClusterRecorder {
  readonly #member: Source;
  #state: ClusterState;

  constructor(member: Source) {
    this.#member = member;
    this.#state = this.#read(undefined);
  }

  /** The first leader that a follower learns of may have been elected long ago. */
  noteLeader(): void {
    const { raft, events } = this.#member;
    if (raft.leaderId === 0n) return;
    const before = this.#state;
    const leader = { id: formatId(raft.leaderId), term: raft.term };
    this.#state = { ...before, leader };
    if (before.leader === undefined && !raft.isLeader) return;
    for (const event of electionBetween(before, this.#read(leader))) events.record(event);
  }

  /** Until the member is ready, it applies entries of unknown age. */
  noteEntry(): void {
    const before = this.#state;
    this.skipChanges();
    if (!this.#member.isReady) return;
    for (const event of changesBetween(before, this.#state)) this.#member.events.record(event);
  }

  /** For changes of unknown age, such as those in a snapshot. */
  skipChanges(): void {
    this.#state = this.#read(this.#state.leader);
  }

  #read(leader: ClusterState["leader"]): ClusterState {
    const { membership, alarms, store, raft } = this.#member;
    return {
      leader,
      members: membership
        .members()
        .map(({ id, name, isLearner, peerUrls }) => ({ id: formatId(id), name, isLearner, peerUrls })),
      alarms: alarms
        .list()
        .map(({ memberId, alarm }) => ({ memberId: formatId(memberId), name: alarmNames[alarm] ?? String(alarm) })),
      compactRevision: Math.max(0, store.compactRevision),
      index: raft.appliedIndex,
    };
  }
}
