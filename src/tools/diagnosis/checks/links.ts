/** Links between members whose round trip takes longer than a heartbeat interval. */
import { meanOf } from "../../../base/distribution.ts";
import { type Observation, type ObservedMember, peerAddressOf } from "../observation.ts";
import { duration } from "../text.ts";
import { type Draft, hostOf, inspect, moveLeaderSteps, reconfigureStep } from "./remedies.ts";

/** Upstream members do not report their heartbeat interval. */
const defaultHeartbeatMs = 100;
const probesMin = 2;

interface Link {
  readonly from: ObservedMember;
  readonly to: ObservedMember;
  readonly roundTripMs: number;
  readonly heartbeatMs: number;
}

export function checkLinks(observation: Observation): Draft[] {
  const { members } = observation;
  let slow = members
    .flatMap((from) => members.flatMap((to) => linkOf(from, to) ?? []))
    .filter(({ roundTripMs, heartbeatMs }) => roundTripMs > heartbeatMs);
  const findings: Draft[] = [];
  while (slow.length > 0) {
    const peersOf = (member: ObservedMember): Set<ObservedMember> =>
      new Set(slow.flatMap(({ from, to }) => (from === member ? [to] : to === member ? [from] : [])));
    const worst = members.reduce((most, member) => (peersOf(member).size > peersOf(most).size ? member : most));
    const peers = [...peersOf(worst)];
    const links = slow.filter(({ from, to }) => from === worst || to === worst);
    // One slow link does not show which end is at fault.
    findings.push(findingOf(peers.length === 1 ? [worst, peers[0]] : [worst], links, observation));
    slow = slow.filter((link) => !links.includes(link));
  }
  return findings;
}

function findingOf(ends: readonly ObservedMember[], links: readonly Link[], observation: Observation): Draft {
  const names = ends.map(({ name }) => name);
  const heartbeatMs = Math.ceil(Math.max(...links.map(({ roundTripMs }) => roundTripMs)) / 50) * 50;
  const ports = new Set(links.flatMap(({ from, to }) => [from, to].flatMap((end) => peerAddressOf(end)?.port ?? [])));
  const filter = [...ports].map((port) => `dport = :${port}`).join(" or ");
  return {
    check: "slow-link",
    severity: "warning",
    summary:
      names.length === 1 ? `The links of ${names[0]} are slow` : `The link between ${names[0]} and ${names[1]} is slow`,
    members: names,
    evidence: links.map(
      (link) =>
        `${link.from.name} to ${link.to.name}: round trip ${duration(link.roundTripMs)}, ` +
        `heartbeat interval ${duration(link.heartbeatMs)}`,
    ),
    advice: "Fix the network path. If the distance is intended, restart every member with longer timeouts.",
    steps: [
      inspect(
        hostOf(ends[0]),
        "Look for retransmissions and long round trips to the peers.",
        filter === "" ? undefined : `ss -tni '${filter}'`,
      ),
      ...ends.flatMap((member) => moveLeaderSteps(member, observation, ends)),
      reconfigureStep(
        observation,
        `--heartbeat-interval=${heartbeatMs} --election-timeout=${10 * heartbeatMs}`,
        "A failed leader is replaced more slowly.",
      ),
    ],
  };
}

/** The fastest recent probe counts: a busy process delays some probes, a slow link all of them. */
function linkOf(from: ObservedMember, to: ObservedMember): Link | undefined {
  const { health, metrics } = from;
  if (from === to) return undefined;
  if (health === undefined) {
    // Upstream's figures cover its whole run, including any pause of the peer. A quorate peer has recent ones.
    if (to.health !== undefined) return undefined;
    const probes = metrics?.distribution("etcd_network_peer_round_trip_time_seconds", { To: to.id });
    const roundTripMs = probes && meanOf(probes, 1000);
    return roundTripMs === undefined ? undefined : { from, to, roundTripMs, heartbeatMs: defaultHeartbeatMs };
  }
  const link = health.links.find(({ peer }) => peer === to.id);
  if (link?.isActive !== true || link.roundTripsMs.length < probesMin) return undefined;
  return { from, to, roundTripMs: Math.min(...link.roundTripsMs), heartbeatMs: health.heartbeatIntervalMs };
}
