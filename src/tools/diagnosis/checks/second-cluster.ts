/** Clusters that share a deployment, as members with `--quorate-auto-join` report them. Either may have the data to keep. */
import { printableText } from "../../../base/printable-text.ts";
import type { Observation } from "../observation.ts";
import { listNames } from "../text.ts";
import { change, type Draft, logStep } from "./remedies.ts";

const states = new Map([
  ["serving", "serves clients"],
  ["waiting", "has a quorum and waits to serve clients"],
  ["no-quorum", "has no quorum"],
]);

export function checkSecondCluster(observation: Observation): Draft[] {
  const reports = observation.members.flatMap((member) =>
    (member.metrics?.samples("quorate_network_second_cluster_peers") ?? []).map(({ labels }) => ({
      member,
      local: printableText(labels["local_cluster_id"] ?? ""),
      remote: printableText(labels["remote_cluster_id"] ?? ""),
      peer: printableText(labels["remote_member"] ?? ""),
      state: states.get(labels["remote_state"] ?? "") ?? "responds",
    })),
  );
  if (reports.length === 0) return [];
  const clusters = new Set(reports.flatMap(({ local, remote }) => [local, remote]));
  return [
    {
      check: "second-cluster",
      severity: "critical",
      summary: `The clusters ${listNames([...clusters].sort())} run in one deployment`,
      members: [...new Set(reports.map(({ member }) => member.name))],
      evidence: reports.map(
        ({ member, local, remote, peer, state }) =>
          `${member.name} of cluster ${local} has found ${peer} of cluster ${remote}, which ${state}`,
      ),
      advice:
        "Old volumes have returned, or members were restored or bootstrapped separately. Stop the unwanted cluster " +
        "before any other maintenance: a cluster that waits begins to serve when the other one loses its quorum.",
      steps: [
        logStep(reports[0].member, observation),
        change(
          "disruptive",
          "every member of the unwanted cluster",
          "Decide which cluster has the right data, and stop all members of the other one. To make them join, move " +
            "their data and WAL directories away and start them again.",
          "What was written only to the stopped cluster remains only in those directories.",
        ),
      ],
    },
  ];
}
