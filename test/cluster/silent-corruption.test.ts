/**
 * A bit flips in the database file of a running member. The checks detect it, and no repair copies it. Complete
 * members, in virtual time.
 */
import { afterEach, expect, test, vi } from "vitest";
import { AlarmType } from "../../src/alarm/alarm-store.ts";
import { saveBackup } from "../../src/cli/quorate/backup/save.ts";
import { DirectoryStore } from "../../src/backup/store/directory-store.ts";
import { readBackupStatus } from "../../src/offline/restore/backup-status.ts";
import { methods } from "../../src/client/methods.ts";
import { slicerOf } from "../../src/platform/slicer.ts";
import { replaceMember } from "../../src/repair/replace-member.ts";
import { findCorruptVoters } from "../../src/repair/source-check.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { hashIgnores } from "../../src/storage/backend/schema.ts";
import { CompactionRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { everyNth, fullOr } from "../support/counts.ts";
import { flipBit } from "../support/flip-bit.ts";
import { get, hashKv, propose, put } from "../support/member.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

const database = "/etcd/member/snap/db";
const wal = "/etcd/member/wal/0000000000000000-0000000000000000.wal";
const value = "AMOUNT-1000";
const initialCheck = "--feature-gates=InitialCorruptCheck=true";
const snapshots = ["--snapshot-count=5", "--snapshot-catchup-entries=2"];

let fleet: VirtualFleet;
afterEach(() => fleet.close());

const member = (name: string): Member => fleet.machine(name).running!.member;
const flip = (name: string, text = value): void => flipBit(fleet.diskOf(name), database, text);
const alarms = (name: string): bigint[] =>
  member(name)
    .alarms.list()
    .map(({ memberId }) => memberId);

/** Starts a cluster with m1 as the leader. */
async function start(flags: readonly string[] = [], size = 3): Promise<void> {
  fleet = await VirtualFleet.bootstrap(size, flags);
  const leader = [...fleet.machines.keys()].map(member).find(({ raft }) => raft.isLeader)!;
  if (leader !== member("m1")) await fleet.run(leader.moveLeader(member("m1").memberId));
  await write("pay", value);
}

async function write(key: string, text: string, padding = 12): Promise<void> {
  await fleet.run(put(member("m1"), key, text));
  for (let number = 0; number < padding; number++)
    await fleet.run(put(member("m1"), `pad-${number}`, "x".repeat(1_000)));
  await fleet.advance(300);
}

function destroyMetaPages(name: string): void {
  fleet.kill(name);
  const file = fleet.diskOf(name).open(database, "write");
  file.writeSync(new Uint8Array(8192).fill(0xee), 0);
  file.close();
}

async function backUp(beforeEachPeer?: () => Promise<void>): ReturnType<typeof saveBackup> {
  const access = fleet.access("m1");
  const { endpoints, timeoutMs } = access;
  const connect = async (urls: readonly string[]) => {
    const client = await access.connect(urls);
    const call = client.call.bind(client);
    client.call = async (method, fields, options) => {
      if (method.path === methods.hashKv.path) await beforeEachPeer?.();
      return call(method, fields, options);
    };
    return client;
  };
  const upstream = { httpGet: () => Promise.reject(new Error("no HTTP")), scansUpstream: false };
  const source = { ...upstream, client: await access.connect(endpoints), endpoint: endpoints[0], connect, timeoutMs };
  const target = { directory: "/backups", recipients: [], retention: { count: 1, ageMs: 0 } };
  return fleet.run(saveBackup(fleet.machine("m1").platform!, { ...source, ...target }));
}

/** @param offset - of the compaction from the current revision. */
async function writeAndCompact(offset: number): Promise<void> {
  const { connect, endpoints } = fleet.access("m1");
  const revision = BigInt(member("m1").store.currentRevision + offset);
  await put(member("m1"), "before", "compaction");
  const client = await connect(endpoints);
  await client.call(methods.compact, { revision, physical: true }).finally(() => client.close());
  await put(member("m1"), "after", "compaction");
}

function compactAfterEachSnapshot(offset: number) {
  const { backend } = member("m1");
  const snapshot = backend.snapshot.bind(backend);
  return vi.spyOn(backend, "snapshot").mockImplementation(async () => {
    const image = await snapshot();
    await writeAndCompact(offset);
    return image;
  });
}

async function until(condition: () => boolean): Promise<void> {
  for (let waitedMs = 0; waitedMs < 30_000 && !condition(); waitedMs += 100) await fleet.advance(100);
  expect(condition()).toBe(true);
}

test.each(["m1", "m2"])("the periodic check reads the file, and names %s", async (name) => {
  await start(["--corrupt-check-time=1s"]);
  flip(name);
  await until(() => alarms("m3").length > 0);
  expect(alarms("m3")).toEqual([member(name).memberId]);
});

test("the periodic check reports a follower whose page cannot be decoded", async () => {
  await start(["--corrupt-check-time=1s"]);
  flip("m2", "\0\0\0\x02_");
  await until(() => alarms("m3").length > 0);
  expect(alarms("m3")).toEqual([member("m2").memberId]);
});

test("the compaction hash reads the file", async () => {
  await start(["--feature-gates=CompactHashCheck=true", "--compact-hash-check-time=1s"]);
  flip("m2");
  await fleet.run(
    propose(member("m1"), "compaction", CompactionRequest.encode({ revision: 5n, physical: false }).finish()),
  );
  await until(() => alarms("m3").length > 0);
  expect(alarms("m3")).toEqual([member("m2").memberId]);
});

test("Hash reads the file, and an on-demand check needs no peer", async () => {
  await start([], 1);
  const { backend, integrity } = member("m1");
  const before = await fleet.run(backend.hash(hashIgnores));
  expect(get(member("m1"), "pay")).toBe(value);
  flip("m1");
  expect(await fleet.run(backend.hash(hashIgnores))).not.toBe(before);
  await fleet.run(integrity.check());
  await until(() => member("m1").alarms.isRaised(AlarmType.Corrupt));
});

test("the hash of a backup is compared with the peers", async () => {
  await start();
  const compare = (name: string) =>
    fleet
      .run(member(name).integrity.compare({ ...hashKv(member(name), 0), revision: member(name).store.currentRevision }))
      .then(({ outcome }) => outcome);
  expect(await compare("m2")).toBe("undisputed");
  flip("m2");
  expect([await compare("m2"), await compare("m3")]).toEqual(["outvoted", "confirmed"]);
  await fleet.run(member("m3").integrity.check());
  await until(() => alarms("m1").includes(member("m2").memberId));
  fleet.kill("m1");
  expect(await compare("m2")).toBe("disputed");
});

test.each([
  ["m1", "its corrupt database"],
  ["m3", "its corrupt database"],
  ["m1", "its WAL"],
])("a repair avoids the flipped bit of %s, with %s as the third source", async (corrupt, witness) => {
  await start([initialCheck, "--snapshot-count=5"]);
  flip(corrupt);
  destroyMetaPages("m2");
  if (witness === "its WAL") fleet.diskOf("m2").remove(database);
  await fleet.run(fleet.restart("m2"));
  expect(get(member("m2"), "pay")).toBe(value);
  expect(fleet.machine("m2").hasLogged("the database of a peer is corrupt")).toBe(true);
});

test("a repair compares its downloads in slices, so that it passes a liveness probe", async () => {
  await start();
  for (let number = 0; number < 200; number++)
    await fleet.run(put(member("m1"), `large-${number}`, "x".repeat(20_000)));
  destroyMetaPages("m2");
  const restarting = fleet.restart("m2");
  const { disk, clock } = fleet.machine("m2").platform!;
  slicerOf(clock).meter.unitsPerStep = 16;
  const reads = { total: 0, inIteration: 0, max: 0 };
  disk.onBlockingRead = (path) => {
    if (!path.includes("tmp.repair")) return;
    if (reads.inIteration === 0) clock.nextIteration(() => (reads.inIteration = 0));
    reads.total++;
    reads.max = Math.max(reads.max, ++reads.inIteration);
  };
  await fleet.run(restarting);
  expect(reads.max).toBeLessThan(reads.total / 10);
});

test("without a majority neither a repair nor a replacement changes anything", async () => {
  await start();
  destroyMetaPages("m2");
  await write("late", "LATE-1000");
  flip("m1", "LATE-1000");
  await expect(fleet.run(fleet.restart("m2"))).rejects.toThrow(database);
  expect(fleet.machine("m2").hasLogged("no version has a majority (m1 differs from m3 at revision 15)")).toBe(true);
  expect(fleet.diskOf("m2").list("/etcd/member/snap")).toEqual(["db"]);
  const replacement = { old: "m2", name: "m4", peerUrls: [fleet.machine("m4").peerUrl] };
  await expect(
    fleet.run(
      replaceMember({ access: fleet.access("m1"), replacement, print: () => undefined, isStartedByCaller: true }),
    ),
  ).rejects.toThrow("no version has a majority");
  expect(
    member("m1")
      .membership.members()
      .map(({ name }) => name)
      .sort(),
  ).toEqual(["m1", "m2", "m3"]);
});

test("a member that rejoins after WAL corruption does not copy the corrupt leader", async () => {
  await start([...snapshots, "--quorate-repair"]);
  await write("more", "keys", 110);
  flip("m1");
  fleet.kill("m2");
  flipBit(fleet.diskOf("m2"), wal, value);
  await fleet.run(fleet.restart("m2"));
  expect(fleet.machine("m2").hasLogged("the database of a peer is corrupt")).toBe(true);
  expect(fleet.machine("m2").hasLogged("applied snapshot")).toBe(true);
  expect(get(member("m2"), "pay")).toBe(value);
});

test.each(fullOr([2, 3], [3]))(
  "the leader of %i voters becomes corrupt while a new member is awaited",
  async (size) => {
    await start(snapshots, size);
    await write("more", "keys", 110);
    const print = (line: string): void => {
      if (!line.startsWith("Start it now")) return;
      flip("m1");
      fleet.start("m4", ["--join=http://10.0.0.2:2380"]).catch(() => undefined);
    };
    const replacement = { old: undefined, name: "m4", peerUrls: [fleet.machine("m4").peerUrl] };
    const added = fleet.run(replaceMember({ access: fleet.access("m2"), replacement, print, waitTimeoutMs: 45_000 }));
    if (size === 2) await expect(added).rejects.toThrow("m4 cannot accept a snapshot: the voters' data differs");
    else expect(await added.then(() => get(member("m4"), "pay"))).toBe(value);
    expect(fleet.machine("m1").hasLogged("down or unreachable")).toBe(false);
    expect(fleet.machine("m1").hasLogged("the follower rejected the last snapshot")).toBe(true);
    expect(fleet.machine("m4").hasLogged("this member rejected the leader's snapshot")).toBe(true);
  },
);

test("a follower rejects the snapshot of a corrupt leader, and accepts the next leader's", async () => {
  await start(snapshots);
  fleet.kill("m2");
  await write("more", "keys", 110);
  flip("m1");
  const started = fleet.restart("m2");
  await until(() => fleet.machine("m2").hasLogged("rejected a snapshot"));
  await fleet.run(member("m1").moveLeader(member("m3").memberId));
  await fleet.run(started);
  expect([get(member("m2"), "pay"), get(member("m2"), "more")]).toEqual([value, "keys"]);
});

test.each([
  { corrupt: [], scans: 2, outcome: "applied snapshot" },
  { corrupt: ["m1", "m3"], scans: 3, outcome: "rejected a snapshot" },
])("witnesses hash one at a time until the verdict is certain: $outcome", async ({ corrupt, scans, outcome }) => {
  await start(snapshots, 5);
  fleet.kill("m2");
  await write("more", "keys", 110);
  for (const name of corrupt) flip(name);
  const spies = ["m3", "m4", "m5"].map((name) => vi.spyOn(member(name).store, "hashKv"));
  void fleet.restart("m2");
  await until(() => fleet.machine("m2").hasLogged(outcome));
  expect(spies.flatMap(({ mock }) => mock.calls)).toHaveLength(scans);
});

test("`backup save` of a cluster that is written to scans three of five members, once each", async () => {
  await start([], 5);
  const spies = [...fleet.machines.keys()].map((name) => vi.spyOn(member(name).store, "hashKv"));
  const { backend } = member("m1");
  const snapshot = backend.snapshot.bind(backend);
  vi.spyOn(backend, "snapshot").mockImplementation(async () => {
    const image = await snapshot();
    await put(member("m1"), "later", "write");
    return image;
  });
  await backUp();
  expect(spies.map(({ mock }) => mock.calls.length).sort((a, b) => a - b)).toEqual([0, 0, 1, 1, 1]);
});

test.each(
  [1, 2].flatMap((peer) => [-1, 1].flatMap((offset) => ["m1", "m2"].map((corrupt) => ({ peer, offset, corrupt })))),
)(
  "`backup save` of m1 with $corrupt corrupt keeps its verdict after a compaction at offset $offset before peer $peer",
  async ({ peer, offset, corrupt }) => {
    await start();
    flip(corrupt);
    let asked = 0;
    const outcome = await backUp(async () => {
      if (++asked === peer) await writeAndCompact(offset);
    }).then(() => "saved", String);
    expect(outcome).toContain(corrupt === "m1" ? "is corrupt" : "saved");
    if (corrupt === "m2") expect(fleet.machine("m1").hasLogged("the members' data differs")).toBe(true);
  },
);

test.each(["fails", "is transient"])(
  "`backup save` succeeds if the source's hash after a compaction %s",
  async (fault) => {
    await start();
    const { store } = member("m1");
    const hashKv = store.hashKv.bind(store);
    const faulty = vi.fn<typeof hashKv>((revision, ...rest) => {
      if (fault === "fails") return hashKv(revision + 100, ...rest);
      return hashKv(revision + 1, ...rest);
    });
    let asked = 0;
    await backUp(async () => {
      if (++asked > 1) return;
      await writeAndCompact(-1);
      vi.spyOn(store, "hashKv").mockImplementationOnce(faulty);
    });
    expect(faulty).toHaveBeenCalledOnce();
  },
);

test.each([-1, 1].flatMap((offset) => ["m1", "m2"].map((corrupt) => ({ offset, corrupt }))))(
  "`backup save` of m1 with $corrupt corrupt keeps its verdict if every attempt overlaps a compaction at offset $offset",
  async ({ offset, corrupt }) => {
    await start();
    flip(corrupt);
    const spy = compactAfterEachSnapshot(offset);
    expect(await backUp().then(() => "saved", String)).toContain(corrupt === "m1" ? "is corrupt" : "saved");
    expect(spy).toHaveBeenCalledTimes(3);
    if (corrupt === "m2") expect(fleet.machine("m1").hasLogged("the members' data differs")).toBe(true);
  },
);

test("`backup save` removes older backups only if a hash comparison has completed", async () => {
  await start();
  expect(await backUp()).toMatchObject({ wasCompared: true });
  const compacting = compactAfterEachSnapshot(1);
  expect(await backUp(() => writeAndCompact(1))).toMatchObject({ wasCompared: false, removed: [] });
  // The member's later data confirms only the previous backup, as the hash of a compaction does.
  for (let count = 0; count < 3; count++) expect((await backUp()).removed).toHaveLength(1);
  compacting.mockRestore();
  expect((await backUp()).removed).toHaveLength(2);
});

test("`backup save` keeps only the compared backup besides if the next one might not fit", async () => {
  await start();
  await backUp();
  compactAfterEachSnapshot(1);
  const { name } = await backUp(() => writeAndCompact(1));
  vi.spyOn(fleet.machine("m1").platform!.disk, "volume").mockImplementation((path?: string) =>
    Promise.resolve(path === "/backups" ? { freeBytes: 100 << 20, totalBytes: 1 << 30 } : undefined),
  );
  expect(await backUp(() => writeAndCompact(1))).toMatchObject({ facts: { uncompared: true }, removed: [name] });
  expect(fleet.machine("m1").hasLogged("for lack of space")).toBe(true);
});

test("`backup save` keeps older backups if a compaction removes the value that a peer disputed", async () => {
  await start();
  await backUp();
  flip("m1");
  let asked = 0;
  const { removed } = await backUp(async () => {
    if (++asked !== 2) return;
    await put(member("m1"), "pay", "new");
    await writeAndCompact(1);
  });
  expect(removed).toEqual([]);
});

test("`backup save` does not call a backup good if a compaction removes its corrupt value before a peer has hashed it", async () => {
  await start();
  await backUp();
  await write("price", "PRICE-2000");
  flip("m1", "PRICE-2000");
  let asked = 0;
  const { facts, judgement, removed } = await backUp(async () => {
    if (++asked > 1) return;
    await put(member("m1"), "price", "new");
    await writeAndCompact(1);
  });
  expect([judgement.verdict, facts.witnessed, removed]).toEqual(["unchecked", undefined, []]);
});

test.each([false, true])(
  "`backup save` keeps older backups if the only peer differs; compactions: %s",
  async (compacts) => {
    await start();
    await backUp();
    fleet.kill("m3");
    if (compacts) {
      compactAfterEachSnapshot(1);
      expect((await backUp()).removed).toEqual([]);
    }
    expect((await backUp()).removed).toHaveLength(1);
    flip("m1");
    expect(await backUp()).toMatchObject({ isDisputed: true, removed: [] });
  },
);

test("`backup save` starts over after a compaction beyond its revision", async () => {
  await start();
  const { backend } = member("m1");
  const snapshot = backend.snapshot.bind(backend);
  const spy = vi.spyOn(backend, "snapshot").mockImplementationOnce(async () => {
    const image = await snapshot();
    await writeAndCompact(1);
    return image;
  });
  await backUp();
  expect(spy).toHaveBeenCalledTimes(2);
});

test.each([true, false])(
  "a snapshot without a witness counts only once confirmed, also after a restart (corrupt: %s)",
  async (isCorrupt) => {
    await start(snapshots);
    fleet.kill("m2");
    await write("more", "keys", 110);
    if (isCorrupt) flip("m1");
    fleet.kill("m3");
    await fleet.run(fleet.restart("m2"));
    fleet.kill("m2", "powerFailed");
    await fleet.run(fleet.restart("m2"));
    expect(member("m2").integrity.isVerified).toBe(false);
    if (isCorrupt)
      await expect(fleet.run(fleet.restart("m3", [initialCheck]))).rejects.toThrow("found data inconsistency");
    await fleet.run(fleet.restart("m3"));
    await until(() =>
      fleet.machine("m2").hasLogged(isCorrupt ? "the installed snapshot differs" : "verified the installed snapshot"),
    );
    await fleet.advance(100);
    expect(
      fleet
        .diskOf("m2")
        .list("/etcd/member")
        .some((name) => name.startsWith("unverified")),
    ).toBe(isCorrupt);
    expect(get(member("m3"), "pay")).toBe(value);
  },
);

/** m2 installs the snapshot of m1 while m3 is down. */
async function copyWithoutWitness(isCorrupt: boolean): Promise<void> {
  await start(snapshots);
  fleet.kill("m2");
  await write("more", "keys", 110);
  if (isCorrupt) flip("m1");
  fleet.kill("m3");
  await fleet.run(fleet.restart("m2"));
}

test.each(
  everyNth(2, [
    { leader: "m1", isCorrupt: true },
    { leader: "m2", isCorrupt: true },
    { leader: "m1", isCorrupt: false },
  ]),
)(
  "a follower's own data gets a vote if one peer is an unverified copy of the other: %o",
  async ({ leader, isCorrupt }) => {
    await copyWithoutWitness(isCorrupt);
    await write("last", "keys", 120);
    // Until it restarts, m1 retains its Raft log for the receiver of the snapshot.
    fleet.kill("m1");
    await fleet.run(fleet.restart("m1"));
    const other = member(leader === "m1" ? "m2" : "m1");
    if (other.raft.isLeader) await fleet.run(other.moveLeader(member(leader).memberId));
    const follower = fleet.machine("m3");
    fleet.restart("m3").catch(() => undefined);
    await until(() => follower.hasLogged(isCorrupt ? "that no witness can confirm" : "applied snapshot"));
    if (!isCorrupt) await until(() => member("m2").integrity.isVerified);
    expect(follower.hasLogged("applied snapshot")).toBe(!isCorrupt);
  },
);

test("a dispute does not end because the peers stop providing hashes", async () => {
  await start([], 2);
  const intact = await backUp();
  flip("m1");
  expect(await backUp()).toMatchObject({ isDisputed: true, removed: [] });
  const store = new DirectoryStore(member("m1").platform, "/backups");
  const status = await fleet.run(
    readBackupStatus(store, { clusterId: undefined, revision: undefined, nowMs: 0, readsBack: true }),
  );
  expect(status).toMatchObject({ latest: { verdict: "bad" }, good: { timeMs: Date.parse(intact.facts.createdAt) } });
  const { isDisputed, removed } = await backUp(() => Promise.reject(new Error("connection refused")));
  expect(isDisputed).toBe(true);
  expect(removed).not.toContain(intact.name);
  fleet.kill("m2");
  const own = { ...hashKv(member("m1"), 0), revision: member("m1").store.currentRevision };
  expect(await fleet.run(member("m1").integrity.compare(own))).toMatchObject({
    outcome: "uncompared",
    isCompared: false,
  });
});

test("an unverified copy does not outvote the intact member when a member is added", async () => {
  await copyWithoutWitness(true);
  await fleet.run(fleet.restart("m3"));
  await expect(fleet.run(findCorruptVoters(fleet.access("m1"), { verdict: "current" }))).rejects.toThrow(
    "(unverified copy)",
  );
});

test("a snapshot replaces a follower's database whose newest revision is corrupt", async () => {
  await start(snapshots);
  await write("newest", "NEWEST-VALUE", 0);
  fleet.kill("m2");
  flip("m2", "NEWEST-VALUE");
  await write("more", "keys", 110);
  await fleet.run(fleet.restart("m2"));
  expect(fleet.machine("m2").hasLogged("accepted a snapshot that contradicts the local database")).toBe(true);
  expect(get(member("m2"), "newest")).toBe("NEWEST-VALUE");
});

test.each(["database", "WAL"])("a member whose flags name no peer repairs its %s", async (file) => {
  await start(["--quorate-repair"]);
  if (file === "database") destroyMetaPages("m2");
  else {
    fleet.kill("m2");
    flipBit(fleet.diskOf("m2"), wal, "peerURLs");
  }
  await fleet.run(fleet.restart("m2", [`--initial-cluster=m2=${fleet.machine("m2").peerUrl}`]));
  expect(fleet.machine("m2").hasLogged(`the ${file} of this member cannot be used`)).toBe(true);
  expect(get(member("m2"), "pay")).toBe(value);
});

test.each([2, 60])(
  "without a witness, a snapshot whose revision %i is unreadable replaces no database",
  async (main) => {
    await start(snapshots);
    fleet.kill("m2");
    await write("more", "keys", 110);
    flip("m1", `\0\0\0${String.fromCharCode(main)}_`);
    fleet.kill("m3");
    const started = fleet.restart("m2");
    await until(() => fleet.machine("m2").hasLogged("failed to save incoming database snapshot"));
    fleet.kill("m1");
    await fleet.run(Promise.all([started, fleet.restart("m3")]));
    expect([get(member("m2"), "pay"), get(member("m2"), "more")]).toEqual([value, "keys"]);
  },
);
