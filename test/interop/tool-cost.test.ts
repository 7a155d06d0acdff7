/** What the operator's tools cost an upstream member, which applies no write while it replays history or walks its key index. */
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { listDeletedKeys } from "../../src/tools/console/server/deleted-keys.ts";
import { awaitChange } from "../../src/tools/console/server/key-changes.ts";
import { listKeys } from "../../src/tools/console/server/key-listing.ts";
import { readDiff, readHistory, readValue } from "../../src/tools/console/server/key-values.ts";
import { Reader } from "../../src/tools/console/server/reader.ts";
import { countKeys } from "../../src/tools/diagnosis/count-keys.ts";
import { plainShell } from "../../src/tools/diagnosis/shell.ts";
import { ClusterHistory } from "../../src/tools/history/cluster-history.ts";
import { prefixRange } from "../../src/tools/history/history.ts";
import { readKeyHistory } from "../../src/tools/history/key-history.ts";
import { RangeResponse, TxnRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { bytes, connect, put } from "../support/client.ts";
import { restrictUsers } from "../support/console-data.ts";
import { metricLines } from "../support/metrics.ts";
import { program, removeFolder, runAsync, ServerProcess, temporaryFolder } from "../support/process.ts";
import { releases, requireUpstreamEtcd, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

const timeoutMs = 20_000;
const [folders, keysPerFolder] = [60, 200];
const keys = folders * keysPerFolder;
const largeValues = 20;
const view = { revealSecrets: false, showManagedFields: false };

for (const release of releases) {
  describe.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "the cost of the tools"), () => {
    let folder: string;
    let server: ServerProcess;
    let client: Client;
    /** The revisions that changed each key, newest first. */
    const changes: Record<string, number[]> = {
      old: [],
      deleted: [],
      recreated: [],
      revised: [],
      fresh: [],
      never: [],
    };

    async function start(...flags: string[]): Promise<void> {
      const args = [
        "--unsafe-no-fsync",
        "--heartbeat-interval=10",
        "--election-timeout=100",
        "--bcrypt-cost=4",
        ...flags,
      ];
      server = await ServerProcess.start({
        command: requireUpstreamEtcd(release).etcd,
        dataDir: join(folder, "data"),
        args,
      });
      client = connect(server.endpoint);
    }

    async function stop(): Promise<void> {
      client.close();
      await server.stop();
    }

    beforeAll(async () => {
      folder = temporaryFolder();
      await start("--max-txn-ops=100");
      const write = async (key: string) => changes[key].unshift(await put(client, key, `${changes[key].length}`));
      const remove = async (key: string) =>
        changes[key].unshift(Number((await client.call(methods.deleteRange, { key: bytes(key) })).header?.revision));
      await write("old");
      for (const key of ["deleted", "recreated", "recreated"]) {
        await write(key);
        await remove(key);
      }
      for (let version = 0; version < 24; version++) await write("revised");
      for (let first = 0; first < keys; first += 100) {
        const success = Array.from({ length: 100 }, (_, at) => ({
          requestPut: { key: bytes(`/registry/kind-${(first + at) % folders}/${first + at}`) },
        }));
        await client.call(methods.txn, TxnRequest.fromPartial({ success }));
      }
      for (let at = 0; at < largeValues; at++) await put(client, `large/${at}`, new Uint8Array(1e6));
      for (const key of ["recreated", "fresh"]) await write(key);
      // Commits the backend, whose allocations would otherwise be measured later.
      await client.call(methods.defragment, {});
    });

    afterAll(async () => {
      await stop();
      removeFolder(folder);
    });

    const reader = (through = client) =>
      Reader.open(
        { endpoints: [], user: undefined, timeoutMs, client: async () => through },
        new AbortController().signal,
      );
    const revisionsOf = async (key: string) =>
      (await readHistory(await reader(), key, 0)).versions.map(({ revision }) => revision);

    async function allocatedMegabytes(action: () => Promise<void>): Promise<number> {
      const read = async () =>
        Number((await metricLines(server.endpoint, "go_memstats_alloc_bytes_total"))[0].split(" ")[1]);
      const before = await read();
      await action();
      return ((await read()) - before) / 1e6;
    }

    /** No metric has the index entries that the member visited, but each response's count does. */
    async function indexWalks(action: () => Promise<void>): Promise<number> {
      using decode = vi.spyOn(RangeResponse, "decode");
      await action();
      return decode.mock.results.reduce((sum, { value }) => sum + Number((value as RangeResponse).count), 0) / keys;
    }

    test.each(Object.keys(changes))("the history of the key %s is complete, and decodes no other key", async (key) => {
      const megabytes = await allocatedMegabytes(async () => {
        expect(await revisionsOf(key)).toEqual(changes[key]);
        for (const revision of changes[key])
          expect((await readDiff(await reader(), { key, revision, ...view })).hunks).toHaveLength(1);
        for (const revision of changes[key].slice(-1))
          expect((await readValue(await reader(), { key, revision, isRaw: false, ...view })).text).toBe("0");
      });
      expect(megabytes).toBeLessThan(largeValues / 2);
    });

    test.each([1n, 2n, 3n])("a search that stops after %d lookups continues without a gap", async (lookupsMax) => {
      const found: number[] = [];
      for (let before: bigint | undefined = 15n; before !== undefined;) {
        const { versions, next } = await readKeyHistory(client, bytes("recreated"), {
          limit: 9,
          timeoutMs,
          before,
          lookupsMax,
        });
        found.push(...versions.map(({ revision }) => Number(revision)));
        before = next;
      }
      expect(found).toEqual(changes["recreated"].slice(1));
    });

    test("the console finds a deleted key without a watch", async () => {
      using open = vi.spyOn(client, "open");
      const page = await listDeletedKeys(await reader(), { prefix: "d", from: "" }, undefined, plainShell);
      expect(page).toMatchObject({
        keys: [{ name: { id: "deleted" }, revision: changes["deleted"][0] }],
        resolution: 1,
      });
      expect(open).not.toHaveBeenCalled();
    });

    test("get --limit reads no further values", async () => {
      const megabytes = await allocatedMegabytes(async () => {
        const args = ["get", "--prefix", "large/", "--keys-only", "--limit=1", `--endpoints=${server.endpoint}`];
        expect(await runAsync(program("quorate"), args)).toMatchObject({ code: 0, stdout: "large/0\n" });
      });
      expect(megabytes).toBeLessThan(largeValues / 2);
    });

    test("counting keys by prefix walks the index a few times", async () => {
      const walks = await indexWalks(async () => {
        const { prefixes } = await countKeys(client, timeoutMs);
        expect(prefixes.map((each) => each.keys)).toEqual(Array(folders).fill(keysPerFolder));
      });
      expect(walks).toBeLessThan(8);
    });

    test("reading a prefix in pages walks the index a few times", async () => {
      const walks = await indexWalks(async () => {
        const history = await ClusterHistory.open(client, bytes("/"), timeoutMs);
        const found = [];
        for await (const { key } of history.read(prefixRange(bytes("/")), history.newest)) found.push(key);
        expect(found).toHaveLength(keys);
      });
      expect(walks).toBeLessThan(8);
    });

    test("the top of the key tree walks the index once, and waiting for a change not at all", async () => {
      const walks = await indexWalks(async () => {
        const page = await listKeys(await reader(), { prefix: "/", contains: "", from: "", limit: 100 }, undefined);
        expect(page).toMatchObject({ total: keys, entries: [{ keys }] });
        await put(client, "/team/a/key", "");
        await awaitChange(await reader(), { prefix: "/", revision: page.revision }, undefined);
      });
      expect(walks).toBe(1);
    });

    test("the history is readable above the quota, and raises no alarm", async () => {
      await stop();
      await start("--quota-backend-bytes=1000000");
      expect(await revisionsOf("recreated")).toEqual(changes["recreated"]);
      expect((await client.call(methods.alarm, {})).alarms).toEqual([]);
    });

    test("the history begins at the compaction", async () => {
      await client.call(methods.compact, { revision: BigInt(changes["recreated"][2]), physical: true });
      expect(await revisionsOf("recreated")).toEqual(changes["recreated"].slice(0, 3));
      expect(await revisionsOf("old")).toEqual(changes["old"]);
      expect(await revisionsOf("deleted")).toEqual([]);
    });

    test("a restricted user reads history without a replay, and waits for changes of permitted keys", async ({
      onTestFinished,
    }) => {
      await restrictUsers(client);
      const alice = connect(server.endpoint, { user: "alice", password: "alice" });
      onTestFinished(() => alice.close());
      const megabytes = await allocatedMegabytes(async () => {
        const [{ revision }] = (await readHistory(await reader(alice), "/team/a/key", 0)).versions;
        await awaitChange(await reader(alice), { prefix: "/", revision: revision - 1 }, "alice");
        await expect(awaitChange(await reader(alice), { prefix: "large/", revision }, "alice")).rejects.toThrow(
          "permission denied",
        );
      });
      expect(megabytes).toBeLessThan(largeValues / 2);
    });
  });
}
