/** A learner changes nothing but itself, until it is promoted. */
import { afterEach, expect, test } from "vitest";
import { AlarmType } from "../../src/alarm/alarm-store.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { flipBit } from "../support/flip-bit.ts";
import { memberOf, write } from "../support/lost-volumes.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

let fleet: VirtualFleet;
afterEach(() => fleet.close());

const alarmedIds = (type: number): bigint[] =>
  memberOf(fleet, "m1")
    .alarms.list(type)
    .map(({ memberId }) => memberId);

async function bootstrap(flags: readonly string[]): Promise<void> {
  fleet = await VirtualFleet.bootstrap(3, flags);
  await fleet.advance(6_000);
}

async function join(flags: readonly string[] = []): Promise<Member> {
  await fleet.run(memberOf(fleet, "m1").changes.add([fleet.machine("m4").peerUrl], true));
  await fleet.run(fleet.start("m4", ["--join=http://10.0.0.1:2380", ...flags]));
  return memberOf(fleet, "m4");
}

async function promote({ memberId }: Member): Promise<void> {
  await fleet.run(memberOf(fleet, "m1").changes.promote(memberId, undefined));
}

test("a learner's quota causes neither an alarm nor a compaction, even before it knows its role", async () => {
  await bootstrap(["--quorate-space-history=1s"]);
  for (let round = 0; round < 4; round++) await write(fleet, "m1", "x".repeat(50_000), 4);
  const learner = await join(["--quota-backend-bytes=200000"]);
  await write(fleet, "m1", "as a learner");
  await fleet.advance(30_000);
  expect(alarmedIds(AlarmType.NoSpace)).toEqual([]);
  expect(memberOf(fleet, "m1").store.compactRevision).toBe(-1);
  expect(learner.store.currentRevision).toBe(memberOf(fleet, "m1").store.currentRevision);

  await promote(learner);
  await write(fleet, "m1", "as a voter");
  expect(alarmedIds(AlarmType.NoSpace)).toEqual([learner.memberId]);
  await fleet.advance(15_000);
  expect(memberOf(fleet, "m1").store.compactRevision).toBeGreaterThan(1);
});

test("a learner's corruption raises no alarm in its own check or the leader's", async () => {
  await bootstrap(["--corrupt-check-time=2s"]);
  const learner = await join();
  await write(fleet, "m1", "AMOUNT-1000");
  // Later commits must not rewrite the page of that value.
  await write(fleet, "m1", "x".repeat(1_000), 12);
  flipBit(fleet.diskOf("m4"), "/etcd/member/snap/db", "AMOUNT-1000");
  await fleet.run(learner.integrity.check());
  await fleet.advance(10_000);
  expect(fleet.machine("m4").hasLogged(`"corrupt-member-ids":["${learner.memberId.toString(16)}"]`)).toBe(true);
  expect(alarmedIds(AlarmType.Corrupt)).toEqual([]);

  await promote(learner);
  await fleet.advance(5_000);
  expect(alarmedIds(AlarmType.Corrupt)).toEqual([learner.memberId]);
});

test("two of three voters outvote the third, although a learner withholds its hash", async () => {
  await bootstrap([]);
  await join();
  await write(fleet, "m1", "AMOUNT-1000");
  flipBit(fleet.diskOf("m2"), "/etcd/member/snap/db", "AMOUNT-1000");
  await fleet.run(memberOf(fleet, "m1").integrity.check());
  await fleet.advance(500);
  expect(alarmedIds(AlarmType.Corrupt)).toEqual([memberOf(fleet, "m2").memberId]);
});
