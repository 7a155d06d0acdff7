/**
 * A member resumes after a remount if, and only if, the new mount has the files that it has open, and no other process has used them.
 * Complete members, in virtual time. test/process/remount.long.test.ts covers the caches and locks of a real file system.
 */
import { afterEach, expect, test } from "vitest";
import { DiskError } from "../../src/platform/disk.ts";
import { DirectoryInode, type FileInode } from "../../src/platform/virtual/drive.ts";
import { SeededRandom } from "../../src/platform/virtual/random.ts";
import { DataDirLock } from "../../src/server/bootstrap/data-dir-lock.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { Backend } from "../../src/storage/backend/backend.ts";
import { readWal } from "../../src/storage/wal/wal-reader.ts";
import { copyContents } from "../support/copied-drive.ts";
import { fullOr } from "../support/counts.ts";
import { get, put } from "../support/member.ts";
import { type Machine, VirtualFleet } from "../support/virtual-fleet.ts";

const database = "/etcd/member/snap/db";
const walDir = "/etcd/member/wal";
const segment = `${walDir}/0000000000000000-0000000000000000.wal`;
const restartAdvice = "a restart is needed";

let fleet: VirtualFleet;
let machine: Machine;
let acknowledged: string[];
let writes = 0;

afterEach(() => fleet.close());

const member = (): Member => machine.running!.member;

async function write(value = "stored"): Promise<void> {
  const key = `key-${writes++}`;
  await put(member(), key, value);
  acknowledged.push(key);
}

async function bootstrap(size = 1, flags: readonly string[] = [], isLeader = true): Promise<void> {
  acknowledged = [];
  fleet = await VirtualFleet.bootstrap(size, ["--snapshot-count=5", ...flags]);
  await fleet.advance(500);
  machine = [...fleet.machines.values()].find(({ running }) => running!.member.raft.isLeader === isLeader)!;
  for (let count = 0; count < 12; count++) await fleet.run(write());
  await fleet.advance(300);
}

/** Hides all directories of the drive. @returns a function that mounts them again. */
function unmount(): () => void {
  const { root } = machine.drive;
  const entries = new Map(root.current);
  root.current.clear();
  return () => {
    for (const [name, inode] of entries) root.current.set(name, inode);
    machine.drive.remount();
  };
}

/** The member is suspended before the files return. */
async function remountSlowly(): Promise<void> {
  const mount = unmount();
  await fleet.advance(3_050);
  mount();
}

async function expectNoLostWrite(what = ""): Promise<void> {
  await fleet.run(fleet.restart(machine.name));
  await fleet.advance(500);
  expect(
    acknowledged.filter((key) => get(member(), key) === undefined),
    what,
  ).toEqual([]);
  expect(machine.hasLogged(".broken"), what).toBe(false);
}

async function expectResumed(): Promise<void> {
  await fleet.advance(8_000);
  expect(machine.failure).toBeUndefined();
  expect(member().dataDir.problem).toBeUndefined();
  await fleet.run(write());
  const disk = fleet.diskOf(machine.name);
  expect(await fleet.run(disk.tryLockDirectory("/etcd"))).toBeUndefined();
  expect(await fleet.run(disk.tryLockDirectory(disk.exists("/wal") ? "/wal" : walDir))).toBeUndefined();
  expect((disk.drive.find(database) as FileInode).lock).toBeDefined();
  fleet.kill(machine.name, "powerFailed");
  await expectNoLostWrite();
}

async function expectUninterrupted(): Promise<void> {
  await fleet.advance(3_000);
  await fleet.run(write());
  expect(machine.hasLogged("no longer in its data directory")).toBe(false);
  fleet.kill(machine.name, "powerFailed");
  await expectNoLostWrite();
}

async function expectSuspended(): Promise<void> {
  await fleet.advance(12_000);
  await expect(fleet.run(write())).rejects.toThrow("no leader");
  expect(machine.hasLogged("are back")).toBe(false);
  expect(machine.lines.filter((line) => line.includes(restartAdvice))).toHaveLength(1);
}

test.each(Array.from({ length: fullOr(16, 4) }, (_, seed) => seed))(
  "a member follows remounts amid writes, snapshots and defragmentations, and loses nothing: seed %i",
  async (seed) => {
    const random = new SeededRandom(seed);
    const size = seed % 2 === 0 ? 1 : 3;
    const flags = [["--wal-dir=/wal"], ["--quorate-apply-ahead"], ["--max-snapshots=1"]].filter(
      () => random.below(2) === 0,
    );
    await bootstrap(size, flags.flat(), size === 1 || random.below(2) === 0);
    const work = async (ms: number): Promise<void> => {
      for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += 50) {
        write().catch(() => undefined);
        if (random.below(20) === 0)
          member()
            .backend.defragment()
            .catch(() => undefined);
        await fleet.advance(random.float() * 100);
      }
    };
    for (let round = 0; round < 3; round++) {
      await work(random.below(1_000));
      const mount = unmount();
      // After a short absence the member may stay on the old mount, so only a long one lets the test check the locks.
      await work(round === 2 ? 3_000 : [0, 300, 3_000][random.below(3)]);
      mount();
      await work(random.below(4_000));
    }
    await expectResumed();
    expect(machine.hasLogged("are back")).toBe(true);
  },
);

test.each(["follows a remount before the check", "happens while the volume is unmounted"])(
  "a cut that %s",
  async (when) => {
    await bootstrap(1, ["--snapshot-count=1000"]);
    let mount: (() => void) | undefined;
    const isUnmounted = when.includes("unmounted");
    const value = "x".repeat(1_400_000);
    for (let count = 0; count < 45; count++) await fleet.run(write(value));
    expect(machine.hasLogged("created a new WAL segment")).toBe(false);
    if (isUnmounted) mount = unmount();
    else machine.drive.remount();
    await fleet.run(write(value));
    await fleet.advance(3_000);
    mount?.();
    if (!isUnmounted) return expectUninterrupted();
    await expectSuspended();
    expect(machine.hasLogged("It resumes")).toBe(false);
    fleet.kill(machine.name, "powerFailed");
    await expectNoLostWrite();
  },
);

const copies = ["/etcd", "/wal", database].flatMap((path) => [0, 3_000].map((unmountedMs) => ({ path, unmountedMs })));

test.each(copies)(
  "a mounted copy of $path is neither used nor changed, after $unmountedMs ms",
  async ({ path, unmountedMs }) => {
    await bootstrap(1, ["--wal-dir=/wal"]);
    const mount = unmount();
    await fleet.advance(unmountedMs);
    mount();
    const { drive } = machine;
    const { directory, name } = drive.parent(path);
    const copy = new DirectoryInode(0o700);
    copyContents(directory, copy);
    directory.current.set(name, copy.current.get(name)!);
    const files = [database, segment.replace(walDir, "/wal")].filter((file) => file.startsWith(path));
    const inodes = files.map((file) => drive.find(file) as FileInode);
    // An exact copy differs from the open files after the next write.
    if (unmountedMs === 0) await fleet.run(put(member(), "unsaved", ""));
    await fleet.advance(1_200);
    if (path !== "/wal")
      await expect(fleet.run(member().backend.defragment())).rejects.toThrow("replaced while the member was running");
    await expectSuspended();
    expect(files.map((file) => drive.find(file))).toEqual(inodes);
    expect(inodes.map(({ committed, pending, lock }) => [committed + pending.length, lock])).toEqual([[0, undefined]]);
    if (path !== database) expect(drive.find(path)!.lock).toBeUndefined();
  },
);

const intruders: Record<string, () => Promise<unknown>> = {
  "holds the directory": () => DataDirLock.tryAcquire(fleet.diskOf(machine.name), { dataDir: "/etcd" }),
  "holds the WAL": () => fleet.diskOf(machine.name).tryLockDirectory(walDir),
  "holds the database": () => fleet.diskOf(machine.name).open(database, "write").tryLock(),
  async "has appended to the WAL"() {
    const disk = fleet.diskOf(machine.name);
    const { tail } = readWal(disk, walDir, { index: 0, term: 0 }, fleet.outside().log);
    await disk.open(segment, "write").write(Uint8Array.of(24), tail.offset);
  },
  async "has committed to the database"() {
    const { clock, log } = fleet.outside();
    const backend = await Backend.open(fleet.diskOf(machine.name), clock, log, database);
    backend.putRow(1_000, 0, false, Uint8Array.of(1));
    await backend.close();
  },
};

test.each(Object.keys(intruders))("a member does not resume if another process %s", async (intruder) => {
  await bootstrap();
  await remountSlowly();
  await fleet.run(intruders[intruder]());
  await expectSuspended();
});

test("a member resumes if the mounts share the lock on the database", async () => {
  await bootstrap();
  const file = machine.drive.find(database) as FileInode;
  const { lock } = file;
  await remountSlowly();
  file.lock = lock;
  await expectResumed();
});

test("a member resumes after another process has held the database for a while", async () => {
  await bootstrap();
  await remountSlowly();
  const other = fleet.diskOf(machine.name).open(database, "write");
  expect(await fleet.run(other.tryLock())).toBe(true);
  await fleet.advance(4_000);
  other.close();
  await expectResumed();
});

test.each(["write", "sync"])(
  "a remount during each %s of a cut or a defragmentation interrupts nothing",
  async (kind) => {
    await bootstrap(1, ["--snapshot-count=1000"]);
    const value = "x".repeat(1_400_000);
    for (let count = 0; count < 45; count++) await fleet.run(write(value));
    const { drive } = machine;
    drive.fault = (operation) => void (operation === kind && drive.device++);
    await fleet.run(write(value));
    await fleet.run(member().backend.defragment());
    drive.fault = undefined;
    expect([machine.hasLogged("created a new WAL segment"), drive.device > 2]).toEqual([true, true]);
    await expectUninterrupted();
  },
);

test.each(["a power failure", "an error"])("%s at any step of the proof loses nothing", async (fault) => {
  let operation = 1;
  for (; ; operation++) {
    await bootstrap();
    const { drive } = machine;
    let count = 0;
    await remountSlowly();
    drive.fault = (_, path) => {
      if (machine.hasLogged("are back") || ++count !== operation) return;
      if (fault === "an error") throw new DiskError("EIO", path, "input/output error");
      fleet.kill(machine.name, "powerFailed");
      machine.platform!.disk.checkAlive();
    };
    await fleet.advance(3_000);
    drive.fault = undefined;
    if (count < operation) break;
    await (fault === "an error" ? expectResumed() : expectNoLostWrite(`operation ${operation}`));
    fleet.close();
  }
  expect(operation).toBeGreaterThan(12);
});
