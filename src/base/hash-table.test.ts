import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { HashTable } from "./hash-table.ts";

/** A set of 32-bit keys with a custom hash function. */
class Numbers {
  readonly keys: number[] = [];
  readonly #hashOf: (key: number) => number;
  readonly table = new HashTable(this);

  constructor(hashOf: (key: number) => number) {
    this.#hashOf = hashOf;
  }

  slotHasKey(slot: number, key: Uint8Array): boolean {
    return this.keys[slot] === new Uint32Array(key.slice().buffer)[0];
  }

  slotHash(slot: number): number {
    return this.#hashOf(this.keys[slot]);
  }

  add(key: number): void {
    this.table.add(this.#hashOf(key), this.keys.push(key) - 1);
  }

  remove(key: number): void {
    this.table.remove(this.#hashOf(key), this.find(key));
  }

  find(key: number): number {
    return this.table.find(new Uint8Array(new Uint32Array([key]).buffer), this.#hashOf(key));
  }
}

const mixed = (key: number): number => Math.imul(key ^ (key >>> 15), 0x85eb_ca6b) >>> 0;
const hashes: Record<string, (key: number) => number> = {
  "spread evenly": mixed,
  "mostly equal": (key) => mixed(key % 3),
  "equal in their upper bits": (key) => mixed(key) & 0xffff,
  "equal in their lower bits": (key) => (mixed(key) & 0xffff_0000) >>> 0,
};

test.each(Object.keys(hashes))("the table finds exactly the keys it contains, with hashes %s", async (name) => {
  const key = fc.integer({ min: 1, max: 200 });
  await fc.assert(
    fc.property(fc.boolean(), fc.array(fc.tuple(fc.boolean(), key), { maxLength: 400 }), (isLoaded, steps) => {
      const numbers = new Numbers(hashes[name]);
      const present = new Set<number>();
      if (isLoaded) numbers.table.beginLoad();
      for (const [isAdded, changed] of steps) {
        if (isAdded && !present.has(changed)) {
          numbers.add(changed);
          present.add(changed);
        } else if (!isAdded && !isLoaded && present.delete(changed)) {
          numbers.remove(changed);
        }
      }
      numbers.table.endLoad();
      for (let wanted = 1; wanted <= 200; wanted++) expect(numbers.find(wanted) >= 0).toBe(present.has(wanted));
    }),
  );
});

test.each([false, true])("a table grows through many segments, and shrinks (bulk load: %s)", (isLoaded) => {
  const numbers = new Numbers(mixed);
  if (isLoaded) numbers.table.beginLoad();
  for (let key = 0; key < 50_000; key++) numbers.add(key);
  if (isLoaded) numbers.table.endLoad();
  for (let key = 50_000; key < 60_000; key++) numbers.add(key);
  for (let key = 0; key < 60_000; key += 2) numbers.remove(key);
  let wrong = 0;
  for (let key = 0; key < 60_000; key++) if (numbers.find(key) !== (key % 2 === 0 ? -1 : key)) wrong++;
  expect(wrong).toBe(0);
  expect(numbers.table.allocatedBytes).toBeLessThan(60_000 * 10);
});

test("probes stay short in a segment of a table with a billion keys", () => {
  // Such a segment's entries share the upper 18 bits of their hashes.
  const numbers = new Numbers((key) => key);
  const keys = Array.from({ length: 4000 }, (_, at) => (at * 10_007) % 2 ** 14);
  for (const key of keys) numbers.add(key);
  for (const key of keys) numbers.add(key + 2 ** 14);
  const rehashes = vi.spyOn(numbers, "slotHash");
  for (const key of keys.slice(0, 100)) numbers.remove(key);
  expect(rehashes.mock.calls.length).toBeLessThan(100 * 50);
});
