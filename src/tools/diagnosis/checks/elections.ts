/** Frequent leader changes. The limit is that of upstream's alert, and allows a rolling restart of three members. */
import { nameOf, nowOf, type Observation, type ObservedMember, startedAtOf } from "../observation.ts";
import { counted, duration, listNames, utcTime } from "../text.ts";
import { type Draft, logStep, reconfigureStep, statusStep } from "./remedies.ts";

const changesMin = 4;
const periodMs = 15 * 60_000;
const listedChangesMax = 5;

interface Elections {
  /** Leader changes within `periodMs`. */
  readonly count: number;
  readonly losers: readonly string[];
  readonly evidence: readonly string[];
}

export function checkElections(observation: Observation): Draft[] {
  // A member's own record is preferred to an average.
  const recorded = observation.members.filter(({ health }) => health !== undefined);
  const [most] = (recorded.length > 0 ? recorded : observation.members)
    .map((member) =>
      member.health === undefined ? averageElections(member, observation) : recordedElections(member, observation),
    )
    .sort((one, other) => other.count - one.count);
  if (most === undefined || most.count < changesMin) return [];
  const losers = most.losers.length === 0 ? "" : `; ${listNames(most.losers)} lost leadership most often`;
  return [
    {
      check: "frequent-elections",
      severity: "warning",
      summary: `The leader changed ${counted(most.count, "time")} in ${duration(periodMs)}${losers}`,
      members: most.losers,
      evidence: most.evidence,
      advice:
        "Look for restarts, slow disks, CPU starvation and packet loss on the former leaders. " +
        "If the cause cannot be removed, restart every member with a longer election timeout.",
      steps: [
        statusStep(observation, "Run this again in a few minutes: the term rises with each election."),
        ...observation.members.filter(({ name }) => most.losers.includes(name)).map((one) => logStep(one, observation)),
        reconfigureStep(
          observation,
          "a longer --election-timeout, such as 5000,",
          "A failed leader is replaced more slowly.",
        ),
      ],
    },
  ];
}

function recordedElections({ health }: ObservedMember, observation: Observation): Elections {
  const changes = health!.leaderChanges
    .filter(({ at }) => at > health!.now - periodMs)
    .map(({ at, from, to }) => ({ at, from: nameOf(from, observation), to: nameOf(to, observation) }));
  const losses = (name: string): number => changes.filter(({ from }) => from === name).length;
  const names = [...new Set(changes.map(({ from }) => from))].sort();
  const most = Math.max(...names.map(losses));
  return {
    count: changes.length,
    losers: names.filter((name) => losses(name) === most),
    evidence: changes.slice(-listedChangesMax).map(({ at, from, to }) => `${utcTime(at)}: ${from} to ${to}`),
  };
}

/** The counter includes the first leader that the member saw. */
function averageElections(member: ObservedMember, observation: Observation): Elections {
  const changes = (member.metrics?.value("etcd_server_leader_changes_seen_total") ?? 1) - 1;
  const uptimeMs = nowOf(member, observation) - (startedAtOf(member) ?? 0);
  return {
    count: Math.floor(changes * Math.min(1, periodMs / Math.max(uptimeMs, 1))),
    losers: [],
    evidence: [
      `${member.name} has seen ${counted(changes, "leader change")} since it started ${duration(uptimeMs)} ago`,
    ],
  };
}
