import { expect, test } from "vitest";
import type { Connection } from "../network.ts";
import { Scheduler, VirtualClock, VirtualDisk, VirtualDrive, VirtualInternet } from "./index.ts";

function slowDisk(): {
  scheduler: Scheduler;
  drive: VirtualDrive;
  sync: (path: string, size: number) => Promise<number>;
} {
  const scheduler = new Scheduler();
  const drive = new VirtualDrive({ seed: 1 });
  drive.bandwidth.bytesPerMs = 100;
  const sync = async (path: string, size: number): Promise<number> => {
    const disk = new VirtualDisk(drive, new VirtualClock(scheduler));
    const file = disk.open(path, disk.exists(path) ? "write" : "createNew");
    file.writeSync(new Uint8Array(size), 0);
    await file.datasync();
    return Math.round(scheduler.nowMs);
  };
  return { scheduler, drive, sync };
}

test("an fsync waits for the dirty bytes of its file, and files share the bandwidth", async () => {
  const { scheduler, sync } = slowDisk();
  const endsMs = await scheduler.run(Promise.all([sync("/a", 100_000), sync("/a", 0), sync("/b", 1_000)]));
  expect(endsMs).toEqual([1_010, 1_010, 20]);
});

test("queued bytes continue at a new bandwidth", async () => {
  const { scheduler, drive, sync } = slowDisk();
  scheduler.after(499, () => (drive.bandwidth.bytesPerMs = Infinity));
  expect(await scheduler.run(sync("/a", 100_000))).toBe(500);
  expect(drive.bandwidth.isUnlimited).toBe(true);
});

test("a crash drops the queued bytes and keeps the bandwidth", async () => {
  const { scheduler, drive, sync } = slowDisk();
  void sync("/a", 100_000);
  await scheduler.runFor(102);
  drive.crash();
  expect(await scheduler.run(sync("/b", 1_000))).toBe(112);
});

interface Stream {
  readonly sender: Connection;
  readonly received: number[];
  /** The times of the sender's `drained` and the receiver's `end`. */
  readonly timesMs: { drained?: number; end?: number };
}

async function slowLink(
  count: number,
): Promise<{ scheduler: Scheduler; internet: VirtualInternet; streams: Stream[] }> {
  const scheduler = new Scheduler();
  const internet = new VirtualInternet();
  internet.delayMs = 0;
  internet.sendBufferBytes = 10_000;
  internet.bandwidth("a", "b").bytesPerMs = 100;
  const [a, b] = ["a", "b"].map((host) => internet.join(host, new VirtualClock(scheduler)));
  const ignore = { data: () => undefined, end: () => undefined, drained: () => undefined, closed: () => undefined };
  const streams: Stream[] = [];
  for (let port = 1; port <= count; port++) {
    const received: number[] = [];
    const timesMs: Stream["timesMs"] = {};
    await b.listen({ host: "b", port }, (connection) =>
      connection.setHandlers({
        ...ignore,
        data: (chunk) => void received.push(...chunk),
        end: () => void (timesMs.end = scheduler.nowMs),
      }),
    );
    const sender = await scheduler.run(a.connect({ host: "b", port }));
    sender.setHandlers({ ...ignore, drained: () => void (timesMs.drained = scheduler.nowMs) });
    streams.push({ sender, received, timesMs });
  }
  return { scheduler, internet, streams };
}

test("a slow link delivers in order and in parts, pushes back, and is shared by its connections", async () => {
  const { scheduler, streams } = await slowLink(2);
  const [large, small] = streams;
  const bytes = Uint8Array.from({ length: 20_000 }, (_, index) => index % 251);
  expect(large.sender.write(bytes.subarray(0, 9_999))).toBe(true);
  expect(large.sender.write(bytes.subarray(9_999))).toBe(false);
  large.sender.end();
  small.sender.write(new Uint8Array(500));
  small.sender.end();
  await scheduler.runFor(106);
  expect(small.timesMs.end).toBe(15);
  expect(large.received.length).toBe(10_000);
  await scheduler.runFor(1_000);
  expect(large.timesMs).toEqual({ drained: 205, end: 205 });
  expect(large.received).toEqual([...bytes]);
});

test("the unsent bytes of a host that loses power never arrive", async () => {
  const { scheduler, internet, streams } = await slowLink(1);
  streams[0].sender.write(new Uint8Array(20_000));
  await scheduler.runFor(52);
  internet.leave("a", "powerFailed");
  await scheduler.runFor(1_000);
  expect(streams[0].received.length).toBe(5_000);
});
