/**
 * Rolling migration to quorate and back, under load: upstream members are replaced one by one on the same data
 * directories. Moving from 3.5 upgrades the cluster automatically; moving back needs an explicit downgrade.
 */
import { afterEach, describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import {
  DowngradeRequest_DowngradeAction as Action,
  type DowngradeResponse,
} from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { withClient } from "../support/client.ts";
import { type ClusterMember, eventually } from "../support/cluster.ts";
import { upstreamEtcd, titleFor } from "./upstream-etcd.ts";
import { MixedCluster, versionsOf } from "./mixed-cluster.ts";

let mixed: MixedCluster | undefined;
afterEach(async () => {
  await mixed?.close();
});

async function expectVersion(members: readonly ClusterMember[], version: string): Promise<void> {
  await eventually(`the cluster version is ${version}`, async () => {
    for (const member of members) {
      const { storageVersion } = await withClient(member.endpoint, (client) => client.call(methods.status, {}));
      const { cluster } = await versionsOf(member);
      expect({ name: member.name, cluster, storageVersion }).toEqual({
        name: member.name,
        cluster: `${version}.0`,
        // 3.5 has no storage version.
        storageVersion: storageVersion === "" ? "" : `${version}.0`,
      });
    }
  });
}

/** Sends the request to the leader, retrying until there is a leader and it knows the versions of all members. */
function downgrade({ cluster }: MixedCluster, action: Action, version: string): Promise<DowngradeResponse> {
  return eventually(`the leader accepts ${version}`, async () => {
    const { endpoint } = await cluster.leader();
    return withClient(endpoint, (client) => client.call(methods.downgrade, { action, version }));
  });
}

/** During a downgrade the storage version is already the target version. */
async function expectStorage(members: readonly ClusterMember[], version: string): Promise<void> {
  await eventually(`the storage version is ${version}`, async () => {
    for (const { endpoint } of members) {
      const { storageVersion } = await withClient(endpoint, (client) => client.call(methods.status, {}));
      expect(storageVersion).toBe(version);
    }
  });
}

describe.skipIf(upstreamEtcd("3.6") === undefined)(titleFor("3.6", "rolling replacement"), () => {
  test("3.6 → quorate → 3.6", async () => {
    mixed = await MixedCluster.bootstrap(["3.6", "3.6", "3.6"]);
    mixed.startWriting();
    for (const kind of ["quorate", "3.6"] as const) {
      for (const member of mixed.members) await mixed.replace(member, kind);
    }
    await mixed.finish();
  });
});

describe.skipIf(upstreamEtcd("3.5") === undefined)(titleFor("3.5", "rolling replacement"), () => {
  test("3.5 → quorate, which upgrades the cluster → 3.5 after a downgrade", async () => {
    mixed = await MixedCluster.bootstrap(["3.5", "3.5", "3.5"]);
    mixed.startWriting();
    for (const member of mixed.members) {
      await expectVersion(mixed.members, "3.5");
      await mixed.replace(member, "quorate");
    }
    await mixed.cluster.step("the cluster is upgraded", async () => {
      await expectVersion(mixed!.members, "3.6");
    });
    await mixed.step("the downgrade begins", async () => {
      await downgrade(mixed!, Action.VALIDATE, "3.5.0");
      await downgrade(mixed!, Action.ENABLE, "3.5.0");
      await expectStorage(mixed!.members, "3.5.0");
    });
    for (const member of mixed.members) await mixed.replace(member, "3.5");
    await mixed.cluster.step("the cluster version is 3.5", () => expectVersion(mixed!.members, "3.5"));
    await mixed.finish();
  });
});

const hasBoth = upstreamEtcd("3.5") !== undefined && upstreamEtcd("3.6") !== undefined;

describe.skipIf(!hasBoth)(titleFor("3.6", "downgrade of a mixed cluster to 3.5"), () => {
  test.each(["quorate", "3.6"] as const)(
    "with %s as leader: enabled, cancelled, enabled again, and completed",
    async (leaderKind) => {
      mixed = await MixedCluster.bootstrap(["quorate", "3.6", leaderKind === "quorate" ? "3.6" : "quorate"]);
      const { cluster, members } = mixed;
      const leader = leaderKind === "quorate" ? members[0] : members[1];
      mixed.startWriting();
      await mixed.step(`${leader.name} leads`, () => cluster.moveLeader(leader));
      await cluster.step("the cluster version is 3.6", () => expectVersion(members, "3.6"));
      await mixed.step("the downgrade is enabled", async () => {
        await downgrade(mixed!, Action.ENABLE, "3.5.0");
        await expectStorage(members, "3.5.0");
      });
      await mixed.step("the downgrade is cancelled", async () => {
        await downgrade(mixed!, Action.CANCEL, "");
        await expectStorage(members, "3.6.0");
      });
      await mixed.step("the downgrade is enabled again", async () => {
        await downgrade(mixed!, Action.ENABLE, "3.5.0");
        await expectStorage(members, "3.5.0");
      });
      for (const member of members) await mixed.replace(member, "3.5");
      await cluster.step("the cluster version is 3.5", () => expectVersion(members, "3.5"));
      await mixed.finish();
    },
  );
});
