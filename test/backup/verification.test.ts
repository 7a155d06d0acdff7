/** What a verification finds stays known, and keeps the retention from deleting the last correct base. */
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { listBasesFolder } from "../../src/backup/repository/bases.ts";
import { noteKey, type Segment, segmentKey, verificationKey } from "../../src/backup/repository/keys.ts";
import { getMetadata } from "../../src/backup/repository/snapshots.ts";
import { writeTimeline } from "../../src/backup/repository/timeline.ts";
import { recordVerification } from "../../src/backup/repository/verification.ts";
import { DirectoryStore } from "../../src/backup/store/directory-store.ts";
import { StoreError } from "../../src/backup/store/object-store.ts";
import { putJson } from "../../src/backup/store/transfer.ts";
import { backupDirectoryFlags, readBackups } from "../../src/cli/quorate/doctor/backup-directory.ts";
import { FlagSet } from "../../src/cli/shared/flags.ts";
import { NodeDisk } from "../../src/platform/node/disk.ts";
import { mute } from "../../src/platform/quiet-logger.ts";
import { concernsOf } from "../../src/tools/diagnosis/backup-concerns.ts";
import { eventually } from "../support/eventually.ts";
import { get, testPlatform } from "../support/member.ts";
import { choicesIn, Scenario } from "./scenario.ts";

let scenario: Scenario;
beforeEach(async () => void (scenario = await Scenario.create()));
afterEach(async () => {
  vi.restoreAllMocks();
  await scenario.close();
});

const dayMs = 86_400_000;
const keepOne = { retention: { count: 1, ageMs: 0 } };
const notes = async () => (await listBasesFolder(scenario.store, await scenario.timeline())).notes;
const baseCount = (count: number): Promise<unknown> =>
  eventually(`${count} bases remain`, async () => (await scenario.bases()).length === count);

test("a base of a corrupt member does not displace the correct one until the note is deleted", async () => {
  await scenario.start();
  await scenario.write("secret", "GOODGOOD");
  await scenario.stop();
  const [correct] = await scenario.bases();
  const path = join(scenario.folder, "data/member/snap/db");
  writeFileSync(path, readFileSync(path, "latin1").replaceAll("GOODGOOD", "FOODGOOD"), "latin1");
  await scenario.start({}, keepOne);
  await scenario.takeBase();
  await eventually("the mismatch is reported", () => scenario.backup.problems.includes("mismatch"));
  for (const key of ["a", "b"]) {
    await scenario.write(key);
    await scenario.takeBase();
  }
  await scenario.stop();
  await scenario.prune(keepOne);
  expect((await scenario.bases())[0]).toEqual(correct);
  expect(await scenario.fail("backup", "verify", scenario.target.url, "--newest")).toContain("hold corrupt data");
  const choices = choicesIn(await scenario.failToRestore());
  const values = [];
  for (const flags of choices)
    values.push(await scenario.inspect(flags, (member) => [get(member, "secret"), get(member, "b")]));
  expect(values).toEqual([
    ["FOODGOOD", "b"],
    ["GOODGOOD", "b"],
    [undefined, undefined],
  ]);

  for (const note of await notes()) await scenario.store.remove(noteKey(await scenario.timeline(), note));
  await scenario.prune(keepOne);
  await baseCount(1);
});

test("a base whose verification could not run does not displace the one before it", async () => {
  await scenario.start();
  await scenario.write("a");
  await scenario.stop();
  vi.spyOn(scenario, "succeed").mockRejectedValue(new Error("the child process was killed"));
  await scenario.start();
  await scenario.takeBase();
  await scenario.write("b");
  await scenario.takeBase();
  await scenario.stop();
  await scenario.start({}, keepOne);
  await eventually("the retention has run", () => scenario.lines.join().includes("deleted expired backups"));
  await scenario.stop();
  await baseCount(2);
});

test("an old corrupt segment that a verification found is listed, and uploaded again", async () => {
  await scenario.start();
  const revision = await scenario.write("a");
  for (const key of ["b", "c"]) {
    await scenario.write(key);
    await scenario.takeBase();
  }
  await scenario.stop();
  const { key, first, index } = await scenario.segmentOf(revision);
  await scenario.replace(key, (await scenario.read(key)).fill(0, 30, 34));
  await scenario.fail("backup", "verify", scenario.target.url);
  await scenario.succeed("backup", "verify", scenario.target.url, "--newest");
  expect(await scenario.succeed("backup", "list", `--dir=${scenario.target.url}`)).toContain(
    `corrupt: entries ${first} to ${index}`,
  );
  await scenario.start();
  await eventually("the gap is closed", async () => (await notes()).length === 0);
  expect(await scenario.restoredKeys(`--to-revision=${revision}`)).toEqual(["a"]);
});

/** Two uploaders of one member, which do not see each other, write a timeline each. @returns both, in the order of their IDs. */
async function uploadDuplicates(): Promise<{ id: string; segments: Segment[] }[]> {
  await scenario.start();
  const other = await Scenario.create();
  try {
    other.member = scenario.member;
    await other.startBackup();
    const revisions = [];
    for (const key of ["a", "b", "c"]) {
      revisions.push(await scenario.write(key));
      await other.uploaded();
    }
    const timelines = [];
    for (const each of [other, scenario]) {
      await each.takeBase();
      await each.backup.stop();
      const segments = await Promise.all(revisions.map((revision) => each.segmentOf(revision)));
      timelines.push({ id: await each.timeline(), segments });
    }
    await scenario.stop();
    cpSync(other.target.url, scenario.target.url, { recursive: true });
    return timelines.sort((a, b) => (a.id < b.id ? -1 : 1));
  } finally {
    await other.close();
  }
}

test("a gap fails the verification unless a later timeline with the same history has its entries", async () => {
  const [abandoned, current] = await uploadDuplicates();
  const { store, target } = scenario;
  const expectGap = async ({ id }: typeof current, { key }: Segment): Promise<void> => {
    const bytes = await scenario.read(key);
    await store.remove(key);
    expect(await scenario.fail("backup", "verify", target.url)).toMatch(new RegExp(`is missing from \\S*${id}`));
    await scenario.replace(key, bytes);
  };
  await expectGap(current, current.segments[1]);

  await store.removeAll(abandoned.segments.slice(1).map(({ key }) => key));
  await scenario.succeed("backup", "verify", target.url);
  await scenario.succeed("backup", "verify", target.url, `--timeline=${abandoned.id}`);
  for (const segment of current.segments.slice(1)) await expectGap(abandoned, segment);

  const [shared] = current.segments;
  const ofOtherHistory = segmentKey(current.id, { ...shared, fingerprint: "0".repeat(16) });
  await scenario.replace(ofOtherHistory, await scenario.read(shared.key));
  await expectGap(abandoned, shared);
});

/** Ends the earlier duplicate with a base that its segments do not reach. */
async function abandonDuplicate(): Promise<{ abandoned: string; current: string; verify: string[] }> {
  const [abandoned, current] = await uploadDuplicates();
  await scenario.store.removeAll(abandoned.segments.slice(1).map(({ key }) => key));
  return { abandoned: abandoned.id, current: current.id, verify: ["backup", "verify", scenario.target.url] };
}

test.each([1, 2, 3])(
  "an abandoned duplicate passes when the retention keeps %i bases of the later one",
  async (count) => {
    const { abandoned, verify } = await abandonDuplicate();
    await scenario.start();
    await scenario.write("d");
    await scenario.takeBase();
    await scenario.write("e");
    await scenario.stop();
    const before = await scenario.segments(abandoned);
    await scenario.prune({ retention: { count, ageMs: 0 } });
    expect([(await scenario.bases()).length, await scenario.segments(abandoned)]).toEqual([count, before]);
    await scenario.succeed(...verify);
  },
);

test.each(["has lost its first base", "continues it after a gap", "has another history"])(
  "a gap at the end of a timeline fails the verification if the later timeline %s",
  async (relation) => {
    const { abandoned, verify } = await abandonDuplicate();
    const { store } = scenario;
    const [{ key }] = await scenario.bases();
    const later = (await scenario.timelines())[1];
    const parent = { timeline: abandoned, index: 1, revision: 1, reason: "gap" } as const;
    if (relation === "has lost its first base") await store.removeAll([key, `${key}.json`]);
    else await scenario.prune({ retention: { count: 1, ageMs: 0 } });
    if (relation === "continues it after a gap") await writeTimeline(store, { ...later, parent });
    if (relation === "has another history") await writeTimeline(store, { ...later, otherHistories: [abandoned] });
    expect(await scenario.fail(...verify)).toMatch(new RegExp(`is missing from \\S*${abandoned}`));
  },
);

test("a segment that is lost inside an abandoned duplicate fails the verification once the later one has expired", async () => {
  const [abandoned] = await uploadDuplicates();
  await scenario.store.remove(abandoned.segments[1].key);
  await scenario.prune({ retention: { count: 1, ageMs: 0 } });
  expect(await scenario.fail("backup", "verify", scenario.target.url)).toContain("is missing from");
});

test("the retention runs although the repository has no space for a base", async () => {
  await scenario.start();
  await scenario.write("a");
  await scenario.takeBase();
  await scenario.write("b");
  await scenario.stop();
  // oxlint-disable-next-line typescript/unbound-method -- It is called with its receiver below.
  const { put } = DirectoryStore.prototype;
  vi.spyOn(DirectoryStore.prototype, "put").mockImplementation(function (this: DirectoryStore, key, ...rest) {
    return key.endsWith(".db") ? Promise.reject(new Error("no space left on device")) : put.call(this, key, ...rest);
  });
  await scenario.start({}, { ...keepOne, baseIntervalMs: 1 });
  await baseCount(1);
  await eventually("the failure is counted", () => scenario.backup.totals.failures.base > 0);
});

/** Rejects the reads of the matching keys, as a bucket does whose KMS key was disabled. */
function denyReads(isDenied: (key: string) => boolean): void {
  // oxlint-disable-next-line typescript/unbound-method -- It is called with its receiver below.
  const { get } = DirectoryStore.prototype;
  vi.spyOn(DirectoryStore.prototype, "get").mockImplementation(async function* (this: DirectoryStore, key, ...rest) {
    if (isDenied(key)) throw new StoreError(`cannot read ${key}: AccessDenied`, false);
    yield* get.call(this, key, ...rest);
  });
}

test("an unreadable base is replaced once, and reported if its replacement is unreadable too", async () => {
  await scenario.start();
  await scenario.write("a");
  await scenario.stop();
  const [first] = await scenario.bases();
  denyReads((key) => key === first.key);
  await scenario.start();
  await baseCount(2);
  await eventually("the backup is healthy", () => scenario.backup.problems.length === 0);
  expect(await scenario.restoredKeys()).toEqual(["a"]);
  await scenario.stop();
  vi.restoreAllMocks();
  denyReads((key) => key.endsWith(".db"));
  await scenario.start();
  await baseCount(3);
  const denials = (): number => scenario.lines.filter((line) => line.includes("cannot read the backup back")).length;
  await eventually("the new base was tried", () => denials() === 3 && scenario.backup.problems.includes("unreadable"));
  await scenario.write("b");
  await scenario.stop();
  expect(await scenario.bases()).toHaveLength(3);
});

test.each(["timeline.json", ".db.json"])("a restore does not need to read %s", async (name) => {
  await scenario.start();
  await scenario.write("a");
  await scenario.stop();
  denyReads((key) => key.endsWith(name));
  expect(await scenario.restoredKeys()).toEqual(["a"]);
});

test("a member that continues another's segments notes its recipients, which may be outdated", async () => {
  const recipients = [await identityToRecipient(await generateIdentity())];
  await scenario.start({}, { recipients });
  const head = await scenario.segmentOf(await scenario.write("a"));
  await scenario.backup.stop();
  expect(await notes()).toEqual([]);
  await scenario.replace(
    segmentKey(await scenario.timeline(), { ...head, member: "1" }),
    await scenario.read(head.key),
  );
  await scenario.store.remove(head.key);
  await scenario.startBackup({ recipients });
  for (const key of ["b", "c"]) await scenario.write(key);
  expect(await notes()).toMatchObject([{ kind: "recipients", index: head.index + 1 }]);
  expect(scenario.backup.problems).toEqual([]);
});

test("doctor and preflight call a timeline good as far as a verification has compared it", async () => {
  await scenario.start();
  const revision = await scenario.write("a");
  await scenario.takeBase();
  await scenario.stop();
  const { store, target } = scenario;
  await store.remove(verificationKey(await scenario.timeline()));
  const flags = new FlagSet(backupDirectoryFlags);
  flags.set("dir", target.url);
  const read = (cluster: object = {}) =>
    readBackups(new NodeDisk(mute), flags, { clusterId: undefined, revision, ...cluster });
  const concerns = async (laterMs = 0, cluster: object = {}): Promise<string[]> =>
    Array.from(concernsOf((await read(cluster)).summary!, Date.now() + laterMs, dayMs), ({ text }) =>
      text.replace(target.url, "X"),
    );
  expect((await read()).summary).toMatchObject({ latest: { verdict: "unchecked" }, good: undefined });
  expect(await concerns()).toEqual(["X has not been verified"]);
  await scenario.succeed("backup", "verify", target.url);
  const verification = { hasFailed: false, restoreMs: expect.any(Number) as number };
  expect((await read()).summary).toMatchObject({ latest: { verdict: "good" }, good: { revision }, verification });
  expect(await concerns()).toEqual([]);
  expect((await read({ revision: revision + 2 })).summary?.lag).toMatchObject({ revisions: 2, isContinuous: true });
  expect(await concerns(2 * dayMs, { revision: revision + 2 })).toContain("the newest tested state in X is 2 days old");
  expect(await concerns(0, { clusterId: "1" })).toEqual(["X has no tested state of this cluster"]);
  const base = (await scenario.bases()).at(-1)!;
  await putJson(store, `${base.key}.json`, { ...(await getMetadata(store, base.key)), uncompared: true });
  expect((await read()).summary?.latest).toMatchObject({ verdict: "unchecked", reason: /no peer/ });
  const denied = vi.spyOn(DirectoryStore.prototype, "children").mockRejectedValue(new StoreError("denied", false));
  expect(await read()).toEqual({ path: target.url, readError: "denied" });
  denied.mockRestore();
  await recordVerification(
    store,
    await scenario.timeline(),
    { problems: ["a segment is corrupt"], notes: [] },
    Date.now(),
  );
  expect(await concerns()).toEqual(["the last verification of X failed"]);
});

test("the loss of the newest segments is noticed if a verification has replayed them", async () => {
  await scenario.start();
  await scenario.write("a");
  const revision = await scenario.write("b");
  await scenario.stop();
  await scenario.succeed("backup", "verify", scenario.target.url);
  await scenario.store.remove((await scenario.segmentOf(revision)).key);
  expect(await scenario.fail("backup", "verify", scenario.target.url)).toContain("is missing from");
  expect(await scenario.succeed("backup", "list", `--dir=${scenario.target.url}`)).toContain("Latest state: bad");
  const [choice] = choicesIn(await scenario.failToRestore());
  expect(await scenario.restoredKeys(...choice)).toEqual(["a"]);
});

test("a verification passes whenever the retention deletes during it", async () => {
  await scenario.start();
  for (const key of ["a", "b"]) {
    await scenario.write(key);
    await scenario.takeBase();
  }
  await scenario.write("c");
  await scenario.stop();
  const { url } = scenario.target;
  const original = join(scenario.folder, "original");
  cpSync(url, original, { recursive: true });
  const unobserved = new DirectoryStore(testPlatform(), url);
  const getFrom = unobserved.getFrom.bind(unobserved);
  let readsLeft = 0;
  vi.spyOn(DirectoryStore.prototype, "getFrom").mockImplementation(async function* (key, start) {
    if (--readsLeft === 0) await scenario.prune(keepOne);
    yield* getFrom(key, start);
  });
  let read = 1;
  for (; readsLeft <= 0; read++) {
    cpSync(original, url, { recursive: true });
    readsLeft = read;
    expect(await scenario.succeed("backup", "verify", url), `before read ${read}`).toContain("HashKV equals");
  }
  expect(read).toBeGreaterThan(8);
});
