/** What the members report about the snapshots that they received: unverified copies, conflicts with their own rows, and rejections. */
import { nameOf, type Observation, type ObservedMember } from "../observation.ts";
import { duration } from "../text.ts";
import { type Draft, logStep } from "./remedies.ts";

export function isUpstream({ access }: ObservedMember): boolean {
  return access === "unsupported";
}

/** Upstream etcd verifies no snapshot, and reports only those since its start. */
export function isUnverifiedCopy(member: ObservedMember): boolean {
  const gauges = isUpstream(member)
    ? ["etcd_snap_db_save_total_duration_seconds_count"]
    : ["quorate_server_database_unverified", "quorate_server_database_verification_deferred"];
  return gauges.some((name) => (member.metrics?.value(name) ?? 0) > 0);
}

export function describeCopy({ name }: ObservedMember): string {
  return `${name} holds an unverified copy of another member's database, so its hash is no independent vote`;
}

/** 0 unless the member has rejected a snapshot, and has not caught up since. */
export function snapshotBackoffMs({ metrics }: ObservedMember): number {
  return 1000 * (metrics?.value("quorate_network_snapshot_backoff_seconds") ?? 0);
}

export interface Conflict {
  readonly receiver: ObservedMember;
  readonly senderId: string;
  /** No majority has confirmed the snapshot. */
  readonly isOpen: boolean;
  /** The receiver's rows were no unverified copy. */
  readonly isIndependent: boolean;
}

export function conflictsOf({ members }: Observation): Conflict[] {
  return members.flatMap((receiver) =>
    (receiver.metrics?.samples("quorate_server_snapshot_conflict") ?? []).map(({ labels }) => ({
      receiver,
      senderId: labels["From"] ?? "",
      isOpen: snapshotBackoffMs(receiver) > 0 || isUnverifiedCopy(receiver),
      isIndependent: labels["verified"] === "true",
    })),
  );
}

export function describeConflict({ receiver, senderId }: Conflict, observation: Observation): string {
  return `${receiver.name} had other rows than the snapshot of ${nameOf(senderId, observation)}`;
}

/** A voter that has restarted serves no status until it has caught up, so no lag shows. */
export function checkRejections(observation: Observation): Draft[] {
  return observation.members
    .filter((member) => !member.isLearner && snapshotBackoffMs(member) > 0)
    .map((member) => ({
      check: "lagging-member",
      severity: "warning",
      summary: `${member.name} rejects the leader's snapshot`,
      members: [member.name],
      evidence: [`it accepts the next transfer ${duration(snapshotBackoffMs(member))} after the last`],
      advice:
        "Its server log has the cause, such as a full disk or a corrupt leader. Stop no other member until it serves.",
      steps: [logStep(member, observation)],
    }));
}
