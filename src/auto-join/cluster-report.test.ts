import { expect, test } from "vitest";
import { type ClusterReport, isSameDeployment } from "./cluster-report.ts";

const base: ClusterReport = {
  clusterId: 1n,
  member: "a=http://a:1",
  initialCluster: "a=http://a:1,b=http://b:1",
  dnsName: "",
  hasQuorum: true,
  servingSinceMs: undefined,
};

test.each([
  ["c=http://c:1", "a=http://a:1,b=http://b:1", true],
  ["b=http://b:1", "a=http://a:1,b=http://b:1,c=http://c:1", true],
  ["b=http://b:1", "b=http://b:1", false],
  ["b=http://b:1", "a=http://a:10,b=http://b:1", false],
  ["c=http://c:1", "a=http://a:1,c=http://c:1", false],
])("%s with the list %s belongs to the deployment: %s", (member, initialCluster, expected) => {
  const other = { ...base, member, initialCluster };
  expect([isSameDeployment(base, other), isSameDeployment(other, base)]).toEqual([expected, expected]);
});
