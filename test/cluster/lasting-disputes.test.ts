/** A dispute stays visible while the wrong value is served, and ends with its cause. Complete members, in virtual time. */
import { afterEach, expect, test } from "vitest";
import type { Member } from "../../src/server/contract/member.ts";
import { CompactionRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { flipBit } from "../support/flip-bit.ts";
import { get, propose, put } from "../support/member.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

const [right, wrong] = ["AMOUNT-1000", "AMOUNT-1001"];

let fleet: VirtualFleet;
afterEach(() => fleet.close());

const member = (name: string): Member => fleet.machine(name).running!.member;
const markersOf = (name: string): string[] =>
  fleet
    .diskOf(name)
    .list("/etcd/member")
    .filter((file) => file.startsWith("disputed"));

/** The condition of the alert QuorateDatabaseDisputed. */
function isDisputed(name: string): boolean {
  const { disputingIds, snapshotConflict, isVerified } = member(name).integrity;
  return disputingIds.length > 0 || (snapshotConflict !== undefined && !isVerified);
}

async function lead(name: string): Promise<void> {
  await fleet.advance(6_000);
  const leader = [...fleet.machines.values()].find(({ running }) => running?.member.raft.isLeader)!;
  if (leader.name !== name) await fleet.run(member(leader.name).moveLeader(member(name).memberId));
  // A member that has missed these needs a snapshot.
  for (let number = 0; number < 20; number++) await fleet.run(put(member(name), `pad-${number}`, "x".repeat(1_000)));
  await fleet.advance(300);
}

/** m3 copies the corrupt m1. @param evidence - what contradicts the copy. The intact m2 is down afterwards. */
async function dispute(evidence: "its rows" | "m2"): Promise<bigint> {
  fleet = await VirtualFleet.bootstrap(3, ["--snapshot-count=5", "--snapshot-catchup-entries=2"]);
  const intactId = member("m2").memberId;
  await lead("m1");
  if (evidence === "m2") fleet.kill("m3");
  await fleet.run(put(member("m1"), "pay", right));
  await lead("m1");
  fleet.kill("m3");
  await lead("m1");
  fleet.kill("m1");
  flipBit(fleet.diskOf("m1"), "/etcd/member/snap/db", right);
  await fleet.run(fleet.restart("m1"));
  await lead("m1");
  if (evidence === "m2") {
    const revision = BigInt(member("m1").store.currentRevision);
    await fleet.run(
      propose(member("m1"), "compaction", CompactionRequest.encode({ revision, physical: false }).finish()),
    );
    await lead("m1");
  } else fleet.kill("m2");
  await fleet.run(fleet.restart("m3"));
  fleet.kill("m2");
  await expectDispute();
  return intactId;
}

async function expectDispute(): Promise<void> {
  await fleet.advance(40_000);
  expect([get(member("m3"), "pay"), isDisputed("m3")]).toEqual([wrong, true]);
}

const events: Record<string, () => Promise<void>> = {
  "a power failure": async () => {
    fleet.kill("m3", "powerFailed");
    await fleet.run(fleet.restart("m3"));
  },
  "another snapshot": async () => {
    const installed = (): number =>
      fleet.machine("m3").lines.filter((line) => line.includes('"applied snapshot"')).length;
    const before = installed();
    fleet.kill("m3");
    await fleet.run(fleet.restart("m2"));
    await lead("m1");
    fleet.kill("m2");
    await fleet.run(fleet.restart("m3"));
    expect(installed()).toBe(before + 1);
  },
};

const cases = (["its rows", "m2"] as const).flatMap((evidence) =>
  Object.keys(events).map((event) => ({ evidence, event })),
);

test.each(cases)("a dispute by $evidence outlasts $event", async ({ evidence, event }) => {
  await dispute(evidence);
  await events[event]();
  await expectDispute();
});

test.each(["m1", "m3"])("a new member that copies %s does not confirm a contradicted copy", async (source) => {
  const intactId = await dispute("its rows");
  await lead(source);
  await fleet.run(member(source).changes.remove(intactId));
  await fleet.run(member(source).changes.add([fleet.machine("m4").peerUrl], false));
  await lead(source);
  const list = ["m1", "m3", "m4"].map((name) => `${name}=${fleet.machine(name).peerUrl}`).join();
  await fleet.run(fleet.restart("m4", [`--initial-cluster=${list}`, "--initial-cluster-state=existing"]));
  await expectDispute();
  expect([get(member("m4"), "pay"), member("m4").integrity.isVerified]).toEqual([wrong, false]);
});

test("a dispute and its marker end with the removal of the member that differed", async () => {
  const intactId = await dispute("m2");
  await events["a power failure"]();
  expect(markersOf("m3")).toHaveLength(1);
  await lead("m1");
  await fleet.run(member("m1").changes.remove(intactId));
  await fleet.advance(10_000);
  expect([isDisputed("m3"), member("m3").integrity.isVerified, markersOf("m3")]).toEqual([false, true, []]);
});
