/** What running members report to each other about their clusters, and the rule that selects one of two clusters. */
import { asObject, asString } from "../membership/json.ts";
import { parseId } from "../membership/member.ts";

/** When a cluster first served clients with auto-join. A member that joins later adopts it. */
export interface FirstServed {
  readonly atMs: number;
  readonly wasEmpty: boolean;
}

export interface ClusterReport {
  readonly clusterId: bigint;
  /** The sender, spelled like an entry of `initialCluster`. */
  readonly member: string;
  readonly initialCluster: string;
  /** Empty without `--quorate-auto-join-dns-name`. */
  readonly dnsName: string;
  readonly hasQuorum: boolean;
  readonly firstServed: FirstServed | undefined;
  /** Since when at least one member has been open to clients. Undefined after all have restarted. */
  readonly servingSinceMs: number | undefined;
}

/** Both configurations must agree, because an unrelated cluster may have taken over a member's address and name. */
export function isSameDeployment(a: ClusterReport, b: ClusterReport): boolean {
  const lists = ({ initialCluster }: ClusterReport, { member }: ClusterReport): boolean =>
    `,${initialCluster},`.includes(`,${member},`);
  if (a.dnsName !== "" && a.dnsName === b.dnsName) return true;
  return a.initialCluster === b.initialCluster || (lists(a, b) && lists(b, a));
}

/**
 * Whether a member must stop for another cluster of its deployment. Of two clusters with a quorum that have served,
 * exactly one stops. Members without a quorum never stop a cluster that is serving.
 *
 * @param isAboutToServe - the member would be the first of its cluster to open to clients.
 */
export function mustStop(own: ClusterReport, other: ClusterReport, isAboutToServe: boolean): boolean {
  // A cluster that has never served has no acknowledged write to lose.
  if (own.firstServed === undefined) return isAboutToServe && other.hasQuorum;
  if (other.firstServed === undefined) return false;
  const laterByMs = own.firstServed.atMs - other.firstServed.atMs;
  const isNewer = laterByMs === 0 ? own.clusterId > other.clusterId : laterByMs > 0;
  if (isNewer) return other.hasQuorum && wasOverlooked(other, own.firstServed);
  return (other.hasQuorum || isAboutToServe) && !wasOverlooked(own, other.firstServed);
}

/** An empty cluster replaces no running one: its members would have waited if they had reached it. */
function wasOverlooked({ servingSinceMs }: ClusterReport, successor: FirstServed): boolean {
  return successor.wasEmpty && servingSinceMs !== undefined && servingSinceMs < successor.atMs;
}

/** @throws {SyntaxError} */
export function parseClusterReport(value: unknown): ClusterReport {
  const { clusterId, member, initialCluster, dnsName, hasQuorum, firstServed, servingSinceMs } = asObject(value);
  return {
    clusterId: parseId(asString(clusterId)),
    member: asString(member),
    initialCluster: asString(initialCluster),
    dnsName: asString(dnsName),
    hasQuorum: hasQuorum === true,
    firstServed: parseFirstServed(firstServed),
    servingSinceMs: servingSinceMs === undefined ? undefined : asTime(servingSinceMs),
  };
}

/** @throws {SyntaxError} */
export function parseFirstServed(value: unknown): FirstServed | undefined {
  if (value === undefined) return undefined;
  const { atMs, wasEmpty } = asObject(value);
  return { atMs: asTime(atMs), wasEmpty: wasEmpty === true };
}

function asTime(value: unknown): number {
  if (typeof value !== "number" || !Number.isFinite(value)) throw new SyntaxError("not a time");
  return value;
}
