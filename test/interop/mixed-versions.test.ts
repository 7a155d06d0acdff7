/**
 * Mixed clusters and version 3.7. Upstream members are upgraded from 3.6 to 3.7 and downgraded one by one while a
 * quorate member follows without a restart; and 3.7 members are replaced by quorate.
 */
import { afterEach, describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { DowngradeRequest_DowngradeAction as Action } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { withClient } from "../support/client.ts";
import { eventually } from "../support/cluster.ts";
import { upstreamEtcd, titleFor } from "./upstream-etcd.ts";
import { MixedCluster, versionsOf } from "./mixed-cluster.ts";

let mixed: MixedCluster | undefined;
afterEach(() => mixed?.close());

const hasBoth = upstreamEtcd("3.6") !== undefined && upstreamEtcd("3.7") !== undefined;

describe.skipIf(!hasBoth)(titleFor("3.7", "upgrade and downgrade with a quorate member"), () => {
  test.each(["quorate", "upstream"])("%s leads", async (leaderKind) => {
    mixed = await MixedCluster.bootstrap(["quorate", "3.6", "3.6"]);
    const { cluster, members } = mixed;
    const [quorateMember, second, third] = members;
    /** Waits until quorate reports server version `server` and all members report cluster version `agreed`. */
    const expectVersions = (server: string, agreed: string): Promise<void> =>
      eventually(`quorate reports ${server}, and the cluster version is ${agreed}`, async () => {
        const all = await Promise.all(members.map(versionsOf));
        expect(all[0]?.server.startsWith(`${server}.`)).toBe(true);
        expect(all.map((versions) => versions.cluster)).toEqual(members.map(() => `${agreed}.0`));
      });
    const moveLeader = (): Promise<void> =>
      mixed!.step(`${leaderKind} leads`, () => cluster.moveLeader(leaderKind === "quorate" ? quorateMember : third));

    mixed.startWriting();
    await moveLeader();
    await cluster.step("all are 3.6", () => expectVersions("3.6", "3.6"));
    await mixed.replace(second, "3.7");
    await cluster.step("one 3.6 member remains", () => expectVersions("3.7", "3.6"));
    await mixed.replace(third, "3.7");
    await moveLeader();
    await cluster.step("the cluster is upgraded", () => expectVersions("3.7", "3.7"));

    await mixed.step("the downgrade is enabled", () =>
      eventually("the leader accepts the downgrade", async () => {
        const { endpoint } = await cluster.leader();
        await withClient(endpoint, (client) =>
          client.call(methods.downgrade, { action: Action.ENABLE, version: "3.6.0" }),
        );
      }),
    );
    await cluster.step("the cluster version is 3.6 again", () => expectVersions("3.6", "3.6"));
    await mixed.replace(second, "3.6");
    await mixed.replace(third, "3.6");
    await cluster.step("the downgrade is complete", () =>
      eventually("no member reports a downgrade", async () => {
        for (const { endpoint } of members) {
          const { downgradeInfo } = await withClient(endpoint, (client) => client.call(methods.status, {}));
          expect(downgradeInfo?.enabled ?? false).toBe(false);
        }
      }),
    );
    await cluster.step("all are 3.6", () => expectVersions("3.6", "3.6"));
    await mixed.finish();
  });
});

describe.skipIf(upstreamEtcd("3.7") === undefined)(titleFor("3.7", "joining and replacement"), () => {
  test("a quorate member that joins during a downgrade reports 3.6", async () => {
    mixed = await MixedCluster.bootstrap(["3.7", "3.7", "3.7"]);
    const { cluster, members } = mixed;
    const expectCluster = (version: string): Promise<void> =>
      eventually(`the cluster version is ${version}`, async () => {
        for (const member of members) expect((await versionsOf(member)).cluster).toBe(`${version}.0`);
      });
    await expectCluster("3.7");
    const { endpoint } = await cluster.leader();
    await withClient(endpoint, (client) => client.call(methods.downgrade, { action: Action.ENABLE, version: "3.6.0" }));
    await expectCluster("3.6");
    const joined = await cluster.join("m4");
    expect((await versionsOf(joined)).server).toMatch(/^3\.6\./);
    await eventually("all members have equal data", () => mixed!.expectEqual());
  });

  test("3.7 → quorate → 3.7", async () => {
    mixed = await MixedCluster.bootstrap(["3.7", "3.7", "3.7"]);
    mixed.startWriting();
    for (const kind of ["quorate", "3.7"] as const) {
      for (const member of mixed.members) await mixed.replace(member, kind);
      for (const member of mixed.members) expect((await versionsOf(member)).cluster).toBe("3.7.0");
    }
    await mixed.finish();
  });
});
