/** The widths and containers that only tens of millions of keys would exhaust; see docs/reference/limits.md. */
/* oxlint-disable no-extend-native -- the limits of maps and arrays are lowered for the duration of one call */
import { expect, test } from "vitest";
import { Attachments } from "../lease/attachments.ts";
import { BufferedRows } from "../storage/backend/buffered-rows.ts";
import { Freelist } from "../storage/bbolt/freelist.ts";
import { Columns } from "./index/columns.ts";
import { KeyIndex } from "./index/key-index.ts";
import { noHistory, RevisionPool } from "./index/revision-pool.ts";
import { prefixShare } from "./value-ranks.ts";

/** V8's limits, scaled down. */
const entriesMax = 10_000;

/** Runs `work` with maps and arrays that cannot grow beyond {@link entriesMax}. */
function withSmallContainers(work: (count: number) => void): void {
  const [set, push] = [Reflect.get(Map.prototype, "set"), Reflect.get(Array.prototype, "push")];
  Map.prototype.set = function (key, value) {
    if (this.size >= entriesMax) throw new RangeError("Map maximum size exceeded");
    return set.call(this, key, value);
  };
  Array.prototype.push = function (...items) {
    if (this.length >= entriesMax) throw new RangeError("Invalid array length");
    return push.apply(this, items);
  };
  try {
    work(2 * entriesMax);
  } finally {
    Map.prototype.set = set;
    Array.prototype.push = push;
  }
}

test("any number of keys can be 2^32 revisions old, and be removed", () => {
  const columns = new Columns();
  withSmallContainers((count) => {
    for (let slot = 0; slot < count; slot++) {
      columns.page(columns.allocate()).main[columns.at(slot)] = 2 ** 33;
      columns.setCreate(slot, slot);
    }
    for (let slot = 0; slot < count; slot++) columns.release(slot);
  });
  expect([columns.create(15_000), columns.allocate()]).toEqual([15_000, 19_999]);
});

test("histories of all classes share the 32 bits of a handle, and any number can be freed", () => {
  const pool = new RevisionPool(2 ** 23 - 20);
  const handles = new Uint32Array(2 * entriesMax);
  const lengthOf = (key: number): number => (key % 5000 === 0 ? 5000 : key % 100 === 0 ? 9 : 1);
  for (let round = 0; round < 2; round++) {
    for (let key = 0; key < handles.length; key++) {
      handles[key] = noHistory;
      for (let at = 0; at < lengthOf(key); at++) handles[key] = pool.append(handles[key], key + at, at, key);
    }
    const isWrong = (handle: number, key: number): boolean =>
      pool.main(handle, pool.count(handle) - 1) !== key + lengthOf(key) - 1 || pool.bytes(handle, 0) !== key;
    expect(handles.findIndex(isWrong)).toBe(-1);
    expect(handles.some((handle) => handle >= 2 ** 31)).toBe(true);
    withSmallContainers(() => handles.forEach((handle) => pool.free(handle)));
  }
});

test("a revision can have 2^31 changes", () => {
  const index = new KeyIndex();
  const key = Uint8Array.of(1);
  const slot = index.put(-1, key, 2, 2 ** 30, false, 50);
  expect([index.isLeased(slot), index.liveBytes(slot)]).toEqual([false, 50]);
  index.tombstone(slot, 2, 2 ** 30 + 1, 40);
  index.put(slot, key, 2, 2 ** 31 - 1, true, 51);
  expect([index.isLeased(slot), index.usage(slot)]).toMatchObject([true, { liveBytes: 51, historyBytes: 90 }]);
  expect(index.describe(key)).toBe("{2.1073741824, 2.1073741825(t)}{2.2147483647}");
});

test("a lease can have any number of keys, and any number of leases can have many", () => {
  const attachments = new Attachments();
  withSmallContainers((count) => {
    for (let item = 0; item < count; item++) attachments.set(item, 1);
    for (let lease = 2; lease < entriesMax + 10; lease++) {
      for (let item = 0; item < 65; item++) attachments.set(count + (item === 0 ? 65 + lease : item), lease);
    }
  });
  expect([attachments.itemsOf(1).length, ...attachments.itemsOf(9000)]).toEqual([20_000, 29_065]);
});

test("any number of pages can be written while a reader is open", () => {
  const freelist = new Freelist();
  freelist.addReader(1);
  withSmallContainers((count) => {
    for (let id = 2; id < count; id++) freelist.noteWritten(id, 2);
  });
  freelist.free(15_000, 1, 3);
  freelist.releasePending();
  expect(freelist.freeCount).toBe(1);
});

test("the rows of one commit can come from more than 2^21 buffers", () => {
  const rows = new BufferedRows();
  const values = [Uint8Array.of(0, 1).subarray(1), Uint8Array.of(0, 2).subarray(1)];
  for (let sub = 0; sub < 2 ** 21 + 2; sub++) rows.append(1, sub, true, values[sub & 1]);
  expect([...rows.value(2 ** 21), ...rows.value(2 ** 21 + 1)]).toEqual([1, 2]);
});

test.each([1, 2 ** 21, 2 ** 28, 2 ** 31])("the prefixes of %d sorted values have 32-bit offsets", (values) => {
  expect(prefixShare(values)).toBeGreaterThan(0);
  expect(prefixShare(values) * values).toBeLessThan(2 ** 32);
});
