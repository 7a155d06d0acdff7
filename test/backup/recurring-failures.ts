/** Failures known from other continuous backup tools. The tests run against each kind of store. */
import { createHash } from "node:crypto";
import { afterEach, beforeEach, expect, test } from "vitest";
import { type Segment, segmentKey } from "../../src/backup/repository/keys.ts";
import { downloadSegment, openSegment } from "../../src/backup/repository/read-segment.ts";
import { encodeSegment, fingerprintOf, type SegmentContents } from "../../src/backup/repository/segment.ts";
import { gzip } from "../../src/platform/gzip.ts";
import { LeaseRevokeRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { eventually } from "../support/eventually.ts";
import { leaseGrant, propose, putRequest } from "../support/member.ts";
import { keysOf, Scenario, type Target } from "./scenario.ts";

export function testRecurringFailures(targetIn?: (folder: string) => Target): void {
  let scenario: Scenario;
  beforeEach(async () => {
    scenario = await Scenario.create(targetIn);
    await scenario.start();
  });
  afterEach(() => scenario.close());

  async function contentsOf(segment: Segment): Promise<SegmentContents> {
    const repository = { store: scenario.store, identities: [] };
    return openSegment(repository, await scenario.timeline(), segment, await downloadSegment(repository, segment));
  }

  /** Uploads `contents` as another member would. */
  async function uploadAs(like: Segment, contents: SegmentContents): Promise<string> {
    const stored = gzip(encodeSegment(contents));
    const digest = createHash("sha256").update(stored).digest("hex").slice(0, 32);
    const fingerprint = fingerprintOf(contents.entries.at(-1)!);
    const key = segmentKey(await scenario.timeline(), {
      ...like,
      first: contents.entries[0].index,
      member: "1",
      digest,
      fingerprint,
    });
    await scenario.replace(key, stored);
    return key;
  }

  test("overlapping segments of two members are compared, and an intact one substitutes for a corrupt one", async () => {
    const [a, b, c] = [await scenario.write("a"), await scenario.write("b"), await scenario.write("c")];
    await scenario.stop();
    const [first, second, third] = await Promise.all([a, b, c].map((revision) => scenario.segmentOf(revision)));
    const [one, two, three] = await Promise.all([first, second, third].map(contentsOf));
    const overlap = await uploadAs(third, { ...one, entries: [...one.entries, ...two.entries, ...three.entries] });
    expect(await scenario.restoredKeys()).toEqual(["a", "b", "c"]);
    await scenario.succeed("backup", "verify", scenario.target.url);

    const intact = await scenario.read(second.key);
    await scenario.replace(second.key, intact.subarray(0, -5));
    expect(await scenario.restoredKeys()).toEqual(["a", "b", "c"]);
    expect(await scenario.fail("backup", "verify", scenario.target.url)).toContain(`${second.key} is truncated`);
    await scenario.replace(second.key, intact);

    await scenario.store.remove(overlap);
    await scenario.store.remove(third.key);
    const forked = await uploadAs(third, {
      ...two,
      entries: [{ ...two.entries[0], data: three.entries[0].data }, ...three.entries],
    });
    expect(await scenario.failToRestore()).toContain(`${forked} and ${second.key} belong to different histories`);
  });

  test("a base that is newer than its name is positioned by its contents", async () => {
    const a = await scenario.write("a");
    await scenario.write("b");
    await scenario.takeBase();
    await scenario.write("c");
    await scenario.stop();
    const [oldest, newer] = await scenario.bases();
    for (const suffix of ["", ".json"]) {
      await scenario.replace(oldest.key + suffix, await scenario.read(newer.key + suffix));
      await scenario.store.remove(newer.key + suffix);
    }
    const restored = await scenario.inspect(["--bump-revision=0"], (member) => [
      keysOf(member),
      member.store.currentRevision,
    ]);
    expect(restored).toEqual([["a", "b", "c"], a + 2]);
    expect(await scenario.failToRestore(`--to-revision=${a}`)).toContain(`${oldest.key} is newer than its name`);
    expect(await scenario.fail("backup", "verify", scenario.target.url)).toContain("differs from its name");
  });

  test("a lease ends in the replay where it ended in the cluster, however old the backup is", async () => {
    const { member } = scenario;
    await propose(member, "leaseGrant", leaseGrant(7n, 3600n));
    await propose(member, "put", putRequest("leased", "v", { lease: 7n }));
    const before = await scenario.write("a");
    await propose(member, "leaseRevoke", LeaseRevokeRequest.encode({ ID: 7n }).finish());
    await propose(member, "leaseGrant", leaseGrant(8n, 1n));
    await propose(member, "put", putRequest("expires", "v", { lease: 8n }));
    const expires = member.store.currentRevision;
    await eventually("the lease expires", () => member.store.currentRevision > expires);
    const last = await scenario.write("b");
    await scenario.stop();
    expect(await scenario.restoredKeys(`--to-revision=${before}`)).toEqual(["a", "leased"]);
    expect(await scenario.succeed(...scenario.restoreArguments(`--to-revision=${expires}`).args)).toContain(
      `Restored revision ${expires} `,
    );
    const latest = await scenario.inspect(["--bump-revision=0"], (member) => [
      keysOf(member),
      member.store.currentRevision,
    ]);
    expect(latest).toEqual([["a", "b"], last]);
  });

  test("the quota does not stop a replay, and the old cluster's alarm is not restored", async () => {
    await scenario.stop();
    await scenario.start({ quotaBackendBytes: 100_000 });
    const { member } = scenario;
    // The write that exceeds the quota is applied, and fails.
    await expect(propose(member, "put", putRequest("large", "x".repeat(200_000)))).rejects.toThrow(
      "database space exceeded",
    );
    await scenario.uploaded();
    await scenario.stop();
    expect(await scenario.inspect([], (restored) => [keysOf(restored), restored.alarms.list(0)])).toEqual([
      ["large"],
      [],
    ]);
  });

  test("a restored cluster is backed up immediately, on a new timeline that records its parent", async () => {
    const a = await scenario.write("a");
    for (const key of ["b", "c", "d", "e", "f"]) await scenario.write(key);
    await scenario.stop();
    const old = await scenario.timeline();
    await scenario.start({ dataDir: await scenario.restore(`--to-revision=${a}`) });
    const restarted = await scenario.write("new");
    await scenario.stop();
    expect(restarted).toBeGreaterThan(a + 1_000_000_000);
    const timelines = await scenario.timelines();
    expect(timelines.map(({ parent }) => parent)).toEqual([
      null,
      expect.objectContaining({ timeline: old, revision: a, reason: "restore" }),
    ]);
    expect(await scenario.restoredKeys()).toEqual(["a", "new"]);
    const [keys, revision] = await scenario.inspect(["--timeline=1"], (member) => [
      keysOf(member).length,
      member.store.currentRevision,
    ]);
    expect(keys).toBe(6);
    expect(revision).toBeGreaterThan(restarted);
    const low = scenario.restoreArguments("--timeline=1", "--bump-revision=1000000000", "--dry-run");
    expect((await scenario.run(...low.args)).stderr).toContain(`clients may have seen revision ${restarted}`);
  });

  test("a new cluster with the old cluster's ID does not continue its timeline", async () => {
    const a = await scenario.write("a");
    const { clusterId } = scenario.member;
    await scenario.stop();
    await scenario.start({ dataDir: `${scenario.folder}/other` });
    expect(scenario.member.clusterId).toBe(clusterId);
    for (const key of ["x", "y"]) await scenario.write(key);
    await scenario.stop();
    expect(await scenario.failToRestore()).toContain("select one with --timeline");
    expect(await scenario.restoredKeys("--timeline=2")).toEqual(["x", "y"]);
    expect(await scenario.failToRestore(`--to-revision=${a}`)).toContain("select one with --timeline");
    expect(await scenario.restoredKeys("--timeline=1", `--to-revision=${a}`)).toEqual(["a"]);
  });

  test("retention keeps every point of its window, and objects that it did not write", async () => {
    await scenario.write("a");
    await scenario.takeBase();
    const inside = await scenario.segmentOf(await scenario.write("b"));
    await eventually("time passes", () => Date.now() > inside.timeMs);
    await scenario.write("c");
    await scenario.takeBase();
    await scenario.stop();
    const [oldest, ...kept] = await scenario.bases();
    const [{ key: expired }] = await scenario.segments();
    const foreign = ["notes.txt", `${oldest.key}.bak`, `${expired}.bak`];
    for (const key of foreign) await scenario.replace(key, Buffer.from(key));
    await scenario.prune({
      retention: { count: 1, ageMs: 1000 },
      agesMs: (bases) => bases.map(({ timeMs }) => inside.timeMs + 1000 - timeMs),
    });
    expect(await scenario.bases()).toEqual(kept);
    await expect(scenario.read(expired)).rejects.toThrow("is missing");
    for (const key of foreign) expect((await scenario.read(key)).toString()).toBe(key);
    expect(await scenario.restoredKeys(`--to-time=${new Date(inside.timeMs).toISOString()}`)).toEqual(["a", "b"]);
    expect(await scenario.succeed("backup", "verify", scenario.target.url)).toContain(
      `replayed revision ${kept[0].revision} `,
    );
  });

  test("a missing segment is reported by every command and by the member, which then uploads it again", async () => {
    const a = await scenario.write("a");
    const lost = await scenario.segmentOf(await scenario.write("b"));
    await scenario.write("c");
    await scenario.stop();
    await scenario.store.remove(lost.key);
    const message = new RegExp(
      `entries ${lost.first} to ${lost.index} is missing.*last restorable point before it is revision ${a} `,
    );
    expect(await scenario.failToRestore()).toMatch(message);
    expect(await scenario.fail("backup", "verify", scenario.target.url)).toMatch(message);
    const list = await scenario.succeed("backup", "list", `--dir=${scenario.target.url}`);
    expect(list).toMatch(new RegExp(`to revision ${a} at .*\n  test restore: FAILED`));
    await scenario.start();
    await eventually("there is a new base", async () => (await scenario.bases()).length === 2);
    expect(scenario.backup.totals.gaps).toBe(1);
    expect(scenario.lines.join()).toContain("changes are missing from the backup repository");
    expect(await scenario.restoredKeys()).toEqual(["a", "b", "c"]);
    await eventually("the gap is closed", () => scenario.lines.join().includes("uploaded missing changes"));
    expect(await scenario.restoredKeys(`--to-revision=${a + 1}`)).toEqual(["a", "b"]);
    await scenario.succeed("backup", "verify", scenario.target.url);
  });
}
