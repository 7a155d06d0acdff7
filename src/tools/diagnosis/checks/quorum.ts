/** Whether the cluster has a quorum, how many more voters it can lose, and which members are missing. */
import { quorumSize } from "../../../base/quorum.ts";
import { NetworkError } from "../../../platform/network.ts";
import { hasStalledDisk } from "../../../wire/data-dir-problems.ts";
import { kubectlMachine } from "../chart-pods.ts";
import { isDenied } from "../connections.ts";
import { isRunning, type Observation, type ObservedMember } from "../observation.ts";
import { counted, listNames, printableEndpoint, printableError } from "../text.ts";
import { connected } from "../shell.ts";
import { isOtherCluster, isTimeout } from "../survey.ts";
import type { Step } from "../types.ts";
import { describeCatchUp } from "./catch-up.ts";
import { isDisplaced } from "./data-directory.ts";
import {
  byRisk,
  change,
  type Draft,
  hostOf,
  inspect,
  logStep,
  replaceStep,
  restartStep,
  startStep,
  thisMachine,
  withProcessId,
} from "./remedies.ts";

export function hasQuorum({ members }: Observation): boolean {
  const voters = members.filter(({ isLearner }) => !isLearner);
  return (voters.length > 0 ? voters : members).some((member) => member.hasQuorum);
}

export function checkQuorum(observation: Observation): Draft[] {
  const voters = observation.members.filter(({ isLearner }) => !isLearner);
  if (!hasQuorum(observation)) return [noQuorum(observation, voters)];
  if (!observation.isComplete) return [];
  const down = voters.filter((voter) => !participates(voter, observation));
  const needed = quorumSize(voters.length);
  const margin = voters.length - down.length - needed;
  const evidence = [
    `${voters.length - down.length} of ${counted(voters.length, "voter")} are healthy; a quorum is ${needed}`,
  ];
  if (margin > 0) return [];
  if (down.length > 0) {
    const names = down.map(({ name }) => name);
    return [
      {
        check: "quorum",
        severity: "warning",
        summary: `Without ${listNames(names)}, one more failure loses the quorum`,
        members: names,
        evidence,
        advice: "Restart or replace the missing voters before any other maintenance.",
        steps: reviveSteps(down, observation),
      },
    ];
  }
  return [
    {
      check: "quorum",
      severity: voters.length === 1 ? "info" : "warning",
      summary: `A cluster of ${counted(voters.length, "voter")} tolerates no failure`,
      members: [],
      evidence: [],
      advice: "Three voters tolerate one failure.",
      steps: [
        change(
          "low",
          observation.shell.pod === undefined ? thisMachine : kubectlMachine,
          observation.shell.pod === undefined
            ? "Add members with quorate member add, one at a time, until there are three."
            : "Raise replicas to three with helm upgrade.",
          "Each joins as a learner and votes once it has caught up. Two voters are both needed for a quorum.",
        ),
      ],
    },
  ];
}

function noQuorum(observation: Observation, voters: readonly ObservedMember[]): Draft {
  const { members, isComplete } = observation;
  const finding = { check: "quorum", severity: "critical", evidence: members.map(describeState) } as const;
  const down = voters.filter((voter) => !isRunning(voter));
  const missing = down.map(({ name }) => name);
  if (!members.some(isRunning)) {
    const advice = "Check that the members are running, and check --endpoints, --cacert, --cert and --key.";
    return {
      ...finding,
      summary: "No member responds",
      members: missing,
      advice,
      // A rejected handshake proves that the member runs.
      steps: [
        inspect(thisMachine, "Compare the errors above with the connection flags."),
        ...reviveSteps(
          down.filter(({ error }) => !(error instanceof NetworkError && error.code === "ETLS")),
          observation,
        ),
      ],
    };
  }
  if (members.every((member) => isDenied(member.error) && member.metrics === undefined)) {
    const summary = "The quorum cannot be checked without credentials";
    const advice = "Log in, or use root's client certificate, which also works without a quorum.";
    const flags = observation.shell.flags.filter((flag) => !flag.startsWith("--user="));
    const variables = observation.shell.variables?.filter((word) => !word.startsWith("ETCDCTL_USER=")) ?? [];
    const asRoot = connected({ shell: { ...observation.shell, flags, variables } }, "ETCDCTL_USER=root quorate doctor");
    return { ...finding, summary, members: [], advice, steps: [inspect(thisMachine, "Check again as root.", asRoot)] };
  }
  const responding = `${voters.length - missing.length} of ${counted(voters.length, isComplete ? "voter" : "endpoint")}`;
  const summary = `The cluster has no quorum: ${responding} responding`;
  if (members.some(isDisplaced)) {
    const advice =
      "Stop no member before you have saved a snapshot from each member that runs without its data directory.";
    return {
      ...finding,
      summary,
      members: missing,
      advice,
      steps: reviveSteps([...down, ...members.filter(isDisplaced)], observation),
    };
  }
  return {
    ...finding,
    summary,
    members: missing,
    advice:
      "Restart the missing members, or restore the network between the members. Only if a majority is lost for good, " +
      "create a new cluster from the remaining data directories.",
    steps: [
      ...(down.length > 0 ? reviveSteps(down, observation) : voters.map((voter) => logStep(voter, observation))),
      change(
        "destructive",
        "a remaining member",
        "Only if a majority is lost for good, stop all members and run quorate recover on their data directories." +
          (observation.shell.pod === undefined ? "" : " See docs/operations/kubernetes.md#recover-from-quorum-loss."),
        "It creates a new cluster. Writes that reached only the lost members are gone.",
      ),
    ],
  };
}

/** Brings back members that do not take part in the quorum. */
function reviveSteps(members: readonly ObservedMember[], observation: Observation): Step[] {
  const steps = members.flatMap((member): Step[] => {
    const log = logStep(member, observation);
    if (isOtherCluster(member.error) || isDisplaced(member) || hasStalledDisk(member.status)) return [log];
    const replace = (condition: string): Step[] =>
      hasQuorum(observation) ? [replaceStep(member, observation, condition)] : [];
    if (isRunning(member)) {
      return [
        log,
        restartStep(member, observation, "if its network and certificates are fine"),
        ...replace("if its data is corrupt"),
      ];
    }
    const lost = replace("if its machine or its data is lost");
    if (!isTimeout(member.error)) return [log, startStep(member, observation), ...lost];
    const action = "Resume the process in case it was paused.";
    const resume = change(
      "low",
      hostOf(member),
      action,
      "A running process is not affected.",
      withProcessId(member, "kill -CONT"),
    );
    return [log, resume, restartStep(member, observation, "if it still does not respond"), ...lost];
  });
  return byRisk(steps);
}

export function checkReachability(observation: Observation): Draft[] {
  if (!observation.members.some(isRunning)) return [];
  return observation.members.flatMap((member): Draft[] => {
    const { name, isLearner, endpoint } = member;
    // The learner check covers a learner that has never started.
    if (member.hasQuorum || isDisplaced(member) || (isLearner && endpoint === undefined)) return [];
    if (isOtherCluster(member.error) || (isRunning(member) && !hasQuorum(observation))) return [];
    const peers = connectedPeers(member, observation);
    const link = peers.length === 0 ? "no peer reports a connection to it" : `connected to ${listNames(peers)}`;
    const evidence = [describeState(member), link];
    const finding = { check: "unreachable-member", severity: "warning", members: [name], evidence } as const;
    const catchUp = describeCatchUp(member, observation);
    if (catchUp !== undefined) {
      const advice = `It serves when it has caught up.${isLearner ? "" : " Stop no other member until then."}`;
      const steps = [logStep(member, observation)];
      return [{ ...finding, summary: `${name} is catching up`, evidence: [catchUp], advice, steps }];
    }
    if (isRunning(member)) {
      const advice = "Check the network and the certificates of its peer URL, and its server log.";
      return [
        {
          ...finding,
          summary: `${name} is running but is cut off from the quorum`,
          advice,
          steps: reviveSteps([member], observation),
        },
      ];
    }
    if (peers.length > 0 && endpoint === undefined) {
      const summary = `${name} is connected to its peers, but has never served in this cluster`;
      const advice =
        "It may be catching up. If its server log reports an isolated peer, it was restored from another snapshot " +
        "or has another history: copy its data directory before you replace it.";
      return [{ ...finding, summary, advice, steps: [logStep(member, observation)] }];
    }
    if (peers.length > 0) {
      const summary = `${name} does not respond on its client URL, but its peers are connected to it`;
      const advice =
        "The process may be hanging, or its client URL may be unreachable from here. Pass a URL that works.";
      // The member may be healthy and still vote, so it is neither restarted nor replaced.
      const steps = reviveSteps([member], observation).filter(({ risk }) => risk === "none" || risk === "low");
      return [{ ...finding, summary, advice, steps }];
    }
    const advice = isLearner
      ? "Start the learner. If its machine or its data is lost, remove it and add it again as a learner."
      : "Start the member. If its machine or its data is lost, replace it, which needs a quorum.";
    return [{ ...finding, summary: `${name} is unreachable`, advice, steps: reviveSteps([member], observation) }];
  });
}

/** A member that only this machine cannot reach still votes. */
function participates(member: ObservedMember, observation: Observation): boolean {
  if (hasStalledDisk(member.status)) return false;
  return isRunning(member) ? member.hasQuorum : connectedPeers(member, observation).length > 0;
}

function connectedPeers({ id }: ObservedMember, { members }: Observation): string[] {
  return members
    .filter(({ metrics }) => metrics?.value("etcd_network_active_peers", { Remote: id }) === 1)
    .map(({ name }) => name);
}

function describeState(member: ObservedMember): string {
  const { name, endpoint, status, error } = member;
  const url = endpoint === undefined ? name : printableEndpoint(endpoint);
  const who = url === name ? name : `${name} (${url})`;
  if (!isRunning(member) || (member.metrics === undefined && status === undefined))
    return `${who}: ${printableError(error)}`;
  if (member.hasQuorum) return `${who}: follows a leader`;
  return `${who}: ${status === undefined || status.leader === 0n ? "has no leader" : "cannot serve a linearizable read"}`;
}
