import { expect, test } from "vitest";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { Scheduler, VirtualClock, VirtualDisk, VirtualDrive } from "../../platform/virtual/index.ts";
import { Backend } from "../backend/backend.ts";

test("a transient scan returns the same rows as a normal scan, and reuses its buffers", async () => {
  const scheduler = new Scheduler();
  const clock = new VirtualClock(scheduler);
  const disk = new VirtualDisk(new VirtualDrive({ seed: 1 }), clock);
  const log = createStderrLogger("fatal");
  disk.makeDirectory("/m");
  // A small cache, so that the scan has to read the file, and enough rows for many chunks.
  const backend = await scheduler.run(Backend.open(disk, clock, log, "/m/db", { pageCacheBytes: 64 << 10 }));
  const count = 20_000;
  // Insert in scattered order, so that leaves split and adjacent leaves are far apart in the file.
  for (let row = 0; row < count; row++) {
    const main = 1 + ((row * 7_919) % count);
    backend.putRow(main, 0, main % 7 === 0, new Uint8Array(100 + (main % 50)).fill(main & 0xff));
    if (row % 500 === 0) await scheduler.run(backend.commit());
  }
  await scheduler.run(backend.commit());
  const seen: { main: number; isTombstone: boolean; length: number; first: number }[] = [];
  const retained: Uint8Array[] = [];
  const visit = (main: number, _sub: number, isTombstone: boolean, value: Uint8Array): boolean => {
    seen.push({ main, isTombstone, length: value.length, first: value[0] });
    retained.push(value);
    return true;
  };
  backend.scanRows({ main: 1, sub: 0 }, undefined, visit, "transient");
  const memory = new Set(retained.map(({ buffer }) => buffer)).size;
  const transientRows = seen.splice(0);
  retained.length = 0;
  backend.scanRows({ main: 1, sub: 0 }, undefined, visit);
  expect(transientRows).toEqual(seen);
  expect(seen).toHaveLength(count);
  expect(memory).toBeLessThan(new Set(retained.map(({ buffer }) => buffer)).size);
  await scheduler.run(backend.close());
});

test("transient reads of large rows are correct in any order, and reuse their buffers", async () => {
  const scheduler = new Scheduler();
  const clock = new VirtualClock(scheduler);
  const disk = new VirtualDisk(new VirtualDrive({ seed: 1 }), clock);
  disk.makeDirectory("/m");
  const log = createStderrLogger("fatal");
  const backend = await scheduler.run(Backend.open(disk, clock, log, "/m/db", { pageCacheBytes: 64 << 10 }));
  const count = 300;
  const sizeOf = (main: number): number => (main % 10 === 0 ? 50 : 20_000 + (main % 7) * 5_000);
  for (let main = 1; main <= count; main++) {
    backend.putRow(main, 0, false, new Uint8Array(sizeOf(main)).fill(main & 0xff));
    if (main % 20 === 0) await scheduler.run(backend.commit());
  }
  await scheduler.run(backend.commit());
  for (const step of [1, 7, 101]) {
    const memory = new Set<ArrayBufferLike>();
    const retained: { readonly main: number; readonly row: Uint8Array }[] = [];
    for (let iteration = 0; iteration < count; iteration++) {
      const main = 1 + ((iteration * step) % count);
      const row = backend.getRow(main, 0, false, "transient")!;
      expect([row.length, row[0], row.at(-1)]).toEqual([sizeOf(main), main & 0xff, main & 0xff]);
      memory.add(row.buffer);
      // Another reader gets the same row at the same time, and retains it.
      if (iteration % 50 === 3) retained.push({ main, row: backend.getRow(main, 0, false)! });
    }
    expect(
      retained.every(({ main, row }) => row.length === sizeOf(main) && row.every((byte) => byte === (main & 0xff))),
    ).toBe(true);
    expect(memory.size).toBeLessThan(count / 2);
  }
  await scheduler.run(backend.close());
});

test("transient reads of many small rows in roughly sequential order reuse their buffers and bypass the page cache", async () => {
  const scheduler = new Scheduler();
  const clock = new VirtualClock(scheduler);
  const disk = new VirtualDisk(new VirtualDrive({ seed: 1 }), clock);
  disk.makeDirectory("/m");
  const log = createStderrLogger("fatal");
  const backend = await scheduler.run(Backend.open(disk, clock, log, "/m/db", { pageCacheBytes: 64 << 10 }));
  const count = 1 << 15;
  for (let main = 1; main <= count; main++) backend.putRow(main, 0, false, new Uint8Array(200).fill(main % 251));
  await scheduler.run(backend.commit());
  const isCorrect = (main: number, row: Uint8Array): boolean =>
    row.length === 200 && row.every((byte) => byte === main % 251);
  const memory = new Set<ArrayBufferLike>();
  const retained: { readonly main: number; readonly row: Uint8Array }[] = [];
  for (let iteration = 0; iteration < count; iteration++) {
    // Shuffle within windows of 256 rows.
    const main = 1 + (iteration ^ ((iteration * 37) & 0xff));
    const row = backend.getRow(main, 0, false, "transient")!;
    expect(isCorrect(main, row), `${main}`).toBe(true);
    memory.add(row.buffer);
    const other = 1 + ((iteration * 7_919) % count);
    if (iteration % 500 === 499) retained.push({ main: other, row: backend.getRow(other, 0, false)! });
  }
  expect(retained.every(({ main, row }) => isCorrect(main, row))).toBe(true);
  // Without reuse, each of about 2,000 leaves would have its own buffer.
  expect(memory.size).toBeLessThan(1000);
  await scheduler.run(backend.close());
});
