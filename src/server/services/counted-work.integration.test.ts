/** Limits the reads and allocations of each operation on a database several times its caches. The tests run in order. */
import { afterEach, beforeAll, expect, test, vi } from "vitest";
import { call, ServiceMember } from "../../../test/support/service-member.ts";
import { bufferPool } from "../../base/buffer-pool.ts";
import { methods } from "../../client/methods.ts";
import type { GrpcClient } from "../../grpc/client.ts";
import { noLeases } from "../../mvcc/lease-book.ts";
import { Store } from "../../mvcc/store.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { Backend } from "../../storage/backend/backend.ts";
import { memoryBudget } from "../contract/memory-budget.ts";

const MiB = 1 << 20;
const keys = 12_000;
const value = Buffer.alloc(5_000);
/** Two rows. */
const leafBytes = 12 << 10;
const memory = { ...memoryBudget(undefined), pageCacheBytes: 16 * MiB, rowCacheBytes: 8 * MiB };
const keyOf = (at: number): Buffer => Buffer.from(`/pods/${(at * 7_919) % keys}`);
let served: ServiceMember;
let client: GrpcClient;

async function write(count: number, stride: number): Promise<void> {
  for (let from = 0; from < count; from += 100) {
    const success = Array.from({ length: 100 }, (_, at) => ({
      requestPut: { key: keyOf((from + at) * stride), value },
    }));
    await served.run(call(client, methods.txn, { success }));
  }
  await served.scheduler.runFor(500);
}

/** A buffer counts if it has at least a page and the storage code allocated it. */
async function workOf(action: () => Promise<unknown>) {
  const work = { bytes: 0, calls: 0, buffers: 0 };
  served.platform.disk.readDelay = (_path, _position, length) => {
    work.bytes += length;
    work.calls++;
    return 0.1;
  };
  const construct = (type: new (...args: never[]) => object, args: never[]): object => {
    const isLarge = typeof args[0] === "number" && args[0] >= 4096;
    if (isLarge && /src.(base|mvcc|storage)./.test(new Error().stack!.split("\n")[2])) work.buffers++;
    return new type(...args);
  };
  for (const type of [Uint8Array, ArrayBuffer]) vi.stubGlobal(type.name, new Proxy(type, { construct }));
  await served.run(action());
  return work;
}

beforeAll(async () => {
  const { idleBytesMax } = bufferPool;
  bufferPool.idleBytesMax = memory.pooledBytes;
  served = await ServiceMember.start({ memory });
  ({ client } = served.connect());
  await write(keys, 1);
  await write(keys / 3, 3);
  return () => void (bufferPool.idleBytesMax = idleBytesMax);
}, 120_000);

afterEach(() => void vi.unstubAllGlobals());

async function get(count: number, keyAt: (at: number) => Buffer): Promise<void> {
  for (let at = 0; at < count; at++) await call(client, methods.range, { key: keyAt(at) });
}

test("a get of a recently written key reads nothing", async () => {
  expect((await workOf(() => get(100, (at) => keyOf(keys - 3 - 3 * at)))).calls).toBe(0);
});

test("a list reads the leaf of each row at most once", async () => {
  const { bytes, calls, buffers } = await workOf(async () => {
    for (let digit = 0; digit < 10; digit++) {
      await call(client, methods.range, {
        key: Buffer.from(`/pods/${digit}`),
        rangeEnd: Buffer.from(`/pods/${digit}~`),
      });
    }
  });
  expect(calls).toBeGreaterThan(keys / 10);
  expect(calls).toBeLessThan(keys);
  expect(bytes).toBeLessThan(keys * leafBytes);
  // It fills the staging memory once.
  expect(buffers).toBeLessThan(keys / 8);
});

test("a get that misses takes one read, into reused memory", async () => {
  const count = 1_000;
  const { bytes, calls, buffers } = await workOf(() => get(count, (at) => keyOf(at * 9 + 1)));
  expect(calls).toBeGreaterThan(count / 2);
  expect(calls).toBeLessThanOrEqual(count);
  expect(bytes).toBeLessThanOrEqual(count * leafBytes);
  expect(buffers).toBeLessThan(count / 8);
});

test("a compaction reads the file once, in large runs", async () => {
  const { store, backend } = served.member;
  const { size } = backend;
  const request = { revision: BigInt(store.currentRevision), physical: true };
  const { bytes, calls, buffers } = await workOf(() => call(client, methods.compact, request));
  expect(store.counters.compactedRows).toBe(keys / 3);
  expect(bytes).toBeGreaterThan(size / 2);
  expect(bytes).toBeLessThan(1.2 * size);
  expect(calls).toBeLessThan((10 * size) / MiB);
  expect(buffers).toBeLessThan((10 * size) / MiB);
});

test("a start reads the file once to validate its pages, and once for the index", async () => {
  const { disk, clock, log } = served.platform;
  const { size } = served.member.backend;
  await served.run(disk.copy("/data/member/snap/db", "/copy"));
  const { bytes, calls, buffers } = await workOf(async () => {
    const backend = await Backend.open(disk, clock, log, "/copy", { ...memory, keepsBranches: true });
    expect((await slicerOf(clock).run("test", Store.load(backend, noLeases, {}))).keyCount).toBe(keys);
  });
  expect(bytes).toBeGreaterThan(size / 2);
  expect(bytes).toBeLessThan(2.1 * size);
  expect(calls).toBeLessThan((10 * size) / MiB);
  expect(buffers).toBeLessThan((10 * size) / MiB);
});
