/** `quorate history --from` and `undelete --from`: compacted history from a directory repository. */
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { closeClients } from "../../src/cli/etcdctl/connect.ts";
import { program } from "../../src/cli/quorate/program.ts";
import { listBackups } from "../../src/backup/catalog.ts";
import { NodeDisk } from "../../src/platform/node/disk.ts";
import { mute } from "../../src/platform/quiet-logger.ts";
import { methods } from "../../src/client/methods.ts";
import { prefixEnd } from "../../src/base/bytes.ts";
import { bytes, connect, get, put } from "../support/client.ts";
import { runInProcess } from "../support/command-line.ts";
import { eventually } from "../support/eventually.ts";
import { program as executable, removeFolder, runAsync, ServerProcess, temporaryFolder } from "../support/process.ts";
import type { UndeleteJson } from "../support/undelete-cases.ts";

interface Origin {
  readonly folder: string;
  readonly dataDir: string;
  readonly ports?: { readonly client: number; readonly peer: number };
}

async function startMember(flagsOf: (repository: string) => string[], origin?: Origin) {
  const folder = origin?.folder ?? temporaryFolder();
  const dataDir = origin?.dataDir ?? join(folder, "data");
  const repository = join(folder, "repository");
  const server = await ServerProcess.start({
    dataDir,
    ...(origin?.ports && { ports: origin.ports }),
    args: flagsOf(repository),
  });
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
    // After a restore that keeps the cluster ID, a snapshot is saved, but contradicts the abandoned ones.
    const isPartial = args[0] === "undelete" && stdout.includes('"isComplete":false');
    if (exit !== 0 && !((args[1] === "save" || isPartial) && exit === 3)) throw new Error(stderr.toString());
    return stdout.toString();
  };
  const metric = async (name: string): Promise<number> =>
    Number(new RegExp(`^${name} (\\S+)`, "m").exec(await (await fetch(`${server.endpoint}/metrics`)).text())?.[1]);
  return {
    repository,
    /** Saves a snapshot outside the repository. */
    save: async (): Promise<string> => {
      const file = `${dataDir}.db`;
      await runAsync(executable("etcdctl"), ["snapshot", "save", file, `--endpoints=${server.endpoint}`]);
      return file;
    },
    /** Stops the member, and restores a snapshot with the same cluster ID and without a bump of the revision. */
    restore: async (file: string): Promise<Origin> => {
      await server.kill();
      const { peerUrl, port } = server;
      const identity = [`--initial-advertise-peer-urls=${peerUrl}`, `--initial-cluster=default=${peerUrl}`];
      await runAsync(executable("etcdutl"), ["snapshot", "restore", file, `--data-dir=${dataDir}+`, ...identity]);
      return { folder, dataDir: `${dataDir}+`, ports: { client: port, peer: Number(new URL(peerUrl).port) } };
    },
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

test("--cluster-id selects the snapshots of the cluster that this one was restored from", async () => {
  const old = await startMember(() => []);
  await play(old, "a=saved save");
  const [{ facts }] = listBackups(new NodeDisk(mute), old.repository);
  const clusterId = (await old.client.call(methods.range, { key: bytes("/") })).header!.clusterId.toString(16);
  const folder = temporaryFolder();
  const [from, dataDir] = [`--from=${old.repository}`, join(folder, "data")];
  await runAsync(executable("quorate"), ["restore", from, `--data-dir=${dataDir}`]);
  const member = await startMember(() => [], { folder, dataDir });
  const undelete = (...args: string[]) => member.quorate("undelete", "/c/", "--yes", from, ...args);
  await play(member, "delete o compact");
  await expect(undelete()).rejects.toThrow(`to use it, pass --cluster-id ${clusterId}`);
  await member.quorate("backup", "save", `--dir=${old.repository}`);
  await expect(undelete()).rejects.toThrow(new RegExp(`found no deleted key.*pass --cluster-id ${clusterId}`));
  await expect(undelete("--cluster-id=xyz")).rejects.toThrow("must be hexadecimal");
  await expect(undelete("--cluster-id=1")).rejects.toThrow("is not of cluster 1;");
  await expect(member.quorate("undelete", "/c/", "--cluster-id=1")).rejects.toThrow("--cluster-id needs --from");
  const selected = `--cluster-id=${clusterId.toUpperCase()}`;
  expect(await member.quorate("history", "/c/a", from, selected)).toContain("+saved");
  await expect(undelete(selected, "--time=0s ago")).rejects.toThrow("the backup does not cover");
  for (const point of ["--rev=2", `--time=${facts?.createdAt}`])
    expect(await undelete(selected, point, "--dry-run")).toContain("Restore 1 key");
  // The snapshot does not show what was written after it.
  expect(await member.undelete("/c/", from, selected)).toMatchObject({ isComplete: false });
  expect(await get(member.client, "/c/a")).toBe("saved");
});

type Member = Awaited<ReturnType<typeof startMember>>;

/** `KEY=VALUE` puts below `/c/`, `o` writes another key, and `delete` deletes `/c/`. `save` takes a snapshot. */
async function play({ client, quorate, repository }: Member, steps: string): Promise<number> {
  let revision = 0;
  for (const step of steps.split(" ")) {
    const [key, value] = step.split("=");
    if (step === "save") await quorate("backup", "save", `--dir=${repository}`);
    else if (step === "compact") await client.call(methods.compact, { revision: BigInt(revision), physical: true });
    else if (step === "delete")
      await client.call(methods.deleteRange, { key: bytes("/c/"), rangeEnd: prefixEnd(bytes("/c/")) });
    else revision = await put(client, step === "o" ? "/o" : `/c/${key}`, value ?? "");
  }
  return revision;
}

test("history reports the revisions that the snapshots lack, unless the key cannot have changed in them", async () => {
  const member = await startMember(() => []);
  await play(member, "a=1 b=1 save a=2 a=3 b=2 a=4 compact save a=5 delete o compact");
  const history = (...args: string[]) => member.quorate("history", `--from=${member.repository}`, ...args);
  expect((await history("/c/a")).match(/^revision[^(\n]*/gm)).toEqual([
    "revisions 8 to 10: not in the backups; the key was deleted here, and does not exist now",
    "revision 7: modified ",
    "revisions 4 to 6: not in the backups; the key may have changed here",
    "revision 2: created ",
  ]);
  const gaps = async (...args: string[]) => JSON.parse(await history("-w", "json", ...args)).gaps;
  expect(await gaps("/c/b")).toEqual([{ from: 8, to: 10, deleted: true }]);
  expect(await gaps("/c/a", "--limit=1")).toEqual([{ from: 8, to: 10, deleted: true }]);
  expect(await gaps("/c/a", "--before=7")).toEqual([{ from: 4, to: 6, deleted: false }]);
  await expect(history("/c/none")).rejects.toThrow("the backups lack revisions 8 to 10, revisions 4 to 7");
});

test.each([
  // Both histories have the same keys at the compaction, so only the order of the snapshots tells them apart.
  [
    "a later snapshot has a lower revision",
    "a=BAD b=BAD delete o o o save",
    "a=new save c=new delete o compact",
    "new",
    true,
  ],
  ["the cluster's keys differ", "a=BAD b=BAD o o o o save", "a=new c=new delete o compact", "old", true],
  ["only a value differs", "a=BAD o d=BAD save", "a=new o d=new compact", undefined, false],
  ["a key that outlived the gap differs", "a=BAD b=BAD save", "o a=new delete o o compact", "old", true],
  [
    "a later snapshot has passed it",
    "a=BAD b=BAD delete o o save",
    "a=new c=new delete o o o save o compact",
    "new",
    true,
  ],
  [
    "it ends before the next snapshot begins",
    "a=BAD b=BAD save",
    "o a=new delete o o compact save o compact",
    "old",
    true,
  ],
] as const)("an abandoned snapshot is not read: %s", async (_name, abandoned, current, expected, isDeleted) => {
  const first = await startMember(() => []);
  await play(first, "a=old save");
  const file = await first.save();
  await play(first, abandoned);
  const member = await startMember(() => [], await first.restore(file));
  await play(member, current);
  const history = await member.quorate("history", "/c/a", `--from=${member.repository}`);
  expect(history).toContain("+old");
  expect(history).not.toContain("BAD");
  if (!isDeleted) return;
  await member.undelete("/c/");
  expect([await get(member.client, "/c/a"), await get(member.client, "/c/b")]).toEqual([expected, undefined]);
});

test("after a restore, --time reads the timeline of that time, and the search only the shared revisions", async () => {
  const flags = (url: string): string[] => [`--quorate-backup-url=${url}`, "--quorate-backup-interval=100ms"];
  const first = await startMember(flags);
  await eventually("there is a base", async () => (await first.metric("quorate_backup_window_end_revision")) > 0);
  await play(first, "shared=old delete o compact");
  const file = await first.save();
  await first.backedUp(await play(first, "a=abandoned"));
  const time = new Date().toISOString();
  await first.backedUp(await play(first, "o o o"));
  const member = await startMember(flags, await first.restore(file));
  await member.backedUp(await play(member, "o"));
  await member.backedUp(await play(member, "o compact"));
  expect(await member.undelete("/c/", "--dry-run")).toMatchObject({ keys: [{ key: "/c/shared" }], warnings: [] });
  expect(await member.undelete("/c/", `--time=${time}`)).toMatchObject({
    keys: [{ key: "/c/a" }],
    warnings: expect.arrayContaining([
      expect.objectContaining({ message: expect.stringContaining("does not continue") }),
    ]),
  });
  expect(await get(member.client, "/c/a")).toBe("abandoned");
});
