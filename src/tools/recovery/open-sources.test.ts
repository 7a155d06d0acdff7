import { expect, test } from "vitest";
import type { Disk } from "../../platform/disk.ts";
import { walDirsOf } from "./open-sources.ts";

/** `/own` contains its WAL; `/m1` and `/m2` do not. */
const directories: Readonly<Record<string, readonly string[]>> = {
  "/own/member": [],
  "/own/member/wal": ["0000000000000000-0000000000000000.wal"],
  "/m1/member": [],
  "/m2/member": [],
};
const disk = {
  exists: (path: string) => path in directories,
  list: (path: string) => directories[path],
} as unknown as Disk;
const isRemote = (name: string): boolean => name.startsWith("node");

function resolveWalDirs(from: readonly string[], ...walDirs: readonly string[]): readonly string[] {
  return walDirsOf(disk, from, walDirs, isRemote);
}

test("--wal-dir is given once for all machines, or once for each disk", () => {
  expect(resolveWalDirs(["/m1", "node2:/data", "/own", "backup.db"], "/log")).toEqual(["/log", "/log", "", ""]);
  expect(resolveWalDirs(["/m1", "/m2"], "/log1", "/log2")).toEqual(["/log1", "/log2"]);
  expect(resolveWalDirs(["/own"], "/log")).toEqual(["/log"]);
  expect(resolveWalDirs(["/m1"])).toEqual([]);
});

test("an ambiguous --wal-dir is rejected", () => {
  const unclear = "cannot tell which WAL belongs to which disk";
  expect(() => resolveWalDirs(["/m1", "/m2"], "/log")).toThrow(unclear);
  expect(() => resolveWalDirs(["/m1"], "/log1", "/log2")).toThrow(unclear);
});
