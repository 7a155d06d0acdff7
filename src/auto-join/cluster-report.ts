/** What running members report to each other about their clusters, and the rule that selects one of two clusters. */
import { asObject, asString } from "../membership/json.ts";
import { formatId, parseId } from "../membership/member.ts";

/** When a cluster first served clients with auto-join. A member that joins later adopts it. */
export interface FirstServed {
  readonly atMs: number;
  /**
   * `auto-join`: empty members bootstrapped or restored it. `operator`: it was recovered, restored or resumed manually.
   * `unknown`: it had run without the flag, so it may be much older than `atMs`.
   */
  readonly createdBy: "auto-join" | "operator" | "unknown";
  /** With `auto-join`: the list of the bootstrap. */
  readonly initialCluster?: string | undefined;
  /** The ID, in hex, of the cluster that it was recovered or restored from, or that it was resumed in place of. */
  readonly replaces?: string | undefined;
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
  if (a.dnsName !== "" && a.dnsName === b.dnsName) return true;
  return a.initialCluster === b.initialCluster || (lists(a, b) && lists(b, a));
}

function lists({ initialCluster = "" }: ClusterReport | FirstServed, { member }: ClusterReport): boolean {
  return `,${initialCluster},`.includes(`,${member},`);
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
  const replaces = (a: ClusterReport, b: ClusterReport): number =>
    Number(a.firstServed?.replaces === formatId(b.clusterId));
  const order = replaces(own, other) - replaces(other, own) || rankOf(own.firstServed) - rankOf(other.firstServed);
  const isSuccessor = order === 0 ? own.clusterId > other.clusterId : order > 0;
  if (isSuccessor) return other.hasQuorum && wasOverlooked(other, own);
  return (other.hasQuorum || isAboutToServe) && !wasOverlooked(own, other);
}

/** A later cluster ranks higher. Those of unknown age rank lowest, and among them the first to get the flag is highest. */
export function rankOf(firstServed: FirstServed | undefined): number {
  if (firstServed === undefined) return -Infinity;
  return firstServed.createdBy === "unknown" ? -firstServed.atMs : firstServed.atMs;
}

/**
 * Auto-join replaces no running cluster: the empty members would have waited if their list had included it. Without the DNS
 * check, they may also have missed one that has restarted since.
 */
function wasOverlooked(older: ClusterReport, successor: ClusterReport): boolean {
  const { firstServed } = successor;
  if (firstServed?.createdBy !== "auto-join" || lists(firstServed, older)) return false;
  return older.servingSinceMs !== undefined && (older.servingSinceMs < firstServed.atMs || successor.dnsName === "");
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
  const { atMs, createdBy, initialCluster, replaces } = asObject(value);
  return {
    atMs: asTime(atMs),
    createdBy: createdBy === "auto-join" || createdBy === "operator" ? createdBy : "unknown",
    initialCluster: asString(initialCluster) || undefined,
    replaces: asString(replaces) || undefined,
  };
}

function asTime(value: unknown): number {
  if (typeof value !== "number" || !Number.isFinite(value)) throw new SyntaxError("not a time");
  return value;
}
