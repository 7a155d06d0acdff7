/**
 * Every mix of three upstream and quorate members: each becomes the leader in turn, under load, and each serves all
 * kinds of writes.
 */
import { afterEach, describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { withClient } from "../support/client.ts";
import { eventually } from "../support/cluster.ts";
import { sampleOf } from "../support/nightly-files.ts";
import { upstreamEtcd, releasesOr, titleFor } from "./upstream-etcd.ts";
import { MixedCluster, mixes, versionsOf } from "./mixed-cluster.ts";
import { mixedLoad, retrying } from "./workload.ts";

let mixed: MixedCluster | undefined;
afterEach(async () => {
  await mixed?.close();
});

describe.each(releasesOr("3.7"))("%s", (release) => {
  describe.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "mixed clusters, leaders"), () => {
    test.each(sampleOf(mixes(release)))(
      "%s, %s, %s: every member serves all kinds of writes under every leader",
      async (...kinds) => {
        mixed = await MixedCluster.bootstrap(kinds);
        mixed.startWriting();
        let seed = 0;
        for (const leader of mixed.members) {
          await mixed.step(`${leader.name} leads`, () => mixed!.cluster.moveLeader(leader));
          for (const via of mixed.members) {
            await mixed.step(`writes of all kinds through ${via.name} while ${leader.name} leads`, () =>
              withClient(via.endpoint, (client) => mixedLoad(retrying(client), seed++)),
            );
          }
        }
        // The last member is upstream and is the leader: it has run the periodic and the compact hash check on all peers.
        const { process } = mixed.members[2];
        await mixed.cluster.step("the upstream member has compared the data", async () => {
          expect(await process?.waitForLine("finished peer corruption check")).toBe(true);
          expect(await process?.waitForLine("successfully checked hash on whole cluster")).toBe(true);
        });
        await mixed.finish();
      },
    );

    test.each(sampleOf(mixes(release), 1))(
      "%s, %s, %s: each member is killed while it is the leader, and restarts",
      async (...kinds) => {
        mixed = await MixedCluster.bootstrap(kinds);
        const { cluster } = mixed;
        mixed.startWriting();
        for (const member of mixed.members) {
          await mixed.step(`${member.name} leads`, () => cluster.moveLeader(member));
          const command = member.process?.command;
          await mixed.step(`the cluster works without ${member.name}`, async () => {
            await member.kill();
            await cluster.leader();
          });
          await mixed.step(`${member.name} restarts`, () => cluster.start(member, command));
        }
        await mixed.finish();
      },
    );

    test("the cluster version is the lowest member version", async () => {
      mixed = await MixedCluster.bootstrap(["quorate", release, "quorate"]);
      const { members } = mixed;
      await eventually("the version is decided", async () => {
        for (const member of members) expect((await versionsOf(member)).cluster).toBe(`${release}.0`);
      });
      for (const member of members) {
        const { version } = await withClient(member.endpoint, (client) => client.call(methods.status, {}));
        // quorate reports a higher version when an upstream peer has one.
        const expected = member === members[1] || release === "3.7" ? release : "3.6";
        expect(version.startsWith(`${expected}.`)).toBe(true);
      }
      await mixed.finish();
    });
  });
});
