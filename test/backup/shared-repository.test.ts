/** Several histories in one repository: neither retention nor a restore may confuse them. */
import { cpSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { listTimelineIds, writeTimeline } from "../../src/backup/repository/timeline.ts";
import { putJson } from "../../src/backup/store/transfer.ts";
import { planRestore } from "../../src/offline/restore/restore-plan.ts";
import { fullOr } from "../support/counts.ts";
import { eventually } from "../support/eventually.ts";
import { put, startReadyMember } from "../support/member.ts";
import { Scenario } from "./scenario.ts";

let scenario: Scenario;
beforeEach(async () => void (scenario = await Scenario.create()));
afterEach(() => scenario.close());

/** Backs up a cluster, then a second one that starts on the given data directory. */
async function backUpTwo(secondDataDir: () => Promise<string>): Promise<void> {
  await scenario.start();
  await scenario.write("a");
  await scenario.stop();
  await scenario.start({ dataDir: await secondDataDir() });
  await scenario.stop();
}

const folderOf = (timeline: string, name: string): string => join(scenario.target.url, "timelines", timeline, name);

/** Writes keys and backs them up in one segment, as a member that does not see the segments of `hidden`. */
async function backUpWithout(hidden: string, ...keys: string[]): Promise<void> {
  await scenario.backup.stop();
  renameSync(folderOf(hidden, "changes"), folderOf(hidden, "hidden"));
  for (const key of keys) await put(scenario.member, key, key);
  await scenario.startBackup();
  await scenario.backup.stop();
  renameSync(folderOf(hidden, "hidden"), folderOf(hidden, "changes"));
}

/** The older timeline ends with key c, the newer one with b. @returns the ID of the newer one. */
async function backUpOneHistoryTwice(): Promise<string> {
  await scenario.start();
  await scenario.write("a");
  await backUpWithout(await scenario.timeline(), "b");
  const newer = await scenario.timeline();
  await backUpWithout(newer, "c");
  await scenario.stop();
  return newer;
}

/** @returns the number of timelines that remain. */
async function keepOneBase(includesEarlier = true): Promise<number> {
  await scenario.prune({ retention: { count: 1, ageMs: 0 }, includesEarlier });
  return (await listTimelineIds(scenario.store)).length;
}

/** Each snapshot is `[cluster ID, revision]`, a minute after the one before. Planning reads only their records. */
async function addSnapshots(...snapshots: (readonly [string, number])[]): Promise<void> {
  for (const [minute, [clusterId, revision]] of snapshots.entries()) {
    const name = `etcd-${clusterId}-20260101T000${minute}00Z-r${revision}.db`;
    const createdAt = `2026-01-01T00:0${minute}:00Z`;
    const contents = { hash: 0, compactRevision: 0, size: 1, sha256: "", recipients: [] };
    const record = { clusterId, revision, createdAt, verifiedAt: createdAt, endpoint: "", ...contents };
    await scenario.replace(name, new Uint8Array(1));
    await putJson(scenario.store, `${name}.json`, record);
  }
}

const planLatest = (): ReturnType<typeof planRestore> =>
  planRestore({ store: scenario.store, identities: [] }, { kind: "latest" });

test("members that restart on empty disks do not delete the backup of their data", async () => {
  await backUpTwo(() => Promise.resolve(`${scenario.folder}/empty`));
  expect(await keepOneBase()).toBe(2);
  expect(await scenario.restoredKeys("--timeline=1")).toEqual(["a"]);
});

test("a restored cluster never deletes the backup that it was restored from", async () => {
  await backUpTwo(() => scenario.restore());
  expect(await keepOneBase()).toBe(2);
  expect(await scenario.restoredKeys("--timeline=1")).toEqual(["a"]);
});

test("after a gap, a restored cluster deletes its own earlier timeline once that has ended, but not its source", async () => {
  await scenario.start();
  await scenario.stop();
  await scenario.start({ dataDir: await scenario.restore() });
  const timeline = await scenario.timeline();
  await backUpWithout(timeline, "a");
  await scenario.stop();
  const [source, , current] = await scenario.timelines();
  await writeTimeline(scenario.store, { ...current, parent: { timeline, index: 1, revision: 1, reason: "gap" } });
  expect(await keepOneBase(false)).toBe(3);
  await keepOneBase();
  expect(await listTimelineIds(scenario.store)).toEqual([source.id, current.id]);
  expect(await scenario.restoredKeys()).toEqual(["a"]);
});

test("a restore warns if the latest state is of another deployment than an earlier timeline", async () => {
  const url = "http://rehearsal:2380";
  await backUpTwo(() => scenario.restore(`--initial-cluster=default=${url}`, `--initial-advertise-peer-urls=${url}`));
  expect((await planLatest()).warnings).toEqual([expect.stringMatching(/rehearsal:2380.* --timeline 000001-/)]);
});

test("a restore uses the longer of two timelines that share a history", async () => {
  await backUpOneHistoryTwice();
  expect(await listTimelineIds(scenario.store)).toHaveLength(2);
  expect(await scenario.restoredKeys()).toEqual(["a", "b", "c"]);
  expect(await scenario.restoredKeys("--to-revision=3")).toEqual(["a", "b"]);
});

test("a newer timeline without a base does not prevent a restore if an older one has all its writes", async () => {
  rmSync(folderOf(await backUpOneHistoryTwice(), "bases"), { recursive: true });
  expect(await scenario.restoredKeys()).toEqual(["a", "b", "c"]);
});

test("a restore does not silently omit the later writes of an older timeline without a base", async () => {
  const newer = await backUpOneHistoryTwice();
  const [older] = await listTimelineIds(scenario.store);
  rmSync(folderOf(older, "bases"), { recursive: true });
  await expect(planLatest()).rejects.toThrow(`timeline ${older} holds later writes`);
  expect(await scenario.restoredKeys(`--timeline=${newer}`)).toEqual(["a", "b"]);
});

test("timelines with one cluster ID and different entries remain ambiguous", async () => {
  await scenario.start();
  for (const key of ["a", "b", "c"]) await scenario.write(key);
  await scenario.stop();
  await scenario.start({ dataDir: `${scenario.folder}/empty` });
  await scenario.write("x");
  await scenario.stop();
  await expect(planLatest()).rejects.toThrow("select one with --timeline");
});

test("the members report an empty bootstrap that an earlier release did not record", async () => {
  await scenario.start();
  await scenario.write("a");
  await scenario.stop();
  const dataDir = `${scenario.folder}/empty`;
  await scenario.start({ dataDir });
  for (const key of ["x", "y", "z"]) await scenario.write(key);
  await scenario.stop();
  const [, second] = await scenario.timelines();
  await writeTimeline(scenario.store, { ...second, supersedes: undefined, otherHistories: undefined });
  await scenario.start({ dataDir });
  await expect(planLatest()).rejects.toThrow("select one with --timeline");
  await eventually("the member reports it", () => scenario.backup.problems.includes("other-cluster"));
});

test.each(fullOr([0, 1, 9], [1]))(
  "a member leaves the timeline to which a copy of it has written, after %i writes",
  async (count) => {
    await scenario.start();
    await scenario.write("shared");
    await scenario.stop();
    const shared = (await scenario.segments()).at(-1)!;
    const [first, copy] = [await scenario.timeline(), `${scenario.folder}/copy`];
    cpSync(`${scenario.folder}/data`, copy, { recursive: true });
    await scenario.start({ dataDir: copy });
    await scenario.write("copy");
    await scenario.stop();
    const foreign = (await scenario.segments()).filter(({ index }) => index > shared.index);
    const contents = await Promise.all(foreign.map(({ key }) => scenario.read(key)));
    for (const { key } of foreign) await scenario.store.remove(key);
    await scenario.start();
    const keys = Array.from({ length: count }, (_, at) => `own${at}`);
    for (const key of keys) await scenario.write(key);
    for (const [at, { key }] of foreign.entries()) await scenario.replace(key, contents[at]);
    // A restart spares the wait for the next check.
    await scenario.backup.stop();
    await scenario.startBackup();
    await eventually("there is a new timeline", async () => (await scenario.timeline()) !== first);
    await scenario.uploaded();
    expect(await scenario.restoredKeys("--timeline=2")).toEqual([...keys, "shared"]);
  },
);

test.each(fullOr([0, 9], [9]))(
  "a member does not continue a timeline whose base holds writes that it lost; %i new ones",
  async (count) => {
    await scenario.start();
    await scenario.write("shared");
    await scenario.stop();
    const shared = (await scenario.segments()).at(-1)!;
    const survivor = `${scenario.folder}/survivor`;
    cpSync(`${scenario.folder}/data`, survivor, { recursive: true });
    await scenario.start();
    for (const key of ["lost1", "lost2", "lost3"]) await scenario.write(key);
    await scenario.takeBase();
    await scenario.stop();
    for (const { key, index } of await scenario.segments()) if (index > shared.index) await scenario.store.remove(key);
    const member = await startReadyMember({ dataDir: survivor });
    const keys = Array.from({ length: count }, (_, at) => `new${at}`);
    for (const key of keys) await put(member, key, key);
    await member.stop();
    await scenario.start({ dataDir: survivor });
    expect(await scenario.restoredKeys("--timeline=2")).toEqual([...keys, "shared"]);
  },
);

test("a time after the last write of a superseded timeline has a warning", async () => {
  let timeMs = 0;
  await backUpTwo(() => ((timeMs = Date.now()), scenario.restore()));
  const { warnings } = await planRestore({ store: scenario.store, identities: [] }, { kind: "time", timeMs });
  expect(warnings).toEqual([expect.stringContaining("may already have replaced it")]);
});

test("a saved snapshot does not silently replace a timeline that has lost its base", async () => {
  await scenario.start();
  for (const key of ["a", "b"]) await scenario.write(key);
  await scenario.stop();
  await addSnapshots([(await scenario.timelines())[0].clusterId, 2]);
  for (const { key } of await scenario.bases()) await scenario.store.remove(key);
  await expect(planLatest()).rejects.toThrow(/later writes .* revision 3 .* --to-revision 2/);
});

test("a restore warns of a later timeline that has lost all its data", async () => {
  await backUpTwo(() => scenario.restore());
  const newest = await scenario.timeline();
  for (const name of ["bases", "changes"]) rmSync(folderOf(newest, name), { recursive: true });
  expect((await planLatest()).warnings).toEqual([expect.stringContaining(`${newest} began later`)]);
});

test("a second cluster reports the first, and is restored by default only after it was adopted", async () => {
  await scenario.start();
  await scenario.write("first");
  await scenario.stop();
  await scenario.start({ dataDir: `${scenario.folder}/second`, initialClusterToken: "second" });
  for (const key of ["x", "y", "z"]) await scenario.write(key);
  expect(scenario.backup.problems).toEqual(["other-cluster"]);
  expect(scenario.lines.join()).toContain("the backup repository holds another cluster");
  for (const flags of [[], ["--to-revision=4"], ["--to-time=now"]])
    expect(await scenario.failToRestore(...flags)).toMatch(
      /unrelated clusters[^]*last write revision 2 [^]*last write revision 4 /,
    );
  const adopt = ["backup", "adopt", `--dir=${scenario.target.url}`];
  expect(await scenario.fail(...adopt, "--timeline=1")).toContain("only the newest timeline");
  expect(await scenario.succeed(...adopt, "--timeline=2", "--dry-run")).toContain("would supersede");
  await scenario.failToRestore();
  await scenario.succeed(...adopt, "--timeline=2");
  expect(await scenario.restoredKeys()).toEqual(["x", "y", "z"]);
  await scenario.takeBase();
  await eventually("the member has seen the adoption", () => scenario.backup.problems.length === 0);
  expect(await scenario.succeed("backup", "list", `--dir=${scenario.target.url}`)).toContain("superseded by 000002-");
  expect(await keepOneBase()).toBe(2);
});

test("a parent that is written to after a restore makes the latest state ambiguous, and is not pruned", async () => {
  await backUpTwo(() => scenario.restore());
  await scenario.start();
  await scenario.write("b");
  await eventually("the member reports the copy", () => scenario.backup.problems.includes("other-cluster"));
  await scenario.stop();
  expect(await scenario.failToRestore()).toMatch(
    /both hold the latest state[^]*restored from 000001-\w+ at revision 2:/,
  );
  expect(await keepOneBase()).toBe(2);
});

test("a timeline that was abandoned before its first segment is neither listed nor verified", async () => {
  await scenario.start();
  await scenario.write("a");
  const [timeline] = await scenario.timelines();
  await writeTimeline(scenario.store, { ...timeline, id: "000001-ffffffff" });
  expect(await scenario.succeed("backup", "list", `--dir=${scenario.target.url}`)).not.toContain("ffffffff");
  expect(await scenario.succeed("backup", "verify", scenario.target.url, "--newest")).toContain(timeline.id);
});

test("the latest snapshot is that of a restored cluster", async () => {
  await addSnapshots(["a", 50], ["b", 1_000_000_050]);
  expect((await planLatest()).clusterId).toBe("b");
});

test("the latest snapshot is ambiguous if another cluster has a higher revision", async () => {
  await addSnapshots(["a", 50], ["b", 5]);
  await expect(planLatest()).rejects.toThrow(/--cluster-id b" \(revision 5 .* --cluster-id a"/);
  const plan = await scenario.succeed(...scenario.restoreArguments("--cluster-id=0A", "--dry-run").args);
  expect(plan).toMatch(/^Revision: +50;/m);
  expect(await scenario.failToRestore("--cluster-id=c")).toContain("no backup of cluster c");
});

test("the latest snapshot is ambiguous if two clusters ran at the same time", async () => {
  await addSnapshots(["b", 70], ["a", 50], ["b", 80]);
  await expect(planLatest()).rejects.toThrow("holds backups of several clusters");
});
