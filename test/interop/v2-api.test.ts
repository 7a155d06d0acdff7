/** quorate members in a cluster with an etcd 3.5 member that has `--enable-v2`. */
import { expect, onTestFinished, test } from "vitest";
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import { put } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { program, runAsync } from "../support/process.ts";
import { requireUpstreamEtcd, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

test.skipIf(upstreamEtcd("3.5") === undefined)(
  titleFor("3.5", "preflight warns about v2, and only the creation of a v2 key stops a member"),
  async () => {
    const { etcd } = requireUpstreamEtcd("3.5");
    const cluster = await TestCluster.bootstrap([etcd, etcd, undefined], (command) =>
      command === etcd ? ["--enable-v2"] : [],
    );
    onTestFinished(() => cluster.close());
    const [old, plain, switched] = cluster.members;
    const request = async (method: string, path: string): Promise<number> =>
      (await fetch(old.endpoint + path, { method })).status;
    const expectServing = () =>
      eventually("the quorate member applies a write", () => switched.withClient((client) => put(client, "k", "v")));

    const quorate = (...args: string[]) =>
      runAsync(program("quorate"), [...args, `--dir=${cluster.folder}/backups`, `--endpoints=${old.endpoint}`]);
    expect(await quorate("backup", "save")).toMatchObject({ code: 0 });
    const { code, stdout } = await quorate("preflight");
    const warned = [...stdout.matchAll(/^warn +(\S+) serves the v2 API/gm)].map((match) => match[1]);
    expect(warned.toSorted()).toEqual([old.endpoint, plain.endpoint].toSorted());
    expect(code, stdout).toBe(0);

    expect([
      await request("GET", "/health"),
      await request("GET", "/v2/keys/a?quorum=true"),
      await request("DELETE", "/v2/keys/a"),
      await request("PUT", "/v2/keys/a?value=1&prevExist=true"),
      await request("PUT", "/v2/keys/a?value=1&prevValue=0"),
      await request("PUT", "/v2/keys/a?value=1&prevIndex=1"),
      await request("PUT", "/v2/keys/a?refresh=true&ttl=5"),
    ]).toEqual([200, 404, 404, 404, 404, 404, 404]);
    await expectServing();
    await switched.kill();
    await cluster.start(switched);
    await expectServing();

    // The TTL also makes the leader propose SYNC.
    expect(await request("PUT", "/v2/keys/a?value=1&ttl=1")).toBe(201);
    await eventually("the member stops", () => switched.lines.some((line) => line.includes("disallowed v2 WAL")));
    await eventually("the key expires", async () => (await request("GET", "/v2/keys/a")) === 404);
    await switched.kill();
    await cluster.start(switched, undefined, ["--v2-deprecation=write-only-skip-check"]);
    await expectServing();
  },
);

test.skipIf(upstreamEtcd("3.5") === undefined)(
  titleFor("3.5", "a received snapshot with a v2 key stops a member"),
  async () => {
    const { etcd } = requireUpstreamEtcd("3.5");
    const flags = ["--enable-v2", "--snapshot-count=5", "--experimental-snapshot-catchup-entries=2"];
    const cluster = await TestCluster.bootstrap([etcd], (command) => (command === etcd ? flags : []));
    onTestFinished(() => cluster.close());
    const [old] = cluster.members;
    expect((await fetch(`${old.endpoint}/v2/keys/a?value=1`, { method: "PUT" })).status).toBe(201);
    for (let count = 0; count < 30; count++) await old.withClient((client) => put(client, "k", "v"));
    await expect(cluster.join("learner", { isLearner: true })).rejects.toThrow("disallowed custom content in v2store");
  },
);

test.skipIf(upstreamEtcd("3.5") === undefined)(
  titleFor("3.5", "after deleted v2 keys and the advised snapshot, a learner joins and the member switches"),
  async () => {
    const { etcd } = requireUpstreamEtcd("3.5");
    const random = new SeededRandom(Number(process.env["QUORATE_SEED"] ?? 1));
    const cluster = await TestCluster.bootstrap([etcd]);
    onTestFinished(() => cluster.close());
    const [old] = cluster.members;
    const write = () => eventually("a write", () => old.withClient((client) => put(client, "k", "v")));
    const restart = async (command: string | undefined, flags: string[]): Promise<void> => {
      await old.kill();
      await cluster.start(old, command, flags);
    };
    await restart(etcd, ["--enable-v2"]);
    for (let left = 1 + (random.uint32() % 10); left > 0; left--) {
      if (random.float() < 0.5) await write();
      const url = `${old.endpoint}/v2/keys/${random.uint32()}`;
      expect((await fetch(`${url}?value=1`, { method: "PUT" })).status).toBe(201);
      expect((await fetch(url, { method: "DELETE" })).status).toBe(200);
    }
    await expect(restart(undefined, [])).rejects.toThrow("--snapshot-count=1");

    await restart(etcd, ["--snapshot-count=1"]);
    await write();
    await write();
    await eventually("a snapshot", () => old.lines.some((line) => line.includes("saved snapshot")));
    await restart(etcd, []);
    await cluster.join("learner", { isLearner: true });
    await restart(undefined, []);
    await write();
  },
);
