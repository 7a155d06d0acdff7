/** `kill -9` of the leader, with forwarded writes in its sockets. */
import { expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { bytes, put, withClient } from "../support/client.ts";
import { TestCluster } from "../support/cluster.ts";

test("a follower's writes all succeed and are applied once", async () => {
  const cluster = await TestCluster.bootstrap([undefined, undefined, undefined]);
  onTestFinished(() => cluster.close());
  const leader = await cluster.leader();
  const followers = cluster.members.filter((member) => member !== leader);
  await withClient(followers[0].endpoint, async (client) => {
    const write = async (writer: number): Promise<void> => {
      for (let count = 0; count < 40; count++) {
        const response = put(client, "k", "v");
        if (writer === 0 && count === 20) await leader.kill();
        await response;
      }
    };
    await Promise.all(Array.from({ length: 25 }, (_, writer) => write(writer)));
    expect((await client.call(methods.range, { key: bytes("k") })).kvs[0].version).toBe(1000n);
  });
  expect(followers.flatMap(({ lines }) => lines).join()).toContain("leader refuses connections");
});
