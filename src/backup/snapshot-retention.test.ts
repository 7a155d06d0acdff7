import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { removeDirectory, temporaryDirectory } from "../../test/support/fixture.ts";
import { parseCron } from "../base/cron.ts";
import { createNodePlatform, createStderrLogger } from "../platform/node/index.ts";
import { SeededRandom } from "../platform/virtual/random.ts";
import { inCreationOrder } from "./backup-order.ts";
import { backupName, type BackupMetadata, listBackups, parseBackupName, type Retention } from "./catalog.ts";
import { LastBackup } from "./last-backup.ts";
import { type PublishJob, publishInBucket, publishInDirectory } from "./publish-snapshot.ts";
import { DirectoryStore } from "./store/directory-store.ts";
import { StoreError } from "./store/object-store.ts";

const lines: string[] = [];
const platform = createNodePlatform({ log: createStderrLogger("debug", (line) => lines.push(line)) });
const { disk, log } = platform;
const schedule = parseCron("0 0 * * *");
const week = { count: 0, ageMs: 7 * 86_400_000 };
const last = (count: number): Retention => ({ count, ageMs: 0 });
const timeOf = (day: number): number => Date.UTC(2020, 0, day, 0, 0, 5);
const days = (from: number, to: number): number[] => Array.from({ length: to - from + 1 }, (_, at) => from + at);

let folder: string;
let directory: string;
let store: DirectoryStore;
beforeEach(() => {
  folder = temporaryDirectory();
  directory = join(folder, "backups");
  mkdirSync(directory);
  store = new DirectoryStore(platform, directory);
  lines.length = 0;
});
afterEach(() => {
  vi.restoreAllMocks();
  removeDirectory(folder);
});

function backupOf(day: number, revision: number, clusterId = "ab"): { name: string; facts: BackupMetadata } {
  const createdAt = new Date(timeOf(day)).toISOString();
  const digest = { size: 4, sha256: createHash("sha256").update("data").digest("hex") };
  const rest = { hash: 1, compactRevision: -1, recipients: [], verifiedAt: createdAt, endpoint: "" };
  return {
    name: backupName(clusterId, createdAt, revision, false),
    facts: { clusterId, createdAt, revision, ...digest, ...rest },
  };
}

/** Without a sequence number, unless one is given. */
function writeBackup(day: number, revision: number, changes: Partial<BackupMetadata> = {}): string {
  const { name, facts } = backupOf(day, revision, changes.clusterId);
  writeFileSync(join(directory, name), "data");
  writeFileSync(join(directory, `${name}.json`), JSON.stringify({ ...facts, ...changes }));
  return join(directory, name);
}

/** The days in the names, in the order of creation. */
function kept(): number[] {
  const own = listBackups(disk, directory).filter(({ clusterId }) => clusterId === "ab");
  return inCreationOrder(own).map(({ timeMs }) => 1 + (timeMs - timeOf(1)) / 86_400_000);
}

describe.each(["directory", "bucket"])("in a %s", (kind) => {
  let nextRevision: number;
  beforeEach(() => void (nextRevision = 100));

  async function take(
    day: number,
    retention: Retention,
    revision = nextRevision++,
    data = "data",
    changes: Partial<BackupMetadata> = {},
    options: Partial<PublishJob> = {},
  ): Promise<string> {
    const { name, facts } = backupOf(day, revision);
    const job = { name, facts: { ...facts, ...changes }, retention, schedule, log, ...options };
    const path = join(folder, job.name);
    writeFileSync(path, data);
    await (kind === "bucket"
      ? publishInBucket(store, { disk, directory: folder }, job)
      : publishInDirectory(platform, { directory, path }, job));
    return join(directory, job.name);
  }

  async function takeAll(list: readonly number[], retention: Retention): Promise<number[]> {
    for (const day of list) await take(day, retention);
    return kept();
  }

  test("the oldest backups are removed, and other clusters' backups and unrelated files are kept", async () => {
    writeBackup(1, 1, { clusterId: "cd" });
    writeFileSync(join(directory, "notes.txt"), "");
    expect(await takeAll([1, 2, 3, 4], last(2))).toEqual([3, 4]);
    expect(readdirSync(directory)).toHaveLength(7);
    expect(await takeAll([5], { count: 5, ageMs: 3_600_000 })).toEqual([5]);
  });

  test.each([1, 2, 3, 4, 5, 6])("the newest compared backup stays, and at most one more: seed %i", async (seed) => {
    const random = new SeededRandom(seed);
    const count = 1 + random.below(3);
    const taken = new Map<number, { revision: number; compactRevision: number }>();
    let [revision, compactRevision, newestCompared] = [100, -1, 1];
    for (const day of days(1, 25)) {
      revision += random.below(3);
      // Like Kubernetes, it may compact at a revision before the last backup.
      if (random.below(3) === 0) compactRevision = Math.max(compactRevision, revision - random.below(4));
      const [isScanned, isCached] = [random.below(8) === 0, compactRevision > 0 && random.below(4) > 0];
      const isConfirmed = (earlier: number): boolean =>
        taken.get(earlier)!.revision <= compactRevision && taken.get(earlier)!.compactRevision < compactRevision;
      newestCompared = isScanned ? day : Math.max(newestCompared, ...(isCached ? kept().filter(isConfirmed) : []));
      const coverage = isScanned
        ? {}
        : ({ uncompared: true, ...(isCached && { comparedRevision: compactRevision }) } as const);
      await take(day, last(count), revision, "data", { compactRevision, ...coverage });
      taken.set(day, { revision, compactRevision });
      expect(kept()).toContain(newestCompared);
      expect(kept().length).toBeLessThanOrEqual(isScanned ? count : count + 2);
    }
    expect(kept()[0]).toBeGreaterThan(5);
  });

  test("a clock that jumps eight days costs no more of the window than a day that passes", async () => {
    expect(await takeAll(days(1, 9), week)).toEqual(days(2, 9));
    expect(await takeAll([18], week)).toEqual([...days(3, 9), 18]);
    expect(await takeAll([27, 12], week)).toEqual([...days(5, 9), 18, 27, 12]);
    expect(await takeAll(days(13, 19), week)).toEqual(days(12, 19));
  });

  test("the order of creation survives a wrong clock, an idle cluster, and a restore to a lower revision", async () => {
    for (const day of [10, 900, 11]) await take(day, last(3), 100);
    await take(2, last(3), 100);
    expect(kept()).toEqual([900, 11, 2]);
    await take(3, last(3), 5);
    await take(4, last(3), 6);
    expect(kept()).toEqual([2, 3, 4]);
  });

  test("backups of an earlier release from the future or from before a restore displace no current backup", async () => {
    writeBackup(1, 5000);
    writeBackup(900, 50);
    writeBackup(2, 50);
    writeBackup(3, 50);
    expect(await takeAll([4], last(3))).toEqual([2, 3, 1, 4]);
  });

  test("corrupt backups and backups without a record do not count, and are removed in their turn", async () => {
    await take(1, last(2));
    writeFileSync(await take(2, last(2)), "dat4");
    rmSync(`${await take(3, last(2))}.json`);
    expect(await takeAll([4], last(2))).toEqual([1, 2, 3, 4]);
    expect(lines.join()).toContain("its SHA-256 differs");
    expect(await takeAll([5, 6], last(2))).toEqual([5, 6]);
  });

  test.each([last(2), { count: 0, ageMs: 86_400_000 }])(
    "a stale member replaces only its own backups: %o",
    async (limit) => {
      await takeAll([1, 2], limit);
      for (const day of days(3, 6)) await take(day, limit, 50, "data", { unconfirmed: true });
      expect(kept()).toEqual([5, 6, 1, 2]);
      const newest = new LastBackup(platform, "ab", directory);
      newest.assume(listBackups(disk, directory).filter(({ facts }) => facts?.revision === 50));
      expect(newest.current).toBeUndefined();
      expect(await takeAll([7, 8, 9], limit)).toEqual([8, 9]);
    },
  );

  test.each([last(2), { count: 0, ageMs: 86_400_000 }])("only a comparison ends a dispute: %o", async (limit) => {
    await takeAll([1, 2], limit);
    await take(3, limit, undefined, "data", { disputed: true });
    for (const day of days(4, 6)) await take(day, limit, undefined, "data", {}, { isInconclusive: true });
    expect(kept()).toEqual([1, 2, 5, 6]);
    const newest = new LastBackup(platform, "ab", directory);
    newest.assume(listBackups(disk, directory));
    expect(newest.current?.takenAt.ms).toBe(timeOf(2));
    expect(await takeAll([7], limit)).toEqual(limit.count > 0 ? [2, 5, 6, 7] : [6, 7]);
    await take(8, limit, undefined, "data", {}, { isInconclusive: true });
    expect(kept()).toEqual([7, 8]);
  });

  test.each([last(2), { count: 0, ageMs: 86_400_000 }])(
    "the last backup before the revision dropped stays until it is deleted: %o",
    async (limit) => {
      await take(1, limit);
      const path = await take(2, limit);
      for (const day of days(3, 5)) await take(day, limit, 1);
      expect(kept()).toEqual([2, 4, 5]);
      expect(lines.join()).toContain("revision has dropped");
      // The revision catches up.
      expect(await takeAll(days(6, 9), limit)).toEqual([2, 8, 9]);
      rmSync(path);
      lines.length = 0;
      expect(await takeAll([10], limit)).toEqual([9, 10]);
      expect(lines).toEqual([]);
    },
  );

  test("no other backup replaces a retained one that the operator deletes", async () => {
    await takeAll([1, 2], last(4));
    const path = await take(3, last(4));
    await take(4, last(4), 1);
    for (const file of [path, `${path}.json`]) rmSync(file);
    for (const day of days(5, 7)) await take(day, last(4), 1);
    expect(kept()).toEqual([4, 5, 6, 7]);
  });

  test("a cached hash ends a dispute only if it covers the first disputed backup", async () => {
    await take(1, last(1), 10);
    await take(2, last(1), 20, "data", { disputed: true });
    await take(3, last(1), 30, "data", {}, { comparedRevision: 19 });
    expect(kept()).toContain(1);
    await take(4, last(1), 40, "data", {}, { comparedRevision: 20 });
    expect(kept()).toEqual([4]);
  });

  test("after repeated drops, the latest and the two highest backups from before them stay", async () => {
    for (const [at, revision] of [900, 1, 800, 1, 7, 1, 6, 1, 5, 1, 1].entries()) await take(at + 1, last(1), revision);
    expect(kept()).toEqual([1, 3, 9, 11]);
  });

  test("the backup from before a drop is intact and undisputed, and is ordered first despite the clock", async () => {
    await takeAll([19, 20, 21], last(2));
    await take(22, last(0), undefined, "data", { disputed: true });
    writeFileSync(await take(23, last(0)), "dat4");
    for (const day of [1, 2]) await take(day, last(1), 1);
    expect(kept()).toEqual([21, 2]);
  });

  test("a concurrent backup with a higher revision is no drop", async () => {
    await take(1, last(2), 51);
    await take(2, last(2), 50, "data", {}, { namesAtStart: new Set() });
    expect(await takeAll([3], last(2))).toEqual([2, 3]);
    expect(lines).toEqual([]);
  });

  test("the record of a removed backup stays for its compressed copy", async () => {
    const path = await take(1, last(1));
    writeFileSync(`${path}.gz`, "gzip");
    writeFileSync(`${await take(2, last(1))}.uploaded`, "");
    await take(3, last(1));
    const records = readdirSync(directory).filter((name) => name.endsWith(".json"));
    expect(records).toEqual([backupOf(1, 100), backupOf(3, 102)].map(({ name }) => `${name}.json`));
  });

  test("a new backup that is not stored intact fails, and nothing else is removed", async () => {
    await take(1, last(1));
    await expect(take(2, last(1), 200, "dat")).rejects.toThrow("was not stored intact");
    expect(kept()).toEqual([1]);
  });

  test("a backup that another member stores at the same time is not removed", async () => {
    await take(1, last(1));
    const list = DirectoryStore.prototype.children.bind(store);
    vi.spyOn(DirectoryStore.prototype, "children").mockImplementationOnce((folder) =>
      list(folder).finally(() => writeBackup(2, 100, { sequence: 1 })),
    );
    expect(await takeAll([3], last(1))).toEqual([2, 3]);
  });

  test("a failure to remove an old backup is logged, not thrown", async () => {
    await takeAll([1, 2], last(0));
    vi.spyOn(DirectoryStore.prototype, "remove").mockRejectedValueOnce(new StoreError("AccessDenied", false));
    expect(await takeAll([3], last(1))).toEqual([1, 3]);
    expect(lines.join()).toMatch(/failed to remove a file.*20200101T/);
  });
});

test("without retention, a bucket that can only be written is enough", async () => {
  const denied = new StoreError("AccessDenied", false);
  vi.spyOn(store, "children").mockRejectedValue(denied);
  vi.spyOn(store, "get").mockImplementation(() => {
    throw denied;
  });
  const job = { ...backupOf(1, 1), retention: last(0), log };
  writeFileSync(join(folder, job.name), "data");
  await publishInBucket(store, { disk, directory: folder }, job);
  expect(kept()).toEqual([1]);
});

test.each(["directory", "bucket"])("the last backup in a %s is the newest one that is intact", async (kind) => {
  const { signal } = new AbortController();
  const paths = [1, 2, 3].map((day) => writeBackup(day, day));
  writeBackup(100_000, 4);
  writeFileSync(paths[2], "dat4");
  const newest = new LastBackup(platform, "ab", kind === "bucket" ? store : directory);
  expect(await newest.check(signal)).toEqual([expect.stringContaining("-r3.db: its SHA-256 differs")]);
  expect(newest.current?.takenAt.ms).toBe(timeOf(2));
  expect(await newest.check(signal)).toEqual([]);
  rmSync(paths[1]);
  expect(await newest.check(signal)).toContainEqual(expect.stringContaining("-r2.db: it is missing"));
  expect(newest.current?.facts.revision).toBe(1);
  writeFileSync(paths[0], "");
  await newest.check(signal);
  expect(newest.current).toBeUndefined();
});

test("a name is parsed, unless its time is invalid", () => {
  const parsed = { clusterId: "ab", timeMs: timeOf(1), revision: 7, isEncrypted: true };
  expect(parseBackupName("etcd-ab-20200101T000005Z-r7.db.age")).toEqual(parsed);
  expect(parseBackupName("etcd-ab-20201301T000005Z-r7.db")).toBeUndefined();
});
