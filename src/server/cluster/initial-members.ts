/**
 * The peers named in the Raft log before any entry is applied; a bootstrapped log has one entry per initial member.
 * They are added to the transport immediately, because otherwise the first peer to connect would be rejected as
 * unknown.
 */
import { type ClusterMember, parseMember } from "../../membership/member.ts";
import type { MemoryStorage } from "../../raft/memory-storage.ts";
import { decodeConfChange } from "../../wire/raft/conf-change-codec.ts";
import { ConfChangeType, EntryType } from "../../wire/raft/types.ts";
import type { Bootstrapped } from "../contract/bootstrapped.ts";

/** The other members, also before this member has applied the first entry. */
export function knownPeers({ membership, storage, memberId, remotes }: Bootstrapped): ClusterMember[] {
  const members = membership.members();
  if (members.length > 0) return members.filter(({ id }) => id !== memberId);
  return [...membersOfLog(storage, memberId), ...remotes];
}

export function isOnlyMember(bootstrapped: Bootstrapped): boolean {
  const { membership, storage } = bootstrapped;
  // A joining member that restarts with an empty log knows no member at all.
  const knowsMembers = membership.members().length > 0 || storage.initialState().hardState.commit > 0;
  return knowsMembers && knownPeers(bootstrapped).length === 0;
}

/** @param storage - the Raft log of a member whose membership is still empty. */
export function membersOfLog(storage: MemoryStorage, memberId: bigint): ClusterMember[] {
  const { commit } = storage.initialState().hardState;
  const entries = storage.entries(storage.firstIndex(), Math.min(commit, storage.lastIndex()) + 1, Infinity) ?? [];
  const members = new Map<bigint, ClusterMember>();
  for (const entry of entries) {
    if (entry.type !== EntryType.ConfChange) continue;
    const { type, nodeId, context } = decodeConfChange(entry.data);
    if (type === ConfChangeType.RemoveNode) members.delete(nodeId);
    else if (nodeId !== memberId) {
      const member = parseMember(context);
      // The promotion of a learner names no URLs.
      if (member.peerUrls.length > 0) members.set(nodeId, member);
    }
  }
  return [...members.values()];
}
