import { expect, test } from "vitest";
import { attempt, reading, Wait, type Waits } from "../../base/waits.ts";
import { DiskError } from "../../platform/disk.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { createVirtualPlatform, Scheduler, VirtualDrive, VirtualInternet } from "../../platform/virtual/index.ts";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { type ReadWait, StagedFile } from "./staged-file.ts";

const block = 4096;
const blocks = 200;

function setUp(bytesMax: number, seed = 1) {
  const scheduler = new Scheduler();
  const [drive, internet] = [new VirtualDrive({ seed }), new VirtualInternet()];
  const { disk, clock, random } = createVirtualPlatform({
    scheduler,
    drive,
    internet,
    host: "h",
    seed,
    log: createStderrLogger("fatal"),
  });
  const file = disk.open("/db", "create");
  const contents = Buffer.alloc(blocks * block - 100);
  for (let at = 0; at < blocks; at++) contents.fill(at, at * block);
  file.writeSync(contents, 0);
  const staged = new StagedFile(file, bytesMax);
  const requests: number[] = [];
  disk.onBlockingRead = () => expect.unreachable("a read blocked");
  const delay = (delayOf: (first: number, count: number) => number): void => {
    disk.readDelay = (_, position, length) => {
      requests.push(position / block);
      return delayOf(position / block, length / block);
    };
  };
  const run = <T>(steps: Waits<T>): Promise<T> => slicerOf(clock).run("test", steps);
  const firstByte = (at: number, ahead = 0): Waits<number> =>
    reading(() => {
      const byte = new Uint8Array(1);
      const result = attempt(() => staged.readSync(byte, at * block));
      if (result instanceof Wait && ahead > 0) (result as ReadWait).readAhead((at + 1) * block, ahead * block);
      // oxlint-disable-next-line typescript/only-throw-error
      if (result instanceof Wait) throw result;
      return byte[0];
    });
  return { scheduler, clock, random, file, contents, staged, requests, delay, run, firstByte };
}

test.each([0, 16 * block, 1 << 20])(
  "reads return the current bytes while blocks are overwritten (%i bytes)",
  async (bytesMax) => {
    const { scheduler, clock, random, file, contents, staged, delay, run } = setUp(bytesMax, bytesMax);
    const below = (limit: number): number => Math.floor(random.float() * limit);
    delay(() => random.float() * 5);
    const ticker = clock.setTicker(() => {
      const position = below(blocks - 3) * block;
      const bytes = contents.subarray(position, position + (1 + below(2)) * block).fill(below(256));
      file.writeSync(bytes, position);
      staged.discard(position, bytes.length);
    }, 1);
    const reader = async (): Promise<void> => {
      for (let count = 0; count < 100; count++) {
        const position = below(contents.length + block);
        const target = Buffer.alloc(1 + below(count % 10 === 0 ? 80 * block : 3 * block));
        const isCurrent = (): boolean =>
          target
            .subarray(0, staged.readSync(target, position))
            .equals(contents.subarray(position, position + target.length));
        expect(await run(reading(isCurrent))).toBe(true);
      }
    };
    await scheduler.run(Promise.all(Array.from({ length: 8 }, reader)));
    ticker.cancel();
    expect(staged.busyBytes).toBe(0);
  },
);

test("readers of a hung block share one read, and delay no reader of another block", async () => {
  const { scheduler, clock, requests, delay, run, firstByte } = setUp(1 << 20);
  delay((first) => (first === 7 ? 60_000 : 1));
  const hung = Promise.all(Array.from({ length: 1_000 }, () => run(firstByte(7))));
  const startMs = clock.monotonic();
  // A reader does not wait for a hung block that it only prefetches.
  expect(await scheduler.run(run(firstByte(6, 4)))).toBe(6);
  expect(clock.monotonic() - startMs).toBeLessThan(10);
  expect(new Set(await scheduler.run(hung))).toEqual(new Set([7]));
  expect(clock.monotonic() - startMs).toBeGreaterThanOrEqual(60_000);
  expect(requests.filter((first) => first === 7)).toHaveLength(1);
});

test("a block that is being read ahead together with a hung one is read again when it is needed", async () => {
  const { scheduler, clock, requests, delay, run, firstByte } = setUp(1 << 20);
  delay((first, count) => (first <= 12 && 12 < first + count ? 60_000 : 1));
  await scheduler.run(run(firstByte(10, 4)));
  const startMs = clock.monotonic();
  expect(await scheduler.run(run(firstByte(13)))).toBe(13);
  expect(requests).toEqual([10, 11, 13]);
  expect(clock.monotonic() - startMs).toBeLessThan(10);
});

test("a failed read fails only the readers that need the unreadable block", async () => {
  const { scheduler, delay, run, firstByte } = setUp(1 << 20);
  delay((first, count) => {
    if (first <= 12 && 12 < first + count) throw new DiskError("EIO", "/db", "unreadable");
    return 1;
  });
  const results = await scheduler.run(
    Promise.allSettled([firstByte(10, 4), firstByte(11), firstByte(12), firstByte(12)].map(run)),
  );
  expect(results).toMatchObject([
    { value: 10 },
    { value: 11 },
    { reason: { code: "EIO" } },
    { reason: { code: "EIO" } },
  ]);
});

test("cancelled readers of a hung disk retain a bounded amount of memory", async () => {
  const { scheduler, clock, staged, delay, firstByte } = setUp(16 * block);
  delay(() => 60_000);
  const jobs = Array.from({ length: 5_000 }, (_, at) =>
    slicerOf(clock).start("test", firstByte(at * 20, 8), () => undefined),
  );
  await scheduler.runFor(1_000);
  expect(staged.busyBytes).toBeGreaterThan(0);
  for (const job of jobs) job.cancel();
  expect(staged.busyBytes).toBeLessThan(300 * block);
  await scheduler.runFor(60_000);
  expect(staged.busyBytes).toBe(0);
});
