/** Polling and the timeline, which must work alike for quorate members and upstream members. */
import { expect } from "vitest";
import { methods } from "../../src/client/methods.ts";
import type { Inspector } from "../../src/tools/diagnosis/inspector.ts";
import { put, withClient } from "./client.ts";
import { eventually, type TestCluster } from "./cluster.ts";

/** Polls as the console does, and expects to see only one put. */
export async function expectOnlyClientLoad({ members }: TestCluster, inspector: Inspector): Promise<void> {
  const counts = async (): Promise<Map<string | undefined, number>> => {
    const report = await inspector.load({ windowSeconds: 3_600 });
    return new Map(report.methods.map(({ method, requests }) => [method, requests]));
  };
  const before = await counts();
  await withClient(members[0].endpoint, (client) => put(client, "key", "value"));
  let polls = 0;
  const after = await eventually(
    "the put is reported",
    async () => {
      await inspector.diagnose();
      await inspector.history();
      const now = await counts();
      return ++polls >= 3 && now.get("Put") === (before.get("Put") ?? 0) + 1 && now;
    },
    { pauseMs: 200 },
  );
  expect([...after].filter(([method, count]) => count > (before.get(method) ?? 0)).map(([method]) => method)).toEqual([
    "Put",
  ]);
}

/** Causes one event of each kind in a cluster of three, and expects each once. */
export async function expectTimeline(cluster: TestCluster, inspector: Inspector): Promise<void> {
  const expectOnce = (kind: string, summary: RegExp): Promise<unknown> =>
    eventually(`the timeline has ${summary}`, async () => {
      await inspector.observe();
      const found = inspector.timeline().filter((event) => summary.test(event.summary));
      expect(found, JSON.stringify(inspector.timeline())).toMatchObject([{ kind }]);
    });
  await inspector.observe();
  const leader = await cluster.leader();
  const next = cluster.members.find((member) => member !== leader)!;
  await withClient(leader.endpoint, async (client) => {
    const { members } = await client.call(methods.memberList, {});
    const { ID: memberID } = members.find(({ name }) => name === next.name)!;
    const revision = await put(client, "key", "value");
    await client.call(methods.compact, { revision: BigInt(revision), physical: true });
    await expectOnce("compaction", new RegExp(`before revision ${revision} was compacted`));
    await client.call(methods.defragment, {});
    await expectOnce("compaction", /^Defragmented/);
    const snapshot = await client.open(methods.snapshot);
    await snapshot.send({});
    snapshot.halfClose();
    for await (const { blob } of snapshot) expect(blob).not.toHaveLength(0);
    await expectOnce("backup", /^Sent a snapshot/);
    await client.call(methods.alarm, { action: 1, alarm: 1, memberID });
    await expectOnce("alarm", new RegExp(`NOSPACE was raised for ${next.name}`));
    await client.call(methods.alarm, { action: 2, alarm: 1, memberID });
    await expectOnce("alarm", /NOSPACE was disarmed/);
    const { member } = await client.call(methods.memberAdd, { peerURLs: ["http://127.0.0.1:1"], isLearner: true });
    await expectOnce("membership", /was added as a learner at http:\/\/127.0.0.1:1$/);
    await client.call(methods.memberRemove, { ID: member!.ID });
    await expectOnce("membership", /was removed/);
    await client.call(methods.moveLeader, { targetID: memberID });
    await expectOnce("election", new RegExp(`${next.name} became leader in term \\d+, after ${leader.name}`));
  });
}
