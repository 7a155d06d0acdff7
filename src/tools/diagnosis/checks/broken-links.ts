/** Members that both reach the leader, but not each other. Nothing fails until the leader does. */
import { nowOf, type Observation, type ObservedMember, peerAddressOf, startedAtOf } from "../observation.ts";
import { shellQuote } from "../../../base/shell-quote.ts";
import type { Step } from "../types.ts";
import { change, type Draft, hostOf, inspect, logStep } from "./remedies.ts";

/** A member may serve before it has connected to every peer. */
const startupMs = 10_000;

export function checkBrokenLinks(observation: Observation): Draft[] {
  const serving = observation.members.filter(
    (member) => member.hasQuorum && nowOf(member, observation) - (startedAtOf(member) ?? -Infinity) >= startupMs,
  );
  return serving.flatMap((one, index) =>
    serving
      .slice(index + 1)
      .filter((other) => isDisconnected(one, other) && isDisconnected(other, one))
      .map((other) => findingOf(one, other, observation)),
  );
}

/** False if unknown. */
function isDisconnected({ health, metrics }: ObservedMember, { id }: ObservedMember): boolean {
  if (health !== undefined) return health.links.some(({ peer, isActive }) => peer === id && !isActive);
  const links = metrics?.samples("etcd_network_active_peers") ?? [];
  // A peer that was never connected has no sample.
  return links.length > 0 && !links.some(({ labels, value }) => labels["Remote"] === id && value > 0);
}

function findingOf(one: ObservedMember, other: ObservedMember, observation: Observation): Draft {
  return {
    check: "broken-link",
    severity: "warning",
    summary: `The link between ${one.name} and ${other.name} is down`,
    members: [one.name, other.name],
    evidence: ["both serve requests, but neither has a connection to the other"],
    advice: "Repair the link before you restart a member: without the current leader, writes may stop.",
    steps: [
      connectStep(one, other),
      connectStep(other, one),
      logStep(one, observation),
      change(
        "low",
        `${hostOf(one)} and ${hostOf(other)}`,
        "Correct the firewall rule, route, DNS record or peer certificate that separates them.",
        "The members reconnect automatically.",
      ),
    ],
  };
}

function connectStep(from: ObservedMember, to: ObservedMember): Step {
  const address = peerAddressOf(to);
  const connect = `timeout 5 bash -c ': <"/dev/tcp/$0/$1"'`;
  const command =
    address &&
    `${connect} ${shellQuote(address.host.replace(/^\[|\]$/g, ""))} ${address.port} && echo reachable || echo unreachable`;
  return inspect(hostOf(from), `Try to connect to the peer URL of ${to.name}.`, command);
}
