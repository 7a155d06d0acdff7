/** Each member with a full database raises its own alarm, and writes resume when the last alarm is disarmed. */
import { expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { startCluster } from "../../src/testing/index.ts";
import { AlarmRequest_AlarmAction as AlarmAction, AlarmType } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { connectFrom } from "../support/client.ts";

const noSpace = "etcdserver: mvcc: database space exceeded";
const quotaBytes = 1 << 20;

test("each full member raises its alarm on its first write, and the alarms are disarmed one by one", async () => {
  await using cluster = await startCluster({ clock: "manual", flags: [`--quota-backend-bytes=${quotaBytes}`] });
  const { members, client } = cluster;
  const raw = connectFrom(cluster.clientPlatform, members[0].endpoint);
  const alarm = (action: AlarmAction, memberID = 0n) =>
    cluster.run(raw.call(methods.alarm, { action, memberID, alarm: AlarmType.NOSPACE }));
  const raisedBy = async (): Promise<bigint[]> => {
    const { alarms } = await alarm(AlarmAction.GET);
    return alarms.map(({ memberID }) => memberID);
  };
  const tooLarge = "v".repeat(quotaBytes);
  for (const [position, member] of members.entries()) {
    await expect(cluster.run(member.client.put("k", tooLarge))).rejects.toThrow(noSpace);
    expect(await raisedBy()).toHaveLength(position + 1);
  }
  // One alarm per member, however many writes it rejects.
  await expect(cluster.run(members[0].client.put("k", tooLarge))).rejects.toThrow(noSpace);
  await expect(cluster.run(members[0].client.grantLease(100))).rejects.toThrow(noSpace);
  const full = await raisedBy();
  expect(new Set(full).size).toBe(members.length);

  for (const memberId of full) {
    await expect(cluster.run(client.put("k", "small"))).rejects.toThrow(noSpace);
    await alarm(AlarmAction.DEACTIVATE, memberId);
  }
  expect(await raisedBy()).toEqual([]);
  await cluster.run(client.put("k", "small"));
});
