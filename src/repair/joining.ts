/**
 * Derives a new member's settings from a running cluster's member list: which member it is, `--initial-cluster`, and
 * client URLs modelled on its peers'.
 */
import { Url } from "../base/url.ts";
import { type ClusterMember, formatId } from "../membership/member.ts";
import { addCommand, replaceCommand } from "../membership/member-commands.ts";

export interface JoiningMember {
  readonly name: string;
  /** The ID in its WAL, if it has run before. */
  readonly id: bigint | undefined;
  /** A WAL exists, though it may be corrupt and lack its metadata. */
  readonly hasRun: boolean;
  /** `--initial-advertise-peer-urls`; empty: not given. */
  readonly peerUrls: readonly string[];
  /** Whether a URL resolves to this machine. */
  readonly isLocal: (url: string) => boolean;
}

/** Finds the joining member in the cluster's member list. @throws {Error} with the reason and the remedy. */
export function findOwnMember(joining: JoiningMember, members: readonly ClusterMember[]): ClusterMember {
  const { name, id, hasRun, peerUrls, isLocal } = joining;
  if (id !== undefined) {
    const own = members.find((member) => member.id === id);
    if (own !== undefined) return own;
    throw new Error(`the data directory belongs to member ${formatId(id)}, which has been removed from the cluster`);
  }
  const sameName = members.filter((member) => member.name === name);
  if (hasRun && sameName.length === 1) return sameName[0];
  const unstarted = members.filter((member) => member.name === "");
  const matches = (member: ClusterMember): boolean =>
    peerUrls.length > 0 ? member.peerUrls.some((url) => peerUrls.includes(url)) : member.peerUrls.some(isLocal);
  const found = unstarted.filter(matches);
  if (found.length === 1) return found[0];
  if (found.length > 1) {
    throw new Error(
      `${found.length} unstarted members have URLs on this machine: select one with --initial-advertise-peer-urls, one of ` +
        listOf(found),
    );
  }
  const earlier = members.find((member) => member.name === name || (peerUrls.length > 0 && matches(member)));
  if (earlier !== undefined) {
    const url = earlier.peerUrls.join(",");
    throw new Error(
      `${earlier.name} at ${url} has run before, and its data is not in this directory: set its --data-dir or, ` +
        `if the data is lost, run \`${replaceCommand(earlier.name, { name, peerUrls: earlier.peerUrls })}\` first`,
    );
  }
  if (unstarted.length === 0) {
    throw new Error(
      `the cluster expects no new member: run \`${addCommand({ name, peerUrls: ["PEER_URL"] })}\`, or \`quorate member replace\`, first`,
    );
  }
  const reason =
    peerUrls.length > 0
      ? `the cluster expects no new member at ${peerUrls.join(",")}`
      : "the new member is not expected on this machine";
  throw new Error(
    `${reason}, but at ${listOf(unstarted)}; if that address reaches this machine, set ` +
      "--initial-advertise-peer-urls and --listen-peer-urls",
  );
}

/** The `--initial-cluster` of a joining member. Peers with an empty or duplicate name are listed by their ID. */
export function initialClusterOf(own: ClusterMember, name: string, members: readonly ClusterMember[]): string {
  const names = new Map<string, number>([[name, 1]]);
  for (const member of members) if (member !== own) names.set(member.name, (names.get(member.name) ?? 0) + 1);
  const nameOf = (member: ClusterMember): string => {
    if (member === own) return name;
    return member.name !== "" && names.get(member.name) === 1 ? member.name : formatId(member.id);
  };
  return members.flatMap((member) => member.peerUrls.map((url) => `${nameOf(member)}=${url}`)).join(",");
}

/**
 * Derives client URLs from a peer's: the same scheme and the same offset from the peer port, on this member's peer
 * host. Empty if no peer advertises a client URL, or another member already has the result.
 */
export function deriveClientUrls(own: ClusterMember, members: readonly ClusterMember[]): string[] {
  const { scheme, hostname, port } = Url.parse(own.peerUrls[0]);
  const others = members.filter((member) => member.id !== own.id);
  for (const { peerUrls, clientUrls } of others) {
    const client = clientUrls.map((url) => Url.parse(url)).find((url) => !url.scheme.startsWith("unix"));
    if (client === undefined || scheme.startsWith("unix")) continue;
    const ownPort = Number(port) + Number(client.port) - Number(Url.parse(peerUrls[0]).port);
    const url = `${client.scheme}://${withPort(hostname, String(ownPort))}`;
    const isFree = ownPort > 0 && ownPort < 65_536 && !others.some((other) => other.clientUrls.includes(url));
    return isFree ? [url] : [];
  }
  return [];
}

/** The listen URL for an advertised URL: its address if that is local, otherwise the wildcard address. */
export function listenUrlFor(url: string, isLocal: (url: string) => boolean): string {
  const { scheme, hostname, port } = Url.parse(url);
  const isAddress = /^[\d.]+$|:/.test(hostname) || hostname === "localhost";
  if (scheme.startsWith("unix") || (isAddress && isLocal(url))) return url;
  return `${scheme}://${withPort(hostname.includes(":") ? "::" : "0.0.0.0", port)}`;
}

function withPort(host: string, port: string): string {
  return `${host.includes(":") ? `[${host}]` : host}:${port}`;
}

function listOf(members: readonly ClusterMember[]): string {
  return members.map(({ peerUrls }) => peerUrls.join(",")).join(" or ");
}
