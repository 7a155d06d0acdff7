import { expect, test } from "vitest";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { Scheduler, VirtualClock, VirtualDisk, VirtualDrive } from "../../platform/virtual/index.ts";
import { SEGMENT_SIZE } from "./segment.ts";
import { SegmentWriter } from "./segment-writer.ts";

interface Speed {
  readonly latencyMs: number;
  readonly megabytesPerSecond: number;
}

const fast = { latencyMs: 0.2, megabytesPerSecond: 1000 };
const littleBandwidth = { latencyMs: 1, megabytesPerSecond: 10 };
const highLatency = { latencyMs: 100, megabytesPerSecond: 200 };
/** Batch sizes in kB. Of many concurrent clients, the first gets a batch of its own. */
const [oneClient, manyClients] = [[5], [5, 250, 100]];

/** @returns a function that writes 192 batches, and reports the zeros per byte of records in the last 144. */
function newWriter(): (speed: Speed, kilobytes: readonly number[]) => Promise<number> {
  const scheduler = new Scheduler();
  const clock = new VirtualClock(scheduler);
  const disk = new VirtualDisk(new VirtualDrive({ seed: 1 }), clock);
  const file = disk.open("/segment", "create");
  const options = { clock, log: createStderrLogger("fatal") };
  const writer = new SegmentWriter({ disk, directory: "/", options, segmentSize: SEGMENT_SIZE, file, offset: 0 });
  return async ({ latencyMs, megabytesPerSecond }, kilobytes) => {
    let [recordBytes, zeroBytes] = [0, 0];
    file.writeDurably = ({ source, zeros }) => {
      recordBytes += source.length;
      zeroBytes += zeros;
      return Promise.resolve({ writeMs: 0, syncMs: latencyMs + (source.length + zeros) / 1000 / megabytesPerSecond });
    };
    for (let count = 0; count < 192; count++) {
      if (count === 48) recordBytes = zeroBytes = 0;
      const length = 1000 * kilobytes[count % kilobytes.length];
      await writer.write({ bytes: new Uint8Array(length), length, begins: undefined, isLast: false });
    }
    return zeroBytes / recordBytes;
  };
}

test("no zeros are written while the disk's bandwidth limits large batches", async () => {
  const write = newWriter();
  expect(await write(fast, manyClients)).toBeGreaterThan(0.5);
  expect(await write(littleBandwidth, manyClients)).toBe(0);
  expect(await write(fast, manyClients)).toBeGreaterThan(0.5);
});

test("small batches get zeros on a disk with little bandwidth, also after large batches", async () => {
  const write = newWriter();
  await write(littleBandwidth, manyClients);
  expect(await write(littleBandwidth, oneClient)).toBeGreaterThan(0.5);
  expect(await write(littleBandwidth, [1, 60, 1])).toBeGreaterThan(0.5);
});

test("large batches get zeros if the disk's latency is the limit, also after a fast period", async () => {
  const write = newWriter();
  await write(fast, manyClients);
  expect(await write(highLatency, manyClients)).toBeGreaterThan(0.5);
});
