/**
 * Snapshots between upstream and quorate members in both directions, large enough to be streamed, to lagging members
 * and to new learners.
 */
import { afterEach, describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { put, withClient } from "../support/client.ts";
import { type ClusterMember, eventually } from "../support/cluster.ts";
import { sampleOf } from "../support/nightly-files.ts";
import { upstreamEtcd, releasesOr, titleFor } from "./upstream-etcd.ts";
import { commandOf, MixedCluster, mixes } from "./mixed-cluster.ts";
import { retrying } from "./workload.ts";

let mixed: MixedCluster | undefined;
afterEach(async () => {
  await mixed?.close();
});

/** 40 MB in total, so the database spans many chunks of the request body. */
const valueBytes = 64 << 10;
const valueCount = 640;
const concurrentPuts = 8;

const options = { flags: ["--snapshot-count=100"], catchUpEntries: 50 };

async function fill({ endpoint }: ClusterMember): Promise<void> {
  await withClient(endpoint, async (client) => {
    const caller = retrying(client);
    const values = Array.from({ length: valueCount }, (_, index) => index);
    const writeNext = async (): Promise<void> => {
      for (let index = values.pop(); index !== undefined; index = values.pop()) {
        await put(caller, `large/${index}`, new Uint8Array(valueBytes).fill(index));
      }
    };
    await Promise.all(Array.from({ length: concurrentPuts }, writeNext));
  });
}

describe.each(releasesOr("3.5"))("%s", (release) => {
  describe.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "mixed clusters, snapshots"), () => {
    test.each([
      ["quorate", release],
      [release, "quorate"],
    ] as const)("from %s to %s, tens of megabytes", async (from, to) => {
      mixed = await MixedCluster.bootstrap([from, to, "quorate"], options);
      const { cluster } = mixed;
      const [leader, lagging] = mixed.members;
      await mixed.step(`${leader.name} leads`, () => cluster.moveLeader(leader));
      await cluster.step(`${lagging.name} falls behind`, async () => {
        await lagging.kill();
        await fill(leader);
      });
      await mixed.step(`${lagging.name} catches up from a snapshot`, async () => {
        await cluster.start(lagging, commandOf(to));
        expect(await lagging.process?.waitForLine("applied snapshot")).toBe(true);
      });
      await mixed.step(`${lagging.name} restarts on the received snapshot`, async () => {
        await lagging.stop();
        await cluster.start(lagging, commandOf(to));
      });
      await mixed.finish();
    });

    test.each(sampleOf(mixes(release)))(
      "%s, %s, %s: learners of either kind catch up and are promoted",
      async (...kinds) => {
        mixed = await MixedCluster.bootstrap(kinds, options);
        const { cluster } = mixed;
        mixed.startWriting();
        await cluster.step("the Raft log is compacted", () => fill(mixed!.members[0]));
        for (const [kind, leader] of [
          ["quorate", mixed.members[2]],
          [release, mixed.members[0]],
        ] as const) {
          await mixed.step(`${leader.name} leads`, () => cluster.moveLeader(leader));
          await cluster.step(`a learner joins: ${kind}`, async () => {
            const learner = await cluster.join(`learner-${kind}`, { command: commandOf(kind), isLearner: true });
            expect((await learner.status()).isLearner).toBe(true);
            expect(await learner.process?.waitForLine("applied snapshot")).toBe(true);
          });
          await mixed.step(`the learner is promoted: ${kind}`, async () => {
            const learner = mixed!.members.at(-1)!;
            const { memberId } = await learner.status();
            await eventually("the learner may be promoted", () =>
              withClient(leader.endpoint, (client) => client.call(methods.memberPromote, { ID: memberId })),
            );
            await eventually("the learner is a voter", async () => {
              expect((await learner.status()).isLearner).toBe(false);
            });
          });
        }
        await mixed.finish();
      },
    );
  });
});
