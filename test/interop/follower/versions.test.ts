/** After each upgrade and downgrade, the version that the cluster then runs starts on a restore, although the only base is older. */
import { expect, test } from "vitest";
import { methods } from "../../../src/client/methods.ts";
import { DowngradeRequest_DowngradeAction } from "../../../src/wire/gen/etcdserverpb/rpc.ts";
import { put } from "../../support/client.ts";
import { type ClusterMember, TestCluster } from "../../support/cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { sampleOf } from "../../support/nightly-files.ts";
import { type Release, releases, requireUpstreamEtcd, upstreamEtcd } from "../upstream-etcd.ts";
import { retrying } from "../workload.ts";
import { callOptions, FollowedCluster } from "./followed-cluster.ts";

const isMissing = releases.some((release) => upstreamEtcd(release) === undefined);
const paths: readonly (readonly Release[])[] = [
  ["3.7", "3.6", "3.5"],
  ["3.5", "3.6", "3.7", "3.6"],
];

/** etcd 3.5 reports no storage version. */
function reaches({ endpoint }: ClusterMember, release: Release): Promise<unknown> {
  const hasReached = async (): Promise<boolean> => {
    const versions = (await (await fetch(`${endpoint}/version`)).json()) as { etcdcluster: string; storage?: string };
    return [versions.etcdcluster, versions.storage ?? release].every((version) => version.startsWith(release));
  };
  return eventually(`the cluster and its storage have version ${release}`, hasReached, { pauseMs: 200 });
}

async function enableDowngrade(member: ClusterMember, version: Release): Promise<void> {
  const request = { action: DowngradeRequest_DowngradeAction.ENABLE, version };
  // The previous downgrade may not have ended yet.
  const enable = () => member.withClient((client) => client.call(methods.downgrade, request, callOptions));
  await eventually("the downgrade is enabled", enable, { pauseMs: 500 });
  await reaches(member, version);
}

test.skipIf(isMissing).each(sampleOf(paths).map((path) => [path]))("a followed member runs %j", async (path) => {
  const site = await FollowedCluster.start(requireUpstreamEtcd(path[0]).etcd, 1);
  const [member] = site.cluster.members;
  await reaches(member, path[0]);
  const follower = await site.follow(member);
  for (const [at, release] of path.slice(1).entries()) {
    if (release < path[at]) await enableDowngrade(member, release);
    await member.stop();
    site.etcd = requireUpstreamEtcd(release).etcd;
    await site.cluster.start(member, site.etcd);
    await reaches(member, release);
    await member.withClient((client) => put(retrying(client), "release", release));
    await follower.caughtUp();
    await site.expectRestorable(member);
  }
  expect(follower.count("uploaded a base backup"), follower.log).toBe(1);
});

test.skipIf(isMissing)("a quorate member backs itself up across a downgrade", async () => {
  const site = new FollowedCluster(await TestCluster.plan(1), requireUpstreamEtcd("3.6").etcd);
  const [member] = site.cluster.members;
  await site.cluster.start(member, undefined, [
    "--quorate-etcd-version=3.7",
    `--quorate-backup-url=${site.repository}`,
  ]);
  await reaches(member, "3.7");
  const bases = (): number => member.lines.filter((line) => line.includes("uploaded a base backup")).length;
  await eventually("there is a base", () => bases() > 0);
  // The first base may be older than the storage version.
  expect(await site.run("backup", "base", `--endpoints=${member.endpoint}`)).toMatchObject({ code: 0 });
  await enableDowngrade(member, "3.6");
  const revision = await member.withClient((client) => put(client, "key", "value"));
  await member.stop();
  expect(await site.restore()).toMatchObject({ revision });
});
