/** Members with corrupt files repair themselves from their peers. Complete members, in virtual time. */
import { afterEach, expect, test } from "vitest";
import { AlarmType } from "../../src/alarm/alarm-store.ts";
import { methods } from "../../src/client/methods.ts";
import { createStderrLogger } from "../../src/platform/node/index.ts";
import { VirtualClock } from "../../src/platform/virtual/index.ts";
import { quarantineMember } from "../../src/repair/quarantine.ts";
import { replaceMember } from "../../src/repair/replace-member.ts";
import { Backend } from "../../src/storage/backend/backend.ts";
import { AlarmRequest, AlarmRequest_AlarmAction as AlarmAction } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { everyNth } from "../support/counts.ts";
import { flipBit } from "../support/flip-bit.ts";
import { get, hashKv, propose, put } from "../support/member.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

const database = "/etcd/member/snap/db";

let fleet: VirtualFleet;

afterEach(() => fleet.close());

/** Writes `count` keys and waits for the backend commits. */
async function write(count: number): Promise<void> {
  const { member } = fleet.machine("m1").running!;
  // As in etcd, a write forwarded to a leader that was just killed is lost.
  await fleet.scheduler.runUntil(() =>
    [...fleet.machines.values()].some(({ running }) => running?.member.memberId === member.raft.leaderId),
  );
  for (let number = 0; number < count; number++) await fleet.run(put(member, `key-${number}`, `value-${number}`));
  await fleet.advance(500);
}

function overwrite(name: string, path: string, position: number, size: number): void {
  const file = fleet.diskOf(name).open(path, "write");
  file.writeSync(new Uint8Array(size).fill(0xee), position);
  file.close();
}

function walSegmentOf(name: string, directory = "/etcd/member/wal"): string {
  const [segment] = fleet
    .diskOf(name)
    .list(directory)
    .filter((entry) => entry.endsWith(".wal"));
  return `${directory}/${segment}`;
}

async function expectEqualData(...names: readonly string[]): Promise<void> {
  await fleet.advance(1_000);
  const hashes = names.map((name) => hashKv(fleet.machine(name).running!.member, 0).hash);
  expect(new Set(hashes).size).toBe(1);
}

test("a corrupt database is copied from the leader and the member keeps its ID, at most once a day", async () => {
  fleet = await VirtualFleet.bootstrap(3, ["--snapshot-count=20"]);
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
  const quarantined = fleet
    .diskOf("m2")
    .list(snapshots)
    .filter((name) => name.endsWith(".broken"));
  expect(quarantined).toEqual([expect.stringMatching(/^db\.\d{8}T\d{6}Z\.broken$/)]);

  // A plain restart needs no repair; a second corruption on the same day needs an operator.
  await fleet.run(fleet.restart("m2"));
  await expectEqualData("m1", "m2", "m3");
  fleet.kill("m2");
  overwrite("m2", database, 0, 8192);
  await expect(fleet.run(fleet.restart("m2"))).rejects.toThrow(database);
  expect(fleet.machine("m2").hasLogged("it was already repaired within the last day")).toBe(true);
  fleet.diskOf("m2").rename(`${snapshots}/${quarantined[0]}`, `${snapshots}/db.20200101T000000Z.broken`);
  await fleet.run(fleet.restart("m2"));
  await expectEqualData("m1", "m2", "m3");
});

test("with --quorate-repair, a member with a corrupt WAL leaves the cluster and rejoins as a learner", async () => {
  fleet = await VirtualFleet.bootstrap(3, ["--snapshot-count=10"]);
  await write(20);
  const { memberId } = fleet.machine("m2").running!.member;
  fleet.kill("m2");
  // An unmounted volume is not corruption.
  fleet.diskOf("m2").rename("/etcd/member/wal", "/wal");
  await expect(fleet.run(fleet.restart("m2", ["--quorate-repair"]))).rejects.toThrow("there is no WAL in");
  expect(fleet.machine("m2").hasLogged("whether its volume is mounted")).toBe(true);
  fleet.kill("m2");
  fleet.diskOf("m2").rename("/wal", "/etcd/member/wal");
  overwrite("m2", walSegmentOf("m2"), 700, 64);
  await expect(fleet.run(fleet.restart("m2"))).rejects.toThrow("/etcd/member/wal");
  await fleet.run(fleet.restart("m2", ["--quorate-repair"]));
  const { member } = fleet.machine("m2").running!;
  expect(member.memberId).not.toBe(memberId);
  expect(member.membership.member(member.memberId)?.isLearner).toBe(true);
  await fleet.scheduler.runUntil(() => member.membership.voters().length === 3);
  await expectEqualData("m1", "m2", "m3");
});

test.each([
  ["a voter", "m2", "--quorate-repair"],
  ["a learner", "m4", "member add m4 --learner"],
  ["a sole member", "m1", "restore a backup"],
])("the log names one remedy for the corrupt WAL of %s", async (_, name, remedy) => {
  fleet = await VirtualFleet.bootstrap(name === "m1" ? 1 : 3);
  const start = () =>
    fleet.run(name === "m4" ? fleet.start(name, ["--join=http://10.0.0.1:2380"]) : fleet.restart(name));
  if (name === "m4") {
    await fleet.advance(6_000);
    const client = await fleet.run(fleet.access("m1").connect([fleet.machine("m1").clientUrl]));
    await fleet.run(client.call(methods.memberAdd, { peerURLs: [fleet.machine(name).peerUrl], isLearner: true }));
    client.close();
    await start();
  }
  await write(20);
  fleet.kill(name);
  flipBit(fleet.diskOf(name), walSegmentOf(name), "value-5");
  await expect(start()).rejects.toThrow(/cannot be used$/);
  const remedies = /--quorate-repair|member replace|member add \S+ --learner|restore (a backup|the member)/g;
  expect(fleet.machine(name).lines.join().match(remedies)).toEqual([remedy]);
});

test.each(["database", "WAL"])("a corrupt %s is repaired on a Windows share", async (file) => {
  fleet = await VirtualFleet.bootstrap(3, ["--quorate-repair", "--snapshot-count=10"]);
  await write(20);
  fleet.kill("m2");
  fleet.machine("m2").drive.deniedWhileOpen = ["rename"];
  if (file === "WAL") overwrite("m2", walSegmentOf("m2"), 700, 64);
  else overwrite("m2", database, 0, 8192);
  await fleet.run(fleet.restart("m2"));
  expect(fleet.machine("m2").hasLogged("set-aside")).toBe(true);
  await fleet.advance(15_000);
  expect(fleet.machine("m2").running!.member.membership.voters()).toHaveLength(3);
  await expectEqualData("m1", "m2", "m3");
});

test.each(["/logs/wal/", "/logs/./wal"])("a corrupt WAL is also repaired with --wal-dir=%s", async (walDir) => {
  fleet = await VirtualFleet.bootstrap(3, ["--quorate-repair", `--wal-dir=${walDir}`]);
  await write(20);
  fleet.kill("m2");
  const path = walSegmentOf("m2", "/logs/wal");
  const bytes = Buffer.alloc(8192);
  const file = fleet.diskOf("m2").open(path, "read");
  file.readSync(bytes, 0);
  file.close();
  overwrite("m2", path, bytes.indexOf("value-5"), 1);
  await fleet.run(fleet.restart("m2"));
  expect(fleet.diskOf("m2").list("/logs")).toEqual(["wal"]);
  expect(fleet.diskOf("m2").list("/logs/wal")).toContainEqual(expect.stringMatching(/^wal\.\w+\.broken$/));
  await expectEqualData("m1", "m2", "m3");
});

test.each(
  everyNth(2, ["membership change", "move of the WAL", "quarantine", "rename of --wal-dir by an earlier release"]),
)("a rejoin resumes after a crash that follows the %s", async (step) => {
  fleet = await VirtualFleet.bootstrap(3, ["--quorate-repair", "--wal-dir=/wal"]);
  await write(20);
  fleet.kill("m2");
  const [disk, access, { peerUrl }] = [fleet.diskOf("m2"), fleet.access("m1"), fleet.machine("m2")];
  flipBit(disk, walSegmentOf("m2", "/wal"), "value-5");
  const replacement = { old: "m2", name: "m2", peerUrls: [peerUrl] };
  await fleet.run(replaceMember({ access, replacement, print: () => undefined, isStartedByCaller: true }));
  if (step.startsWith("rename")) disk.rename("/wal", "/wal.20200101T000000Z.broken");
  else if (step !== "membership change") {
    const [moved] = quarantineMember(disk, access.clock, { dataDir: "/etcd", walDir: "/wal" });
    if (step !== "quarantine") disk.rename(moved, "/etcd/member");
  }
  // These flags would bootstrap a second cluster in an empty directory.
  const restart = () => fleet.run(fleet.restart("m2", [`--initial-cluster=m2=${peerUrl}`]));
  for (const host of ["10.0.0.1", "10.0.0.3"]) fleet.internet.cut("10.0.0.2", host);
  await expect(restart()).rejects.toThrow(/wal/i);
  fleet.kill("m2");
  fleet.internet.healAll();
  await restart();
  await fleet.advance(15_000);
  expect(fleet.machine("m2").running!.member.membership.voters()).toHaveLength(3);
  await expectEqualData("m1", "m2", "m3");
});

test("a corrupt database is not mistaken for the WAL when the WAL path is a prefix of its path", async () => {
  fleet = await VirtualFleet.bootstrap(3, ["--quorate-repair", "--wal-dir=/et"]);
  await write(20);
  const { memberId } = fleet.machine("m2").running!.member;
  fleet.kill("m2");
  overwrite("m2", database, 0, 8192);
  await fleet.run(fleet.restart("m2"));
  expect(fleet.machine("m2").hasLogged("replaced the database with a verified copy")).toBe(true);
  expect(fleet.machine("m2").running!.member.memberId).toBe(memberId);
  await expectEqualData("m1", "m2", "m3");
});

/** Flips a bit of the newest value in the database of a stopped member. */
async function corruptValue(name: string): Promise<void> {
  const clock = new VirtualClock(fleet.scheduler);
  const log = createStderrLogger("fatal", () => undefined);
  const backend = await fleet.run(Backend.open(fleet.diskOf(name), clock, log, database));
  const last = backend.lastRow()!;
  const value = new Uint8Array(backend.getRow(last.main, last.sub)!);
  value[value.length - 1] ^= 1;
  backend.putRow(last.main, last.sub, false, value);
  await fleet.run(backend.close());
}

test("a member with a CORRUPT alarm copies its peers' data, and the alarm is cleared", async () => {
  fleet = await VirtualFleet.bootstrap(3);
  await write(10);
  const { memberId } = fleet.machine("m2").running!.member;
  const request = { action: AlarmAction.ACTIVATE, memberID: memberId, alarm: AlarmType.Corrupt };
  const { member } = fleet.machine("m1").running!;
  await fleet.run(propose(member, "alarm", AlarmRequest.encode(request).finish()));
  await fleet.advance(500);
  fleet.kill("m2");
  await corruptValue("m2");
  await fleet.run(fleet.restart("m2"));
  expect(fleet.machine("m2").hasLogged("replaced the database with a verified copy")).toBe(true);
  await fleet.scheduler.runUntil(() => !member.alarms.isRaised(AlarmType.Corrupt));
  await expectEqualData("m1", "m2", "m3");
});

test("a running member that fails the periodic check exits, and copies its peers' data at its next start", async () => {
  const flags = ["--quorate-repair", "--corrupt-check-time=5s"];
  fleet = await VirtualFleet.bootstrap(3, flags);
  await write(10);
  const m2 = fleet.machine("m2");
  fleet.kill("m2");
  await corruptValue("m2");
  await fleet.run(fleet.restart("m2"));
  await fleet.scheduler.runUntil(() => m2.failure !== undefined);
  expect(m2.failure?.message).toContain("differs from that of a majority");
  await fleet.run(fleet.restart("m2"));
  const { alarms } = fleet.machine("m1").running!.member;
  await fleet.scheduler.runUntil(() => !alarms.isRaised(AlarmType.Corrupt));
  await expectEqualData("m1", "m2", "m3");
});

test("when the only two members disagree, there is no majority and no automatic repair", async () => {
  const flags = ["--feature-gates=InitialCorruptCheck=true"];
  fleet = await VirtualFleet.bootstrap(2, flags);
  await write(10);
  fleet.kill("m2");
  await corruptValue("m2");
  await expect(fleet.run(fleet.restart("m2"))).rejects.toThrow("found data inconsistency with peers");
  expect(fleet.diskOf("m2").list("/etcd/member/snap")).toEqual(["db"]);
});
