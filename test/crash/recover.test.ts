/**
 * `quorate recover` on the disks of three members that lost power right after the last response, with different
 * corruption in each test. Every acknowledged write that is on any disk must be in the new cluster, and revisions must
 * not go back.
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
import { fullOr } from "../support/counts.ts";
import { get, put } from "../support/member.ts";
import { overwrite } from "../support/overwritten-wal.ts";
import { VirtualCluster, type VirtualMember } from "../support/virtual-cluster.ts";
import { flipBit } from "../support/flip-bit.ts";

const settings = { backendBatchIntervalMs: 20, snapshotCount: 24 };
const keys = Array.from({ length: 60 }, (_, number) => `key-${number}`);

/** The volumes of three members, halfway through the writes and after the last response. */
interface LostCluster {
  readonly cluster: VirtualCluster;
  readonly halfway: readonly VirtualDrive[];
  readonly last: readonly VirtualDrive[];
  readonly revision: number;
}

let lostCluster: LostCluster;

beforeAll(async () => {
  const cluster = await VirtualCluster.bootstrap(3, settings);
  const leader = await cluster.leader();
  let halfway: VirtualDrive[] = [];
  for (const [number, key] of keys.entries()) {
    if (number === keys.length / 2) halfway = cluster.members.map(({ drive }) => copyOf(drive));
    await cluster.run(put(leader.member, key, "stored"));
  }
  const revision = leader.member.store.currentRevision;
  lostCluster = { cluster, halfway, revision, last: cluster.members.map(({ drive }) => copyOf(drive)) };
  for (const member of cluster.members) cluster.crash(member);
}, 60_000);

function copyOf(drive: VirtualDrive): VirtualDrive {
  const copy = new VirtualDrive({ seed: 1 });
  copyContents(drive.root, copy.root);
  return copy;
}

/** The machine that runs the recovery. It has the surviving disks, and is on the lost cluster's network. */
class RecoveryHost {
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
    const { scheduler, internet } = lostCluster.cluster;
    const log = createStderrLogger("fatal", () => undefined);
    this.platform = createVirtualPlatform({ scheduler, drive: this.drive, internet, host: "10.0.9.9", seed: 1, log });
  }

  run<T>(promise: Promise<T>): Promise<T> {
    return lostCluster.cluster.run(promise);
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

  /** @returns false if the recovery finished before that operation. */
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
    await lostCluster.cluster.scheduler.runUntil(() => isOver || hasCrashed);
    return hasCrashed;
  }

  async clusterIdOf(dataDir: string, walDir?: string): Promise<bigint | undefined> {
    const { source, release } = await readDataDir(this.platform.disk, dataDir, walDir);
    release();
    return source.clusterId;
  }

  /** Moves the WAL, as if the member had used `--wal-dir`. */
  moveWal(dataDir: string, walDir: string): void {
    this.platform.disk.rename(`${dataDir}/member/wal`, walDir);
    this.drive.root.commitTo(Infinity);
  }

  /** Limits the free space. The default is enough for WALs but not for a database. */
  fill(freeBytes = spareBytes): void {
    this.drive.capacity = this.drive.allocated + freeBytes;
  }

  /** Inverts one byte of a file. */
  corrupt(path: string, position: number): void {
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

/** Starts the new members, each on its own machine. */
async function start({ drive }: RecoveryHost, directories: readonly string[]): Promise<readonly VirtualMember[]> {
  const { cluster } = lostCluster;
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

/** Checks that all members have all keys, and that every revision a client may have seen is compacted. */
async function expectRecovered(host: RecoveryHost, directories: readonly string[], expected = keys): Promise<void> {
  const members = await start(host, directories);
  const { cluster } = lostCluster;
  const leader = await cluster.leader(members);
  await cluster.run(put(leader.member, "after", "it"));
  await cluster.scheduler.runUntil(() => members.every(({ member }) => get(member, "after") === "it"));
  for (const { member } of members) {
    expect(expected.filter((key) => get(member, key) !== "stored")).toEqual([]);
    expect(member.store.currentRevision).toBeGreaterThan(lostCluster.revision + 1_000_000);
    expect(member.store.compactRevision).toBeGreaterThan(lostCluster.revision);
    expect(member.membership.members()).toHaveLength(members.length);
  }
  for (const member of members) cluster.crash(member);
}

test("on a Windows share, a database that a defragmentation has moved aside is found, and member/ is replaced", async () => {
  const host = new RecoveryHost({ m0: lostCluster.last[0], m1: lostCluster.last[1] });
  host.drive.deniedWhileOpen = ["rename"];
  host.platform.disk.rename("/m1/member/snap/db", "/m1/member/snap/db.replaced-1");
  const { source, release } = await readDataDir(host.platform.disk, "/m1");
  release();
  expect(source).toMatchObject({ damage: [], databases: [{ path: "/m1/member/snap/db.replaced-1" }] });
  await expectRecovered(host, (await host.recover({ from: ["/m0", "/m1"] })).directories);
});

test("one disk of three is enough, and every member gets a new data directory", async () => {
  const host = new RecoveryHost({ m1: lostCluster.last[1] });
  const { prepared, directories } = await host.recover({ from: ["/m1"] });
  expect(directories).toEqual(["/m1", "/m1/recovered/m0", "/m1/recovered/m2"]);
  const { newClusterId, oldClusterId } = prepared.work!.plan;
  expect(host.platform.disk.list("/m1")).toEqual(["member", `member.before-${newClusterId}`, "recovered"]);
  expect(newClusterId).not.toBe(oldClusterId);
  // In the order of their machines: a member at another member's address cannot be reached.
  await expectRecovered(host, [directories[1], directories[0], directories[2]]);
});

test("of disks from different times the newest is used, and the entries that the others lack are reported", async () => {
  const host = new RecoveryHost({ m0: lostCluster.halfway[0], m1: lostCluster.last[1], m2: lostCluster.halfway[2] });
  const { prepared, directories } = await host.recover({ from: ["/m0", "/m1", "/m2"] });
  const lost = prepared.findings.selection.assessments.map(({ lostEntries }) => lostEntries);
  expect(lost[1]).toBe(0);
  expect(Math.min(lost[0], lost[2])).toBeGreaterThanOrEqual(keys.length / 2 - 1);
  expect([...directories].sort()).toEqual(["/m0", "/m1", "/m2"]);
  await expectRecovered(host, directories);
});

test("the WAL of one disk and the database of another are combined", async () => {
  const host = new RecoveryHost({ m0: lostCluster.last[0], m1: lostCluster.halfway[1] });
  const { disk } = host.platform;
  host.corrupt("/m0/member/snap/db", 5);
  host.corrupt("/m0/member/snap/db", 4096 + 5);
  disk.remove("/m0/member/snap/db");
  const { prepared, directories } = await host.recover({ from: ["/m0", "/m1"], initialCluster: "m0" });
  expect(prepared.work?.state.database?.path).toBe("/m1/member/snap/db");
  await expectRecovered(host, directories);
});

test("a database with an older WAL is recovered with the data that it holds", async () => {
  const host = new RecoveryHost({ m0: lostCluster.last[0], old: lostCluster.halfway[0] });
  const { disk } = host.platform;
  disk.remove("/m0/member/wal", { recursive: true });
  disk.rename("/old/member/wal", "/m0/member/wal");
  const { prepared, directories } = await host.recover({ from: ["/m0"], initialCluster: "m0" });
  const { database, history } = prepared.work!.state;
  expect(history.end).toEqual(database?.position);
  await expectRecovered(host, directories, keys.slice(0, database!.revision - 1));
});

test("a corrupt WAL is used up to the corruption, and needs no database if it starts at index 1", async () => {
  const host = new RecoveryHost({ m0: lostCluster.last[0] });
  const { disk } = host.platform;
  disk.remove("/m0/member/snap", { recursive: true });
  const [segment] = disk.list("/m0/member/wal").filter((name) => name.endsWith(".wal"));
  const file = disk.open(`/m0/member/wal/${segment}`, "read");
  const bytes = new Uint8Array(64 << 10);
  file.readSync(bytes, 0);
  file.close();
  const at = Buffer.from(bytes).indexOf("key-40");
  host.corrupt(`/m0/member/wal/${segment}`, at);
  const { prepared, directories } = await host.recover({ from: ["/m0"], initialCluster: "m0" });
  const [{ source }] = prepared.findings.selection.assessments;
  expect(source.damage.join()).toMatch(/crc mismatch.*no database/s);
  await expectRecovered(host, directories, keys.slice(0, 40));
});

test("a WAL that an earlier version overwrote still provides the entries that the database lacks", async () => {
  const host = new RecoveryHost({ m0: lostCluster.last[0] });
  const { disk } = host.platform;
  const [segment] = disk.list("/m0/member/wal").filter((name) => name.endsWith(".wal"));
  overwrite(disk, `/m0/member/wal/${segment}`, { fate: "repeated" }, { fate: "misplaced", records: 4 });
  const { prepared, directories } = await host.recover({ from: ["/m0"], initialCluster: "m0" });
  const { base, history } = prepared.work!.state;
  expect(history.end.index).toBeGreaterThan(base.index);
  expect(prepared.findings.selection.assessments[0].source.damage).toEqual([]);
  await expectRecovered(host, directories);
});

test.each([[["/m0", "/m1", "/m2"]], [["/m0", "/m1"]]])("a flipped bit on the first of %j is outvoted", async (from) => {
  const host = new RecoveryHost({ m0: lostCluster.last[0], m1: lostCluster.last[1], m2: lostCluster.last[2] });
  flipBit(host.platform.disk, "/m0/member/snap/db", "stored");
  const { prepared, directories } = await host.recover({ from, initialCluster: "m0" });
  expect(describeDisks(prepared.findings)).toContain(
    "/m0/member/snap/db differs from /m1/member/snap/db at revision 2",
  );
  await expectRecovered(host, directories);
});

test("sources that differ without a majority need --use; a backup is no second vote for its member", async () => {
  const host = new RecoveryHost({ m0: lostCluster.last[0], m1: lostCluster.last[1] });
  const { disk } = host.platform;
  flipBit(disk, "/m0/member/snap/db", "stored");
  await host.run(disk.copy("/m0/member/snap/db", "/backup.db"));
  for (const name of ["m0", "m1"]) disk.remove(`/${name}/member/wal`, { recursive: true });
  const from = ["/m0", "/backup.db", "/m1"];
  const refused = await host.prepare({ from });
  refused.release();
  expect([refused.work, refused.refusal]).toEqual([undefined, expect.stringContaining("no version has a majority")]);
  const { directories } = await host.recover({ from, use: "/m1", initialCluster: "m0", to: "/new" });
  await expectRecovered(host, directories, keys.slice(0, 20));
});

test("a backup that does not match its digest is not used", async () => {
  const host = new RecoveryHost({ m0: lostCluster.last[0] });
  const file = host.platform.disk.open("/m0/member/snap/db", "write");
  file.writeSync(new Uint8Array(32), file.size());
  file.close();
  const { work, findings } = await host.prepare({ from: ["/m0/member/snap/db"] });
  expect([work, describeDisks(findings)]).toEqual([undefined, expect.stringContaining("do not match the SHA-256")]);
});

test("no member may start on the disks, and no second recovery may begin, before the first has ended", async () => {
  const host = new RecoveryHost({ m0: lostCluster.last[0] });
  const prepared = await host.prepare({ from: ["/m0"] });
  await expect(host.prepare({ from: ["/m0"] })).rejects.toThrow("/m0 is in use");
  prepared.release();
  (await host.prepare({ from: ["/m0"] })).release();
});

test.each([
  { how: "copies", from: ["/m0", "/m1"], room: CopyStrategy.Copies, step: 11 },
  { how: "a reused database", from: ["/m0"], room: CopyStrategy.InPlace, step: 5 },
  { how: "a separate WAL directory", from: ["/m0"], walDirs: ["/log"], room: CopyStrategy.Copies, step: 3 },
])("with $how, the power may fail at any disk operation, and the recovery can be repeated", async (testCase) => {
  const { from, room, step, walDirs } = testCase;
  const options = { from, walDirs, initialCluster: from.map((path) => path.slice(1)).join() };
  let crashes = 0;
  for (let operation = 1; ; operation += step * fullOr(1, 3)) {
    const host = new RecoveryHost({ m0: lostCluster.last[0], m1: lostCluster.last[1] });
    if (walDirs !== undefined) host.moveWal("/m0", walDirs[0]);
    if (room === CopyStrategy.InPlace) host.fill();
    const prepared = await host.prepare(options);
    expect(prepared.work?.strategy).toBe(room);
    if (!(await host.crashDuring(operation, prepared))) break;
    crashes++;
    host.boot();
    const unfinished = unfinishedPlan(host.platform.disk, from);
    const isFinished = unfinished !== undefined && (await host.run(resumeRecovery(host, unfinished)));
    // A very late crash leaves only the plan file to remove.
    if (!isFinished && (await host.clusterIdOf("/m0", walDirs?.[0])) === prepared.findings.clusterId)
      await host.recover(options);
    const revisions = new Set<number>();
    for (const directory of from) {
      const { source, release } = await readDataDir(host.platform.disk, directory, walDirs?.[0]);
      release();
      const position = { term: 1, index: from.length };
      expect(source, `operation ${operation}`).toMatchObject({ damage: [], databases: [{ position }] });
      revisions.add(source.databases[0].revision);
      expect(host.platform.disk.list(directory).filter((name) => name.startsWith("member"))).toHaveLength(2);
      if (walDirs === undefined) continue;
      const quarantined = expect.stringMatching(/^before-/) as string;
      expect(host.platform.disk.list(walDirs[0])).toEqual([expect.stringMatching(/\.wal$/), quarantined]);
    }
    expect(revisions.size).toBe(1);
    expect([...revisions][0]).toBeGreaterThan(lostCluster.revision + 1_000_000_000);
  }
  expect(crashes).toBeGreaterThan(fullOr(5, 1));
});

test("when space is short, the directories for other machines share a file, and a single member reuses the old database", async () => {
  const shared = new RecoveryHost({ m0: lostCluster.last[0] });
  const inspected = await readDataDir(shared.platform.disk, "/m0");
  inspected.release();
  const { sizeBytes } = inspected.source.databases[0];
  shared.fill(2 * (sizeBytes + spareBytes));
  const { prepared, directories } = await shared.recover({ from: ["/m0"] });
  expect(prepared.work?.strategy).toBe(CopyStrategy.Shared);
  const [own, second, third] = directories.map((directory) => shared.drive.find(`${directory}/member/snap/db`));
  expect(second).toBe(third);
  expect(own).not.toBe(second);

  const full = new RecoveryHost({ m0: lostCluster.last[0] });
  full.fill();
  await expect(full.prepare({ from: ["/m0"] })).rejects.toThrow("not enough disk space: 3 database(s)");
  const alone = await full.recover({ from: ["/m0"], initialCluster: "m0" });
  expect(alone.prepared.work?.strategy).toBe(CopyStrategy.InPlace);
  full.drive.capacity = Infinity;
  await expectRecovered(full, alone.directories);
});

test("a recovery that fills the disk loses nothing and can be repeated", async () => {
  const host = new RecoveryHost({ m0: lostCluster.last[0] });
  const prepared = await host.prepare({ from: ["/m0"] });
  host.fill(1 << 20);
  const context = { platform: host.platform, onProgress: () => undefined };
  await expect(host.run(executeRecovery(context, prepared, prepared.work!))).rejects.toThrow("no space left");
  expect(host.platform.disk.list("/m0")).toEqual(["member", "recovered"]);
  host.drive.capacity = Infinity;
  const { directories } = await host.recover({ from: ["/m0"] });
  await expectRecovered(host, directories);
});

test("the only survivor may be a learner, and the members of the new cluster become voters", async () => {
  const cluster = await VirtualCluster.bootstrap(1, settings);
  const learner = await cluster.addLearner();
  for (const key of keys) await cluster.run(put(cluster.members[0].member, key, "stored"));
  await cluster.scheduler.runUntil(() => get(learner.member, keys.at(-1)!) === "stored");
  const disk = copyOf(learner.drive);
  for (const member of cluster.members) cluster.crash(member);
  const host = new RecoveryHost({ learner: disk });
  const usual = await host.prepare({ from: ["/learner"] });
  expect(usual.work?.plan.members.map(({ name }) => name)).toEqual(["m0"]);
  usual.release();
  const { directories } = await host.recover({ from: ["/learner"], initialCluster: "m1" });
  expect(directories).toEqual(["/learner"]);
  await expectRecovered(host, directories);
});

test("recovery is refused while a quorum still responds, and old members cannot join the new cluster", async () => {
  const { cluster } = lostCluster;
  const [m0, m1, m2] = cluster.members;
  for (const [number, member] of [m0, m1, m2].entries()) {
    copyContents(lostCluster.last[number].root, member.drive.root);
    if (member !== m2) await cluster.run(cluster.start(member));
  }
  await cluster.run(Promise.all([m0, m1].map(({ member }) => member.whenReady())));
  const host = new RecoveryHost({ m2: lostCluster.last[2] });
  const refused = await host.prepare({ from: ["/m2"] });
  expect(refused.work).toBeUndefined();
  expect(refused.refusal).toMatch(/^the cluster is not lost: 2 of 3 voters respond \(m0, m1\), and 2 are enough/);
  refused.release();

  cluster.crash(m1);
  const others = new RecoveryHost({ m0: lostCluster.last[0], m1: lostCluster.last[1], m2: lostCluster.last[2] });
  const refusalOf = async (from: readonly string[]): Promise<string | undefined> => {
    const { refusal, release } = await others.prepare({ from });
    release();
    return refusal;
  };
  expect(await refusalOf(["/m2"])).toMatch(/^m0 still runs, and may alone have the last writes .* --from 10\.0\.0\.1:/);
  expect(await refusalOf(["/m0", "/m2"])).toMatch(/^m0 still runs, and \/m0 is a copy of its disk/);
  expect(await refusalOf(["/m1", "/m2"])).toBeUndefined();
  const { prepared, directories } = await host.recover({ from: ["/m2"], use: "/m2", initialCluster: "m2" });
  expect(describeDisks(prepared.findings)).toContain("m0 (http://10.0.0.1:2380) still runs: stop it permanently");
  copyContents(host.drive.find(directories[0]) as DirectoryInode, m2.drive.find("/data") as DirectoryInode);
  await cluster.run(cluster.start(m2));
  await cluster.run(m2.member.whenReady());
  await cluster.run(put(m2.member, "after", "it"));
  await cluster.run(new Promise<void>((resolve) => void m2.platform.clock.setTimer(resolve, 5_000)));
  expect(m0.member.raft.leaderId).toBe(0n);
  expect(get(m0.member, "after")).toBeUndefined();
  expect(m2.member.membership.members()).toHaveLength(1);
  for (const member of [m0, m2]) cluster.crash(member);
});

test("a backup is accepted as a source, and a WAL that continues it is replayed", async () => {
  const host = new RecoveryHost({ m0: lostCluster.last[0], m1: lostCluster.halfway[1], m2: lostCluster.halfway[2] });
  const { disk } = host.platform;
  // A backup is a copy of a database, followed by a digest.
  disk.makeDirectory("/backups");
  const name = "/backups/etcd-1-20261222T150000Z-r50.db";
  await host.run(disk.copy("/m1/member/snap/db", name));
  disk.remove("/m0/member/snap", { recursive: true });
  disk.remove("/m0/member/wal/0000000000000000-0000000000000000.wal");
  disk.remove("/m1/member/snap", { recursive: true });
  const refusalWithoutSource = await host.prepare({ from: ["/m0"] }).then(
    ({ refusal, release }) => (release(), refusal),
    (error: unknown) => String(error),
  );
  expect(refusalWithoutSource).toContain("no source is usable");
  await expect(host.prepare({ from: ["/m2", "/backups"] })).rejects.toThrow("disks of different clusters");
  const { prepared } = await host.recover({ from: ["/m1", name], initialCluster: "m1" });
  expect(prepared.work?.state.database?.path).toBe(name);
  expect(prepared.work?.entries.length).toBeGreaterThan(0);
});

test("a disk descriptor from another machine is assessed, and recovery is refused if only that disk has the newest data", async () => {
  const remote = new RecoveryHost({ m1: lostCluster.last[1] });
  const inspected = await readDataDir(remote.platform.disk, "/m1");
  const line = formatDiskDescriptor({ ...inspected.source, name: "node1:/m1" });
  const host = new RecoveryHost({ m0: lostCluster.halfway[0], m2: lostCluster.last[2] });
  const lagging = await host.prepare({ from: ["/m0", line] });
  expect(lagging.refusal).toContain("the best state needs the data of node1:/m1");
  lagging.release();
  const { prepared, directories } = await host.recover({ from: [line, "/m2"], initialCluster: "m2" });
  expect(prepared.findings.selection.assessments.map(({ lostEntries }) => lostEntries)).toEqual([0, 0]);
  await expectRecovered(host, directories);
  expect(() => parseDiskDescriptor(line.slice(0, -3))).toThrow("not complete");
});
