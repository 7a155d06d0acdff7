/** A member that rejects the leader's snapshots limits their rate. Complete members, in virtual time. */
import { afterEach, expect, test } from "vitest";
import { flipBit } from "../support/flip-bit.ts";
import { memberOf } from "../support/lost-volumes.ts";
import { get, put } from "../support/member.ts";
import { addLearner, findingsOn } from "../support/virtual-learner.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

let fleet: VirtualFleet;
afterEach(() => fleet.close());

const count = (name: string, text: string): number =>
  fleet.machine(name).lines.filter((line) => line.includes(text)).length;
const writeValue = () => fleet.run(put(memberOf(fleet, "m1"), "pay", "AMOUNT-1000"));
const flip = (text: string): void => flipBit(fleet.diskOf("m1"), "/etcd/member/snap/db", text);

/** Starts a cluster with m1 as the leader. */
async function start(): Promise<void> {
  fleet = await VirtualFleet.bootstrap(3, ["--snapshot-count=5", "--snapshot-catchup-entries=2"]);
  const members = ["m1", "m2", "m3"].map((name) => memberOf(fleet, name));
  const leader = members.find(({ raft }) => raft.isLeader)!;
  if (leader !== members[0]) await fleet.run(leader.moveLeader(members[0].memberId));
  await fleet.advance(6_000);
}

/** Corrupts the value on the leader, and compacts the Raft log that an absent member needs. */
async function corruptLeader(): Promise<void> {
  const leader = memberOf(fleet, "m1");
  for (let number = 0; number < 110; number++) await fleet.run(put(leader, `pad-${number}`, "x".repeat(1_000)));
  await fleet.advance(300);
  flip("AMOUNT-1000");
}

test("a learner stops the leader from sending, is reported by doctor, and accepts the next leader's immediately", async () => {
  await start();
  await fleet.run((await addLearner(fleet)).started);
  // Without the learner's last acknowledgement, the leader would keep its WAL for longer, and need no snapshot.
  await fleet.advance(100);
  const [leaderHost, learnerHost] = ["m1", "m4"].map((name) => fleet.machine(name).host);
  fleet.internet.cut(leaderHost, learnerHost);
  // The leader does not compact its Raft log for 30 s after it has sent the first snapshot.
  await fleet.advance(31_000);
  await writeValue();
  await corruptLeader();
  fleet.internet.heal(leaderHost, learnerHost);
  await fleet.advance(70_000);
  // After 0, 1, 3, 7, 15, 31 and 63 s.
  expect(count("m1", '"failed to send database snapshot"')).toBe(7);
  const rejects = { severity: "warning", summary: expect.stringContaining("rejects the leader's snapshot") };
  expect(await findingsOn(fleet, "learner")).toMatchObject([rejects]);
  const before = count("m4", "received and saved database snapshot");
  await fleet.run(memberOf(fleet, "m1").moveLeader(memberOf(fleet, "m3").memberId));
  await fleet.advance(3_000);
  expect(count("m4", "received and saved database snapshot")).toBe(before + 1);
  expect(await findingsOn(fleet, "learner")).not.toMatchObject([rejects]);
});

test("a voter reads few snapshots, keeps the leader in office, and recovers within 30 s of the cause", async () => {
  await start();
  // A voter installs a tied snapshot unless its own rows contradict it.
  await writeValue();
  await fleet.advance(300);
  fleet.kill("m2");
  await corruptLeader();
  const started = fleet.restart("m2");
  await fleet.advance(70_000);
  // After 0, 1, 3, 7, 15, 31 and 61 s.
  expect(count("m2", '"receiving database snapshot"')).toBe(7);
  expect(count("m1", '"sending database snapshot"')).toBeLessThan(30);
  fleet.kill("m3");
  await fleet.advance(5_000);
  expect(memberOf(fleet, "m1").raft.isLeader).toBe(true);
  await fleet.run(fleet.restart("m3"));
  flip("AMOUNT-1001");
  await fleet.advance(30_000);
  expect(count("m2", "received and saved database snapshot")).toBe(1);
  await fleet.run(started);
  expect(get(memberOf(fleet, "m2"), "pay")).toBe("AMOUNT-1000");
});
