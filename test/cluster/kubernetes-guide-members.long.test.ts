/** The member procedures of the Kubernetes etcd guide, followed literally: start, failure, replacement and scaling out. */
import { afterEach, expect, test } from "vitest";
import type { ClusterMember } from "../support/cluster-member.ts";
import { freePorts, program, ServerProcess } from "../support/process.ts";
import { eventually } from "../support/cluster.ts";
import { Writer } from "../support/writer.ts";
import { GuideCluster, printedEnvironment } from "./kubernetes-guide.ts";

let cluster: GuideCluster | undefined;
let writer: Writer | undefined;
afterEach(async () => {
  await writer?.stop();
  await cluster?.close();
  writer = undefined;
});

function startWriting(): Writer {
  writer = new Writer(() => cluster?.members ?? []);
  return writer;
}

/** Stops the load and checks that every member has every acknowledged write. */
async function finish(): Promise<void> {
  await writer?.stop();
  for (const member of cluster?.running ?? []) await writer?.expectNoLostWrites(member);
  await cluster?.expectEqual();
}

/** Adds a member with etcdctl and starts it with the printed variables, as the guide does. */
async function addMember(...flags: string[]): Promise<ClusterMember> {
  const member = cluster!.newMember();
  const output = await eventually(`${member.name} may be added`, () =>
    cluster!.etcdctl("member", "add", member.name, `--peer-urls=${member.peerUrl}`, ...flags),
  );
  expect(output).toMatch(/^Member +[0-9a-f]+ added (as learner )?to cluster +[0-9a-f]+\n/);
  const env = printedEnvironment(output);
  expect(env).toMatchObject({
    ETCD_NAME: member.name,
    ETCD_INITIAL_CLUSTER_STATE: "existing",
    ETCD_INITIAL_ADVERTISE_PEER_URLS: member.peerUrl,
  });
  expect(env["ETCD_INITIAL_CLUSTER"]?.split(",")).toContain(`${member.name}=${member.peerUrl}`);
  await cluster!.start(member, env);
  return member;
}

test("the guide's start commands: one member, also with five client URLs", async () => {
  cluster = await GuideCluster.prepare(1);
  const [clientPort, peerPort] = await freePorts(2);
  for (const addresses of [1, 5]) {
    const urls = Array.from({ length: addresses }, (_, index) => `http://127.0.0.${index + 1}:${clientPort}`);
    const peerUrl = `http://127.0.0.1:${peerPort}`;
    const server = ServerProcess.spawn({
      command: program("etcd"),
      flags: [
        `--listen-client-urls=${urls.join(",")}`,
        `--advertise-client-urls=${urls.join(",")}`,
        `--data-dir=${cluster.folder}/${addresses}`,
        `--listen-peer-urls=${peerUrl}`,
        `--initial-advertise-peer-urls=${peerUrl}`,
        `--initial-cluster=default=${peerUrl}`,
      ],
      env: {},
      port: clientPort,
      peerUrl,
    });
    try {
      expect(await server.waitUntilReady(), server.lines.join("\n")).toBe(true);
      for (const url of urls) {
        expect(await cluster.etcdctl("--endpoints", url, "put", "k", url)).toBe("OK\n");
      }
      expect(await cluster.etcdctl("--endpoints", urls.join(","), "get", "k", "--print-value-only")).toBe(
        `${urls.at(-1)}\n`,
      );
      const list = await cluster.etcdctl("--endpoints", urls[0], "member", "list");
      expect(list).toBe(`${list.split(",")[0]}, started, default, ${peerUrl}, ${urls.join(",")}, false\n`);
    } finally {
      await server.stop();
    }
  }
});

test("five members tolerate two failures but not three, and restarted members catch up", async () => {
  cluster = await GuideCluster.bootstrap(5);
  const load = startWriting();
  await load.waitForProgress();
  const [first, second, third] = cluster.members;
  for (const lost of [first, second]) {
    await lost.kill();
    await load.waitForProgress();
    expect(await cluster.etcdctl("put", "with-lost", lost.name)).toBe("OK\n");
  }
  await load.stop();
  await third.kill();
  const rejected = await cluster.tryEtcdctl("put", "k", "v", "--command-timeout=2s");
  expect(rejected.code).not.toBe(0);
  for (const stopped of [first, second, third]) {
    await cluster.start(stopped, { ETCD_NAME: stopped.name, ETCD_INITIAL_CLUSTER_STATE: "existing" });
  }
  await finish();
  expect(await cluster.etcdctl("get", "with-lost", "--print-value-only")).toBe("member2\n");
});

test("a failed member is replaced: member list, member remove, member add, start with the printed variables", async () => {
  cluster = await GuideCluster.bootstrap(3);
  const load = startWriting();
  await load.waitForProgress();
  const [failed, second, third] = cluster.members;
  await failed.kill();
  await load.waitForProgress();

  const endpoints = `${second.endpoint},${third.endpoint}`;
  const list = await cluster.etcdctl(`--endpoints=${endpoints}`, "member", "list");
  const row = list.split("\n").find((line) => line.includes("member1"));
  expect(row).toMatch(new RegExp(`^[0-9a-f]{15,16}, started, member1, ${failed.peerUrl}, ${failed.endpoint}, false$`));
  const id = row!.split(",")[0];
  expect(await cluster.etcdctl("member", "remove", id)).toMatch(
    new RegExp(`^Member +${id} removed from cluster +[0-9a-f]+\n$`),
  );
  cluster.members.shift();
  await load.waitForProgress();

  const fourth = await addMember();
  expect(fourth.name).toBe("member4");
  await load.waitForProgress();
  await finish();
  const after = await cluster.etcdctl("member", "list");
  expect(
    after
      .trim()
      .split("\n")
      .map((line) => line.split(", ").slice(1, 3).join(" "))
      .sort(),
  ).toEqual(["started member2", "started member3", "started member4"]);
  const health = await cluster.tryEtcdctl("endpoint", "health", "--cluster");
  expect(health).toMatchObject({ code: 0 });
  // The removed member cannot restart on its old data.
  await expect(cluster.start(failed, { ETCD_NAME: "member1" })).rejects.toThrow("removed from the cluster");
});

test.each([
  ["as voters", []],
  ["as learners that are promoted", ["--learner"]],
])("a cluster grows from three to five members, one at a time, %s", async (_, flags) => {
  cluster = await GuideCluster.bootstrap(3);
  const load = startWriting();
  await load.waitForProgress();
  for (const size of [4, 5]) {
    const member = await addMember(...flags);
    if (flags.length > 0) {
      const list = await cluster.etcdctl("member", "list");
      const row = list.split("\n").find((line) => line.includes(member.name));
      expect(row?.endsWith(", true")).toBe(true);
      const output = await eventually("the learner may be promoted", () =>
        cluster!.etcdctl("member", "promote", row!.split(",")[0]),
      );
      expect(output).toMatch(/^Member +[0-9a-f]+ promoted in cluster +[0-9a-f]+\n$/);
    }
    await load.waitForProgress();
    expect((await cluster.etcdctl("member", "list")).trim().split("\n")).toHaveLength(size);
  }
  // Five members tolerate two failures.
  for (const lost of cluster.members.slice(0, 2)) await lost.kill();
  await load.waitForProgress();
  await finish();
});
