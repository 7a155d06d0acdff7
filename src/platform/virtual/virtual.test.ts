import * as fc from "fast-check";
import { expect, test } from "vitest";
import { createStderrLogger } from "../node/stderr-logger.ts";
import type { Connection, ConnectionHandlers } from "../network.ts";
import {
  CrashedError,
  createVirtualPlatform,
  Scheduler,
  VirtualClock,
  VirtualDisk,
  VirtualDrive,
  VirtualInternet,
} from "./index.ts";

const log = createStderrLogger("fatal");
const text = (value: string): Uint8Array => new TextEncoder().encode(value);

function setUp(seed = 1): { scheduler: Scheduler; drive: VirtualDrive; disk: VirtualDisk } {
  const scheduler = new Scheduler();
  const drive = new VirtualDrive({ seed });
  return { scheduler, drive, disk: new VirtualDisk(drive, new VirtualClock(scheduler)) };
}

function contentsOf(disk: VirtualDisk, path: string): string {
  const file = disk.open(path, "read");
  const bytes = new Uint8Array(file.size());
  file.readSync(bytes, 0);
  return new TextDecoder().decode(bytes);
}

test("events run in time order, promises settle between them, and a deadlock is reported", async () => {
  const scheduler = new Scheduler();
  const clock = new VirtualClock(scheduler);
  const seen: string[] = [];
  clock.setTimer(() => seen.push(`b ${clock.monotonic()}`), 20);
  clock.setTimer(() => {
    seen.push("a");
    void Promise.resolve()
      .then(() => undefined)
      .then(() => clock.setTimer(() => seen.push(`from promise ${clock.monotonic()}`), 5));
  }, 10);
  const cancelled = clock.setTimer(() => seen.push("never"), 12);
  cancelled.cancel();
  const ticker = clock.setTicker(() => seen.push("tick"), 8);
  await scheduler.runFor(17);
  ticker.cancel();
  await scheduler.runFor(10);
  expect(seen).toEqual(["tick", "a", "from promise 15", "tick", "b 20"]);
  await expect(scheduler.run(new Promise(() => undefined))).rejects.toThrow("no events are left");
});

test("fsynced data survives every crash, and other data may be lost", async () => {
  let lost = 0;
  let survived = 0;
  for (let seed = 1; seed <= 60; seed++) {
    const { scheduler, drive, disk } = setUp(seed);
    disk.makeDirectory("/d");
    disk.syncDirectorySync("/");
    const file = disk.open("/d/f", "createNew");
    await scheduler.run(file.write(text("synced"), 0));
    await scheduler.run(file.datasync());
    await scheduler.run(disk.syncDirectory("/d"));
    file.writeSync(text("UN"), 0);
    disk.open("/d/nameless", "createNew");
    drive.crash();
    expect(() => file.size()).toThrow(CrashedError);
    const after = new VirtualDisk(drive, new VirtualClock(scheduler));
    const found = contentsOf(after, "/d/f");
    expect(["synced", "UNnced"]).toContain(found);
    if (found === "synced" && !after.exists("/d/nameless")) lost += 1;
    if (found !== "synced" && after.exists("/d/nameless")) survived += 1;
  }
  expect(lost).toBeGreaterThan(0);
  expect(survived).toBeGreaterThan(0);
});

test("a large write can be torn at sector boundaries, and an fsync covers only earlier writes", async () => {
  let torn = 0;
  for (let seed = 1; seed <= 40; seed++) {
    const { scheduler, drive, disk } = setUp(seed);
    const file = disk.open("/f", "createNew");
    disk.syncDirectorySync("/");
    file.writeSync(new Uint8Array(2048).fill(1), 0);
    const synced = file.datasync();
    file.writeSync(new Uint8Array(2048).fill(2), 2048);
    await scheduler.run(synced);
    drive.crash();
    const after = new VirtualDisk(drive, new VirtualClock(scheduler)).open("/f", "read");
    const bytes = new Uint8Array(4096);
    after.readSync(bytes, 0);
    expect(bytes.subarray(0, 2048).every((byte) => byte === 1)).toBe(true);
    for (let sector = 2048; sector < 4096; sector += 512) {
      expect(new Set(bytes.subarray(sector, sector + 512)).size).toBe(1);
    }
    if (bytes[2048] !== bytes[2560]) torn += 1;
  }
  expect(torn).toBeGreaterThan(0);
});

test("after an fsync and a crash, random writes and truncations match an array model", async () => {
  const operation = fc.oneof(
    fc.record({ write: fc.uint8Array({ maxLength: 6000 }), at: fc.nat(20_000) }),
    fc.record({ truncate: fc.nat(20_000) }),
  );
  await fc.assert(
    fc.property(fc.array(operation, { maxLength: 20 }), fc.integer(), (operations, seed) => {
      const { drive, disk, scheduler } = setUp(seed);
      const file = disk.open("/f", "createNew");
      disk.syncDirectorySync("/");
      let model = Buffer.alloc(0);
      const grow = (size: number): void => {
        if (size > model.length) model = Buffer.concat([model, Buffer.alloc(size - model.length)]);
      };
      for (const step of operations) {
        if ("write" in step) {
          file.writeSync(step.write, step.at);
          if (step.write.length > 0) grow(step.at + step.write.length);
          model.set(step.write, step.write.length === 0 ? 0 : step.at);
        } else {
          file.truncate(step.truncate);
          grow(step.truncate);
          model = Buffer.from(model.subarray(0, step.truncate));
        }
      }
      file.datasyncSync();
      drive.crash();
      const after = new VirtualDisk(drive, new VirtualClock(scheduler)).open("/f", "read");
      const bytes = new Uint8Array(after.size());
      after.readSync(bytes, 0);
      expect(Buffer.compare(bytes, model)).toBe(0);
    }),
    { numRuns: 50 },
  );
});

test("a full drive fails with ENOSPC but allows overwrites, and faults can be injected", async () => {
  const { scheduler, drive, disk } = setUp();
  const file = disk.open("/f", "createNew");
  drive.capacity = 8192;
  await scheduler.run(file.write(new Uint8Array(8192).fill(1), 0));
  await expect(scheduler.run(file.write(Uint8Array.of(1), 8192))).rejects.toMatchObject({ code: "ENOSPC" });
  await scheduler.run(file.write(Uint8Array.of(9), 0));
  expect(file.size()).toBe(8192);
  drive.fault = (operation) => {
    if (operation === "sync") throw new Error("EIO");
  };
  await expect(scheduler.run(file.datasync())).rejects.toThrow("EIO");
});

test("an fsync takes the configured time, and a stall blocks it until resumed", async () => {
  const { scheduler, disk } = setUp();
  const file = disk.open("/f", "createNew");
  disk.times.syncMs = 120;
  await scheduler.run(file.datasync());
  expect(scheduler.nowMs).toBe(120);
  disk.times.isSyncStalled = true;
  let isDone = false;
  const synced = file.datasync().then(() => (isDone = true));
  await scheduler.runFor(10_000);
  expect(isDone).toBe(false);
  disk.resumeSyncs();
  await scheduler.run(synced);
});

test("power fails at exactly the given operation, and the dead process gets no more callbacks", async () => {
  const { scheduler, drive, disk } = setUp();
  const events: string[] = [];
  let crashed = false;
  drive.crashAt(3, () => (crashed = true));
  const file = disk.open("/f", "createNew"); // 1
  void file.write(text("x"), 0).then(() => events.push("written")); // 2
  await scheduler.runFor(1);
  void file.datasync().then(
    () => events.push("synced"),
    () => events.push("failed"),
  ); // 3
  await scheduler.runFor(10);
  expect(crashed).toBe(true);
  expect(events).toEqual(["written"]);
  expect(drive.operationCount).toBe(3);
});

test("a lock is held by one open file until it closes or the power fails", async () => {
  const { drive, disk, scheduler } = setUp();
  disk.makeDirectory("/d");
  disk.syncDirectorySync("/");
  const first = disk.open("/d", "read");
  const second = disk.open("/d", "read");
  expect(await first.tryLock()).toBe(true);
  expect(await second.tryLock()).toBe(false);
  first.close();
  expect(await second.tryLock()).toBe(true);
  drive.crash();
  expect(await new VirtualDisk(drive, new VirtualClock(scheduler)).open("/d", "read").tryLock()).toBe(true);
});

test("connections deliver bytes in order, resume after a partition heals, and close on both sides", async () => {
  const scheduler = new Scheduler();
  const internet = new VirtualInternet();
  const createHost = (host: string): ReturnType<typeof createVirtualPlatform> =>
    createVirtualPlatform({ scheduler, drive: new VirtualDrive({ seed: 1 }), internet, host, seed: 1, log });
  const a = createHost("a");
  const b = createHost("b");
  const handlers = (overrides: Partial<ConnectionHandlers>): ConnectionHandlers => ({
    data() {},
    end() {},
    drained() {},
    closed() {},
    ...overrides,
  });
  const closed: string[] = [];
  const listener = await b.network.listen({ host: "", port: 0 }, (connection) => {
    connection.setHandlers(
      handlers({
        data: (chunk) => void connection.write(chunk),
        end: () => connection.end(),
        closed: () => closed.push("b"),
      }),
    );
  });
  const { port } = listener.address as { port: number };
  await expect(scheduler.run(a.network.connect({ host: "b", port: 1 }))).rejects.toMatchObject({
    code: "ECONNREFUSED",
  });
  const connection: Connection = await scheduler.run(a.network.connect({ host: "b", port }));
  let received = "";
  connection.setHandlers(
    handlers({
      data: (chunk) => void (received += new TextDecoder().decode(chunk)),
      closed: () => closed.push("a"),
    }),
  );
  connection.write(text("one "));
  connection.cork();
  connection.write(text("two "));
  connection.write(text("three "));
  connection.uncork();
  await scheduler.runFor(5);
  expect(received).toBe("one two three ");
  expect(connection.waitingBytes).toBe(0);
  internet.cut("a", "b");
  connection.write(text("four"));
  await scheduler.runFor(1000);
  expect(received).toBe("one two three ");
  internet.heal("a", "b");
  await scheduler.runFor(5);
  expect(received).toBe("one two three four");
  connection.end();
  await scheduler.runFor(5);
  expect(closed.sort()).toEqual(["a", "b"]);
});

test("data sent over a cut link arrives after it heals, and a host that lost power resets the connection only after restarting", async () => {
  const scheduler = new Scheduler();
  const internet = new VirtualInternet();
  const createHost = (host: string): ReturnType<typeof createVirtualPlatform> =>
    createVirtualPlatform({ scheduler, drive: new VirtualDrive({ seed: 1 }), internet, host, seed: 1, log });
  const a = createHost("a");
  const b = createHost("b");
  const received: string[] = [];
  await b.network.listen({ host: "", port: 7 }, (connection) =>
    connection.setHandlers({
      data: (chunk) => received.push(new TextDecoder().decode(chunk)),
      end() {},
      drained() {},
      closed() {},
    }),
  );
  const connection = await scheduler.run(a.network.connect({ host: "b", port: 7 }));
  let errorCode: string | undefined;
  connection.setHandlers({ data() {}, end() {}, drained() {}, closed: (error) => (errorCode = error?.code) });
  internet.cutOneWay("a", "b");
  connection.write(text("one"));
  await scheduler.runFor(1_000);
  expect(received).toEqual([]);
  internet.heal("a", "b");
  await scheduler.runFor(1);
  expect(received).toEqual(["one"]);

  b.clock.stop();
  internet.leave("b", "powerFailed");
  connection.write(text("two"));
  await scheduler.runFor(10_000);
  expect(errorCode).toBe(undefined);
  createHost("b");
  await scheduler.runFor(1);
  expect(errorCode).toBe("ECONNRESET");
  await expect(scheduler.run(a.network.connect({ host: "b", port: 7 }))).rejects.toMatchObject({
    code: "ECONNREFUSED",
  });
});

test("an idle connection to a host that lost power closes when TCP keep-alive times out", async () => {
  const scheduler = new Scheduler();
  const internet = new VirtualInternet();
  const createHost = (host: string): ReturnType<typeof createVirtualPlatform> =>
    createVirtualPlatform({ scheduler, drive: new VirtualDrive({ seed: 1 }), internet, host, seed: 1, log });
  const a = createHost("a");
  const b = createHost("b");
  await b.network.listen({ host: "", port: 7 }, () => undefined);
  const connection = await scheduler.run(a.network.connect({ host: "b", port: 7 }));
  let errorCode: string | undefined;
  connection.setHandlers({ data() {}, end() {}, drained() {}, closed: (error) => (errorCode = error?.code) });
  b.clock.stop();
  internet.leave("b", "powerFailed");
  await scheduler.runFor(39_000);
  expect(errorCode).toBe(undefined);
  await scheduler.runFor(2_000);
  expect(errorCode).toBe("ETIMEDOUT");
});

test("a paused process runs its callbacks in order after resuming, and a slow process delays them", async () => {
  const scheduler = new Scheduler();
  const clock = new VirtualClock(scheduler);
  const seen: string[] = [];
  const ticker = clock.setTicker(() => seen.push("tick"), 100);
  clock.setTimer(() => seen.push("timer"), 150);
  clock.pause();
  await scheduler.runFor(1_000);
  expect(seen).toEqual([]);
  clock.resume();
  await scheduler.runFor(50);
  expect(seen).toEqual(["tick", "timer"]);
  ticker.cancel();
  clock.iterationCostMs = 10;
  const times: number[] = [];
  const startMs = clock.monotonic();
  for (let iteration = 0; iteration < 3; iteration++)
    clock.nextIteration(() => times.push(clock.monotonic() - startMs));
  await scheduler.runFor(100);
  expect(times).toEqual([0, 10, 20]);
  clock.iterationCostMs = 0;
  clock.clockReadCostMs = 1;
  const before = clock.monotonic();
  expect(clock.monotonic() - before).toBe(1);
  let laterMs = 0;
  clock.nextIteration(() => (laterMs = clock.monotonic()));
  await scheduler.runFor(10);
  expect(laterMs - before).toBe(2);
});

test("the clock rate affects timers and monotonic time, and a jump affects only the wall clock", async () => {
  const scheduler = new Scheduler();
  const clock = new VirtualClock(scheduler);
  await scheduler.runFor(1_000);
  clock.rate = 2;
  let firedMs = 0;
  clock.setTimer(() => (firedMs = scheduler.nowMs), 1_000);
  await scheduler.runFor(1_000);
  expect(firedMs).toBe(1_500);
  expect(clock.monotonic()).toBe(3_000);
  const wall = clock.now();
  clock.wallOffsetMs = -60_000;
  expect(clock.now() - wall).toBe(-60_000);
  expect(clock.monotonic()).toBe(3_000);
});

test("a killed process keeps all its writes, fsynced or not, and releases its locks", async () => {
  const { drive, disk, scheduler } = setUp();
  const file = disk.open("/f", "createNew");
  file.writeSync(text("written"), 0);
  expect(await file.tryLock()).toBe(true);
  drive.killProcess();
  expect(() => file.size()).toThrow(CrashedError);
  const after = new VirtualDisk(drive, new VirtualClock(scheduler));
  expect(contentsOf(after, "/f")).toBe("written");
  expect(await after.open("/f", "write").tryLock()).toBe(true);
});
