/**
 * Derives a new member's settings from a running cluster's member list: which member it is, `--initial-cluster`, and
 * client URLs modelled on its peers'.
 */
import { Url } from "../base/url.ts";
import { type ClusterMember, formatId } from "../membership/member.ts";

export interface Newcomer {
  readonly name: string;
  /** It has run before, and this ID is in its WAL. */
  readonly id: bigint | undefined;
  /** A WAL exists, though it may be corrupt and lack its metadata. */
  readonly hasRun: boolean;
  /** `--initial-advertise-peer-urls`; empty: not given. */
  readonly peerUrls: readonly string[];
  /** Whether a URL leads to this machine. */
  readonly isHere: (url: string) => boolean;
}

/** @throws {Error} with the reason, and what to do. */
export function placeOf(newcomer: Newcomer, members: readonly ClusterMember[]): ClusterMember {
  const { name, id, hasRun, peerUrls, isHere } = newcomer;
  if (id !== undefined) {
    const own = members.find((member) => member.id === id);
    if (own !== undefined) return own;
    throw new Error(`the data directory belongs to member ${formatId(id)}, which has been removed from the cluster`);
  }
  const namesakes = members.filter((member) => member.name === name);
  if (hasRun && namesakes.length === 1) return namesakes[0];
  const waiting = members.filter((member) => member.name === "");
  const isMeant = (member: ClusterMember): boolean =>
    peerUrls.length > 0 ? member.peerUrls.some((url) => peerUrls.includes(url)) : member.peerUrls.some(isHere);
  const found = waiting.filter(isMeant);
  if (found.length === 1) return found[0];
  if (found.length > 1) {
    throw new Error(
      `${found.length} unstarted members have URLs on this machine: select one with --initial-advertise-peer-urls, one of ` +
        listOf(found),
    );
  }
  const earlier = members.find((member) => member.name === name || (peerUrls.length > 0 && isMeant(member)));
  if (earlier !== undefined) {
    const url = earlier.peerUrls.join(",");
    throw new Error(
      `${earlier.name} at ${url} has run before, and its data is not in this directory: set its --data-dir or, ` +
        `if the data is lost, run \`quorate member replace ${earlier.name} --with ${name}=${url}\` first`,
    );
  }
  if (waiting.length === 0) {
    throw new Error(
      `the cluster expects no new member: run \`quorate member add ${name}=PEER_URL\`, or \`quorate member replace\`, first`,
    );
  }
  const reason =
    peerUrls.length > 0
      ? `the cluster expects no new member at ${peerUrls.join(",")}`
      : "the new member is not expected on this machine";
  throw new Error(
    `${reason}, but at ${listOf(waiting)}; if that address reaches this machine, set ` +
      "--initial-advertise-peer-urls and --listen-peer-urls",
  );
}

/** `--initial-cluster` of a member. Others are called by their ids where their names say nothing. */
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
 * Client URLs as the others have them: their scheme, the same distance between the ports, and the host that they know this
 * member by. Empty when they tell none, or another member has that URL.
 */
export function clientUrlsLike(own: ClusterMember, members: readonly ClusterMember[]): string[] {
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

/** Where to listen so that `url` leads here: at its address if this machine has it, else at all. */
export function listenUrlFor(url: string, isHere: (url: string) => boolean): string {
  const { scheme, hostname, port } = Url.parse(url);
  const isAddress = /^[\d.]+$|:/.test(hostname) || hostname === "localhost";
  if (scheme.startsWith("unix") || (isAddress && isHere(url))) return url;
  return `${scheme}://${withPort(hostname.includes(":") ? "::" : "0.0.0.0", port)}`;
}

function withPort(host: string, port: string): string {
  return `${host.includes(":") ? `[${host}]` : host}:${port}`;
}

function listOf(members: readonly ClusterMember[]): string {
  return members.map(({ peerUrls }) => peerUrls.join(",")).join(" or ");
}
