/** Reports each valid leader lease to {@link RaftInvariants}: when its holder uses it, and when another member is elected. */
import { Raft } from "../../src/raft/raft.ts";
import { Consensus } from "../../src/server/consensus/consensus.ts";
import type { RaftInvariants } from "../checkers/raft-invariants.ts";
import type { World } from "./world.ts";
import { type Undo, wrap } from "./wrap.ts";

/** Call it after `observeRaft`, which reports the elections. @returns a function that ends the observation. */
export function observeLeaderLeases(invariants: RaftInvariants, world: World): Undo {
  /** The latest process of each member. */
  const processes = new Map<bigint, Consensus>();
  const undos = [
    wrap(Consensus.prototype, "beginCycle", function (this: Consensus, beginCycle, nowMs) {
      const previous = processes.get(this.node.id);
      if (previous !== undefined && previous !== this) invariants.restarted(this.node.id, world.nowMs);
      processes.set(this.node.id, this);
      beginCycle.call(this, nowMs);
    }),
    wrap(Consensus.prototype, "hasLeaderLease", function (this: Consensus, hasLeaderLease) {
      const isValid = hasLeaderLease.call(this);
      if (isValid) invariants.heldLeaderLease(this.node.id, this.node.term, world.nowMs);
      return isValid;
    }),
    // Few renewals arrive in the short overlap, but one could arrive at any time.
    wrap(Raft.prototype, "becomeLeader", function (this: Raft, becomeLeader) {
      becomeLeader.call(this);
      for (const { member } of world.machines) {
        if (member !== undefined && member.raft.term < this.term) processes.get(member.memberId)?.hasLeaderLease();
      }
    }),
  ];
  return () => undos.forEach((undo) => undo());
}
