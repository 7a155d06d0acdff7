/**
 * Rebuilds a configuration from a ConfState. For a joint configuration, it adds the outgoing voters one at a time and
 * then enters the joint state. Mirrors etcd-io/raft confchange/restore.go.
 */
import { ConfChangeType } from "../../wire/raft/types.ts";
import type { ConfChangeSingle, ConfState } from "../../wire/raft/types.ts";
import type { Tracker } from "../tracker.ts";
import { Changer } from "./changer.ts";
import type { RaftGroup } from "./changer.ts";

/**
 * Brings `tracker`, which must be empty, to the configuration in `confState`.
 * @throws {ConfChangeError} if no sequence of changes produces it.
 */
export function restoreConfig(tracker: Tracker, confState: ConfState, lastIndex: number): void {
  const step = (change: (changer: Changer) => RaftGroup): void => {
    const { config, progress } = change(new Changer(tracker, lastIndex));
    tracker.install(config, progress);
  };
  const incoming = incomingChanges(confState);
  if (confState.votersOutgoing.length === 0) {
    for (const single of incoming) step((changer) => changer.simple([single]));
    return;
  }
  for (const nodeId of confState.votersOutgoing) {
    step((changer) => changer.simple([{ type: ConfChangeType.AddNode, nodeId }]));
  }
  step((changer) => changer.enterJoint(confState.autoLeave, incoming));
}

/** The changes from the outgoing to the incoming half: remove all outgoing voters, then add all current members. */
function incomingChanges(confState: ConfState): ConfChangeSingle[] {
  const as =
    (type: ConfChangeType) =>
    (nodeId: bigint): ConfChangeSingle => ({ type, nodeId });
  return [
    ...confState.votersOutgoing.map(as(ConfChangeType.RemoveNode)),
    ...confState.voters.map(as(ConfChangeType.AddNode)),
    ...confState.learners.map(as(ConfChangeType.AddLearnerNode)),
    ...confState.learnersNext.map(as(ConfChangeType.AddLearnerNode)),
  ];
}
