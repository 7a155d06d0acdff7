/** Directories whose WAL, snapshot files and database do not match. Complete members, in virtual time. */
import { afterEach, expect, test } from "vitest";
import { DirectoryInode } from "../../src/platform/virtual/drive.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { readSnapshotFile, saveSnapshot } from "../../src/storage/snap/snap-files.ts";
import { Wal } from "../../src/storage/wal/wal.ts";
import { Metadata } from "../../src/wire/gen/etcdserverpb/etcdserver.ts";
import { methods } from "../../src/client/methods.ts";
import { copyContents } from "../support/copied-drive.ts";
import { everyNth } from "../support/counts.ts";
import { get, hashKv, put } from "../support/member.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

const snapDir = "/etcd/member/snap";
const walDir = "/etcd/member/wal";
const shortLog = ["--snapshot-count=10", "--snapshot-catchup-entries=2"];

let fleet: VirtualFleet;
let keys: string[] = [];

afterEach(() => {
  fleet.close();
  keys = [];
});

const memberOf = (name: string): Member => fleet.machine(name).running!.member;
const restart = (...names: string[]): Promise<unknown> =>
  fleet.run(Promise.all(names.map((name) => fleet.restart(name))));

/** @returns the names, with the leader first. */
async function bootstrap(size: number, flags: readonly string[] = []): Promise<string[]> {
  fleet = await VirtualFleet.bootstrap(size, flags);
  await fleet.advance(500);
  const rank = (name: string): number => Number(memberOf(name).raft.leaderId !== memberOf(name).memberId);
  return [...fleet.machines.keys()].sort((a, b) => rank(a) - rank(b));
}

async function write(name: string, count: number): Promise<void> {
  for (let left = count; left > 0; left--) {
    const key = `key-${keys.length}`;
    await fleet.run(put(memberOf(name), key, "stored"));
    keys.push(key);
  }
  await fleet.advance(500);
}

/** Copies a directory. @returns a function that puts the copy back. */
function image(name: string, path: string): () => void {
  const directory = (): DirectoryInode => fleet.machine(name).drive.find(path) as DirectoryInode;
  const copy = new DirectoryInode(0o700);
  copyContents(directory(), copy);
  return () => {
    fleet.diskOf(name).remove(path, { recursive: true });
    fleet.diskOf(name).makeDirectory(path);
    copyContents(copy, directory());
  };
}

/** All members take a write and have every key, also after a restart. */
async function expectHealthy(): Promise<void> {
  const names = [...fleet.machines.keys()];
  for (const name of names) await write(name, 1);
  for (const name of names) fleet.kill(name);
  await restart(...names);
  await fleet.advance(1_000);
  for (const name of names) expect(keys.filter((key) => get(memberOf(name), key) !== "stored")).toEqual([]);
  expect(new Set(names.map((name) => hashKv(memberOf(name), 0).hash)).size).toBe(1);
}

test.each(
  everyNth(2, [
    { size: 3, flags: [], peers: "restart" },
    { size: 3, flags: [], peers: "keep running" },
    { size: 3, flags: shortLog, peers: "keep running" },
    { size: 2, flags: [], peers: "restart" },
  ]),
)(
  "a database ahead of its WAL catches up: $size members with $flags, the peers $peers",
  async ({ size, flags, peers }) => {
    const names = await bootstrap(size, flags);
    const [leader, copied] = names;
    const restoreWal = image(copied, walDir);
    await write(leader, 25);
    const restoreDatabase = image(copied, snapDir);
    await write(leader, 25);
    const stopped = peers === "restart" ? names : [copied];
    for (const name of stopped) fleet.kill(name);
    restoreWal();
    restoreDatabase();
    await restart(...stopped);
    expect(fleet.machine(copied).hasLogged("catching up from the peers")).toBe(true);
    await expectHealthy();
  },
);

test("the leader of a later term than the database's resends the entries that the member had acknowledged", async () => {
  const names = await bootstrap(3);
  const restoreWal = image("m3", walDir);
  await write("m1", 5);
  const restoreDatabase = image("m3", snapDir);
  for (const name of names) fleet.kill(name);
  await restart("m1", "m2");
  await restart("m3");
  await write("m1", 5);
  fleet.kill("m3");
  restoreWal();
  restoreDatabase();
  await restart("m3");
  await expectHealthy();
});

test("a member with an old WAL elects no peer that lacks the writes it acknowledged", async () => {
  const [leader, copied, lagging] = await bootstrap(3);
  const restoreWal = image(copied, walDir);
  await write(leader, 5);
  const restoreDatabase = image(copied, snapDir);
  await write(leader, 5);
  fleet.kill(lagging);
  await write(leader, 5);
  for (const name of [leader, copied]) fleet.kill(name);
  restoreWal();
  restoreDatabase();
  const starting = [fleet.restart(copied), fleet.restart(lagging)];
  await fleet.advance(20_000);
  expect(fleet.machine(copied).hasLogged("waiting for healthy peers")).toBe(true);
  await fleet.run(Promise.all([...starting, fleet.restart(leader)]));
  await expectHealthy();
});

test("a database that is ahead of its peers too is rejected, and they keep serving", async () => {
  const names = await bootstrap(3, ["--heartbeat-interval=1000", "--election-timeout=5000"]);
  const images = [image("m1", "/etcd/member"), image("m2", "/etcd/member"), image("m3", walDir)];
  await write("m1", 10);
  for (const name of names) fleet.kill(name);
  for (const restore of images) restore();
  await restart("m1", "m2");
  await write("m1", 20);
  await expect(restart("m3")).rejects.toThrow("m1: it lacks entries that the database has applied");
  expect(fleet.machine("m3").hasLogged("waiting for healthy peers")).toBe(false);
  await write("m2", 1);
});

test("the other of two voters confirms entries that it applied beyond the commit index in its WAL", async () => {
  const names = await bootstrap(2);
  const restoreWal = image(names[0], walDir);
  await write(names[0], 5);
  for (const name of names) fleet.kill(name);
  restoreWal();
  await restart(...names);
  await expectHealthy();
});

test("the only voter needs --force-new-cluster to give up the end of its WAL", async () => {
  await bootstrap(1);
  const restoreWal = image("m1", walDir);
  await write("m1", 5);
  fleet.kill("m1");
  restoreWal();
  await expect(restart("m1")).rejects.toThrow(/no other voter.*--force-new-cluster/);
});

test.each(
  everyNth(2, ["missing", "outdated", "without members", "missing, with a corrupt database", "missing, and forced"]),
)("a WAL that begins at a leader's snapshot starts if the snapshot files are %s", async (kind) => {
  const [leader, name, third] = await bootstrap(3, shortLog);
  const files = (): string[] =>
    fleet
      .diskOf(name)
      .list(snapDir)
      .filter((file) => file.endsWith(".snap"));
  await write(leader, 15);
  fleet.kill(name);
  const kept = kind === "outdated" ? files() : [];
  await write(leader, 40);
  await restart(name);
  expect(fleet.machine(name).hasLogged('"applied snapshot"')).toBe(true);
  await write(leader, 2);
  fleet.kill(name);
  const disk = fleet.diskOf(name);
  const newest = readSnapshotFile(disk, `${snapDir}/${files().at(-1)}`);
  for (const file of files()) if (!kept.includes(file)) disk.remove(`${snapDir}/${file}`);
  if (kind === "without members") await fleet.run(saveSnapshot(disk, snapDir, { ...newest, data: new Uint8Array(0) }));
  if (kind.includes("corrupt")) disk.open(`${snapDir}/db`, "write").writeSync(new Uint8Array(8192).fill(0xee), 0);
  const isForced = kind.includes("forced");
  for (const lost of isForced ? [leader, third] : []) {
    fleet.kill(lost);
    fleet.machines.delete(lost);
  }
  await fleet.run(fleet.restart(name, [`--force-new-cluster=${isForced}`]));
  expect(fleet.machine(name).hasLogged("replaced the database")).toBe(kind.includes("corrupt"));
  await expectHealthy();
});

test("a running member purges nothing from a directory that has replaced its own", async () => {
  await bootstrap(1, [...shortLog, "--max-snapshots=1"]);
  await write("m1", 25);
  const restore = image("m1", "/etcd/member");
  await write("m1", 1);
  restore();
  const files = fleet.diskOf("m1").list(snapDir);
  expect(files.length).toBeGreaterThan(2);
  await fleet.advance(35_000);
  expect(fleet.diskOf("m1").list(snapDir)).toEqual(files);
});

test("an added member with an empty WAL is restarted without --initial-cluster-state=existing", async () => {
  await bootstrap(1);
  const { peerUrl, clientUrl } = fleet.machine("m2");
  const { endpoints, connect } = fleet.access("m1");
  const client = await connect(endpoints);
  const added = await fleet.run(client.call(methods.memberAdd, { peerURLs: [peerUrl], isLearner: true }));
  const metadata = Metadata.encode({ NodeID: added.member!.ID, ClusterID: added.header!.clusterId }).finish();
  const { clock, log } = fleet.machine("m1").platform!;
  await fleet.run(Wal.create(fleet.diskOf("m2"), walDir, metadata, { clock, log }).then((wal) => wal.close()));
  await fleet.run(fleet.restart("m2", [`--initial-cluster=m2=${peerUrl}`]));
  await write("m1", 1);
  expect(memberOf("m1").membership.member(added.member!.ID)?.clientUrls).toEqual([clientUrl]);
  expect(get(memberOf("m2"), keys[0])).toBe("stored");
});
