/** A quorate cluster is upgraded from etcd version 3.6 to 3.7 and downgraded again, member by member. */
import { afterEach, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { DowngradeRequest_DowngradeAction as Action } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { withClient } from "../support/client.ts";
import { type ClusterMember, eventually, TestCluster } from "../support/cluster.ts";

let cluster: TestCluster | undefined;
afterEach(() => cluster?.close());

const version37 = ["--quorate-etcd-version=3.7"];

/** The server, storage and cluster version of each member, as major.minor. */
function versions(members: readonly ClusterMember[]): Promise<string[]> {
  return Promise.all(
    members.map(async ({ endpoint }) => {
      const { etcdserver, storage, etcdcluster } = (await (await fetch(`${endpoint}/version`)).json()) as Record<
        string,
        string
      >;
      return [etcdserver, storage, etcdcluster].map((version) => version.split(".", 2).join(".")).join(" ");
    }),
  );
}

const expectVersions = (members: readonly ClusterMember[], expected: readonly string[]): Promise<void> =>
  eventually(`members report ${expected.join(", ")}`, async () => {
    expect(await versions(members)).toEqual(expected);
  });

test("the cluster version becomes 3.7 with the last member; a downgrade completes when all members have restarted", async () => {
  cluster = await TestCluster.bootstrap([undefined, undefined, undefined]);
  const { members } = cluster;
  const restart = async (member: ClusterMember, flags: readonly string[]): Promise<void> => {
    await member.stop();
    await cluster!.start(member, undefined, flags);
  };
  await expectVersions(members, ["3.6 3.6 3.6", "3.6 3.6 3.6", "3.6 3.6 3.6"]);
  await restart(members[0], version37);
  await restart(members[1], version37);
  await expectVersions(members, ["3.7 3.6 3.6", "3.7 3.6 3.6", "3.6 3.6 3.6"]);
  await restart(members[2], version37);
  await expectVersions(members, ["3.7 3.7 3.7", "3.7 3.7 3.7", "3.7 3.7 3.7"]);
  await restart(members[0], []);
  await expectVersions(members, ["3.7 3.7 3.7", "3.7 3.7 3.7", "3.7 3.7 3.7"]);

  await eventually("the downgrade is enabled", async () => {
    const { endpoint } = await cluster!.leader();
    await withClient(endpoint, (client) => client.call(methods.downgrade, { action: Action.ENABLE, version: "3.6" }));
  });
  await expectVersions(members, ["3.6 3.6 3.6", "3.7 3.6 3.6", "3.7 3.6 3.6"]);
  expect(await members[1].process?.waitForLine("restarts without --quorate-etcd-version")).toBe(true);
  await restart(members[1], []);
  await restart(members[2], []);
  await eventually("the downgrade is complete", async () => {
    const { downgradeInfo } = await withClient(members[0].endpoint, (client) => client.call(methods.status, {}));
    expect(downgradeInfo?.enabled).toBe(false);
  });
  await expectVersions(members, ["3.6 3.6 3.6", "3.6 3.6 3.6", "3.6 3.6 3.6"]);
});
