/**
 * Three voters and a learner upgrade from the previous release under load, and roll back. They use mutual TLS, authentication,
 * a continuous backup, and auto-join.
 */
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { connect } from "../../src/client/api/index.ts";
import { quorateVersion } from "../../src/embed/version.ts";
import { eventually } from "../support/eventually.ts";
import { removeFolder } from "../support/process.ts";
import { Load } from "./load.ts";
import { currentBin, MixedCluster, run, voters } from "./mixed-cluster.ts";
import { buildPreviousRelease, previousRelease } from "./previous-release.ts";

const learner = 3;
/** A member that misses more entries than this needs a snapshot. */
const retainedEntries = 50;

let cluster: MixedCluster;
let previousBin: string;
let repository: string;

beforeAll(async () => {
  cluster = await MixedCluster.create();
  repository = join(cluster.layout.folder, "repository");
  previousBin = buildPreviousRelease();
});

afterAll(() => cluster[Symbol.asyncDispose]());

const etcdctl = (...args: string[]): Promise<string> => cluster.etcdctl(voters, ...args);

function start(index: number, bin: string): Promise<void> {
  const flags = [
    `--snapshot-count=${retainedEntries}`,
    `--snapshot-catchup-entries=${retainedEntries}`,
    "--corrupt-check-time=3s",
    "--bcrypt-cost=4",
    // A voter's replacement joins as a second learner.
    "--max-learners=2",
    `--quorate-backup-url=${repository}`,
  ];
  if (index === learner)
    flags.push("--initial-cluster-state=existing", `--initial-cluster=${cluster.initialCluster([...voters, learner])}`);
  else flags.push("--quorate-auto-join");
  return cluster.start([index], bin, flags);
}

async function expectEqualData(revision: number): Promise<void> {
  const output = await eventually("the voters have the revision", () =>
    etcdctl("endpoint", "hashkv", `--rev=${revision}`),
  );
  const hashes = Array.from(output.matchAll(/^\S+, (\d+)/gm), ([, hash]) => hash);
  expect(hashes).toEqual(voters.map(() => hashes[0]));
  // A learner rejects HashKV.
  const get = ["get", "--prefix", "", `--rev=${revision}`, "--consistency=s"];
  expect(await eventually("the learner has the revision", () => cluster.etcdctl([learner], ...get))).toBe(
    await etcdctl(...get),
  );
}

async function expectPermissions(index: number): Promise<void> {
  const put = (user: string): Promise<string> => cluster.etcdctl([index], "put", "leased", "other", `--user=${user}`);
  await expect(put("app:secret")).rejects.toThrow("permission denied");
  await expect(put("app:wrong")).rejects.toThrow("authentication failed");
}

/** A leader that has sent a snapshot keeps its Raft log for a while, so a number of writes is not enough. */
async function waitForLogCompaction(load: Load): Promise<void> {
  const skipped = (): number =>
    cluster.members.flatMap(({ lines }) => lines).filter((line) => line.includes("skip compaction")).length;
  await eventually("the Raft logs are compacted", async () => {
    const before = skipped();
    await load.waitForWrites(3 * retainedEntries);
    return skipped() === before;
  });
}

async function replaceVolume(index: number, bin: string): Promise<void> {
  const { id } = await cluster.describe(index);
  await cluster.members[index].kill();
  removeFolder(cluster.layout.dataDir(index));
  await start(index, bin);
  await eventually(`m${index} votes`, async () => !(await cluster.describe(index)).isLearner, { pauseMs: 500 });
  expect((await cluster.describe(index)).id).not.toBe(id);
}

test(`a cluster of ${previousRelease.commit} upgrades one member at a time, and rolls back`, async () => {
  const { members, layout } = cluster;
  expect(await run(previousBin, "quorate", "--version")).toContain(`quorate Version: ${previousRelease.version}\n`);
  expect(await run(currentBin, "quorate", "--version")).toContain(`quorate Version: ${quorateVersion}\n`);
  await Promise.all(voters.map((index) => start(index, previousBin)));
  await etcdctl("role", "add", "app");
  await etcdctl("role", "grant-permission", "app", "read", "--prefix", "");
  await etcdctl("role", "grant-permission", "app", "write", "--prefix", "load/");
  await etcdctl("user", "add", "app:secret");
  await etcdctl("user", "grant-role", "app", "app");
  await layout.enableAuth();
  const lease = /lease (\w+) granted/.exec(await etcdctl("lease", "grant", "3600"))?.[1] ?? "";
  await etcdctl("put", "leased", "value", `--lease=${lease}`);
  const add = ["member", "add", `m${learner}`, "--learner", `--peer-urls=${layout.peerUrl(learner)}`];
  await eventually("the learner is added", () => etcdctl(...add), { pauseMs: 500 });
  await start(learner, previousBin);

  // The certificate names no user, so the password authorizes the load.
  const tls = { caFile: layout.tls.authority.cert, certFile: layout.tls.server.cert, keyFile: layout.tls.server.key };
  const endpoints = voters.map((index) => layout.endpoint(index));
  await using client = await connect({ endpoints, tls, auth: { user: "app", password: "secret" }, timeoutMs: 60_000 });
  await using load = new Load(client);
  await load.waitForWrites(retainedEntries);

  for (const [from, to] of [
    [previousBin, currentBin],
    [currentBin, previousBin],
  ]) {
    await cluster.makeLeader(2);
    for (const index of voters) {
      const restarted = index === 0 ? [learner, index] : [index];
      // m1 crashes, so the other release replays its WAL. All but m2 miss enough entries to need the leader's snapshot.
      if (index === 1) await members[index].kill();
      else for (const each of restarted) expect(await members[each].stop()).toBe(0);
      if (index < 2) await waitForLogCompaction(load);
      await Promise.all(restarted.map((each) => start(each, to)));
      await expectEqualData(load.revision);
      if (index < 2)
        for (const each of restarted) expect(await members[each].waitForLine("applied snapshot")).toBe(true);
      await expectPermissions(index);
      await cluster.makeLeader(index);
      // The leader and the remaining voter admit a member of the other release.
      if (index === 1) await replaceVolume(2, from);
      await load.waitForWrites(retainedEntries);
    }
    // The tools of each release work with the members of the other.
    await run(from, "quorate", "backup", "save", `--dir=${join(layout.folder, "saved")}`, ...cluster.connection([0]));
    await run(from, "quorate", "space", ...cluster.connection(voters));
  }
  await load.stop();

  const stored = new Map<string, number>();
  for await (const { key, modRevision } of await client.list({ prefix: "load/" })) stored.set(key, modRevision);
  expect([...load.acknowledged].filter(([key, revision]) => stored.get(key) !== revision)).toEqual([]);
  expect(load.watchedRevisions).toEqual(load.watchedRevisions.map((_, position) => position + 2));
  await expectEqualData(load.revision);
  expect((await cluster.describe(learner)).isLearner).toBe(true);
  expect(await etcdctl("lease", "timetolive", lease, "--keys")).toContain("attached keys([leased])");
  expect(await etcdctl("alarm", "list")).toBe("");
  const lines = cluster.processes.flatMap((member) => member.lines);
  expect(lines.filter((line) => /"level":"(fatal|panic)"|hash mismatch/.test(line))).toEqual([]);

  // Both releases wrote to the repository, and both must restore the last write from it.
  for (const [attempt, bin] of [previousBin, currentBin].entries()) {
    const target = [`--to-revision=${load.revision}`, `--data-dir=${join(layout.folder, `restored-${attempt}`)}`];
    await eventually(`${bin} restores the backup`, () =>
      run(bin, "quorate", "restore", `--from=${repository}`, ...target),
    );
  }
  await Promise.all(members.map((member) => member.stop()));
  for (const bin of [previousBin, currentBin]) await run(bin, "quorate", "backup", "verify", repository);
});
