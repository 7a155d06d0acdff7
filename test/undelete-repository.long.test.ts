/** `quorate history --from` and `undelete --from`: compacted history from a directory repository. */
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { closeClients } from "../src/cli/etcdctl/connect.ts";
import { program } from "../src/cli/quorate/program.ts";
import { methods } from "../src/client/methods.ts";
import { bytes, connect, get, put } from "./support/client.ts";
import { runInProcess } from "./support/command-line.ts";
import { eventually } from "./support/eventually.ts";
import { removeFolder, ServerProcess, temporaryFolder } from "./support/process.ts";
import type { UndeleteJson } from "./support/undelete-cases.ts";

async function startMember(flagsOf: (repository: string) => string[]) {
  const folder = temporaryFolder();
  const repository = join(folder, "repository");
  const server = await ServerProcess.start({ dataDir: join(folder, "data"), args: flagsOf(repository) });
  const client = connect(server.endpoint);
  onTestFinished(async () => {
    client.close();
    await server.kill();
    removeFolder(folder);
  });
  const quorate = async (...args: string[]): Promise<string> => {
    const { exit, stdout, stderr } = await runInProcess(program, [
      ...args,
      `--endpoints=${server.endpoint}`,
      "--command-timeout=60s",
    ]);
    closeClients();
    if (exit !== 0) throw new Error(stderr.toString());
    return stdout.toString();
  };
  const metric = async (name: string): Promise<number> =>
    Number(new RegExp(`^${name} (\\S+)`, "m").exec(await (await fetch(`${server.endpoint}/metrics`)).text())?.[1]);
  return {
    repository,
    client,
    quorate,
    metric,
    remove: (key: string) => client.call(methods.deleteRange, { key: bytes(key) }),
    backedUp: (revision: number) =>
      eventually(
        "the backup has caught up",
        async () => (await metric("quorate_backup_window_end_revision")) >= revision,
      ),
    compact: async (): Promise<number> => {
      const revision = await put(client, "marker", "");
      await client.call(methods.compact, { revision: BigInt(revision), physical: true });
      return revision;
    },
    undelete: async (...args: string[]) =>
      JSON.parse(await quorate("undelete", "--yes", "-w", "json", `--from=${repository}`, ...args)) as UndeleteJson,
  };
}

const namespace = (deletionTimestamp?: string): string =>
  JSON.stringify({ apiVersion: "v1", kind: "Namespace", metadata: { name: "shop", deletionTimestamp } });

test("history and undelete span several bases and the cluster's own history", async () => {
  const { client, repository, quorate, metric, remove, backedUp, compact, undelete } = await startMember((url) => [
    `--quorate-backup-url=${url}`,
    "--quorate-backup-interval=100ms",
    "--quorate-backup-base-interval=1s",
  ]);
  const compactIntoBase = async (): Promise<void> => {
    await compact();
    // The second base began after the compaction.
    for (let bases = 0; bases < 2; bases++) {
      const last = await metric("quorate_backup_base_last_success_timestamp_seconds");
      const isNewer = async (): Promise<boolean> => {
        await put(client, "marker", "");
        return (await metric("quorate_backup_base_last_success_timestamp_seconds")) > last;
      };
      await eventually("there is a new base", isNewer, { pauseMs: 100 });
    }
  };
  await put(client, "/registry/namespaces/shop", namespace());
  await put(client, "/config/a", "one");
  await backedUp(await put(client, "/registry/configmaps/shop/c", "data"));
  const time = new Date().toISOString();
  const marked = await put(client, "/registry/namespaces/shop", namespace("2026-01-01T00:00:00Z"));
  await remove("/registry/configmaps/shop/c");
  await compactIntoBase();
  await put(client, "/config/a", "two");
  await remove("/config/a");
  await backedUp(await compact());
  await remove("/registry/namespaces/shop");

  expect(await quorate("history", "/config/a", `--from=${repository}`)).toMatch(
    /deleted\n[^]*-one\n\+two\n[^]*created[^]*\+one\n$/,
  );
  expect(await undelete("--namespace=shop")).toMatchObject({
    source: "repository",
    revision: marked - 1,
    restored: 2,
    warnings: [],
  });
  expect(await get(client, "/registry/namespaces/shop")).toBe(namespace());
  expect(await undelete("/config/", `--time=${time}`)).toMatchObject({ restored: 1 });
  expect(await get(client, "/config/a")).toBe("one");
  await expect(undelete("/none/")).rejects.toThrow("found no deleted key");
});

test("saved snapshots provide the last state before the deletion, but only for their own cluster", async () => {
  const { client, repository, quorate, remove, compact, undelete } = await startMember(() => []);
  await put(client, "/config/a", "saved");
  await quorate("backup", "save", `--dir=${repository}`);
  await put(client, "/config/a", "never saved");
  await remove("/config/a");
  await compact();
  expect(await undelete("/config/")).toMatchObject({ restored: 1, warnings: [{ code: "history-incomplete" }] });
  expect(await get(client, "/config/a")).toBe("saved");

  const other = await startMember(() => []);
  await other.compact();
  await expect(other.quorate("undelete", "/config/", `--from=${repository}`)).rejects.toThrow("not of this cluster");
});
