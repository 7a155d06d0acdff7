/** Several histories in one repository: neither retention nor a restore may take one for another. */
import { afterEach, beforeEach, expect, test } from "vitest";
import { prune } from "../../src/backup/repository/retention.ts";
import { listTimelineIds, listTimelines } from "../../src/backup/repository/timeline.ts";
import { putJson } from "../../src/backup/store/transfer.ts";
import { planRestore } from "../../src/restore/restore-plan.ts";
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

/** Keeps one base, `laterMs` after the newest timeline began. @returns the number of timelines that remain. */
async function pruneAfter(laterMs: number): Promise<number> {
  const { store } = scenario;
  const timelines = await listTimelines(store);
  const current = timelines[timelines.length - 1];
  const nowMs = Date.parse(current.createdAt) + laterMs;
  await prune({ store, timelines, current, retention: { count: 1, ageMs: 0 }, nowMs });
  return (await listTimelineIds(store)).length;
}

/** Each snapshot is `[cluster ID, revision]`, a minute after the one before. Planning reads only their records. */
async function addSnapshots(...snapshots: (readonly [string, number])[]): Promise<void> {
  for (const [minute, [clusterId, revision]] of snapshots.entries()) {
    const name = `etcd-${clusterId}-20260101T000${minute}00Z-r${revision}.db`;
    const createdAt = `2026-01-01T00:0${minute}:00Z`;
    const contents = { hash: 0, compactRevision: 0, size: 0, sha256: "", recipients: [] };
    const record = { clusterId, revision, createdAt, verifiedAt: createdAt, endpoint: "", ...contents };
    await scenario.replace(name, new Uint8Array(0));
    await putJson(scenario.store, `${name}.json`, record);
  }
}

const planLatest = (): ReturnType<typeof planRestore> =>
  planRestore({ store: scenario.store, identities: [] }, { kind: "latest" });

test("members that restart on empty disks do not delete the backup of their data", async () => {
  await backUpTwo(() => Promise.resolve(`${scenario.folder}/empty`));
  expect(await pruneAfter(3_600_000)).toBe(2);
  expect(await scenario.restoredKeys("--timeline=1")).toEqual(["a"]);
});

test("a restored cluster deletes its parent's backup only once the parent is known to have stopped", async () => {
  await backUpTwo(() => scenario.restore());
  expect(await pruneAfter(1_000)).toBe(2);
  expect(await pruneAfter(3_600_000)).toBe(1);
});

test("the latest snapshot is that of a restored cluster", async () => {
  await addSnapshots(["a", 50], ["b", 1_000_000_050]);
  expect((await planLatest()).clusterId).toBe("b");
});

test("the latest snapshot is ambiguous if another cluster has a higher revision", async () => {
  await addSnapshots(["a", 50], ["b", 5]);
  await expect(planLatest()).rejects.toThrow('cluster a with "quorate restore --to-revision 50"');
});

test("the latest snapshot is ambiguous if two clusters ran at the same time", async () => {
  await addSnapshots(["b", 70], ["a", 50], ["b", 80]);
  await expect(planLatest()).rejects.toThrow("holds backups of several clusters");
});
