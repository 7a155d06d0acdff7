/** `--from` with the snapshots of `etcdctl snapshot save`, under any names and among other files. */
import { mkdirSync, readFileSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync, zstdCompressSync } from "node:zlib";
import { Encrypter, generateIdentity, identityToRecipient } from "age-encryption";
import { createTar } from "nanotar";
import { expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { get } from "../support/client.ts";
import { startPastMember } from "../support/past-member.ts";
import { zipOf } from "../support/zip.ts";

/** Writes files whose times ascend. */
function directoryOf(path: string, files: Record<string, Uint8Array | string>): string {
  mkdirSync(path);
  for (const [at, [name, content]] of Object.entries(files).entries()) {
    writeFileSync(join(path, name), content);
    utimesSync(join(path, name), 1e9 + 60 * at, 1e9 + 60 * at);
  }
  return `--from=${path}`;
}

test("each format is read under any name, in the order of the revisions, also after the members have changed", async () => {
  const { folder, client, play, snapshot, quorate } = await startPastMember();
  const identity = await generateIdentity();
  writeFileSync(join(folder, "key"), identity);
  const encrypter = new Encrypter();
  encrypter.addRecipient(await identityToRecipient(identity));
  await play("kept=1");
  const add = (port: number) =>
    client.call(methods.memberAdd, { peerURLs: [`http://127.0.0.1:${port}`], isLearner: true });
  await client.call(methods.memberRemove, { ID: (await add(1)).member!.ID });
  const from = directoryOf(join(folder, "snapshots"), {
    "z-plain": await snapshot("a=1 compact"),
    "y.zip": zipOf([{ name: "db", data: await snapshot("a=2 compact") }]),
    x: gzipSync(await snapshot("a=3 compact")),
    "w.snap.zst.age": await encrypter.encrypt(zstdCompressSync(await snapshot("a=4 compact"))),
    "static_kuberesources.tar.gz": gzipSync(createTar([{ name: "pod.yaml", data: "kind: Pod" }])),
    "cron.log.gz": gzipSync("saved"),
    "z-plain.json": "{}",
    done: "",
    "next.db.part": (await snapshot("a=5")).subarray(0, 8192),
  });
  await play("-a o=1 compact");
  const key = `--identity-file=${folder}/key`;
  expect((await quorate("history", "/c/a", from, key)).stdout.match(/^\+\d/gm)).toEqual(["+4", "+3", "+2", "+1"]);
  expect((await quorate("history", "/c/a", from, key, "--base=x")).stdout.match(/^\+\d/gm)).toEqual(["+3"]);
  expect((await quorate("history", "/c/a", from, key, "--base=v")).stderr).toContain(
    'no readable base or snapshot "v"',
  );
  const undeleted = await quorate("undelete", "/c/a", "--yes", from, key);
  expect(undeleted.stderr).not.toMatch(/tar\.gz|cron|\.part|installation/);
  expect(await get(client, "/c/a")).toBe("4");

  const restore = (...args: string[]) => quorate("restore", `--data-dir=${folder}/out`, ...args);
  expect(await restore(from)).toMatchObject({
    exit: 1,
    stderr: expect.stringMatching(/newer file may be a snapshot.*--identity-file[^]*--base=x/),
  });
  expect((await restore(from, key, "--to-time=1m ago")).stderr).toContain("record no time");
  expect((await restore(`--from=${folder}/snapshots/x`, "--dry-run")).stdout).toMatch(/^Revision: +5$/m);
  expect((await restore(from, key, "--dry-run", "--to-revision=4")).stdout).toContain("y.zip");
  expect(JSON.parse((await restore(from, key, "-w", "json")).stdout)).toMatchObject({
    verdict: "unchecked",
    warnings: [],
    restored: { revision: 6, time: "" },
  });
  expect((await quorate("get", "/c/a", `--snapshot=${folder}/out/member/snap/db`)).stdout).toMatch(/^4$/m);
});

test("a snapshot of another cluster or installation is never used silently", async () => {
  const other = await startPastMember();
  const foreign = await other.snapshot("kept=1 a=foreign o=1 o=2");
  const first = await startPastMember();
  const reinstalled = await first.snapshot("kept=first a=first o=1 o=2");
  const { folder, client, play, snapshot, quorate } = await first.reinstall();
  const own = await snapshot("kept=1 a=own");
  await play("-a o=1 o=2 o=3 compact");
  const from = (name: string, files: Record<string, Uint8Array>) => directoryOf(join(folder, name), files);
  const undelete = (...args: string[]) => quorate("undelete", "/c/a", "--yes", ...args);
  const restore = async (...args: string[]) => (await quorate("restore", "--dry-run", ...args)).stderr;

  expect((await undelete(from("1", { foreign }))).stderr).toMatch(/not of this cluster.*--cluster-id/);
  expect((await undelete(from("2", { reinstalled }))).stderr).toContain("Ignoring reinstalled: its keys differ");
  expect(await get(client, "/c/a")).toBeUndefined();
  const all = from("3", { foreign, reinstalled, own });
  await undelete(all);
  expect(await get(client, "/c/a")).toBe("own");
  expect(await restore(all)).toMatch(/several clusters[^]*--base=/);
  expect(await restore(from("4", { reinstalled, own }))).toMatch(/own is a newer file than reinstalled[^]*--base=own/);

  await play("-kept -a -o o=1 compact");
  expect((await undelete(`--from=${folder}/2`, "--dry-run")).stderr).toContain("no key confirms");
});

test.each([
  ["etcd-snapshot-2", ""],
  ["etcd-snapshot-2", "Error: context deadline exceeded"],
  ["latest.db", ""],
])("a failed job's %s with the content %j stops a restore of the latest state", async (name, content) => {
  const { folder, snapshot, quorate } = await startPastMember();
  const old = await snapshot("a=old");
  const from = directoryOf(join(folder, "snapshots"), { "first.db": old, "etcd-snapshot-1": old, [name]: content });
  expect(await quorate("restore", from, "--dry-run")).toMatchObject({ exit: 1, stderr: expect.stringContaining(name) });
});

test("a corrupt or truncated snapshot is named, and an older one is not taken in its place", async () => {
  const { folder, snapshot, quorate } = await startPastMember();
  const [old, data] = [await snapshot("a=old"), await snapshot("a=recognizable")];
  const flipped = Buffer.from(data.toString("latin1").replaceAll("recognizable", "RECOGNIZABLE"), "latin1");
  for (const [name, content] of Object.entries({
    flipped,
    cut: data.subarray(0, -4096 - 32),
    packed: gzipSync(data).subarray(0, -20),
  })) {
    const from = directoryOf(join(folder, name), { old, content });
    expect(await quorate("restore", from, `--data-dir=${folder}/out`)).toMatchObject({
      exit: 1,
      stderr: expect.stringMatching(/content (is .*corrupt|has no SHA-256)[^]*--base=old/),
    });
    expect(readFileSync(join(folder, name, "content"))).toEqual(content);
  }
});
