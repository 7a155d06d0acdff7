/**
 * `quorate recover` on what is left of three members that lost their power right behind the last answer, each case with other
 * damage. What clients have an answer for, and is on any disk, is in the new cluster; revisions do not go back.
 */
import { beforeAll, expect, test } from "vitest";
import { resumeRecovery } from "../../src/tools/recovery/create-members.ts";
import { formatDiskDescriptor, parseDiskDescriptor } from "../../src/tools/recovery/disk-descriptor.ts";
import { unfinishedPlan } from "../../src/tools/recovery/plan.ts";
import { readDataDir } from "../../src/tools/recovery/read-source.ts";
import { executeRecovery, prepare, type Prepared, type RecoveryOptions } from "../../src/tools/recovery/prepare.ts";
import { describeDisks } from "../../src/cli/quorate/recover/report.ts";
import { CopyStrategy, spareBytes } from "../../src/tools/recovery/disk-space.ts";
import { createStderrLogger } from "../../src/platform/node/stderr-logger.ts";
import { createVirtualPlatform, VirtualDrive, type VirtualPlatform } from "../../src/platform/virtual/index.ts";
import { DirectoryInode } from "../../src/platform/virtual/drive.ts";
import { copyContents } from "../support/copied-drive.ts";
import { get, put } from "../support/member.ts";
import { overwrite } from "../support/overwritten-log.ts";
import { VirtualCluster, type VirtualMember } from "../support/virtual-cluster.ts";
import { flipBit } from "../support/flip-bit.ts";

const settings = { backendBatchIntervalMs: 20, snapshotCount: 24 };
const keys = Array.from({ length: 60 }, (_, number) => `key-${number}`);

/** The volumes of three members: in the middle of the writes, and behind the last answer. */
interface Wreck {
  readonly cluster: VirtualCluster;
  readonly halfway: readonly VirtualDrive[];
  readonly last: readonly VirtualDrive[];
  readonly revision: number;
}

let wreck: Wreck;

beforeAll(async () => {
  const cluster = await VirtualCluster.found(3, settings);
  const leader = await cluster.leader();
  let halfway: VirtualDrive[] = [];
  for (const [number, key] of keys.entries()) {
    if (number === keys.length / 2) halfway = cluster.members.map(({ drive }) => copyOf(drive));
    await cluster.run(put(leader.member, key, "stored"));
  }
  const revision = leader.member.store.currentRevision;
  wreck = { cluster, halfway, revision, last: cluster.members.map(({ drive }) => copyOf(drive)) };
  for (const member of cluster.members) cluster.crash(member);
}, 60_000);

function copyOf(drive: VirtualDrive): VirtualDrive {
  const copy = new VirtualDrive({ seed: 1 });
  copyContents(drive.root, copy.root);
  return copy;
}

/** A machine to which disks are brought, on the network of the cluster that was lost. */
class Rescue {
  readonly drive = new VirtualDrive({ seed: 1 });
  platform!: VirtualPlatform;

  constructor(disks: Readonly<Record<string, VirtualDrive>>) {
    this.boot();
    for (const [name, drive] of Object.entries(disks)) {
      this.platform.disk.makeDirectory(`/${name}`);
      copyContents(drive.find("/data") as DirectoryInode, this.drive.find(`/${name}`) as DirectoryInode);
    }
    this.drive.root.commitTo(Infinity);
  }

  boot(): void {
    const { scheduler, internet } = wreck.cluster;
    const log = createStderrLogger("fatal", () => undefined);
    this.platform = createVirtualPlatform({ scheduler, drive: this.drive, internet, host: "10.0.9.9", seed: 1, log });
  }

  run<T>(promise: Promise<T>): Promise<T> {
    return wreck.cluster.run(promise);
  }

  prepare(options: RecoveryOptions): Promise<Prepared> {
    return this.run(prepare(this.platform, options));
  }

  async recover(options: RecoveryOptions): Promise<Recovered> {
    const prepared = await this.prepare(options);
    expect(prepared.refusal).toBeUndefined();
    await this.run(executeRecovery({ platform: this.platform, onProgress: () => undefined }, prepared, prepared.work!));
    return { prepared, directories: prepared.work!.plan.members.map(({ dataDir }) => dataDir) };
  }

  /** @returns false when the recovery was over before that operation. */
  async crashDuring(operation: number, prepared: Prepared): Promise<boolean> {
    let isOver = false;
    let hasCrashed = false;
    this.drive.crashAt(this.drive.operationCount + operation, () => {
      hasCrashed = true;
      this.platform.clock.stop();
    });
    executeRecovery({ platform: this.platform, onProgress: () => undefined }, prepared, prepared.work!).then(
      () => (isOver = true),
      () => undefined,
    );
    await wreck.cluster.scheduler.runUntil(() => isOver || hasCrashed);
    return hasCrashed;
  }

  async clusterIdOf(dataDir: string, walDir?: string): Promise<bigint | undefined> {
    const { source, release } = await readDataDir(this.platform.disk, dataDir, walDir);
    release();
    return source.clusterId;
  }

  /** The member had `--wal-dir`. */
  moveLog(dataDir: string, walDir: string): void {
    this.platform.disk.rename(`${dataDir}/member/wal`, walDir);
    this.drive.root.commitTo(Infinity);
  }

  /** Leaves room for so much, by default for logs and no database. */
  fill(freeBytes = spareBytes): void {
    this.drive.capacity = this.drive.allocated + freeBytes;
  }

  /** Changes a byte in the middle of what a file holds. */
  damage(path: string, position: number): void {
    const file = this.platform.disk.open(path, "write");
    const byte = new Uint8Array(1);
    file.readSync(byte, position);
    file.writeSync(Uint8Array.of(byte[0] ^ 0xff), position);
    file.syncSync();
    file.close();
  }
}

interface Recovered {
  readonly prepared: Prepared;
  readonly directories: readonly string[];
}

/** Starts the new members, each on a machine of its own. */
async function start({ drive }: Rescue, directories: readonly string[]): Promise<readonly VirtualMember[]> {
  const { cluster } = wreck;
  const members = cluster.members.slice(0, directories.length);
  for (const [number, directory] of directories.entries()) {
    const member = members[number];
    member.platform.disk.drive.killProcess();
    member.drive.root.change(new Map([["data", new DirectoryInode(0o700)]]));
    copyContents(drive.find(directory) as DirectoryInode, member.drive.find("/data") as DirectoryInode);
    member.drive.root.commitTo(Infinity);
  }
  await cluster.run(Promise.all(members.map((member) => cluster.start(member))));
  await cluster.run(Promise.all(members.map(({ member }) => member.whenReady())));
  return members;
}

/** All keys are there on all members, and nothing has a revision that a client may have seen. */
async function expectWhole(rescue: Rescue, directories: readonly string[], expected = keys): Promise<void> {
  const members = await start(rescue, directories);
  const { cluster } = wreck;
  const leader = await cluster.leader(members);
  await cluster.run(put(leader.member, "after", "it"));
  await cluster.scheduler.runUntil(() => members.every(({ member }) => get(member, "after") === "it"));
  for (const { member } of members) {
    expect(expected.filter((key) => get(member, key) !== "stored")).toEqual([]);
    expect(member.store.currentRevision).toBeGreaterThan(wreck.revision + 1_000_000);
    expect(member.store.compactRevision).toBeGreaterThan(wreck.revision);
    expect(member.membership.members()).toHaveLength(members.length);
  }
  for (const member of members) cluster.crash(member);
}

test("one disk of three is enough, and all get new directories", async () => {
  const rescue = new Rescue({ m1: wreck.last[1] });
  const { prepared, directories } = await rescue.recover({ from: ["/m1"] });
  expect(directories).toEqual(["/m1", "/m1/recovered/m0", "/m1/recovered/m2"]);
  const { newClusterId, oldClusterId } = prepared.work!.plan;
  expect(rescue.platform.disk.list("/m1")).toEqual(["member", `member.before-${newClusterId}`, "recovered"]);
  expect(newClusterId).not.toBe(oldClusterId);
  await expectWhole(rescue, directories);
});

test("what the members make of it when their disks are from different moments: the newest counts, the others say what they lack", async () => {
  const rescue = new Rescue({ m0: wreck.halfway[0], m1: wreck.last[1], m2: wreck.halfway[2] });
  const { prepared, directories } = await rescue.recover({ from: ["/m0", "/m1", "/m2"] });
  const lost = prepared.findings.selection.assessments.map(({ lostEntries }) => lostEntries);
  expect(lost[1]).toBe(0);
  expect(Math.min(lost[0], lost[2])).toBeGreaterThanOrEqual(keys.length / 2 - 1);
  expect([...directories].sort()).toEqual(["/m0", "/m1", "/m2"]);
  await expectWhole(rescue, directories);
});

test("the log of one disk and the database of another, both halves of what is damaged, make a whole", async () => {
  const rescue = new Rescue({ m0: wreck.last[0], m1: wreck.halfway[1] });
  const { disk } = rescue.platform;
  rescue.damage("/m0/member/snap/db", 5);
  rescue.damage("/m0/member/snap/db", 4096 + 5);
  disk.remove("/m0/member/snap/db");
  const { prepared, directories } = await rescue.recover({ from: ["/m0", "/m1"], initialCluster: "m0" });
  expect(prepared.work?.state.database?.path).toBe("/m1/member/snap/db");
  await expectWhole(rescue, directories);
});

test("a database whose log is gone, or of an earlier moment, is enough for what it holds", async () => {
  const rescue = new Rescue({ m0: wreck.last[0], old: wreck.halfway[0] });
  const { disk } = rescue.platform;
  disk.remove("/m0/member/wal", { recursive: true });
  disk.rename("/old/member/wal", "/m0/member/wal");
  const { prepared, directories } = await rescue.recover({ from: ["/m0"], initialCluster: "m0" });
  const { database, history } = prepared.work!.state;
  expect(history.end).toEqual(database?.position);
  await expectWhole(rescue, directories, keys.slice(0, database!.revision - 1));
});

test("a log that is damaged in its middle is used up to there; a young one needs no database", async () => {
  const rescue = new Rescue({ m0: wreck.last[0] });
  const { disk } = rescue.platform;
  disk.remove("/m0/member/snap", { recursive: true });
  const [segment] = disk.list("/m0/member/wal").filter((name) => name.endsWith(".wal"));
  const file = disk.open(`/m0/member/wal/${segment}`, "read");
  const bytes = new Uint8Array(64 << 10);
  file.readSync(bytes, 0);
  file.close();
  const at = Buffer.from(bytes).indexOf("key-40");
  rescue.damage(`/m0/member/wal/${segment}`, at);
  const { prepared, directories } = await rescue.recover({ from: ["/m0"], initialCluster: "m0" });
  const [{ source }] = prepared.findings.selection.assessments;
  expect(source.damage.join()).toMatch(/crc mismatch.*no database/s);
  await expectWhole(rescue, directories, keys.slice(0, 40));
});

test("a log that an earlier version has written over still has what the database has not", async () => {
  const rescue = new Rescue({ m0: wreck.last[0] });
  const { disk } = rescue.platform;
  const [segment] = disk.list("/m0/member/wal").filter((name) => name.endsWith(".wal"));
  overwrite(disk, `/m0/member/wal/${segment}`, { fate: "repeated" }, { fate: "misplaced", records: 4 });
  const { prepared, directories } = await rescue.recover({ from: ["/m0"], initialCluster: "m0" });
  const { base, history } = prepared.work!.state;
  expect(history.end.index).toBeGreaterThan(base.index);
  expect(prepared.findings.selection.assessments[0].source.damage).toEqual([]);
  await expectWhole(rescue, directories);
});

test.each([[["/m0", "/m1", "/m2"]], [["/m0", "/m1"]]])("a flipped bit on the first of %j is outvoted", async (from) => {
  const rescue = new Rescue({ m0: wreck.last[0], m1: wreck.last[1], m2: wreck.last[2] });
  flipBit(rescue.platform.disk, "/m0/member/snap/db", "stored");
  const { prepared, directories } = await rescue.recover({ from, initialCluster: "m0" });
  expect(describeDisks(prepared.findings)).toContain(
    "/m0/member/snap/db differs from /m1/member/snap/db at revision 2",
  );
  await expectWhole(rescue, directories);
});

test("sources that differ without a majority need --use; a backup is no second vote for its member", async () => {
  const rescue = new Rescue({ m0: wreck.last[0], m1: wreck.last[1] });
  const { disk } = rescue.platform;
  flipBit(disk, "/m0/member/snap/db", "stored");
  await rescue.run(disk.copy("/m0/member/snap/db", "/backup.db"));
  for (const name of ["m0", "m1"]) disk.remove(`/${name}/member/wal`, { recursive: true });
  const from = ["/m0", "/backup.db", "/m1"];
  const refused = await rescue.prepare({ from });
  refused.release();
  expect([refused.work, refused.refusal]).toEqual([undefined, expect.stringContaining("no version has a majority")]);
  const { directories } = await rescue.recover({ from, use: "/m1", initialCluster: "m0", to: "/new" });
  await expectWhole(rescue, directories, keys.slice(0, 20));
});

test("a backup that does not match its digest is not used", async () => {
  const rescue = new Rescue({ m0: wreck.last[0] });
  const file = rescue.platform.disk.open("/m0/member/snap/db", "write");
  file.writeSync(new Uint8Array(32), file.size());
  file.close();
  const { work, findings } = await rescue.prepare({ from: ["/m0/member/snap/db"] });
  expect([work, describeDisks(findings)]).toEqual([undefined, expect.stringContaining("do not match the SHA-256")]);
});

test("no member may start on the disks, and no second recovery may begin, before the first has ended", async () => {
  const rescue = new Rescue({ m0: wreck.last[0] });
  const prepared = await rescue.prepare({ from: ["/m0"] });
  await expect(rescue.prepare({ from: ["/m0"] })).rejects.toThrow("/m0 is in use");
  prepared.release();
  (await rescue.prepare({ from: ["/m0"] })).release();
});

test.each([
  { how: "copies", from: ["/m0", "/m1"], room: CopyStrategy.Copies, step: 11 },
  { how: "a database that is taken over", from: ["/m0"], room: CopyStrategy.TakenOver, step: 5 },
  { how: "a log in a directory of its own", from: ["/m0"], walDirs: ["/log"], room: CopyStrategy.Copies, step: 3 },
])("with $how, the power may fail at any disk operation, and the recovery can be repeated", async (the) => {
  const { from, room, step, walDirs } = the;
  const options = { from, walDirs, initialCluster: from.map((path) => path.slice(1)).join() };
  let crashes = 0;
  for (let operation = 1; ; operation += step) {
    const rescue = new Rescue({ m0: wreck.last[0], m1: wreck.last[1] });
    if (walDirs !== undefined) rescue.moveLog("/m0", walDirs[0]);
    if (room === CopyStrategy.TakenOver) rescue.fill();
    const prepared = await rescue.prepare(options);
    expect(prepared.work?.room).toBe(room);
    if (!(await rescue.crashDuring(operation, prepared))) break;
    crashes++;
    rescue.boot();
    const unfinished = unfinishedPlan(rescue.platform.disk, from);
    const isFinished = unfinished !== undefined && (await rescue.run(resumeRecovery(rescue, unfinished)));
    // At the very end only the plan was left to be removed.
    if (!isFinished && (await rescue.clusterIdOf("/m0", walDirs?.[0])) === prepared.findings.clusterId)
      await rescue.recover(options);
    for (const directory of from) {
      const { source, release } = await readDataDir(rescue.platform.disk, directory, walDirs?.[0]);
      release();
      const position = { term: 1, index: from.length };
      const revision = expect.closeTo(wreck.revision + 1_000_000_000, -2) as number;
      expect(source, `operation ${operation}`).toMatchObject({ damage: [], databases: [{ position, revision }] });
      expect(rescue.platform.disk.list(directory).filter((name) => name.startsWith("member"))).toHaveLength(2);
      if (walDirs === undefined) continue;
      const kept = expect.stringMatching(/^before-/) as string;
      expect(rescue.platform.disk.list(walDirs[0])).toEqual([expect.stringMatching(/\.wal$/), kept]);
    }
  }
  expect(crashes).toBeGreaterThan(5);
});

test("without room the directories for other machines share a file, and a lone member takes over the database itself", async () => {
  const shared = new Rescue({ m0: wreck.last[0] });
  const looked = await readDataDir(shared.platform.disk, "/m0");
  looked.release();
  const { sizeBytes } = looked.source.databases[0];
  shared.fill(2 * (sizeBytes + spareBytes));
  const { prepared, directories } = await shared.recover({ from: ["/m0"] });
  expect(prepared.work?.room).toBe(CopyStrategy.Shared);
  const [own, second, third] = directories.map((directory) => shared.drive.find(`${directory}/member/snap/db`));
  expect(second).toBe(third);
  expect(own).not.toBe(second);

  const full = new Rescue({ m0: wreck.last[0] });
  full.fill();
  await expect(full.prepare({ from: ["/m0"] })).rejects.toThrow("not enough disk space: 3 database(s)");
  const alone = await full.recover({ from: ["/m0"], initialCluster: "m0" });
  expect(alone.prepared.work?.room).toBe(CopyStrategy.TakenOver);
  full.drive.capacity = Infinity;
  await expectWhole(full, alone.directories);
});

test("a disk that fills up on the way costs nothing", async () => {
  const rescue = new Rescue({ m0: wreck.last[0] });
  const prepared = await rescue.prepare({ from: ["/m0"] });
  rescue.fill(1 << 20);
  const context = { platform: rescue.platform, onProgress: () => undefined };
  await expect(rescue.run(executeRecovery(context, prepared, prepared.work!))).rejects.toThrow("no space left");
  expect(rescue.platform.disk.list("/m0")).toEqual(["member", "recovered"]);
  rescue.drive.capacity = Infinity;
  const { directories } = await rescue.recover({ from: ["/m0"] });
  await expectWhole(rescue, directories);
});

test("the only survivor may be a learner; voters are made of those that the new cluster names", async () => {
  const cluster = await VirtualCluster.found(1, settings);
  const learner = await cluster.addLearner();
  for (const key of keys) await cluster.run(put(cluster.members[0].member, key, "stored"));
  await cluster.scheduler.runUntil(() => get(learner.member, keys.at(-1)!) === "stored");
  const disk = copyOf(learner.drive);
  for (const member of cluster.members) cluster.crash(member);
  const rescue = new Rescue({ learner: disk });
  const usual = await rescue.prepare({ from: ["/learner"] });
  expect(usual.work?.plan.members.map(({ name }) => name)).toEqual(["m0"]);
  usual.release();
  const { directories } = await rescue.recover({ from: ["/learner"], initialCluster: "m1" });
  expect(directories).toEqual(["/learner"]);
  await expectWhole(rescue, directories);
});

test("a majority that is only cut off is found, and the cluster is left alone; old members stay out of the new one", async () => {
  const { cluster } = wreck;
  const [m0, m1, m2] = cluster.members;
  for (const [number, member] of [m0, m1, m2].entries()) {
    copyContents(wreck.last[number].root, member.drive.root);
    if (member !== m2) await cluster.run(cluster.start(member));
  }
  await cluster.run(Promise.all([m0, m1].map(({ member }) => member.whenReady())));
  const rescue = new Rescue({ m2: wreck.last[2] });
  const refused = await rescue.prepare({ from: ["/m2"] });
  expect(refused.work).toBeUndefined();
  expect(refused.refusal).toMatch(/^the cluster is not lost: 2 of 3 voters respond \(m0, m1\), and 2 are enough/);
  refused.release();

  cluster.crash(m1);
  const others = new Rescue({ m0: wreck.last[0], m1: wreck.last[1], m2: wreck.last[2] });
  const refusalOf = async (from: readonly string[]): Promise<string | undefined> => {
    const { refusal, release } = await others.prepare({ from });
    release();
    return refusal;
  };
  expect(await refusalOf(["/m2"])).toMatch(/^m0 still runs, and may alone have the last writes .* --from 10\.0\.0\.1:/);
  expect(await refusalOf(["/m0", "/m2"])).toMatch(/^m0 still runs, and \/m0 is a copy of its disk/);
  expect(await refusalOf(["/m1", "/m2"])).toBeUndefined();
  const { prepared, directories } = await rescue.recover({ from: ["/m2"], use: "/m2", initialCluster: "m2" });
  expect(describeDisks(prepared.findings)).toContain("m0 (http://10.0.0.1:2380) still runs: stop it permanently");
  copyContents(rescue.drive.find(directories[0]) as DirectoryInode, m2.drive.find("/data") as DirectoryInode);
  await cluster.run(cluster.start(m2));
  await cluster.run(m2.member.whenReady());
  await cluster.run(put(m2.member, "after", "it"));
  await cluster.run(new Promise<void>((resolve) => void m2.platform.clock.setTimer(resolve, 5_000)));
  expect(m0.member.raft.leaderId).toBe(0n);
  expect(get(m0.member, "after")).toBeUndefined();
  expect(m2.member.membership.members()).toHaveLength(1);
  for (const member of [m0, m2]) cluster.crash(member);
});

test("backups stand in the same list, lead on where a log continues them, and win when they are newer", async () => {
  const rescue = new Rescue({ m0: wreck.last[0], m1: wreck.halfway[1], m2: wreck.halfway[2] });
  const { disk } = rescue.platform;
  // A backup is a copy of a database with a digest behind it.
  disk.makeDirectory("/backups");
  const name = "/backups/etcd-1-20261222T150000Z-r50.db";
  await rescue.run(disk.copy("/m1/member/snap/db", name));
  disk.remove("/m0/member/snap", { recursive: true });
  disk.remove("/m0/member/wal/0000000000000000-0000000000000000.wal");
  disk.remove("/m1/member/snap", { recursive: true });
  const lone = await rescue.prepare({ from: ["/m0"] }).then(
    ({ refusal, release }) => (release(), refusal),
    (error: unknown) => String(error),
  );
  expect(lone).toContain("no source is usable");
  await expect(rescue.prepare({ from: ["/m2", "/backups"] })).rejects.toThrow("disks of different clusters");
  const { prepared } = await rescue.recover({ from: ["/m1", name], initialCluster: "m1" });
  expect(prepared.work?.state.database?.path).toBe(name);
  expect(prepared.work?.entries.length).toBeGreaterThan(0);
});

test("a disk of another machine is a pasted line: it counts, and what only it has is not passed over", async () => {
  const away = new Rescue({ m1: wreck.last[1] });
  const looked = await readDataDir(away.platform.disk, "/m1");
  const line = formatDiskDescriptor({ ...looked.source, name: "node1:/m1" });
  const rescue = new Rescue({ m0: wreck.halfway[0], m2: wreck.last[2] });
  const behind = await rescue.prepare({ from: ["/m0", line] });
  expect(behind.refusal).toContain("the best state needs the data of node1:/m1");
  behind.release();
  const { prepared, directories } = await rescue.recover({ from: [line, "/m2"], initialCluster: "m2" });
  expect(prepared.findings.selection.assessments.map(({ lostEntries }) => lostEntries)).toEqual([0, 0]);
  await expectWhole(rescue, directories);
  expect(() => parseDiskDescriptor(line.slice(0, -3))).toThrow("not complete");
});
