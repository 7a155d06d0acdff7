/** Members whose files are damaged, and what the others give them back. Whole members, in virtual time. */
import { afterEach, expect, test } from "vitest";
import { AlarmType } from "../../src/alarm/alarm-store.ts";
import { createStderrLogger } from "../../src/platform/node/index.ts";
import { VirtualClock } from "../../src/platform/virtual/index.ts";
import { Backend } from "../../src/storage/backend/backend.ts";
import { AlarmRequest, AlarmRequest_AlarmAction as AlarmAction } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { get, hashKv, propose, put } from "../support/member.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

const database = "/etcd/member/snap/db";

let fleet: VirtualFleet;

afterEach(() => fleet.close());

/** Writes `count` keys, and lets the databases have them. */
async function write(count: number): Promise<void> {
  const { member } = fleet.machine("m1").running!;
  // A write that goes to a leader who was just killed is lost, as etcd's is.
  await fleet.scheduler.runUntil(() =>
    [...fleet.machines.values()].some(({ running }) => running?.member.memberId === member.raft.leaderId),
  );
  for (let number = 0; number < count; number++) await fleet.run(put(member, `key-${number}`, `value-${number}`));
  await fleet.pass(500);
}

function overwrite(name: string, path: string, position: number, size: number): void {
  const file = fleet.diskOf(name).open(path, "write");
  file.writeSync(new Uint8Array(size).fill(0xee), position);
  file.close();
}

function logOf(name: string, directory = "/etcd/member/wal"): string {
  const [segment] = fleet
    .diskOf(name)
    .list(directory)
    .filter((entry) => entry.endsWith(".wal"));
  return `${directory}/${segment}`;
}

async function expectEqualData(...names: readonly string[]): Promise<void> {
  await fleet.pass(1_000);
  const hashes = names.map((name) => hashKv(fleet.machine(name).running!.member, 0).hash);
  expect(new Set(hashes).size).toBe(1);
}

test("a damaged database comes back from the leader, and the member keeps its identity; not twice a day", async () => {
  fleet = await VirtualFleet.found(3, ["--snapshot-count=20"]);
  await write(30);
  const { memberId } = fleet.machine("m2").running!.member;
  fleet.kill("m2");
  await write(50);
  overwrite("m2", database, 0, 8192);
  await fleet.run(fleet.restart("m2"));
  const { member } = fleet.machine("m2").running!;
  expect(member.memberId).toBe(memberId);
  expect(member.membership.member(memberId)?.isLearner).toBe(false);
  await expectEqualData("m1", "m2", "m3");
  expect(get(member, "key-49")).toBe("value-49");
  await write(5);
  await expectEqualData("m1", "m2", "m3");
  fleet.kill("m2");
  const snapshots = "/etcd/member/snap";
  const aside = fleet
    .diskOf("m2")
    .list(snapshots)
    .filter((name) => name.endsWith(".broken"));
  expect(aside).toEqual([expect.stringMatching(/^db\.\d{8}T\d{6}Z\.broken$/)]);

  // Started again it needs nobody; damaged again it needs a person.
  await fleet.run(fleet.restart("m2"));
  await expectEqualData("m1", "m2", "m3");
  fleet.kill("m2");
  overwrite("m2", database, 0, 8192);
  await expect(fleet.run(fleet.restart("m2"))).rejects.toThrow(database);
  expect(fleet.machine("m2").said("it was already repaired within the last day")).toBe(true);
  fleet.diskOf("m2").rename(`${snapshots}/${aside[0]}`, `${snapshots}/db.20200101T000000Z.broken`);
  await fleet.run(fleet.restart("m2"));
  await expectEqualData("m1", "m2", "m3");
});

test("a damaged log: the member leaves and joins again as a learner, when that was allowed", async () => {
  fleet = await VirtualFleet.found(3, ["--snapshot-count=10"]);
  await write(20);
  const { memberId } = fleet.machine("m2").running!.member;
  fleet.kill("m2");
  // A volume that is not mounted is no damage.
  fleet.diskOf("m2").rename("/etcd/member/wal", "/wal");
  await expect(fleet.run(fleet.restart("m2", ["--quorate-repair"]))).rejects.toThrow("there is no WAL in");
  expect(fleet.machine("m2").said("whether its volume is mounted")).toBe(true);
  fleet.kill("m2");
  fleet.diskOf("m2").rename("/wal", "/etcd/member/wal");
  overwrite("m2", logOf("m2"), 700, 64);
  await expect(fleet.run(fleet.restart("m2"))).rejects.toThrow("/etcd/member/wal");
  expect(fleet.machine("m2").said("start it with --quorate-repair to allow that")).toBe(true);
  await fleet.run(fleet.restart("m2", ["--quorate-repair"]));
  const { member } = fleet.machine("m2").running!;
  expect(member.memberId).not.toBe(memberId);
  expect(member.membership.member(member.memberId)?.isLearner).toBe(true);
  await fleet.scheduler.runUntil(() => member.membership.voters().length === 3);
  await expectEqualData("m1", "m2", "m3");
});

test.each(["/logs/wal/", "/logs/./wal"])("a damaged log is repaired also with --wal-dir=%s", async (walDir) => {
  fleet = await VirtualFleet.found(3, ["--quorate-repair", `--wal-dir=${walDir}`]);
  await write(20);
  fleet.kill("m2");
  const path = logOf("m2", "/logs/wal");
  const bytes = Buffer.alloc(8192);
  const file = fleet.diskOf("m2").open(path, "read");
  file.readSync(bytes, 0);
  file.close();
  overwrite("m2", path, bytes.indexOf("value-5"), 1);
  await fleet.run(fleet.restart("m2"));
  expect(fleet.diskOf("m2").list("/logs")).toEqual(["wal", expect.stringMatching(/^wal\.\w+\.broken$/)]);
  await expectEqualData("m1", "m2", "m3");
});

test("a damaged database is not taken for the log because their paths begin alike", async () => {
  fleet = await VirtualFleet.found(3, ["--quorate-repair", "--wal-dir=/et"]);
  await write(20);
  const { memberId } = fleet.machine("m2").running!.member;
  fleet.kill("m2");
  overwrite("m2", database, 0, 8192);
  await fleet.run(fleet.restart("m2"));
  expect(fleet.machine("m2").running!.member.memberId).toBe(memberId);
  await expectEqualData("m1", "m2", "m3");
});

/** A value in the database of a member that is down becomes another one. */
async function falsify(name: string): Promise<void> {
  const clock = new VirtualClock(fleet.scheduler);
  const log = createStderrLogger("fatal", () => undefined);
  const backend = await fleet.run(Backend.open(fleet.diskOf(name), clock, log, database));
  const last = backend.lastRow()!;
  const value = new Uint8Array(backend.getRow(last.main, last.sub)!);
  value[value.length - 1] ^= 1;
  backend.putRow(last.main, last.sub, false, value);
  await fleet.run(backend.close());
}

test("a member whose data was voted down gets the others', and its alarm ends", async () => {
  fleet = await VirtualFleet.found(3);
  await write(10);
  const { memberId } = fleet.machine("m2").running!.member;
  const request = { action: AlarmAction.ACTIVATE, memberID: memberId, alarm: AlarmType.Corrupt };
  const { member } = fleet.machine("m1").running!;
  await fleet.run(propose(member, "alarm", AlarmRequest.encode(request).finish()));
  await fleet.pass(500);
  fleet.kill("m2");
  await falsify("m2");
  await fleet.run(fleet.restart("m2"));
  await fleet.scheduler.runUntil(() => !member.alarms.isRaised(AlarmType.Corrupt));
  await expectEqualData("m1", "m2", "m3");
});

test("a running member whose data the leader finds to differ ends, and gets the others' at its next start", async () => {
  const flags = ["--quorate-repair", "--corrupt-check-time=5s"];
  fleet = await VirtualFleet.found(3, flags);
  await write(10);
  const m2 = fleet.machine("m2");
  fleet.kill("m2");
  await falsify("m2");
  await fleet.run(fleet.restart("m2"));
  await fleet.scheduler.runUntil(() => m2.failure !== undefined);
  expect(m2.failure?.message).toContain("differs from that of a majority");
  await fleet.run(fleet.restart("m2"));
  const { alarms } = fleet.machine("m1").running!.member;
  await fleet.scheduler.runUntil(() => !alarms.isRaised(AlarmType.Corrupt));
  await expectEqualData("m1", "m2", "m3");
});

test("where two members disagree, nobody can say who is right, and a person is asked", async () => {
  const flags = ["--feature-gates=InitialCorruptCheck=true"];
  fleet = await VirtualFleet.found(2, flags);
  await write(10);
  fleet.kill("m2");
  await falsify("m2");
  await expect(fleet.run(fleet.restart("m2"))).rejects.toThrow("found data inconsistency with peers");
  expect(fleet.diskOf("m2").list("/etcd/member/snap")).toEqual(["db"]);
});
