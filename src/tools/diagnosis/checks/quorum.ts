/** Whether the cluster has a quorum, how many more voters it can lose, and which members are missing. */
import { quorumSize } from "../../../base/quorum.ts";
import { isDenied } from "../connections.ts";
import { isRunning, type Observation, type ObservedMember } from "../observation.ts";
import { counted, listNames, printableEndpoint, printableError } from "../text.ts";
import type { Finding } from "../types.ts";
import { replaceCommand } from "./remedies.ts";

const startCommand = "systemctl start etcd";

export function hasQuorum({ members }: Observation): boolean {
  const voters = members.filter(({ isLearner }) => !isLearner);
  return (voters.length > 0 ? voters : members).some((member) => member.hasQuorum);
}

export function checkQuorum(observation: Observation): Finding[] {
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
        commands: down.map(replaceCommand),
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
      commands: ["quorate member add NAME=PEER_URL"],
    },
  ];
}

function noQuorum({ members, isComplete }: Observation, voters: readonly ObservedMember[]): Finding {
  const finding = { check: "quorum", severity: "critical", evidence: members.map(describeState) } as const;
  const missing = voters.filter((voter) => !isRunning(voter)).map(({ name }) => name);
  if (!members.some(isRunning)) {
    const advice = "Check that the members are running, and check --endpoints, --cacert, --cert and --key.";
    return {
      ...finding,
      summary: "No member responds",
      members: missing,
      advice,
      commands: ["etcdctl endpoint status"],
    };
  }
  if (members.every((member) => isDenied(member.error) && member.metrics === undefined)) {
    const summary = "The quorum cannot be checked without credentials";
    const advice = "Log in, or use root's client certificate, which also works without a quorum.";
    return { ...finding, summary, members: [], advice, commands: ["quorate doctor --user root"] };
  }
  const responding = `${voters.length - missing.length} of ${counted(voters.length, isComplete ? "voter" : "endpoint")}`;
  return {
    ...finding,
    summary: `The cluster has no quorum: ${responding} responding`,
    members: missing,
    advice:
      "Restart the missing members, or restore the network between the members. Only if a majority is lost for good, " +
      "create a new cluster from the remaining data directories.",
    commands: [startCommand, "quorate recover --from DATA_DIR"],
  };
}

export function checkReachability(observation: Observation): Finding[] {
  if (!observation.members.some(isRunning)) return [];
  return observation.members.flatMap((member): Finding[] => {
    const { name, isLearner, endpoint } = member;
    // The learner check covers a learner that has never started.
    if (member.hasQuorum || (isLearner && endpoint === undefined)) return [];
    if (isRunning(member) && !hasQuorum(observation)) return [];
    const peers = connectedPeers(member, observation);
    const link = peers.length === 0 ? "no peer reports a connection to it" : `connected to ${listNames(peers)}`;
    const evidence = [describeState(member), link];
    const finding = { check: "unreachable-member", severity: "warning", members: [name], evidence } as const;
    if (isRunning(member)) {
      const advice = "Check the network and the certificates of its peer URL, and its server log.";
      return [
        {
          ...finding,
          summary: `${name} is running but is cut off from the quorum`,
          advice,
          commands: [replaceCommand(member)],
        },
      ];
    }
    if (peers.length > 0 && endpoint === undefined) {
      const summary = `${name} is connected to its peers, but has never served in this cluster`;
      const advice =
        "It may be catching up. If its server log reports an isolated peer, it was restored from another snapshot " +
        "or has another history: copy its data directory before you replace it.";
      return [{ ...finding, summary, advice, commands: [] }];
    }
    if (peers.length > 0) {
      const summary = `${name} does not respond on its client URL, but its peers are connected to it`;
      const advice =
        "The process may be hanging, or its client URL may be unreachable from here. Pass a URL that works.";
      return [{ ...finding, summary, advice, commands: ["quorate doctor --endpoints=CLIENT_URL,..."] }];
    }
    const advice = "Start the member. If its machine or its data is lost, replace it, which needs a quorum.";
    const commands = [startCommand, ...(hasQuorum(observation) ? [replaceCommand(member)] : [])];
    return [{ ...finding, summary: `${name} is unreachable`, advice, commands }];
  });
}

/** A member that only this machine cannot reach still votes. */
function participates(member: ObservedMember, observation: Observation): boolean {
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
