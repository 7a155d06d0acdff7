import { dirname } from "node:path";
import { expect, test } from "vitest";
import type { Disk } from "../../platform/disk.ts";
import { NodeClock } from "../../platform/node/clock.ts";
import { MemberReserve } from "./member-reserve.ts";

const mebibyte = 1 << 20;

interface Layout {
  /** The device of `/data`, `/wal` and `/follower`. */
  readonly devices: readonly [number, number, number];
  /** In MiB, by device. Default: a different large amount on each. */
  readonly free?: readonly number[];
  /** Besides a database of 1,000 MiB: the size in MiB, and the age in seconds. */
  readonly files?: Readonly<Record<string, readonly [number, number]>>;
}

/** Every volume has 5,000 MiB. */
function reserveOf({ devices, free = [3_000, 3_100, 3_200], files }: Layout): MemberReserve {
  const snap: Layout["files"] = { db: [1_000, 0], ...files };
  const deviceOf = (path: string): number => devices[["data", "wal", "follower"].indexOf(path.split("/")[1])];
  const disk = {
    listAsync: () => Promise.resolve(Object.keys(snap)),
    volume: (path: string) =>
      Promise.resolve({ freeBytes: free[deviceOf(path)] * mebibyte, totalBytes: 5_000 * mebibyte }),
    statAsync(path: string) {
      const [size, age] = dirname(path) === "/data/member/snap" ? snap[path.split("/")[4]] : [0, 0];
      const status = { device: deviceOf(path), size: size * mebibyte, modifiedMs: Date.now() - 1_000 * age };
      return Promise.resolve(path.includes("missing") ? undefined : status);
    },
  };
  return new MemberReserve(
    { disk: disk as unknown as Disk, clock: new NodeClock() },
    { dataDir: "/data", walDir: "/wal" },
  );
}

test.each<[string, Layout, number]>([
  ["the data directory", { devices: [0, 1, 0] }, 1_128],
  ["only the WAL", { devices: [1, 0, 0] }, 128],
  ["a defragmentation", { devices: [0, 0, 0], files: { "db.tmp.1": [600, 0] } }, 528],
  ["a larger snapshot", { devices: [0, 0, 0], files: { tmp123: [1_500, 0] } }, 128],
  ["a copy that is left over", { devices: [0, 0, 0], files: { "db.tmp.1": [600, 3_600] } }, 1_128],
])("the reserve on a volume with %s", async (_, layout, reserve) => {
  const shortageAt = (free: number) => reserveOf({ ...layout, free: [free, 3_000] }).shortage("/follower");
  expect(await shortageAt(reserve)).toBeUndefined();
  expect((await shortageAt(reserve - 1))?.message).toContain("must stay free for etcd");
});

test("another device has no reserve, unless it reports the same free space", async () => {
  expect(await reserveOf({ devices: [0, 0, 1], free: [900, 1] }).shortage("/follower")).toBeUndefined();
  expect(await reserveOf({ devices: [0, 0, 1], free: [900, 900] }).shortage("/follower")).toBeDefined();
});

test("new files need their size besides the reserve", async () => {
  const shared = reserveOf({ devices: [0, 0, 0] });
  await shared.require("/follower", 1_800 * mebibyte);
  await expect(shared.require("/follower", 1_900 * mebibyte)).rejects.toThrow("no space in /follower");
  const separate = reserveOf({ devices: [0, 0, 1] });
  await separate.require("/follower", 3_000 * mebibyte);
  await expect(separate.require("/follower", 3_100 * mebibyte)).rejects.toThrow("no space in /follower");
});

test("brief files may use the space for the member's copy, until it begins", async () => {
  const shortage = (free: number, brief: number, files: Layout["files"] = {}) =>
    reserveOf({ devices: [0, 0, 0], free: [free], files }).shortage("/follower", brief * mebibyte);
  expect(await shortage(528, 600)).toBeUndefined();
  expect(await shortage(527, 600)).toBeDefined();
  expect(await shortage(127, 2_000)).toBeDefined();
  expect(await shortage(528, 600, { "db.tmp.1": [0, 0] })).toBeDefined();
});

test("a repository leaves the growth of the database and the WAL to the quota, as far as the volume can hold them", async () => {
  const store = (devices: Layout["devices"], size: number, quota: number): Promise<void> =>
    reserveOf({ devices }).requireLasting("/follower/missing/repository", size * mebibyte, quota * mebibyte);
  await store([0, 0, 0], 776, 2_048);
  await expect(store([0, 0, 0], 777, 2_048)).rejects.toThrow("to reach its quota");
  await store([0, 0, 0], 800, 3_072);
  await expect(store([0, 0, 0], 801, 3_072)).rejects.toThrow("to reach its quota");
  await store([0, 0, 0], 1_800, 4_900);
  await store([0, 0, 0], 1_800, 8_192);
  await expect(store([0, 0, 0], 1_900, 8_192)).rejects.toThrow("no space");
  await store([0, 0, 1], 4_000, 2_048);
});
