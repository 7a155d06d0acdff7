import * as fc from "fast-check";
import { expect, test } from "vitest";
import { fullOr } from "../../test/support/counts.ts";
import { Attachments, noLease } from "./attachments.ts";
import { LeaseTable } from "./lease-table.ts";

const rowOf = (id: bigint) => ({ id, ttlSeconds: 5, remainingTtlSeconds: 0 });
const ascending = (items: readonly number[]): number[] => items.toSorted((a, b) => a - b);

test("leases are found by ID through growth and removal, and their slots are reused", () => {
  const table = new LeaseTable({ low: 1, high: 2 });
  // Negative IDs, and IDs that differ only in their upper half.
  const ids = Array.from({ length: 20_000 }, (_, at) => (BigInt(at - 10_000) << 32n) + 7n);
  for (const id of ids) table.set(rowOf(id), 0);
  for (const id of ids.filter((_, at) => at % 2 === 1)) table.remove(table.find(id));
  expect(ids.filter((id, at) => table.idOf(table.find(id)) !== (at % 2 === 0 ? id : 0n))).toEqual([]);
  for (let id = 100n; id < 10_100n; id++) table.set(rowOf(id), 0);
  expect([table.size, [...table.slots()].length]).toEqual([20_000, 20_000]);
});

test("a lease that reuses a slot inherits no keys", () => {
  const table = new LeaseTable({ low: 1, high: 2 });
  const slot = table.set(rowOf(1n), 0);
  table.attach(1n, 9);
  table.remove(slot);
  expect(table.set(rowOf(2n), 0)).toBe(slot);
  expect([[...table.attachments.itemsOf(slot)], table.attachments.ownerOf(9)]).toEqual([[], noLease]);
});

test("attachments match a reference model, for leases with few items and with many", async () => {
  const run = fc.record({ first: fc.nat(100), count: fc.nat(150), stride: fc.nat(3), slot: fc.nat(3) });
  const property = fc.property(fc.array(run, { minLength: 10, maxLength: 30 }), (runs) => {
    const attachments = new Attachments();
    const model = new Map<number, number>();
    for (const { first, count, stride, slot } of runs) {
      for (let at = 0; at < count; at++) {
        const item = (first + at * stride) % 160;
        attachments.set(item, slot);
        model.set(item, slot);
      }
      expect([...model.keys()].map((item) => attachments.ownerOf(item))).toEqual([...model.values()]);
      for (const each of [1, 2, 3]) {
        const items = ascending([...model.keys()].filter((item) => model.get(item) === each));
        expect([ascending([...attachments.itemsOf(each)]), attachments.countOf(each)]).toEqual([items, items.length]);
      }
    }
  });
  await fc.assert(property, { seed: 1, numRuns: fullOr(40, 10) });
});
