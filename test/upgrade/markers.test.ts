/**
 * Data directories of the previous release open with every marker file in `member/`. That release writes the markers, except
 * those that need a race or a second cluster. These are empty files, which the tests create under its names.
 */
import { readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import { currentBin, MixedCluster, run, voters } from "./mixed-cluster.ts";
import { buildPreviousRelease, previousRelease } from "./previous-release.ts";

const autoJoin = ["--quorate-auto-join"];
let previousBin: string;

beforeAll(() => {
  previousBin = buildPreviousRelease();
});

function mark(cluster: MixedCluster, index: number, name: string): string {
  const path = join(cluster.layout.dataDir(index), "member", name);
  writeFileSync(path, "");
  return path;
}

/** The markers, with `*` for their IDs and times. */
function kinds(cluster: MixedCluster, index: number): string[] {
  return cluster.markers(index).map((name) => name.replace(/(-[\da-f]+)+$/, "-*"));
}

function legacy(name: string): string[] {
  return previousRelease.hasLegacyMarkers ? [name] : [];
}

async function bootstrap(
  cluster: MixedCluster,
  indexes: readonly number[],
  flags: readonly string[] = [],
): Promise<void> {
  await cluster.start(indexes, previousBin, flags);
  await eventually("the key is written", () => cluster.etcdctl(indexes, "put", "key", "value"));
  await expectServing(cluster, indexes);
}

async function expectServing(cluster: MixedCluster, indexes: readonly number[]): Promise<void> {
  const etcdctl = (index: number, ...args: string[]): Promise<string> =>
    eventually(`m${index} serves ${args[0]}`, () => cluster.etcdctl([index], ...args), { pauseMs: 200 });
  await etcdctl(indexes[0], "put", "other", "value");
  for (const index of indexes) expect(await etcdctl(index, "get", "key")).toBe("key\nvalue\n");
  expect(await etcdctl(indexes[0], "alarm", "list")).toBe("");
}

async function expectWaiting(
  cluster: MixedCluster,
  index: number,
  reason: string,
  flags: readonly string[],
): Promise<void> {
  const member = cluster.launch(index, currentBin, flags);
  expect(await member.waitForLine(reason), member.lines.join("\n")).toBe(true);
  expect(member.lines.join("\n")).not.toContain("ready to serve client requests");
}

test.concurrent("auto-join members keep their identity, and a removed one waits until it is added", async () => {
  await using cluster = await MixedCluster.create();
  await bootstrap(cluster, voters, autoJoin);
  const written = [
    "auto-join.json",
    ...voters.map(() => "directory-*"),
    ...legacy("first-served.json"),
    "initial-state-*",
  ];
  for (const index of voters)
    await eventually("all markers exist", () => expect(kinds(cluster, index)).toEqual(written));
  const identity = (): string[] => cluster.markers(0).filter((name) => !name.endsWith(".json"));
  const before = identity();
  const { id } = await cluster.describe(2);
  await cluster.makeLeader(0);
  await eventually("m2 is removed", () => cluster.etcdctl([0], "member", "remove", id), { pauseMs: 500 });
  await cluster.members[2].exitWithinTimeout();
  expect(kinds(cluster, 2)).toContain("removed-*");
  await cluster.killAll();

  await cluster.start([0, 1], currentBin, autoJoin);
  await expectWaiting(cluster, 2, "removed while it was running", autoJoin);
  expect(identity()).toEqual(before);
  const add = ["member", "add", "m2", "--learner", `--peer-urls=${cluster.layout.peerUrl(2)}`];
  await eventually("m2 is added", () => cluster.etcdctl([0], ...add), { pauseMs: 500 });
  expect(await cluster.members[2].waitUntilReady()).toBe(true);
  await expectServing(cluster, voters);
  expect(readdirSync(cluster.layout.dataDir(2))).toContainEqual(expect.stringMatching(/^member\..+\.broken$/));
});

test.concurrent("a superseded member waits until its marker is deleted", async () => {
  await using cluster = await MixedCluster.create();
  const flags = [...autoJoin, `--initial-cluster=${cluster.initialCluster([0])}`];
  await bootstrap(cluster, [0], flags);
  await cluster.killAll();
  for (const name of ["superseded-by-abc123", "superseded-by-abc123-while-serving"]) {
    const path = mark(cluster, 0, name);
    await expectWaiting(cluster, 0, "cluster abc123 has superseded", flags);
    await cluster.killAll();
    rmSync(path);
  }
  await cluster.start([0], currentBin, flags);
  await expectServing(cluster, [0]);
});

test.concurrent("a restored and forced member serves, and its backup names the timeline that it came from", async () => {
  await using cluster = await MixedCluster.create();
  const { layout } = cluster;
  const repository = join(layout.folder, "repository");
  const backup = `--quorate-backup-url=${repository}`;
  const alone = (index: number): string => `--initial-cluster=${cluster.initialCluster([index])}`;
  await bootstrap(cluster, [0], [alone(0), backup]);
  const target = [
    "--name=m1",
    alone(1),
    `--initial-advertise-peer-urls=${layout.peerUrl(1)}`,
    `--data-dir=${layout.dataDir(1)}`,
  ];
  const restore = ["restore", `--from=${repository}`, "--to-revision=2", ...target];
  await eventually("the backup is restored", () => run(previousBin, "quorate", ...restore), { pauseMs: 500 });
  await cluster.killAll();
  for (const flags of [[], ["--force-new-cluster"]]) {
    await cluster.start([1], previousBin, flags);
    await cluster.killAll();
  }
  expect(kinds(cluster, 1)).toEqual([
    "directory-*",
    ...legacy("forced"),
    "initial-state-*",
    ...legacy("restored"),
    "restored-from.json",
  ]);

  await cluster.start([1], currentBin, [backup]);
  await expectServing(cluster, [1]);
  const listTimelines = async (): Promise<unknown[] | false> => {
    const listed = JSON.parse(
      await run(currentBin, "quorate", "backup", "list", `--dir=${repository}`, "-w=json"),
    ) as unknown[];
    return listed.length === 2 && listed;
  };
  expect(await eventually("a second timeline starts", listTimelines, { pauseMs: 500 })).toContainEqual(
    expect.objectContaining({ parent: expect.objectContaining({ reason: "restore" }) }),
  );
});

test.concurrent("an unverified snapshot is confirmed by members of the previous release", async () => {
  await using cluster = await MixedCluster.create();
  await bootstrap(cluster, voters);
  const { id } = await cluster.describe(0);
  await cluster.members[2].stop();
  mark(cluster, 2, `unverified-4-${id}`);
  await cluster.start([2], currentBin);
  await eventually("the marker is removed", () => !kinds(cluster, 2).includes("unverified-*"));
  await expectServing(cluster, voters);
});

test.concurrent("with used-id, an emptied member is refused again, and one with its data serves", async () => {
  await using cluster = await MixedCluster.create();
  await bootstrap(cluster, voters);
  await cluster.killAll();
  // With its peers down, the empty member creates a WAL before it learns that its ID was used.
  rmSync(cluster.layout.dataDir(2), { recursive: true });
  const emptied = cluster.launch(2, previousBin);
  expect(await emptied.waitForLine("is starting a new election")).toBe(true);
  await cluster.start([0, 1], previousBin);
  expect(await emptied.exitWithinTimeout()).toBe(1);
  expect(cluster.markers(2)).toContain("used-id");
  await cluster.killAll();

  mark(cluster, 1, "used-id");
  const refused = cluster.launch(2, currentBin);
  await cluster.start([0, 1], currentBin);
  expect(await refused.exitWithinTimeout()).toBe(1);
  expect(refused.lines.join("\n")).toContain("has already been bootstrapped");
  await expectServing(cluster, [0, 1]);
  expect(cluster.markers(1)).not.toContain("used-id");
});
