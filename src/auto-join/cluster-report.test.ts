import { expect, test } from "vitest";
import { type ClusterReport, isSameDeployment, mustStop } from "./cluster-report.ts";

const base: ClusterReport = {
  clusterId: 1n,
  member: "a=http://a:1",
  initialCluster: "a=http://a:1,b=http://b:1",
  dnsName: "",
  hasQuorum: true,
  firstServed: undefined,
  servingSinceMs: undefined,
};

const origins = [
  { createdBy: "auto-join" },
  { createdBy: "operator" },
  { createdBy: "unknown" },
  { createdBy: "unknown", replaces: "1" },
  { createdBy: "unknown", replaces: "2" },
] as const;
/** Every order of the times, including those that only wrong clocks produce. */
const served = [1, 2, 3].flatMap((atMs) =>
  origins.flatMap((origin) =>
    [undefined, 0, 1, 2, 3, 4].map((servingSinceMs) => ({ ...base, firstServed: { atMs, ...origin }, servingSinceMs })),
  ),
);
const pairs = served.flatMap((a) =>
  [base, ...served].map((b) => [a, { ...b, clusterId: 2n, member: "c=http://c:1" }] as const),
);

test("exactly one of two clusters with a quorum stops", () => {
  const stops = (own: ClusterReport, other: ClusterReport) => mustStop(own, other, own.servingSinceMs === undefined);
  expect(pairs.filter(([a, b]) => stops(a, b) === stops(b, a))).toEqual([]);
});

test("a member without a quorum stops no cluster that serves", () => {
  expect(pairs.filter(([a, b]) => mustStop(a, { ...b, hasQuorum: false }, false))).toEqual([]);
});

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
