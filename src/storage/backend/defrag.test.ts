/** Changes of the file make progress however fast clients write. The bounds count work, not time. */
import { expect, test } from "vitest";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { createVirtualPlatform, Scheduler, VirtualDrive, VirtualInternet } from "../../platform/virtual/index.ts";
import { Backend } from "./backend.ts";

const rowBytes = 20_000;
const bufferedRows = 100;
const initialRows = 300;

async function setUp() {
  const scheduler = new Scheduler();
  const [drive, internet, log] = [new VirtualDrive({ seed: 1 }), new VirtualInternet(), createStderrLogger("fatal")];
  const { disk, clock } = createVirtualPlatform({ scheduler, drive, internet, host: "h", seed: 1, log });
  const options = { batchLimit: 2, bufferBytesMax: bufferedRows * rowBytes, pageCacheBytes: 64 << 10 };
  const open = (path: string): Promise<Backend> => scheduler.run(Backend.open(disk, clock, log, path, options));
  const backend = await open("/db");
  let rows = 0;
  const put = (): void => backend.putRow(++rows, 0, false, new Uint8Array(rowBytes).fill(rows));
  while (rows < initialRows) put();
  await scheduler.run(backend.commit());
  return { scheduler, backend, open, put, rows: () => rows };
}

test.each(["defragmentation", "replacement"])("a %s starts although commits follow without a pause", async (kind) => {
  const { scheduler, backend, open } = await setUp();
  await scheduler.run((await open("/received")).close());
  const before = backend.commits;
  let isDone = false;
  let deleted = 0;
  // As a compaction does, this fills the next batch during each commit.
  const fillBatch = (): void => {
    for (let count = 0; count < 2 && deleted < 100 && !isDone; count++) backend.deleteRow(++deleted, 0, false);
  };
  backend.setPreCommitHook(() => queueMicrotask(fillBatch));
  fillBatch();
  void backend.commit();
  const prepare = (): Promise<void> => Promise.resolve();
  const changed = kind === "replacement" ? backend.replaceBy("/received", prepare, () => {}) : backend.defragment();
  expect(await scheduler.run(changed.then(() => backend.commits - before))).toBeLessThanOrEqual(3);
  isDone = true;
  await scheduler.run(backend.close());
});

test("a leader's defragmentation slows a faster writer without stopping it, and loses no row", async () => {
  const { scheduler, backend, open, put, rows } = await setUp();
  backend.setLeaderCheck(() => true);
  const defragmented = backend.defragment();
  await scheduler.runUntil(() => backend.isDefragmenting);
  const write = async (): Promise<void> => {
    while (backend.isDefragmenting && rows() < 5 * initialRows) {
      put();
      await backend.drained();
    }
  };
  await scheduler.run(Promise.all([defragmented, write()]));
  const written = rows() - initialRows;
  expect(written).toBeGreaterThan(2 * bufferedRows);
  expect(written).toBeLessThanOrEqual(initialRows + 2 * bufferedRows);
  await scheduler.run(backend.close());
  const reopened = await open("/db");
  for (let main = 1; main <= rows(); main++) expect(reopened.getRow(main, 0)?.at(-1)).toBe(main & 255);
});
