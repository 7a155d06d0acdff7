/** What the leader reports about followers that it sends a snapshot, or the entries after one. */
import { snapshotCauses } from "../../../wire/snapshot-causes.ts";
import { isLeader, type Observation, type ObservedMember } from "../observation.ts";
import { size } from "../text.ts";
import { snapshotBackoffMs } from "./copies.ts";
import { isLagging } from "./members.ts";
import { type Draft, logStep } from "./remedies.ts";

/** Undefined unless the member is catching up in that way. A new member serves nothing until it has finished. */
export function describeCatchUp(member: ObservedMember, { members }: Observation): string | undefined {
  if (snapshotBackoffMs(member) > 0) return undefined;
  const leader = members.find(isLeader);
  const figure = (name: string): number | undefined => leader?.metrics?.value(name, { To: member.id });
  if ((figure("etcd_network_snapshot_send_inflights_total") ?? 0) > 0) return "the leader is sending it a snapshot";
  const lagBytes = figure("quorate_server_follower_lag_bytes");
  return lagBytes === undefined ? undefined : `the leader keeps ${size(lagBytes)} of entries for it`;
}

export function checkRepeatedSnapshots(observation: Observation): Draft[] {
  const leader = observation.members.find(isLeader);
  if (leader === undefined) return [];
  return (leader.metrics?.samples("quorate_server_follower_snapshots") ?? []).flatMap(({ labels, value }): Draft[] => {
    const member = observation.members.find(({ id }) => id === labels["To"]);
    const [, cause] = Object.entries(snapshotCauses).find(([name]) => name === labels["cause"]) ?? [];
    // Rejections have their own finding.
    if (member === undefined || cause === undefined || snapshotBackoffMs(member) > 0) return [];
    // The leader reports a follower for a while after it has caught up.
    if (member.status !== undefined && member.hasQuorum && !isLagging(member, observation)) return [];
    return [
      {
        check: "lagging-member",
        severity: "warning",
        summary: `${member.name} has not caught up after ${value} snapshots`,
        members: [member.name],
        evidence: [`${leader.name} sent another one because ${cause.reason}`],
        advice: cause.advice,
        steps: [logStep(leader, observation), logStep(member, observation)],
      },
    ];
  });
}
