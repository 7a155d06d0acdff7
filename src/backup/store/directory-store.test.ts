import { mkdirSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { testPlatform } from "../../../test/support/member.ts";
import { removeFolder, temporaryFolder } from "../../../test/support/process.ts";
import { DiskError } from "../../platform/disk.ts";
import { DirectoryStore } from "./directory-store.ts";
import { bytesBody, getBytes } from "./transfer.ts";

const body = bytesBody(Buffer.from("x"));

function open(mustExist = false) {
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const platform = testPlatform();
  return { folder, disk: platform.disk, store: new DirectoryStore(platform, folder, mustExist) };
}

test("removing the last object of a folder spares one that another member has just written", async () => {
  const { folder, disk, store } = open();
  await store.put("a/b/old", body);
  const remove = disk.removeEmptyDirectory.bind(disk);
  vi.spyOn(disk, "removeEmptyDirectory").mockImplementationOnce((path) => {
    writeFileSync(join(folder, "a/b/new"), "x");
    return remove(path);
  });
  await store.remove("a/b/old");
  expect(await store.children("a/b/")).toEqual(["new"]);
  await store.remove("a/b/new");
  expect(await store.children("")).toEqual([]);
});

test("a write succeeds although another member removes its empty folder", async () => {
  const { folder, disk, store } = open();
  const rename = disk.renameAsync.bind(disk);
  vi.spyOn(disk, "renameAsync").mockImplementationOnce((from, to) => {
    rmdirSync(join(folder, "a"));
    return rename(from, to);
  });
  await store.put("a/new", body);
  expect(await store.children("a/")).toEqual(["new"]);
});

test("a listing by name prefix reads no subfolder, which may be unreadable like lost+found", async () => {
  const { folder, disk, store } = open();
  for (const key of ["a", "etcd-1", "etcd-old/etcd-2", "lost+found/x"]) await store.put(key, body);
  const list = vi.spyOn(disk, "listAsync");
  const keys: string[] = [];
  for await (const { key } of store.list("", { namePrefix: "etcd-" })) keys.push(key);
  expect(keys).toEqual(["etcd-1"]);
  expect(list.mock.calls).toEqual([[folder]]);
});

test("only an absent file in a present directory is a missing object", async () => {
  const { folder, disk, store } = open(true);
  const read = (): Promise<Buffer> => getBytes(store, "a", 1);
  for (const code of ["ESTALE", "EACCES"]) {
    vi.spyOn(disk, "openAsync").mockRejectedValueOnce(new DiskError(code, folder, code));
    await expect(read()).rejects.toMatchObject({ name: "StoreError", isTransient: code === "ESTALE" });
  }
  rmdirSync(folder);
  for (const request of [read, () => store.children("")])
    await expect(request()).rejects.toMatchObject({ name: "StoreError", isTransient: true });
  mkdirSync(folder);
  await expect(read()).rejects.toMatchObject({ name: "MissingObjectError" });
});
