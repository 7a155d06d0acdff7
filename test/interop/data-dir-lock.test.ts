/** quorate and upstream etcd started on one data directory. */
import { readFileSync, readlinkSync, readdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { afterEach, describe, expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { get, put, withClient } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { program, removeFolder, runAsync, ServerProcess, temporaryFolder } from "../support/process.ts";
import { upstreamEtcd, releasesOr, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

const servers: ServerProcess[] = [];
afterEach(async () => {
  for (const server of servers.splice(0)) await server.kill();
});

async function launch(options: Parameters<typeof ServerProcess.launch>[0]): Promise<ServerProcess> {
  const server = await ServerProcess.launch(options);
  servers.push(server);
  return server;
}

async function start(options: Parameters<typeof launch>[0]): Promise<ServerProcess> {
  const server = await launch(options);
  expect(await server.waitUntilReady()).toBe(true);
  return server;
}

function folder(): string {
  const path = temporaryFolder();
  onTestFinished(() => removeFolder(path));
  return path;
}

/** Returns when upstream has opened the database and polls its lock. */
async function launchWaiter(command: string, dataDir: string): Promise<ServerProcess> {
  const waiter = await launch({ command, dataDir });
  const descriptors = `/proc/${waiter.pid}/fd`;
  await eventually("upstream has opened the database", () =>
    readdirSync(descriptors).some((name) => readlinkSync(join(descriptors, name)).endsWith("/snap/db")),
  );
  return waiter;
}

async function expectRejected(waiter: ServerProcess): Promise<void> {
  expect(await waiter.waitUntilReady()).toBe(false);
  await eventually("upstream logs why", () => waiter.lines.some((line) => line.includes("invalid database")));
}

describe.each(releasesOr("3.6"))("%s", (release) => {
  describe.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "one data directory"), () => {
    test("a waiting upstream member stays locked out across online and offline defragmentations", async () => {
      const { etcd } = requireUpstreamEtcd(release);
      const dataDir = folder();
      const member = await start({ dataDir });
      await withClient(member.endpoint, (client) => put(client, "key", "value"));
      for (let round = 0; round < 2; round++) {
        const waiter = await launchWaiter(etcd, dataDir);
        await withClient(member.endpoint, (client) => client.call(methods.defragment, {}));
        await expectRejected(waiter);
      }
      await member.stop();

      const env = { GOFAIL_FAILPOINTS: 'defragBeforeRename=sleep("3s")' };
      const tool = runAsync(program("etcdutl"), ["defrag", "--data-dir", dataDir], env);
      await eventually("the tool has started its copy", () =>
        readdirSync(join(dataDir, "member", "snap")).includes("db.tmp.0"),
      );
      const waiter = await launchWaiter(etcd, dataDir);
      expect((await tool).code).toBe(0);
      // On a slow machine the waiter opens the new file, and may then start.
      if (await waiter.waitUntilReady())
        expect(readFileSync(`/proc/${waiter.pid}/maps`, "latin1")).not.toContain("db (deleted)");
      await waiter.kill();

      const restarted = await start({ dataDir });
      expect(await withClient(restarted.endpoint, (client) => get(client, "key"))).toBe("value");
    });
  });
});

describe.skipIf(upstreamEtcd("3.6") === undefined)(titleFor("3.6", "one data directory"), () => {
  test.each(["discards", "keeps"])(
    "a waiting upstream member stays locked out if a snapshot %s the file",
    async (fate) => {
      const cluster = await TestCluster.plan(3, { flags: ["--snapshot-count=10", "--snapshot-catchup-entries=1"] });
      onTestFinished(() => cluster.close());
      const [lagging, ...peers] = cluster.members;
      // A member that has missed the first start of a peer keeps its old file, and the lock on it.
      const isKept = fate === "keeps";
      await Promise.all(cluster.members.slice(0, isKept ? 2 : 3).map((member) => cluster.start(member)));
      await eventually("it has caught up", () => withClient(lagging.endpoint, (client) => put(client, "key", "")));
      await lagging.stop();
      if (isKept) await cluster.start(peers[1]);
      await eventually("the peers accept writes", () =>
        withClient(peers[0].endpoint, (client) => put(client, "key", "")),
      );
      await withClient(peers[0].endpoint, async (client) => {
        for (let count = 0; count < 300; count++) await put(client, "key", "value");
      });
      for (const peer of peers) peer.process?.signal("SIGSTOP");
      cluster.launch(lagging);
      expect(await lagging.process?.waitForLine("restarting local member")).toBe(true);
      const waiter = await launchWaiter(requireUpstreamEtcd("3.6").etcd, lagging.dataDir);
      for (const peer of peers) peer.process?.signal("SIGCONT");
      expect(await lagging.process?.waitForLine(isKept ? "the old file is kept" : "applied snapshot")).toBe(true);
      if (isKept) expect(await waiter.waitForLine("db file is flocked by another process")).toBe(true);
      else await expectRejected(waiter);
      expect(
        await eventually("the member serves", () => withClient(lagging.endpoint, (client) => get(client, "key"))),
      ).toBe("value");
    },
  );

  test("a waiting quorate member stays locked out while upstream replaces its database, and then reads the final state", async () => {
    const dataDir = folder();
    const upstream = await start({ command: requireUpstreamEtcd("3.6").etcd, dataDir, args: ["--snapshot-count=5"] });
    const waiter = await launch({ dataDir });
    expect(await waiter.waitForLine("another process is using this data directory")).toBe(true);
    await withClient(upstream.endpoint, async (client) => {
      for (let count = 1; count <= 30; count++) {
        await put(client, "key", String(count));
        await client.call(methods.defragment, {});
      }
    });
    expect(waiter.lines.join("\n")).not.toContain("opened backend db");
    await upstream.kill();
    expect(await waiter.waitUntilReady()).toBe(true);
    expect(await withClient(waiter.endpoint, (client) => get(client, "key"))).toBe("30");
  });

  test("a member that can run no other program keeps upstream out until it is killed", async () => {
    const [dataDir, path] = [folder(), folder()];
    symlinkSync(process.execPath, join(path, "node"));
    const member = await start({ dataDir, env: { PATH: path } });
    const waiter = await launchWaiter(requireUpstreamEtcd("3.6").etcd, dataDir);
    expect(await waiter.waitForLine("db file is flocked by another process")).toBe(true);
    await withClient(member.endpoint, (client) => put(client, "key", "value"));
    await member.kill();
    expect(await waiter.waitUntilReady()).toBe(true);
    expect(await withClient(waiter.endpoint, (client) => get(client, "key"))).toBe("value");
  });
});
