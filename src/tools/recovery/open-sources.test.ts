import { expect, test } from "vitest";
import type { Disk } from "../../platform/disk.ts";
import { walDirsOf } from "./open-sources.ts";

/** `/own` has its WAL inside; `/m1` and `/m2` have not. */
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
const isAway = (name: string): boolean => name.startsWith("node");

function given(from: readonly string[], ...walDirs: readonly string[]): readonly string[] {
  return walDirsOf(disk, from, walDirs, isAway);
}

test("--wal-dir is given once for all machines, or once for each disk", () => {
  expect(given(["/m1", "node2:/data", "/own", "backup.db"], "/log")).toEqual(["/log", "/log", "", ""]);
  expect(given(["/m1", "/m2"], "/log1", "/log2")).toEqual(["/log1", "/log2"]);
  expect(given(["/own"], "/log")).toEqual(["/log"]);
  expect(given(["/m1"])).toEqual([]);
});

test("where it is not clear whose log it is, nothing is guessed", () => {
  const unclear = "cannot tell which WAL belongs to which disk";
  expect(() => given(["/m1", "/m2"], "/log")).toThrow(unclear);
  expect(() => given(["/m1"], "/log1", "/log2")).toThrow(unclear);
});
