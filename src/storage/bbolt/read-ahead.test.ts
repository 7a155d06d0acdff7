import { expect, test } from "vitest";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { Scheduler, VirtualClock, VirtualDisk, VirtualDrive } from "../../platform/virtual/index.ts";
import { Backend } from "../backend/backend.ts";

test("a transient scan shows the same rows as any other, and its views are not kept", async () => {
  const scheduler = new Scheduler();
  const clock = new VirtualClock(scheduler);
  const disk = new VirtualDisk(new VirtualDrive({ seed: 1 }), clock);
  const log = createStderrLogger("fatal");
  disk.makeDirectory("/m");
  // A small cache, so that the scan has to read; rows enough for many pieces.
  const backend = await scheduler.run(Backend.open(disk, clock, log, "/m/db", { pageCacheBytes: 64 << 10 }));
  const count = 20_000;
  // In no order, so that leaves split and neighbours lie far apart: the scan jumps about in the file.
  for (let row = 0; row < count; row++) {
    const main = 1 + ((row * 7_919) % count);
    backend.putRow(main, 0, main % 7 === 0, new Uint8Array(100 + (main % 50)).fill(main & 0xff));
    if (row % 500 === 0) await scheduler.run(backend.commit());
  }
  await scheduler.run(backend.commit());
  const seen: { main: number; isTombstone: boolean; length: number; first: number }[] = [];
  const kept: Uint8Array[] = [];
  const visit = (main: number, _sub: number, isTombstone: boolean, value: Uint8Array): boolean => {
    seen.push({ main, isTombstone, length: value.length, first: value[0] });
    kept.push(value);
    return true;
  };
  backend.scanRows({ main: 1, sub: 0 }, undefined, visit, "transient");
  const memory = new Set(kept.map(({ buffer }) => buffer)).size;
  const ofTransient = seen.splice(0);
  kept.length = 0;
  backend.scanRows({ main: 1, sub: 0 }, undefined, visit);
  expect(ofTransient).toEqual(seen);
  expect(seen).toHaveLength(count);
  expect(memory).toBeLessThan(new Set(kept.map(({ buffer }) => buffer)).size);
  await scheduler.run(backend.close());
});

test("large rows that are looked at once are read right, in whatever order, and into the same memory", async () => {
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
    const kept: { readonly main: number; readonly row: Uint8Array }[] = [];
    for (let turn = 0; turn < count; turn++) {
      const main = 1 + ((turn * step) % count);
      const row = backend.getRow(main, 0, false, "transient")!;
      expect([row.length, row[0], row.at(-1)]).toEqual([sizeOf(main), main & 0xff, main & 0xff]);
      memory.add(row.buffer);
      // Somebody else reads the same row at that time, and keeps it.
      if (turn % 50 === 3) kept.push({ main, row: backend.getRow(main, 0, false)! });
    }
    expect(
      kept.every(({ main, row }) => row.length === sizeOf(main) && row.every((byte) => byte === (main & 0xff))),
    ).toBe(true);
    expect(memory.size).toBeLessThan(count / 2);
  }
  await scheduler.run(backend.close());
});

test("a long list of small rows, written about in order, is read into the same memory and leaves the page cache to others", async () => {
  const scheduler = new Scheduler();
  const clock = new VirtualClock(scheduler);
  const disk = new VirtualDisk(new VirtualDrive({ seed: 1 }), clock);
  disk.makeDirectory("/m");
  const log = createStderrLogger("fatal");
  const backend = await scheduler.run(Backend.open(disk, clock, log, "/m/db", { pageCacheBytes: 64 << 10 }));
  const count = 1 << 15;
  for (let main = 1; main <= count; main++) backend.putRow(main, 0, false, new Uint8Array(200).fill(main % 251));
  await scheduler.run(backend.commit());
  const isRight = (main: number, row: Uint8Array): boolean =>
    row.length === 200 && row.every((byte) => byte === main % 251);
  const memory = new Set<ArrayBufferLike>();
  const kept: { readonly main: number; readonly row: Uint8Array }[] = [];
  for (let turn = 0; turn < count; turn++) {
    // To and fro among some hundred rows.
    const main = 1 + (turn ^ ((turn * 37) & 0xff));
    const row = backend.getRow(main, 0, false, "transient")!;
    expect(isRight(main, row), `${main}`).toBe(true);
    memory.add(row.buffer);
    const other = 1 + ((turn * 7_919) % count);
    if (turn % 500 === 499) kept.push({ main: other, row: backend.getRow(other, 0, false)! });
  }
  expect(kept.every(({ main, row }) => isRight(main, row))).toBe(true);
  // Each of some 2,000 leaves would have its own.
  expect(memory.size).toBeLessThan(1000);
  await scheduler.run(backend.close());
});
