/** Files that are deleted, moved or replaced under a running member, and failed reads and purges. Complete members, in virtual time. */
import { afterEach, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { DiskError } from "../../src/platform/disk.ts";
import { DisplacedFileError } from "../../src/platform/file-location.ts";
import type { VirtualDisk } from "../../src/platform/virtual/index.ts";
import type { DirectoryInode } from "../../src/platform/virtual/drive.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { dataDirProblems } from "../../src/wire/data-dir-problems.ts";
import { copyContents } from "../support/copied-drive.ts";
import { everyNth } from "../support/counts.ts";
import { get, put, readIndex } from "../support/member.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";
import { addLearner, findingsOn } from "../support/virtual-learner.ts";

const snapDir = "/etcd/member/snap";
const walDir = "/etcd/member/wal";
/** The check interval, and time for the check. */
const noticeMs = 1_100;

let fleet: VirtualFleet;
let acknowledged: string[] = [];
let writes = 0;

afterEach(() => {
  fleet.close();
  acknowledged = [];
});

const memberOf = (name: string): Member => fleet.machine(name).running!.member;
const liveDiskOf = (name: string): VirtualDisk => fleet.machine(name).platform!.disk;
const removeAll = (disk: VirtualDisk, path: string): void => disk.remove(path, { recursive: true });
const empty = (disk: VirtualDisk, path: string): void => {
  for (const name of disk.list(path)) removeAll(disk, `${path}/${name}`);
};

/** `/old` holds an earlier copy of `/etcd`. */
const faults: Record<string, { readonly flags?: readonly string[]; apply(disk: VirtualDisk): void }> = {
  "the data directory is deleted": { apply: (disk) => removeAll(disk, "/etcd") },
  "the data directory is emptied": { apply: (disk) => empty(disk, "/etcd") },
  "member/ is moved away": { apply: (disk) => disk.rename("/etcd/member", "/away") },
  "member/ is replaced": { apply: (disk) => disk.rename("/old/member", "/etcd/member") },
  "member/wal is deleted": { apply: (disk) => removeAll(disk, walDir) },
  "member/wal is emptied": { apply: (disk) => empty(disk, walDir) },
  "member/wal is replaced": { apply: (disk) => disk.rename("/old/member/wal", walDir) },
  "--wal-dir is deleted": { flags: ["--wal-dir=/wal"], apply: (disk) => removeAll(disk, "/wal") },
  "all but --wal-dir is deleted": { flags: ["--wal-dir=/wal"], apply: (disk) => removeAll(disk, "/etcd") },
  "member/snap is deleted": { apply: (disk) => removeAll(disk, snapDir) },
  "the database is deleted": { apply: (disk) => disk.remove(`${snapDir}/db`) },
  "the database is replaced": { apply: (disk) => disk.rename("/old/member/snap/db", `${snapDir}/db`) },
  "nothing purges, and the data directory is deleted": {
    flags: ["--max-wals=0", "--max-snapshots=0"],
    apply: (disk) => removeAll(disk, "/etcd"),
  },
};
const roles = ["sole member", "leader", "follower", "learner"] as const;
type Role = (typeof roles)[number];

/** @returns the member with that role, and the other voters. */
async function bootstrap(role: Role, flags: readonly string[] = []): Promise<{ name: string; peers: string[] }> {
  fleet = await VirtualFleet.bootstrap(role === "sole member" ? 1 : 3, ["--snapshot-count=5", ...flags]);
  await fleet.advance(role === "learner" ? 6_000 : 500);
  const voters = [...fleet.machines.keys()];
  if (role === "learner") await fleet.run((await addLearner(fleet)).started);
  const name =
    role === "learner" ? "m4" : voters.find((each) => memberOf(each).raft.isLeader === (role !== "follower"))!;
  const disk = fleet.diskOf(name);
  disk.makeDirectory("/old");
  copyContents(disk.drive.find("/etcd") as DirectoryInode, disk.drive.find("/old") as DirectoryInode);
  for (let count = 0; count < 12; count++) await fleet.run(write(voters[0]));
  await fleet.advance(300);
  return { name, peers: voters.filter((each) => each !== name) };
}

async function write(name: string, value = "stored"): Promise<void> {
  const key = `key-${writes++}`;
  await put(memberOf(name), key, value);
  acknowledged.push(key);
}

/** Enough writes for several Raft snapshots. */
async function writeFor(ms: number, name: string): Promise<void> {
  for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += 50) {
    write(name).catch(() => undefined);
    await fleet.advance(50);
  }
}

const missingOn = (name: string): string[] => acknowledged.filter((key) => get(memberOf(name), key) === undefined);

async function statusErrors(name: string): Promise<readonly string[]> {
  const { endpoints, connect } = fleet.access(name);
  const client = await connect(endpoints);
  return (await fleet.run(client.call(methods.status, {})).finally(() => client.close())).errors;
}

/** In a row, the tag of the create revision follows the key. */
async function expectCompleteSnapshot(name: string): Promise<void> {
  const image = await fleet.run(memberOf(name).backend.snapshot());
  const bytes = Buffer.alloc(image.size);
  for (let at = 0; at < bytes.length;) at += await fleet.run(image.read(bytes.subarray(at), at));
  image.close();
  expect(acknowledged.filter((key) => !bytes.includes(`${key}\x10`))).toEqual([]);
}

const cases = Object.keys(faults).flatMap((fault) =>
  roles.flatMap((role) => (["idle", "busy"] as const).map((load) => ({ fault, role, load }))),
);

test.each(everyNth(7, cases))("$fault: $load $role", async ({ fault, role, load }) => {
  const { name, peers } = await bootstrap(role, faults[fault].flags);
  const member = memberOf(name);
  faults[fault].apply(fleet.diskOf(name));
  await (load === "busy" ? writeFor(noticeMs, peers[0] ?? name) : fleet.advance(noticeMs));

  await expect(fleet.run(write(name))).rejects.toThrow("no leader");
  await expect(fleet.run(readIndex(member))).rejects.toThrow("no leader");
  expect(await statusErrors(name)).toEqual(["etcdserver: no leader", dataDirProblems.displaced]);
  expect(fleet.machine(name).hasLogged("etcdctl snapshot save")).toBe(true);
  const { lastIndex, hardState } = member.raftStatus();
  if (role === "sole member") {
    await fleet.advance(65_000);
    return expectCompleteSnapshot(name);
  }
  await fleet.advance(3_000);
  await fleet.run(write(peers[0]));
  await fleet.advance(25_000);
  expect(fleet.machine(name).failure).toBeUndefined();
  expect(member.raftStatus()).toMatchObject({ lastIndex, hardState });
  expect(missingOn(peers[1])).toEqual([]);
  await fleet.advance(3_500);
  expect(fleet.machine(name).failure).toBeInstanceOf(DisplacedFileError);
});

test.each(["leader", "follower"] as const)("a %s without its files does not count toward a quorum", async (role) => {
  const { name, peers } = await bootstrap(role);
  removeAll(fleet.diskOf(name), "/etcd");
  await fleet.advance(noticeMs);
  const [survivor, down] = memberOf(peers[0]).raft.isLeader ? peers : peers.toReversed();
  fleet.kill(down);
  await expect(fleet.run(write(survivor))).rejects.toThrow("timed out");
  await fleet.advance(40_000);
  expect(memberOf(survivor).raft.leaderId).toBe(0n);
  expect(memberOf(name).dataDir.mayBeLastCopy).toBe(true);
});

test("if all members lose their files, none exits, and doctor advises a snapshot instead of a restart", async () => {
  await bootstrap("leader");
  for (const name of fleet.machines.keys()) removeAll(fleet.diskOf(name), "/etcd");
  await fleet.advance(65_000);
  for (const name of fleet.machines.keys()) await expectCompleteSnapshot(name);
  const findings = await findingsOn(fleet, "data-directory", "quorum", "unreachable-member");
  expect(findings.map(({ check, severity }) => `${check} ${severity}`)).toEqual([
    ...Array<string>(3).fill("data-directory critical"),
    "quorum critical",
  ]);
  expect(findings[0].advice).toContain("needs a restart");
  expect(findings[0].steps[0].commands[0]).toContain("etcdctl snapshot save");
  expect(findings.flatMap(({ steps }) => steps).filter(({ risk }) => risk !== "none" && risk !== "low")).toEqual([]);
});

test.each(roles)("a busy %s resumes when its files are moved back, and loses nothing", async (role) => {
  const { name, peers } = await bootstrap(role);
  fleet.diskOf(name).rename("/etcd", "/away");
  await writeFor(5_000, peers[0] ?? name);
  expect(memberOf(name).dataDir.problem).toBe("displaced");
  const { snapshotsSaved } = memberOf(name).counters;
  fleet.diskOf(name).rename("/away", "/etcd");
  await fleet.advance(40_000);
  expect(await statusErrors(name)).toEqual([]);
  await fleet.run(write(name));
  await fleet.advance(300);
  expect(memberOf(name).counters.snapshotsSaved).toBeGreaterThan(snapshotsSaved);
  fleet.kill(name);
  await fleet.run(fleet.restart(name));
  expect(missingOn(name)).toEqual([]);
});

test("a copy of its files does not resume a member, which would write to the originals", async () => {
  const { name } = await bootstrap("sole member");
  const disk = fleet.diskOf(name);
  disk.rename("/etcd", "/away");
  await fleet.advance(noticeMs);
  disk.makeDirectory("/etcd");
  copyContents(disk.drive.find("/away") as DirectoryInode, disk.drive.find("/etcd") as DirectoryInode);
  await fleet.advance(10_000);
  expect(fleet.machine(name).hasLogged("are back")).toBe(false);
  expect(fleet.machine(name).hasLogged("a restart is needed")).toBe(true);
});

/** @param megabytes - with 40, a copy lasts longer than several checks of the directory, and than the drain of a shutdown. */
async function deleteDatabase(megabytes: number): Promise<string> {
  const { name } = await bootstrap("sole member");
  for (let count = 0; count < megabytes; count++) await fleet.run(put(memberOf(name), "large", "x".repeat(1_000_000)));
  await fleet.run(memberOf(name).backend.commit());
  fleet.machine(name).drive.bandwidth.bytesPerMs = 4_000;
  fleet.diskOf(name).remove(`${snapDir}/db`);
  await fleet.advance(noticeMs);
  return name;
}

test.each([0, 40])("defragmentation recreates a deleted database of %i MB, and the member resumes", async (size) => {
  const name = await deleteDatabase(size);
  await fleet.run(memberOf(name).backend.defragment());
  await fleet.advance(5_000);
  await fleet.run(write(name));
  fleet.kill(name, "powerFailed");
  await fleet.run(fleet.restart(name));
  expect(missingOn(name)).toEqual([]);
});

test("a shutdown waits for the defragmentation of a deleted database, which is the last copy", async () => {
  const name = await deleteDatabase(40);
  const defragmented = memberOf(name).backend.defragment();
  await fleet.advance(100);
  await fleet.run(Promise.all([defragmented, fleet.machine(name).running!.stop()]));
  await fleet.run(fleet.restart(name));
  expect(missingOn(name)).toEqual([]);
});

test.each(
  everyNth(2, [
    { operation: "create", file: ".snap.tmp" },
    { operation: "rename", file: ".snap.tmp" },
    { operation: "truncate", file: ".wal" },
    { operation: "rename", file: "wal/" },
  ]),
)("a sole member outlives a deletion at $operation $file, and stops gracefully", async ({ operation, file }) => {
  const { name } = await bootstrap("sole member");
  const { drive, running } = fleet.machine(name);
  drive.fault = (current, path) => {
    if (current !== operation || !path.includes(file)) return;
    drive.fault = undefined;
    removeAll(fleet.diskOf(name), "/etcd");
    if (operation === "rename") throw new DiskError("ENOENT", path, `rename ${path}: no such file or directory`);
  };
  const value = "x".repeat(file.includes("wal") ? 1_400_000 : 1);
  while (drive.fault !== undefined) await fleet.run(write(name, value)).catch(() => undefined);
  await fleet.advance(35_000);
  expect(memberOf(name).dataDir.problem).toBe("displaced");
  expect(fleet.machine(name).hasLogged("a restart is needed")).toBe(
    fleet.machine(name).hasLogged("failed to write the WAL"),
  );
  await expectCompleteSnapshot(name);
  await fleet.run(running!.stop());
  expect(fleet.machine(name).failure).toBeUndefined();
});

/** Replaces the calls that read directories and inodes. @returns the counter of calls, and a function that ends the fault. */
function failReads(name: string, code: string): { calls: number; end(): void } {
  const disk = liveDiskOf(name);
  const file = disk.open(`${snapDir}/db`, "read");
  const prototype = Object.getPrototypeOf(file) as typeof file;
  const { linkStatus } = Object.getOwnPropertyDescriptors(prototype);
  const fault = {
    calls: 0,
    end(): void {
      Object.defineProperty(prototype, "linkStatus", linkStatus);
      for (const method of ["statAsync", "listAsync"]) Reflect.deleteProperty(disk, method);
    },
  };
  const fail = (path: string): Promise<never> => {
    fault.calls++;
    return code === "a hang" ? new Promise(() => undefined) : Promise.reject(new DiskError(code, path, code));
  };
  prototype.linkStatus = disk.statAsync = disk.listAsync = fail;
  return fault;
}

test.each(["EIO", "EMFILE", "ESTALE", "EACCES", "a hang"])("%s for a minute changes nothing", async (code) => {
  const { name } = await bootstrap("sole member", ["--snapshot-count=1000"]);
  const fault = failReads(name, code);
  try {
    for (let seconds = 0; seconds < 60; seconds += 5) {
      await fleet.advance(5_000);
      await fleet.run(write(name));
      expect(memberOf(name).dataDir.problem).toBeUndefined();
    }
  } finally {
    fault.end();
  }
  if (code === "a hang") expect(fault.calls).toBe(1);
  else expect(fault.calls).toBeGreaterThan(60);
});

test("a directory that stays unreadable makes a member unhealthy until a purge succeeds", async () => {
  const { name } = await bootstrap("sole member", ["--snapshot-count=1000"]);
  const fault = failReads(name, "EACCES");
  await fleet.advance(91_000).finally(() => fault.end());
  expect(await statusErrors(name)).toEqual([dataDirProblems.unpurged]);
  await fleet.run(write(name));
  await fleet.advance(30_000);
  expect(await statusErrors(name)).toEqual([]);
});

test.each([".snap", ".wal"])(
  "a %s file that cannot be deleted makes a member unhealthy until it is",
  async (suffix) => {
    const { name } = await bootstrap("sole member", ["--max-snapshots=1", "--max-wals=1"]);
    const { drive } = fleet.machine(name);
    if (suffix === ".wal") for (let count = 0; count < 56; count++) await fleet.run(write(name, "x".repeat(1_400_000)));
    drive.fault = (operation, path) => {
      if (operation === "remove" && path.endsWith(suffix))
        throw new DiskError("EPERM", path, "operation not permitted");
    };
    await fleet.advance(30_000);
    expect(await findingsOn(fleet, "data-directory")).toMatchObject([{ severity: "critical", members: [name] }]);
    await fleet.run(write(name));
    drive.fault = undefined;
    await fleet.advance(30_000);
    expect(await statusErrors(name)).toEqual([]);
  },
);
