import * as fc from "fast-check";
import { expect, test } from "vitest";
import { Store } from "../mvcc/store.ts";
import { runToCompletion } from "../base/steps.ts";
import { MemoryBackend } from "../../test/support/memory-backend.ts";
import { buckets } from "../storage/backend/bucket.ts";
import { EtcdError } from "../wire/errors.ts";
import { DueHeap } from "./due-heap.ts";
import { Lessor, type LessorOptions } from "./lessor.ts";

const options: LessorOptions = { minTtlSeconds: 2, persistCheckpoints: false };

function open(overrides: Partial<LessorOptions> = {}, backend = new MemoryBackend()): Lessor {
  const lessor = Lessor.open(backend, { ...options, ...overrides });
  Store.open(new MemoryBackend(), lessor);
  return lessor;
}

function reasonOf(run: () => void): string {
  try {
    run();
  } catch (error) {
    if (error instanceof EtcdError) return error.reason;
    throw error;
  }
  return "none";
}

test("grants are validated, raised to the minimum TTL, and stored in etcd's format", () => {
  const backend = new MemoryBackend();
  const lessor = open({}, backend);
  expect(reasonOf(() => lessor.grant(0n, 5, 0))).toBe("leaseNotFound");
  expect(reasonOf(() => lessor.grant(1n, 9_000_000_001, 0))).toBe("leaseTtlTooLarge");
  expect(lessor.grant(1n, -5, 0).ttlSeconds).toBe(2);
  expect(reasonOf(() => lessor.grant(1n, 5, 0))).toBe("leaseExists");
  lessor.grant(0x7fff_ffff_ffff_fff1n, 300, 0);
  const rows: string[] = [];
  backend.range(buckets.lease, new Uint8Array(0), undefined, 0, (key, value) => {
    rows.push(`${Buffer.from(key).toString("hex")} ${Buffer.from(value).toString("hex")}`);
    return true;
  });
  expect(rows).toEqual(["0000000000000001 08011002", "7ffffffffffffff1 08f1ffffffffffffff7f10ac02"]);
  runToCompletion(lessor.revoke(1n));
  expect(reasonOf(() => runToCompletion(lessor.revoke(1n)))).toBe("leaseNotFound");
  expect(runToCompletion(open({}, backend).leaseIds())).toEqual([0x7fff_ffff_ffff_fff1n]);
});

test("only the primary expires leases; promotion resets every TTL and adds the extension", () => {
  const lessor = open();
  lessor.grant(1n, 10, 0);
  expect(lessor.takeExpired(1e12, 10)).toEqual([]);
  expect(lessor.remainingSeconds(1n, 0)).toBe(Infinity);
  lessor.promote(1000, 5000);
  expect(lessor.remainingSeconds(1n, 5001)).toBe(10);
  expect(lessor.takeExpired(15_999, 10)).toEqual([]);
  expect(lessor.takeExpired(16_000, 10)).toEqual([1n]);
  lessor.demote();
  expect(lessor.takeExpired(1e12, 10)).toEqual([]);
  expect(lessor.remainingSeconds(2n, 0)).toBeUndefined();
});

test("expired leases are returned in batches, earliest first, and again after the retry interval until revoked", () => {
  const lessor = open({ expiredRetryMs: 7000 });
  lessor.promote(0, 0);
  for (let id = 1n; id <= 5n; id++) lessor.grant(id, 20 - Number(id), 0);
  expect(lessor.takeExpired(20_000, 2)).toEqual([5n, 4n]);
  expect(lessor.takeExpired(20_000, 10)).toEqual([3n, 2n, 1n]);
  expect(lessor.takeExpired(26_999, 10)).toEqual([]);
  runToCompletion(lessor.revoke(5n));
  expect(new Set(lessor.takeExpired(27_000, 10))).toEqual(new Set([1n, 2n, 3n, 4n]));
});

test("a renewal resets the TTL; renewing an expired lease must wait for its revocation", () => {
  const lessor = open();
  lessor.promote(0, 0);
  lessor.grant(1n, 10, 0);
  expect(lessor.renew(1n, 9999)).toMatchObject({ id: 1n, ttlSeconds: 10 });
  expect(lessor.takeExpired(19_998, 10)).toEqual([]);
  expect(lessor.renew(1n, 19_999)).toBe("expired");
  const revoked: bigint[] = [];
  lessor.onRevoked = (id) => revoked.push(id);
  runToCompletion(lessor.revoke(1n));
  expect(revoked).toEqual([1n]);
  expect(reasonOf(() => lessor.renew(1n, 20_000))).toBe("leaseNotFound");
});

test("checkpoints fall due periodically, and the checkpointed TTL applies at the next promotion", () => {
  const backend = new MemoryBackend();
  const lessor = open({ checkpointIntervalMs: 300_000, persistCheckpoints: true }, backend);
  lessor.promote(0, 0);
  lessor.grant(1n, 1000, 0);
  lessor.grant(2n, 300, 0);
  expect(lessor.takeCheckpoints(299_999, 10)).toEqual([]);
  expect(lessor.takeCheckpoints(300_000, 10)).toEqual([{ id: 1n, remainingTtlSeconds: 700 }]);
  lessor.checkpoint(1n, 700, 300_000);
  lessor.checkpoint(99n, 5, 300_000);
  expect(lessor.takeCheckpoints(600_000, 10)).toEqual([{ id: 1n, remainingTtlSeconds: 400 }]);

  const reopened = open({ checkpointIntervalMs: 300_000, persistCheckpoints: true }, backend);
  expect(reopened.lookup(1n)).toMatchObject({ ttlSeconds: 1000, remainingTtlSeconds: 700 });
  reopened.promote(0, 0);
  expect(reopened.remainingSeconds(1n, 0)).toBe(700);
});

test("a checkpoint is written only if persistCheckpoints is set", () => {
  const backend = new MemoryBackend();
  const lessor = open({}, backend);
  lessor.grant(1n, 1000, 0);
  lessor.checkpoint(1n, 10, 0);
  expect(open({}, backend).lookup(1n)?.remainingTtlSeconds).toBe(0);
  lessor.persistCheckpoints = true;
  lessor.checkpoint(1n, 10, 0);
  expect(open({}, backend).lookup(1n)?.remainingTtlSeconds).toBe(10);
});

test("promotion schedules many leases in steps, and their expiry times are correct meanwhile", () => {
  const lessor = open();
  const count = 5000;
  for (let id = 1; id <= count; id++) lessor.grant(BigInt(id), 60, 0);
  lessor.promote(0, 0);
  expect(lessor.takeExpired(60_000, count)).toHaveLength(512);
  runToCompletion(lessor.scheduleRemaining());
  lessor.demote();
  expect(lessor.remainingSeconds(4000n, 0)).toBe(Infinity);

  lessor.promote(1000, 100_000);
  expect(lessor.remainingSeconds(5000n, 110_000)).toBe(51);
  expect(lessor.isExpired(4999n, 110_000)).toBe(false);
  expect(lessor.renew(4998n, 110_000)).not.toBe("expired");
  runToCompletion(lessor.revoke(4997n));
  lessor.checkpoint(4996n, 5, 110_000);
  expect([...lessor.scheduleRemaining()].length).toBeGreaterThanOrEqual(8);
  expect(lessor.takeExpired(160_999, count)).toEqual([]);
  expect(new Set(lessor.takeExpired(161_000, count)).size).toBe(count - 2);
});

test("the leases of a snapshot are read in steps", () => {
  const backend = new MemoryBackend();
  const lessor = open({}, backend);
  for (let id = 1n; id <= 2100n; id++) lessor.grant(id, 60, 0);
  expect([...open().prepare(backend)]).toHaveLength(4);
  expect(open({}, backend).leaseCount).toBe(2100);
});

test("leases are listed by expiry time, and the keys of a lease in byte order", () => {
  const lessor = Lessor.open(new MemoryBackend(), options);
  const store = Store.open(new MemoryBackend(), lessor);
  lessor.promote(0, 0);
  lessor.grant(1n, 30, 0);
  lessor.grant(2n, 10, 0);
  expect(runToCompletion(lessor.leaseIds())).toEqual([2n, 1n]);
  const put = { value: new Uint8Array(0), lease: 1n, prevKv: false, ignoreValue: false, ignoreLease: false };
  for (const key of [200, 70, 3]) store.applyPut({ ...put, key: Uint8Array.of(key) });
  expect(lessor.attach(9n, 5)).toBe(false);
  expect(lessor.detach(9n, 0)).toBe(false);
  lessor.detach(1n, 1);
  expect([lessor.leaseOf(0), lessor.leaseOf(1)]).toEqual([1n, 0n]);
  expect(runToCompletion(lessor.keysOf(1n))).toEqual([new Uint8Array([3]), new Uint8Array([200])]);
});

test("the heap returns entries by due time after any sequence of inserts, reschedules and removals", async () => {
  const step = fc.record({ entry: fc.nat(9), due: fc.nat(50), remove: fc.boolean() });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const heap = new DueHeap();
      const model = new Map<number, number>();
      for (const { entry, due, remove } of steps) {
        if (remove) {
          heap.remove(entry);
          model.delete(entry);
        } else {
          heap.schedule(entry, due);
          model.set(entry, due);
        }
        expect(heap.size).toBe(model.size);
        expect(heap.firstDueMs).toBe(Math.min(...model.values()));
      }
      const drained: number[] = [];
      for (; heap.size > 0; heap.remove(heap.first)) drained.push(model.get(heap.first)!);
      expect(drained).toEqual([...model.values()].sort((a, b) => a - b));
    }),
  );
});
