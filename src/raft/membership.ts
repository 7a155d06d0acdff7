/** Activates a configuration at startup, from a ConfChange or from a snapshot. Mirrors the same part of raft.go. */
import { assert, InvariantError, unreachable } from "../base/assert.ts";
import { NONE } from "../wire/raft/types.ts";
import type { ConfChangeV2, ConfState, Snapshot } from "../wire/raft/types.ts";
import { Changer, ConfChangeError } from "./confchange/changer.ts";
import type { RaftGroup } from "./confchange/changer.ts";
import { confChangeMode } from "./confchange/conf-change.ts";
import { restoreConfig } from "./confchange/restore.ts";
import { describeConfig, describeConfState, hex } from "./describe.ts";
import { compareIds } from "./quorum/majority.ts";
import type { Raft } from "./raft.ts";
import { broadcastAppend, maybeSendAppend } from "./replication.ts";
import { Tracker } from "./tracker.ts";

/**
 * Applies a committed ConfChange. Every node applies it to the same configuration, so an invalid change violates an
 * invariant.
 */
export function applyConfChange(raft: Raft, change: ConfChangeV2): ConfState {
  const { config, progress } = groupAfterChange(raft, change);
  raft.tracker.install(config, progress);
  return enterConfig(raft);
}

function groupAfterChange(raft: Raft, change: ConfChangeV2): RaftGroup {
  const changer = new Changer(raft.tracker, raft.log.lastIndex());
  const mode = confChangeMode(change);
  try {
    switch (mode.kind) {
      case "leaveJoint":
        return changer.leaveJoint();
      case "enterJoint":
        return changer.enterJoint(mode.autoLeave, change.changes);
      case "simple":
        return changer.simple(change.changes);
      default:
        return unreachable(mode);
    }
  } catch (error) {
    if (error instanceof ConfChangeError) throw new InvariantError(error.message, { cause: error });
    throw error;
  }
}

/** Restores a saved configuration. The tracker must be empty. */
export function restoreConfState(raft: Raft, confState: ConfState): void {
  restoreConfig(raft.tracker, confState, raft.log.lastIndex());
  const restored = enterConfig(raft);
  if (canonical(confState) !== canonical(restored)) {
    throw new InvariantError(
      `ConfStates not equivalent after sorting: ${canonical(confState)} and ${canonical(restored)}`,
    );
  }
}

/** Formats the struct as Go's `%v` does, to match upstream's log message. */
function goConfState(state: ConfState): string {
  const lists = [state.voters, state.learners, state.votersOutgoing, state.learnersNext];
  return `{${lists.map((ids) => `[${ids.join(" ")}]`).join(" ")} ${state.autoLeave}}`;
}

function canonical(state: ConfState): string {
  const sorted = (ids: readonly bigint[]): bigint[] => [...ids].sort(compareIds);
  return describeConfState({
    voters: sorted(state.voters),
    learners: sorted(state.learners),
    votersOutgoing: sorted(state.votersOutgoing),
    learnersNext: sorted(state.learnersNext),
    autoLeave: state.autoLeave,
  });
}

/** Updates the node's state after the tracker's configuration has changed. */
function enterConfig(raft: Raft): ConfState {
  const { tracker } = raft;
  raft.logger.info(`${hex(raft.id)} switched to configuration ${describeConfig(tracker.config)}`);
  const confState = tracker.confState();
  const self = tracker.get(raft.id);
  raft.isLearner = self?.isLearner ?? false;
  if (raft.role !== "leader") return confState;

  if (self === undefined || self.isLearner) {
    // Removed or demoted. By default it remains the leader, without a vote, until another node campaigns.
    if (raft.config.stepDownOnRemoval) raft.becomeFollower(raft.term, NONE);
    return confState;
  }
  assert(confState.voters.length > 0, "a group with a leader has voters");
  if (raft.maybeCommit()) {
    broadcastAppend(raft);
  } else {
    // New members need not wait for a heartbeat to be probed.
    for (const member of tracker.ordered) {
      if (member.id !== raft.id) maybeSendAppend(raft, member, false);
    }
  }
  if (raft.leadTransferee !== NONE && !tracker.config.voters.has(raft.leadTransferee)) raft.leadTransferee = NONE;
  return confState;
}

/**
 * Replaces the log and configuration with a snapshot. Returns false if it is ignored; the commit index may still
 * advance.
 */
export function restoreSnapshot(raft: Raft, snapshot: Snapshot): boolean {
  const { index, term, confState } = snapshot.metadata;
  const { log } = raft;
  if (index <= log.committed) return false;
  assert(raft.role === "follower", "only a follower restores a snapshot");
  const id = hex(raft.id);
  // Members of `learnersNext` are also outgoing voters, so they need no separate check.
  const isMember =
    confState.voters.includes(raft.id) ||
    confState.learners.includes(raft.id) ||
    confState.votersOutgoing.includes(raft.id);
  if (!isMember) {
    raft.logger.warn(
      `${id} attempted to restore snapshot but it is not in the ConfState ${goConfState(confState)}; ` +
        "should never happen",
    );
    return false;
  }
  const logState = `${id} [commit: ${log.committed}, lastindex: ${log.lastIndex()}, lastterm: ${log.lastTerm()}]`;
  if (log.matchTerm(index, term)) {
    raft.logger.info(`${logState} fast-forwarded commit to snapshot [index: ${index}, term: ${term}]`);
    log.commitTo(index);
    return false;
  }
  log.restore(snapshot);
  raft.tracker = new Tracker(raft.tracker.limits);
  restoreConfState(raft, confState);
  raft.logger.info(
    `${id} [commit: ${log.committed}, lastindex: ${log.lastIndex()}, lastterm: ${log.lastTerm()}] ` +
      `restored snapshot [index: ${index}, term: ${term}]`,
  );
  return true;
}
