/**
 * Decides why a starting member does not serve clients yet. A service manager must let the operator go on to the next machine
 * if that is what the member waits for, and must stop a rolling restart in every other case.
 */
import { quorumSize } from "../../base/quorum.ts";

export interface PeerWait {
  /**
   * - `stopped peers`: the member can serve only after the operator has started others.
   * - `rejected`: the member and its peers cannot connect until a setting is corrected.
   * - `pending`: the wait may end without the operator, or its cause is unknown.
   */
  readonly cause: "stopped peers" | "rejected" | "pending";
  readonly reason: string;
}

export interface PeerObservation {
  /**
   * - `accepting`: runs, and accepts this member.
   * - `rejecting`: runs, but a connection fails in at least one direction.
   * - `joining`: runs with auto-join and has no data yet.
   * - `stopped`: its machine refuses the connection.
   * - `unreachable`: either its machine is off, or a firewall, route or name is wrong.
   */
  readonly state: "accepting" | "rejecting" | "joining" | "stopped" | "unreachable";
  /** The peer URL, and the error if there is one. */
  readonly detail: string;
}

export interface LocalState {
  readonly isVoter: boolean;
  /** The member knows of no publication in its cluster, so the other machines may not exist yet. */
  readonly isNewCluster: boolean;
}

export const stoppedPeers: PeerWait = { cause: "stopped peers", reason: "no leader yet" };

/** For a member with data and without a leader. @param peers - the other voters. */
export function quorumWait(peers: readonly PeerObservation[], { isVoter, isNewCluster }: LocalState): PeerWait {
  const rejected = rejection(peers);
  if (rejected !== undefined) return rejected;
  const quorum = quorumSize(peers.length + Number(isVoter));
  const connected = inState(peers, "accepting").length + Number(isVoter);
  if (connected >= quorum) return { cause: "pending", reason: "an election is in progress" };
  const unreachable = inState(peers, "unreachable");
  const stopped = inState(peers, "stopped").length + (isNewCluster ? unreachable.length : 0);
  // The remaining peers are then too few to be serving without this member.
  if (connected + stopped >= quorum) return stoppedPeers;
  return { cause: "pending", reason: unreachable.length > 0 ? `cannot reach ${unreachable[0].detail}` : "no quorum" };
}

/** For a member with auto-join and without data. A bootstrap needs all listed members. */
export function joinWait(peers: readonly PeerObservation[], hasQuorum: boolean): PeerWait {
  const pending: PeerWait = { cause: "pending", reason: "waiting to join a cluster" };
  if (hasQuorum) return pending;
  return rejection(peers) ?? (inState(peers, "stopped", "unreachable").length > 0 ? stoppedPeers : pending);
}

function rejection(peers: readonly PeerObservation[]): PeerWait | undefined {
  const peer = inState(peers, "rejecting").at(0);
  return peer && { cause: "rejected", reason: `no connection with the running peer ${peer.detail}` };
}

function inState(peers: readonly PeerObservation[], ...states: PeerObservation["state"][]): PeerObservation[] {
  return peers.filter(({ state }) => states.includes(state));
}
