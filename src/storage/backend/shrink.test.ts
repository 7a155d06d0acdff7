import { statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { removeDirectory, temporaryDirectory } from "../../../test/support/fixture.ts";
import { VirtualMachine } from "../../../test/support/virtual-machine.ts";
import { createNodePlatform, createStderrLogger } from "../../platform/node/index.ts";
import { checkDatabase } from "../bbolt/check.ts";
import { BoltDb } from "../bbolt/db.ts";
import { Backend, type ShrinkOptions, type ShrinkStep } from "./backend.ts";

const { disk, clock, log } = createNodePlatform({ log: createStderrLogger("fatal") });
/** Every key costs about a quarter of a page. */
const value = new Uint8Array(1000).fill(7);

let directory: string;
let path: string;
let backend: Backend;
beforeEach(async () => {
  directory = temporaryDirectory();
  path = join(directory, "db");
  backend = await Backend.open(disk, clock, log, path, { batchIntervalMs: 1 });
});
afterEach(async () => {
  await backend.close();
  removeDirectory(directory);
});

async function put(from: number, to: number): Promise<void> {
  for (let main = from; main < to; main++) backend.putRow(main, 0, false, value);
  await backend.commit();
}

async function deleteRows(from: number, to: number): Promise<void> {
  for (let main = from; main < to; main++) backend.deleteRow(main, 0, false);
  await backend.commit();
}

function rows(reader: Pick<Backend, "scanRows"> = backend): number[] {
  const found: number[] = [];
  reader.scanRows({ main: 0, sub: 0 }, undefined, (main) => found.push(main) > 0);
  return found;
}

async function shrinkWhile(state: ShrinkStep["state"], options?: ShrinkOptions): Promise<ShrinkStep[]> {
  const steps: ShrinkStep[] = [];
  for (;;) {
    const step = await backend.shrink(options);
    steps.push(step);
    if (step.state !== state) return steps;
  }
}

function checkFile(): string[] {
  const db = BoltDb.open(disk, path, { readOnly: true });
  const found = checkDatabase(db);
  db.close();
  return found;
}

test("the file shrinks to the used size plus the spare space, as planned, and the reported sizes match", async () => {
  await put(1, 8001);
  await deleteRows(1, 6001);
  const { size, sizeInUse } = backend;
  const plan = backend.planShrink(100 << 10);
  expect(plan.bytesReclaimed).toBeGreaterThan(size * 0.6);
  expect(plan.bytesToMove).toBeLessThanOrEqual(plan.bytesToCopy);
  const steps = await shrinkWhile("more", { spareBytes: 100 << 10, pagesMax: 100 });
  expect(await backend.shrink({ spareBytes: 100 << 10 })).toEqual({ pagesMoved: 0, bytesReclaimed: 0, state: "over" });
  for (const { pagesMoved } of steps) expect(pagesMoved).toBeLessThanOrEqual(100);
  expect(size - backend.size).toBeGreaterThan(plan.bytesReclaimed * 0.9);
  expect(backend.sizeInUse).toBeLessThan(sizeInUse * 1.1);
  expect(statSync(path).size).toBe(backend.size);
  expect(checkFile()).toEqual([]);
  expect(rows()).toEqual(Array.from({ length: 2000 }, (_, index) => 6001 + index));
  // The file can grow again.
  await put(8001, 12001);
  expect(rows()).toHaveLength(6000);
  expect(checkFile()).toEqual([]);
});

test("a pinned view keeps its pages, and prevents truncation, until it is released", async () => {
  await put(1, 2001);
  const view = backend.pin();
  await deleteRows(1, 1501);
  const { size } = backend;
  const steps = await shrinkWhile("more", { spareBytes: 0 });
  expect(steps.at(-1)?.state).toBe("pinned");
  expect(backend.size).toBe(size);
  expect(rows(view)).toHaveLength(2000);
  view.release();
  await shrinkWhile("more", { spareBytes: 0 });
  expect(backend.size).toBeLessThan(size / 2);
  expect(rows()).toHaveLength(500);
  expect(checkFile()).toEqual([]);
});

test("short-lived readers do not prevent shrinking", async () => {
  await put(1, 4001);
  await deleteRows(1, 3001);
  await put(4001, 4002);
  const { size } = backend;
  let view = backend.pin();
  let state = "more";
  for (let step = 0; state === "more"; step++) {
    ({ state } = await backend.shrink({ spareBytes: 0, pagesMax: 20 }));
    if (step % 3 > 0) continue;
    // One reader is always open, but none for long.
    const next = backend.pin();
    view.release();
    view = next;
  }
  view.release();
  expect(state).toBe("over");
  expect(backend.size).toBeLessThan(size / 2);
});

test("a snapshot that began before the file shrank is still a valid point-in-time database", async () => {
  await put(1, 2001);
  await deleteRows(1, 1001);
  const image = await backend.snapshot();
  await deleteRows(1001, 1901);
  await shrinkWhile("more", { spareBytes: 0 });
  const copy = new Uint8Array(image.size);
  for (let at = 0; at < copy.length;) {
    const count = await image.read(copy.subarray(at, at + 100_000), at);
    expect(count).toBeGreaterThan(0);
    at += count;
  }
  image.close();
  writeFileSync(join(directory, "copy"), copy);
  const copied = await Backend.open(disk, clock, log, join(directory, "copy"), { readOnly: true });
  expect(rows(copied)).toEqual(Array.from({ length: 1000 }, (_, index) => 1001 + index));
  await copied.close();
});

test("concurrent writes and a concurrent defragmentation lose no data", async () => {
  await put(1, 4001);
  await deleteRows(1, 3001);
  const defragmented = backend.defragment();
  const shrunk = shrinkWhile("more", { spareBytes: 0, pagesMax: 20 });
  for (let main = 4001; main < 4500; main += 10) {
    await put(main, main + 10);
    await deleteRows(main - 1000, main - 990);
  }
  await Promise.all([defragmented, shrunk]);
  await backend.commit();
  expect(rows()).toEqual(Array.from({ length: 1000 }, (_, index) => 3501 + index));
  expect(checkFile()).toEqual([]);
});

test("a file that is dense, or only preallocated, is left unchanged without a commit", async () => {
  await put(1, 101);
  const { commits } = backend;
  const { size } = statSync(path);
  expect(size).toBeGreaterThan(16 << 20);
  expect(backend.planShrink()).toMatchObject({ bytesReclaimed: 0, bytesToMove: 0 });
  expect(await backend.shrink()).toEqual({ pagesMoved: 0, bytesReclaimed: 0, state: "over" });
  expect([backend.commits, statSync(path).size]).toEqual([commits, size]);
});

test("close() ends a waiting step and leaves a valid file", async () => {
  await put(1, 1001);
  await deleteRows(1, 901);
  const step = backend.shrink({ spareBytes: 0 });
  await backend.close();
  await step;
  expect(checkFile()).toEqual([]);
});

test("the file shrinks on a full volume, where a defragmentation fails with ENOSPC", async () => {
  const machine = new VirtualMachine(1);
  const platform = machine.boot();
  const scenario = async (): Promise<void> => {
    backend = await Backend.open(platform.disk, platform.clock, platform.log, "/db");
    await put(1, 2001);
    await deleteRows(1, 1501);
    const { allocated } = machine.drive;
    machine.drive.capacity = allocated;
    await expect(backend.defragment()).rejects.toThrow("ENOSPC");
    await shrinkWhile("more", { spareBytes: 0 });
    expect(machine.drive.allocated).toBeLessThan(allocated / 2);
    expect(rows()).toHaveLength(500);
    await put(2001, 2501);
    await backend.close();
  };
  await backend.close();
  await machine.scheduler.run(scenario());
});
