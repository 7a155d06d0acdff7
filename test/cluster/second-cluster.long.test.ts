/** Members with the same IDs and different histories never serve different reads, and no history is overwritten. */
import { afterEach, describe, expect, test, vi } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { PeerClient } from "../../src/peer/client.ts";
import { inspectCluster, withClient } from "../../src/repair/cluster-health.ts";
import {
  backUp,
  compact,
  findingsOf,
  grownCluster,
  hasAlarm,
  isolatedCount,
  isolation,
  launch,
  memberOf,
  read,
  restore,
  startAll,
  write,
} from "../support/lost-volumes.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

const all = ["m1", "m2", "m3"];
const shortLog = ["--snapshot-count=10", "--snapshot-catchup-entries=5"];
const database = "/etcd/member/snap/db";

let fleet: VirtualFleet;

afterEach(() => {
  fleet.close();
  vi.restoreAllMocks();
});

/** Leaves the members only the endpoints that upstream etcd has. */
function withoutHistoryEndpoint(): void {
  vi.spyOn(PeerClient.prototype, "history").mockResolvedValue(undefined);
}

const endpoints = [{ hasHistory: true }, { hasHistory: false }];

interface History {
  readonly writes: number;
  readonly elections?: number;
  readonly compacts?: boolean;
}

async function buildHistory(names: readonly string[], value: string, { writes, elections = 0, compacts }: History) {
  for (let count = 0; count < elections; count++) {
    for (const name of names) fleet.kill(name);
    await startAll(fleet, names);
  }
  await write(fleet, names[0], value, writes);
  if (compacts === true) await compact(fleet, names[0]);
}

/** Leaves m3 stopped with the first history, after m1 and m2 have lost their volumes and bootstrapped a second one. */
async function bootstrapTwice(first: History, second: History, flags: readonly string[] = []): Promise<void> {
  fleet = await VirtualFleet.bootstrap(3, flags);
  await buildHistory(all, "first", first);
  fleet.kill("m3");
  fleet.wipe("m1");
  fleet.wipe("m2");
  await startAll(fleet, ["m1", "m2"]);
  await buildHistory(["m1", "m2"], "second", second);
}

async function expectFirstHistory(name: string, writes: number): Promise<void> {
  for (const each of all) fleet.kill(each);
  await startAll(fleet, [name], ["--force-new-cluster"]);
  expect(await read(fleet, name)).toBe("first");
  expect(memberOf(fleet, name).store.currentRevision).toBe(1 + writes);
}

describe("the survivor of a cluster that was bootstrapped again", () => {
  test.each<{ what: string; first: History; second: History; flags?: string[] }>([
    { what: "an equal log length, term and revision", first: { writes: 3 }, second: { writes: 3 } },
    { what: "a longer log", first: { writes: 20 }, second: { writes: 0 } },
    { what: "a higher term", first: { writes: 1, elections: 2 }, second: { writes: 20 } },
    { what: "a lower term", first: { writes: 20 }, second: { writes: 1, elections: 2 } },
    {
      what: "a log that the peers have compacted",
      first: { writes: 2 },
      second: { writes: 40, compacts: true },
      flags: shortLog,
    },
    { what: "a compacted log", first: { writes: 40, compacts: true }, second: { writes: 0 }, flags: shortLog },
  ])("is isolated with $what, and the peers report it and keep serving", async ({ first, second, flags = [] }) => {
    await bootstrapTwice(first, second, [...flags, "--quorate-repair"]);
    launch(fleet, "m3");
    await fleet.advance(8_000);
    expect(await read(fleet, "m3")).toBe("refused");
    expect(fleet.machine("m3").hasLogged(isolation)).toBe(true);
    for (const name of ["m1", "m2"]) expect([isolatedCount(fleet, name), hasAlarm(fleet, name)]).toEqual([1, false]);
    await expectFirstHistory("m3", first.writes);
  });

  test.each(endpoints)("forms no quorum with one member of the second cluster: %o", async ({ hasHistory }) => {
    if (!hasHistory) withoutHistoryEndpoint();
    await bootstrapTwice({ writes: 3 }, { writes: 3 });
    fleet.kill("m2");
    launch(fleet, "m3");
    await fleet.advance(8_000);
    expect([await read(fleet, "m1"), await read(fleet, "m3")]).toEqual(["refused", "refused"]);
    await expectFirstHistory("m3", 3);
  });

  test.each(endpoints)("is isolated when it was only partitioned: %o", async ({ hasHistory }) => {
    if (!hasHistory) withoutHistoryEndpoint();
    fleet = await VirtualFleet.bootstrap(3);
    await write(fleet, "m3", "first");
    for (const host of ["10.0.0.1", "10.0.0.2"]) fleet.internet.cut(host, "10.0.0.3");
    fleet.wipe("m1");
    fleet.wipe("m2");
    await startAll(fleet, ["m1", "m2"]);
    await write(fleet, "m1", "second");
    fleet.internet.healAll();
    for (let count = 0; count < 2; count++) expect(await read(fleet, "m3")).toBe("refused");
    expect([isolatedCount(fleet, "m1"), hasAlarm(fleet, "m1")]).toEqual([1, false]);
  });

  test("is not repaired from the majority after the initial corruption check", async () => {
    await bootstrapTwice({ writes: 3 }, { writes: 5 });
    const start = fleet.restart("m3", ["--feature-gates=InitialCorruptCheck=true", "--quorate-repair"]);
    await expect(fleet.run(start)).rejects.toThrow("found data inconsistency with peers");
    await expectFirstHistory("m3", 3);
  });

  test("is not repaired from the majority when its database is lost", async () => {
    await bootstrapTwice({ writes: 20 }, { writes: 40 }, shortLog);
    fleet.diskOf("m3").rename(database, "/db");
    await expect(fleet.run(fleet.restart("m3", ["--quorate-repair"]))).rejects.toThrow("is missing");
    expect(fleet.machine("m3").hasLogged("may have bootstrapped a second cluster")).toBe(true);
    fleet.diskOf("m3").rename("/db", database);
    await expectFirstHistory("m3", 20);
  });
});

test.each(endpoints)(
  "a stale and an empty member that replaced committed entries are isolated: %o",
  async ({ hasHistory }) => {
    if (!hasHistory) withoutHistoryEndpoint();
    fleet = VirtualFleet.plan(3);
    await startAll(fleet, ["m1", "m3"]);
    await fleet.advance(300);
    fleet.kill("m1");
    await startAll(fleet, ["m2"]);
    await write(fleet, "m2", "first", 3);
    fleet.kill("m3");
    fleet.wipe("m2");
    await startAll(fleet, ["m1", "m2"]);
    await write(fleet, "m2", "second", 5);
    launch(fleet, "m3");
    await fleet.advance(5_000);
    expect(await read(fleet, "m3")).toBe("refused");
    fleet.kill("m3");
    // Only the checksums distinguish this history from corruption.
    vi.restoreAllMocks();
    const start = fleet.restart("m3", ["--feature-gates=InitialCorruptCheck=true"]);
    await expect(fleet.run(start)).rejects.toThrow("found data inconsistency with peers");
    await expectFirstHistory("m3", 3);
  },
);

test("a survivor keeps its data if its only peer has no quorum and has compacted both its log and its keys", async () => {
  await bootstrapTwice({ writes: 2 }, { writes: 40, compacts: true }, shortLog);
  fleet.kill("m2");
  launch(fleet, "m3");
  await fleet.advance(20_000);
  expect(await read(fleet, "m3")).toBe("refused");
  await expectFirstHistory("m3", 2);
});

describe("a member whose directory returns after it also served in the second cluster", () => {
  async function bootstrapAgainWithAll(writes: number, second: History, flags: readonly string[] = []): Promise<void> {
    fleet = await VirtualFleet.bootstrap(3, flags);
    await write(fleet, "m3", "first", writes);
    const original = fleet.machine("m3").drive;
    for (const name of all) fleet.wipe(name);
    await startAll(fleet, all);
    await buildHistory(all, "second", second);
    fleet.kill("m3");
    fleet.machine("m3").drive = original;
  }

  test("does not repair its database from it", async () => {
    await bootstrapAgainWithAll(3, { writes: 3 });
    fleet.diskOf("m3").rename(database, "/db");
    fleet.diskOf("m3").open(database, "create", 0o600).writeSync(new Uint8Array(8192).fill(0xee), 0);
    await expect(fleet.run(fleet.restart("m3"))).rejects.toThrow(database);
    expect(fleet.machine("m3").hasLogged("have committed other Raft entries")).toBe(true);
    fleet.diskOf("m3").rename("/db", database);
    await expectFirstHistory("m3", 3);
  });

  test("is isolated although no Raft entry can be compared and only one revision differs", async () => {
    await bootstrapAgainWithAll(1, { writes: 130 }, shortLog);
    await buildHistory(["m1", "m2"], "second", { writes: 0, elections: 1 });
    launch(fleet, "m3");
    await fleet.advance(8_000);
    expect(fleet.machine("m3").hasLogged("two different data directories")).toBe(true);
    await expectFirstHistory("m3", 1);
  });

  test.each([false, true])("rejects its snapshot; keys compacted: %s", async (compacts) => {
    withoutHistoryEndpoint();
    await bootstrapAgainWithAll(3, { writes: 130, compacts }, shortLog);
    // A new leader does not know this member's match index.
    await buildHistory(["m1", "m2"], "second", { writes: 0, elections: 1 });
    launch(fleet, "m3");
    await fleet.advance(8_000);
    expect(fleet.machine("m3").hasLogged("contradicts the newest revisions")).toBe(true);
    await expectFirstHistory("m3", 3);
  });

  test("keeps its old database if a single revision differs, which may also be corruption", async () => {
    withoutHistoryEndpoint();
    await bootstrapAgainWithAll(1, { writes: 130 }, shortLog);
    await buildHistory(["m1", "m2"], "second", { writes: 0, elections: 1 });
    await startAll(fleet, ["m3"]);
    expect(await read(fleet, "m3")).toBe("second");
    const disk = fleet.diskOf("m3");
    const kept = disk.list("/etcd/member/snap").filter((name) => name.endsWith(".replaced"));
    expect(kept.map((name) => Buffer.from(backUp(fleet, "m3", `/etcd/member/snap/${name}`)).includes("first"))).toEqual(
      [true],
    );
  });
});

test("a first member that bootstrapped alone again and has restarted keeps serving; both clusters report the conflict", async () => {
  fleet = await grownCluster();
  for (const name of ["m2", "m3"]) fleet.internet.cut(fleet.machine(name).host, "10.0.0.1");
  fleet.wipe("m1");
  await buildHistory(["m1"], "second", { writes: 1, elections: 2 });
  for (const names of [["m2"], all]) {
    const [finding] = await findingsOf(fleet, ...names);
    expect(finding).toMatchObject({ check: "different-history", severity: "critical" });
  }
  fleet.internet.healAll();
  await fleet.advance(10_000);
  expect([hasAlarm(fleet, "m1"), hasAlarm(fleet, "m2")]).toEqual([false, false]);
  const leader = memberOf(fleet, "m2").raft.isLeader ? "m2" : "m3";
  expect([isolatedCount(fleet, "m1"), isolatedCount(fleet, leader)]).toEqual([2, 1]);
});

test("the leader that a quorum reports outranks a second cluster with a higher term", async () => {
  fleet = await grownCluster();
  for (const name of ["m2", "m3"]) fleet.internet.cut(fleet.machine(name).host, "10.0.0.1");
  fleet.wipe("m1");
  await buildHistory(["m1"], "second", { writes: 1, elections: 6 });
  await fleet.advance(4_000);
  expect(memberOf(fleet, "m1").raft.term).toBeGreaterThan(memberOf(fleet, "m2").raft.term);
  const { members } = await fleet.run(inspectCluster(fleet.access("m2")));
  expect(members.flatMap(({ name, isUp }) => (isUp ? [name] : [])).sort()).toEqual(["m2", "m3"]);
});

test("a forced cluster raises no alarm for a member whose addition it had missed", async () => {
  fleet = await VirtualFleet.bootstrap(3, ["--strict-reconfig-check=false"]);
  await fleet.advance(300);
  fleet.kill("m1");
  await write(fleet, "m2", "first");
  await fleet.run(memberOf(fleet, "m2").changes.add([fleet.machine("m4").peerUrl], false));
  await fleet.run(fleet.start("m4", ["--join=http://10.0.0.2:2380"]));
  for (const name of ["m2", "m3", "m4"]) fleet.kill(name);
  await startAll(fleet, ["m1"], ["--force-new-cluster"]);
  await buildHistory(["m1"], "second", { writes: 5, elections: 1 });
  launch(fleet, "m4", [`--initial-cluster=m4=${fleet.machine("m4").peerUrl}`]);
  await fleet.advance(8_000);
  expect([fleet.machine("m1").hasLogged(isolation), hasAlarm(fleet, "m1")]).toEqual([true, false]);
});

test("a forced cluster raises no alarm for a member that has replaced all the members it removed", async () => {
  fleet = await VirtualFleet.bootstrap(3, ["--strict-reconfig-check=false"]);
  await fleet.advance(300);
  const replacedIds = ["m2", "m3"].map((name) => memberOf(fleet, name).memberId);
  fleet.kill("m1");
  await write(fleet, "m2", "first");
  for (const name of ["m4", "m5"]) {
    await fleet.run(memberOf(fleet, "m2").changes.add([fleet.machine(name).peerUrl], false));
    await fleet.run(fleet.start(name, ["--join=http://10.0.0.2:2380"]));
  }
  for (const id of replacedIds) {
    await fleet.run(memberOf(fleet, "m4").changes.remove(id));
    await fleet.advance(5_000);
  }
  for (const name of ["m2", "m3", "m4", "m5"]) fleet.kill(name);
  await startAll(fleet, ["m1"], ["--force-new-cluster"]);
  await buildHistory(["m1"], "second", { writes: 5, elections: 1 });
  launch(fleet, "m4", [`--initial-cluster=m4=${fleet.machine("m4").peerUrl}`]);
  await fleet.advance(8_000);
  expect([fleet.machine("m1").hasLogged(isolation), hasAlarm(fleet, "m1")]).toEqual([true, false]);
});

test("--force-new-cluster on one member stops the members that it leaves out", async () => {
  fleet = await VirtualFleet.bootstrap(3);
  await write(fleet, "m1", "first");
  fleet.kill("m1");
  await startAll(fleet, ["m1"], ["--force-new-cluster"]);
  await fleet.advance(1_000);
  for (const name of ["m2", "m3"]) expect(fleet.machine(name).failure?.message).toContain("removed");
});

test("a forced cluster that is adding a voter keeps the members that it left out from starting", async () => {
  fleet = await VirtualFleet.bootstrap(3);
  await write(fleet, "m1", "first");
  for (const name of all) fleet.kill(name);
  await startAll(fleet, ["m1"], ["--force-new-cluster"]);
  await fleet.run(memberOf(fleet, "m1").changes.add([fleet.machine("m4").peerUrl], false));
  for (const name of ["m2", "m3"]) launch(fleet, name);
  await fleet.advance(1_000);
  for (const name of ["m2", "m3"]) expect(fleet.machine(name).failure?.message).toContain("removed");
});

test("an old machine at the URL of an unstarted member causes no alarm", async () => {
  fleet = await grownCluster(["--corrupt-check-time=1s", "--strict-reconfig-check=false"]);
  await write(fleet, "m1", "first", 5);
  fleet.kill("m3");
  for (const name of ["m1", "m2"]) fleet.wipe(name);
  await startAll(fleet, ["m1"]);
  await fleet.run(memberOf(fleet, "m1").changes.add([fleet.machine("m2").peerUrl], false));
  await fleet.run(fleet.start("m2", ["--join=http://10.0.0.1:2380"]));
  await fleet.run(memberOf(fleet, "m1").changes.add([fleet.machine("m3").peerUrl], false));
  await write(fleet, "m1", "second");
  withoutHistoryEndpoint();
  launch(fleet, "m3", [`--initial-cluster=m3=${fleet.machine("m3").peerUrl}`]);
  await fleet.advance(5_000);
  expect([isolatedCount(fleet, "m1"), hasAlarm(fleet, "m1")]).toEqual([1, false]);
});

describe("members restored under the same IDs", () => {
  /** Backups with the values `old` and `new`. */
  async function twoBackups(): Promise<Record<string, Uint8Array>> {
    fleet = await VirtualFleet.bootstrap(3);
    await write(fleet, "m1", "old");
    const old = backUp(fleet, "m1");
    await write(fleet, "m1", "new");
    return { old, new: backUp(fleet, "m1") };
  }

  test("serve without an alarm if they are restored one after another, while the old members still run", async () => {
    const { old } = await twoBackups();
    for (const name of all) {
      await restore(fleet, name, old);
      launch(fleet, name);
      await fleet.advance(5_000);
    }
    for (const name of all) expect([await read(fleet, name), hasAlarm(fleet, name)]).toEqual(["old", false]);
  });

  test("fail the initial corruption check with other data than their running peers", async () => {
    const backups = await twoBackups();
    for (const name of all) await restore(fleet, name, backups[name === "m3" ? "new" : "old"]);
    await startAll(fleet, ["m1", "m2"]);
    await write(fleet, "m1", "other");
    const start = fleet.restart("m3", ["--feature-gates=InitialCorruptCheck=true"]);
    await expect(fleet.run(start)).rejects.toThrow("found data inconsistency with peers");
  });

  test("admit an isolated peer that was restored too, although the first checks fail", async () => {
    const { old } = await twoBackups();
    fleet.kill("m3");
    await restore(fleet, "m1", old);
    launch(fleet, "m1");
    await fleet.advance(5_000);
    expect(fleet.machine("m1").hasLogged(isolation)).toBe(true);
    await restore(fleet, "m2", old);
    const failing = vi.spyOn(PeerClient.prototype, "history").mockRejectedValue(new Error("connection refused"));
    launch(fleet, "m2");
    await fleet.advance(3_000);
    failing.mockRestore();
    await fleet.advance(10_000);
    expect(await read(fleet, "m1")).toBe("old");
  });

  test("raise no alarm for a returning old member, also after a Raft snapshot and a restart; doctor reports it", async () => {
    const { old } = await twoBackups();
    fleet.kill("m3");
    for (const name of ["m1", "m2"]) await restore(fleet, name, old);
    await startAll(fleet, ["m1", "m2"], shortLog);
    await write(fleet, "m1", "restored", 30);
    launch(fleet, "m3");
    await buildHistory(["m1", "m2"], "restored", { writes: 1, elections: 1 });
    await fleet.advance(5_000);
    expect([await read(fleet, "m1"), hasAlarm(fleet, "m1")]).toEqual(["restored", false]);
    const findings = await findingsOf(fleet, "m1");
    expect(findings[0]).toMatchObject({ check: "different-history", severity: "critical", members: all });
    expect(findings.flatMap(({ commands }) => commands).join()).not.toContain("member replace");
  });

  test.each([
    { majority: "old", minority: "new", isLate: false },
    { majority: "new", minority: "old", isLate: false },
    { majority: "new", minority: "old", isLate: true },
    { majority: "old", minority: "none", isLate: false },
  ])("serve only the majority's backup: $majority, not $minority; late: $isLate", async (row) => {
    const backups = await twoBackups();
    for (const name of all) fleet.wipe(name);
    for (const name of ["m1", "m2"]) await restore(fleet, name, backups[row.majority]);
    if (row.minority !== "none") await restore(fleet, "m3", backups[row.minority]);
    if (!row.isLate) launch(fleet, "m3");
    await startAll(fleet, ["m1", "m2"]);
    if (row.isLate) await write(fleet, "m1", row.majority, 5);
    for (let count = 0; count < 2; count++) {
      if (row.isLate || count > 0) launch(fleet, "m3");
      await fleet.advance(5_000);
      expect([await read(fleet, "m1"), await read(fleet, "m3")]).toEqual([row.majority, "refused"]);
      fleet.kill("m3");
    }
    expect(fleet.machine("m3").hasLogged(isolation)).toBe(true);
  });
});

test.each(endpoints)("lag, compaction, snapshots and restarts isolate no member: %o", async ({ hasHistory }) => {
  if (!hasHistory) withoutHistoryEndpoint();
  fleet = VirtualFleet.plan(3, shortLog);
  await startAll(fleet, ["m1", "m2"]);
  // m1 lags from before the first start of m3, which is what a second cluster looks like.
  fleet.kill("m1", "powerFailed");
  await startAll(fleet, ["m3"]);
  await buildHistory(["m2"], "first", { writes: 30, compacts: true });
  fleet.kill("m2");
  await startAll(fleet, ["m1"]);
  await buildHistory(["m1"], "second", { writes: 30, compacts: true });
  fleet.kill("m3", "powerFailed");
  await startAll(fleet, ["m2", "m3"]);
  for (const name of all) {
    const state = [await read(fleet, name), hasAlarm(fleet, name), fleet.machine(name).hasLogged(isolation)];
    expect(state).toEqual(["second", false, false]);
  }
});

test("requests reach a leader that lagged when it was first checked, once it reconnects with the publication", async () => {
  withoutHistoryEndpoint();
  fleet = VirtualFleet.plan(3);
  await startAll(fleet, ["m1", "m2"]);
  fleet.kill("m2");
  await startAll(fleet, ["m3"]);
  await write(fleet, "m3", "first");
  // Without a linearizable read, the comparison with m2 stays undecided.
  vi.spyOn(PeerClient.prototype, "downgradeEnabled").mockRejectedValue(new Error("no leader"));
  for (let count = 0; count < 2; count++) {
    fleet.kill("m2");
    await startAll(fleet, ["m2"]);
    await fleet.advance(3_000);
  }
  const leaderId = memberOf(fleet, "m2").memberId;
  const urls = ["m1", "m3"].map((name) => fleet.machine(name).clientUrl);
  const move = (url: string) =>
    withClient(fleet.access(), [url], (client) => client.call(methods.moveLeader, { targetID: leaderId }));
  await fleet.run(Promise.any(urls.map(move)));
  expect(await read(fleet, "m3")).toBe("first");
});

test("a member that restarts causes no hash and misses no election", async () => {
  fleet = await VirtualFleet.bootstrap(3);
  await write(fleet, "m1", "first");
  const hashKv = vi.spyOn(PeerClient.prototype, "hashKv");
  const { term } = memberOf(fleet, "m1").raft;
  for (const name of all) fleet.kill(name);
  await startAll(fleet, all);
  expect(hashKv).not.toHaveBeenCalled();
  expect(memberOf(fleet, "m1").raft.term).toBe(term + 1);
});
