/** Maliciously crafted WALs that try to crash a member (etcd's 2020 audit, CVE-2020-15106 and CVE-2020-15112). */
import { describe, expect, test } from "vitest";
import { CorruptionError } from "../../base/corruption.ts";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { Scheduler, VirtualClock, VirtualDisk, VirtualDrive } from "../../platform/virtual/index.ts";
import { type Entry, EntryType } from "../../wire/raft/types.ts";
import { readWal, readValidSnapshots, verifyWal } from "./wal-reader.ts";
import { RecordEncoder } from "./record-encoder.ts";
import { Wal } from "./wal.ts";

const start = { index: 0, term: 0 };

/** Writes a valid WAL, then `corruption` in place of its next record. `crc` is the running checksum at that point. */
async function walWith(entries: readonly Entry[], corruption: (crc: number) => Uint8Array): Promise<VirtualDisk> {
  const scheduler = new Scheduler();
  const clock = new VirtualClock(scheduler);
  const disk = new VirtualDisk(new VirtualDrive({ seed: 1 }), clock);
  disk.makeDirectory("/m");
  disk.syncDirectorySync("/");
  const options = { clock, log: createStderrLogger("fatal") };
  const wal = await scheduler.run(Wal.create(disk, "/m/wal", Uint8Array.of(8, 1), options));
  await scheduler.run(
    new Promise<void>((resolve, reject) => {
      const done = (error?: Error): void => (error === undefined ? resolve() : reject(error));
      wal.save({ term: 1, vote: 1n, commit: 1 }, entries, true, done);
    }),
  );
  await scheduler.run(wal.close());
  const { tail } = readWal(disk, "/m/wal", start);
  const file = disk.open(`/m/wal/${tail.segments[tail.segments.length - 1].name}`, "write");
  await scheduler.run(file.write(corruption(tail.crc), tail.offset));
  file.close();
  return disk;
}

const entry = (index: number, size = 10): Entry => ({
  type: EntryType.Normal,
  term: 1,
  index,
  data: new Uint8Array(size),
});

describe("a record that claims a size", () => {
  test.each([
    ["of 2^55 bytes", [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f, 0x00]],
    ["that is negative, with padding", [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff]],
    ["beyond the end of its file", [0x00, 0x00, 0x00, 0x3f, 0x00, 0x00, 0x00, 0x00]],
    ["of one byte, with seven of padding", [0x01, 0x00, 0x00, 0x00, 0x00, 0x00, 0x00, 0x87]],
  ])("%s ends the WAL there, without allocating that size", async (_what, frame) => {
    const corruption = Uint8Array.of(...frame, ...new Uint8Array(64).fill(0x55));
    const disk = await walWith([entry(1), entry(2), entry(3)], () => corruption);
    const before = process.memoryUsage.rss();
    // Treated like a torn write: the WAL consists of the records before it.
    const { contents, tail } = readWal(disk, "/m/wal", start);
    expect(contents.entries.map(({ index }) => index)).toEqual([1, 2, 3]);
    expect(tail).toMatchObject({ ending: "torn", lastIndex: 3 });
    expect(() => verifyWal(disk, "/m/wal", start)).not.toThrow();
    expect(process.memoryUsage.rss() - before).toBeLessThan(200 << 20);
  });
});

test("an entry whose index is far beyond the previous entry is rejected as corruption", async () => {
  const disk = await walWith([entry(1)], (crc) => {
    const encoder = new RecordEncoder(new Uint8Array(256), crc);
    encoder.addEntry(entry(1_000_000_000));
    return encoder.buffer.subarray(0, encoder.length);
  });
  expect(() => readWal(disk, "/m/wal", start)).toThrow(CorruptionError);
  expect(() => readValidSnapshots(disk, "/m/wal")).not.toThrow();
});
