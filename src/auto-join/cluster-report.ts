/** What running members report to each other about their clusters. */
import { asObject, asString } from "../membership/json.ts";
import { parseId } from "../membership/member.ts";

/** Earlier releases also send `firstServed`. It must not be sent to them, because it can stop a member that serves. */
export interface ClusterReport {
  readonly clusterId: bigint;
  /** The sender, spelled like an entry of `initialCluster`. */
  readonly member: string;
  readonly initialCluster: string;
  /** Empty without `--quorate-auto-join-dns-name`. */
  readonly dnsName: string;
  readonly hasQuorum: boolean;
  /** Since when its cluster has been open to clients. Undefined until the sender has passed the check. */
  readonly servingSinceMs: number | undefined;
}

/** Both configurations must agree, because an unrelated cluster may have taken over a member's address and name. */
export function isSameDeployment(a: ClusterReport, b: ClusterReport): boolean {
  if (a.dnsName !== "" && a.dnsName === b.dnsName) return true;
  return a.initialCluster === b.initialCluster || (lists(a, b) && lists(b, a));
}

function lists({ initialCluster }: ClusterReport, { member }: ClusterReport): boolean {
  return `,${initialCluster},`.includes(`,${member},`);
}

/** @throws {SyntaxError} */
export function parseClusterReport(value: unknown): ClusterReport {
  const { clusterId, member, initialCluster, dnsName, hasQuorum, servingSinceMs } = asObject(value);
  return {
    clusterId: parseId(asString(clusterId)),
    member: asString(member),
    initialCluster: asString(initialCluster),
    dnsName: asString(dnsName),
    hasQuorum: hasQuorum === true,
    servingSinceMs: servingSinceMs === undefined ? undefined : asTime(servingSinceMs),
  };
}

function asTime(value: unknown): number {
  if (typeof value !== "number" || !Number.isFinite(value)) throw new SyntaxError("not a time");
  return value;
}
