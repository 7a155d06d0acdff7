import { expect, test } from "vitest";
import { call, put, ServiceMember } from "../../../test/support/service-member.ts";
import { AlarmType } from "../../alarm/alarm-store.ts";
import { methods } from "../../client/methods.ts";
import { decodeEntryRequest } from "../apply/entry-request.ts";

test("under the CORRUPT alarm the leader proposes no expiry and no compaction, which 3.5 could apply", async () => {
  const running = await ServiceMember.start({ autoCompaction: { mode: "revision", retentionRevisions: 1 } });
  const { member, scheduler } = running;
  const { client } = running.connect();
  for (const value of "123") await running.run(put(client, "k", value));
  await running.run(call(client, methods.leaseGrant, { ID: 7n, TTL: 5n }));
  const alarm = (action: number, type: number): Promise<unknown> =>
    running.run(call(client, methods.alarm, { memberID: 1n, alarm: type, action }));
  await alarm(1, AlarmType.Corrupt);
  await alarm(1, AlarmType.NoSpace);
  const kinds = new Set<string>();
  member.committedLog.onApplied = ({ data }) => void kinds.add(decodeEntryRequest(data).kind);
  await scheduler.runFor(310_000);
  // The member has enough space, so it disarms NOSPACE.
  expect([...kinds]).toEqual(["alarm"]);
  await alarm(2, AlarmType.Corrupt);
  await scheduler.runFor(310_000);
  expect(member.lessor.has(7n)).toBe(false);
  expect(member.store.compactRevision).toBeGreaterThan(0);
});
