/** A paused upstream follower gets a snapshot from a quorate leader, because a replay of its lag could take its file to the quota. */
import { describe, expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { put } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { defaultTimeoutMs, program } from "../support/process.ts";
import { releasesOr, requireUpstreamEtcd, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

const value = Buffer.alloc(100_000);
/** The database takes 60 % of the quota. The lag is smaller than the database, and larger than the rest of the quota. */
const [quotaBytes, keys, missedPuts, putsPerCompaction] = [60e6, 300, 280, 30];
const options = { timeoutMs: defaultTimeoutMs };

for (const release of releasesOr("3.7")) {
  describe.runIf(upstreamEtcd(release) !== undefined)(titleFor(release, "a follower is paused"), () => {
    test("it catches up without raising NOSPACE", { timeout: 4 * defaultTimeoutMs }, async () => {
      const cluster = await TestCluster.bootstrap(
        [undefined, undefined, requireUpstreamEtcd(release).etcd],
        (command) => [
          `--quota-backend-bytes=${quotaBytes}`,
          ...(command === program("etcd") ? ["--quorate-memory-limit=96MiB"] : []),
        ],
      );
      onTestFinished(() => cluster.close());
      const [leader, , paused] = cluster.members;
      await cluster.moveLeader(leader);
      const catchUp = async (): Promise<void> => {
        const { revision } = await leader.status();
        await eventually("the follower has caught up", async () => (await paused.status()).revision >= revision);
      };
      await leader.withClient(async (client) => {
        for (let key = 0; key < keys; key++) await put(client, `${key}`, value);
        await catchUp();
        const snapshots = (): number => leader.lines.filter((line) => line.includes("sending merged snapshot")).length;
        const snapshotsBefore = snapshots();

        paused.process?.signal("SIGSTOP");
        for (let count = 1; count <= missedPuts; count++) {
          await put(client, "changing", value);
          if (count % putsPerCompaction !== 0) continue;
          const revision = BigInt((await leader.status()).revision);
          await client.call(methods.compact, { revision, physical: true }, options);
        }
        await eventually("the leader gives up the replay", () =>
          leader.lines.some((line) => line.includes("stopped keeping the WAL for a follower")),
        );
        paused.process?.signal("SIGCONT");

        await catchUp();
        expect(snapshots()).toBe(snapshotsBefore + 1);
        expect((await client.call(methods.alarm, {}, options)).alarms).toEqual([]);
        await put(client, "changing", value);
      });
    });
  });
}
