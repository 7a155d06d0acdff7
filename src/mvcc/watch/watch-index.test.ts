import * as fc from "fast-check";
import { expect, test } from "vitest";
import { matchedGroupsMax, WatchIndex } from "./watch-index.ts";
import { Watcher } from "./watcher.ts";
import type { WatchStream } from "./watch-stream.ts";

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const padded = (keyNumber: number): string => String(keyNumber).padStart(4, "0");

/** @param length - the number of keys from `first` on; 0 watches the single key, and -1 has no range end. */
function watcherOf(id: number, first: number, length: number): Watcher {
  const rangeEnd = length === 0 ? new Uint8Array(0) : length < 0 ? new Uint8Array(1) : bytes(padded(first + length));
  const options = {
    key: bytes(padded(first)),
    rangeEnd,
    startRevision: 0,
    prevKv: false,
    noPut: false,
    noDelete: false,
  };
  return new Watcher(BigInt(id), undefined as unknown as WatchStream, options, 1);
}

test("a key matches exactly the watchers whose range contains it, while hundreds of ranges are added and removed", async () => {
  const range = fc.tuple(fc.nat(3000), fc.oneof(fc.nat(20), fc.nat(3000), fc.constant(-1)));
  const step = fc.oneof(
    { weight: 3, arbitrary: fc.record({ add: range }) },
    { weight: 1, arbitrary: fc.record({ remove: fc.nat() }) },
    { weight: 1, arbitrary: fc.record({ match: fc.nat(3100) }) },
  );
  await fc.assert(
    fc.property(fc.array(step, { minLength: 1500, maxLength: 2500, size: "max" }), (steps) => {
      const index = new WatchIndex();
      const present: { watcher: Watcher; first: number; length: number }[] = [];
      let id = 0;
      const check = (keyNumber: number): void => {
        const found: bigint[] = [];
        const key = bytes(padded(keyNumber));
        for (let groups = index.match(key); ; groups = index.match(key, groups.at(-1))) {
          for (const group of groups) found.push(...group.watchers.map((watcher) => watcher.id));
          if (groups.length < matchedGroupsMax) break;
        }
        const expected = present
          .filter(({ first, length }) => first <= keyNumber && (length < 0 || keyNumber < first + Math.max(length, 1)))
          .map(({ watcher }) => watcher.id);
        expect(found.length).toBe(expected.length);
        expect(new Set(found)).toEqual(new Set(expected));
      };
      for (const each of steps) {
        if ("add" in each) {
          const [first, length] = each.add;
          const watcher = watcherOf(id++, first, length);
          index.add(watcher);
          present.push({ watcher, first, length });
        } else if ("remove" in each) {
          if (present.length === 0) continue;
          const [removed] = present.splice(each.remove % present.length, 1);
          index.remove(removed.watcher);
        } else {
          check(each.match);
        }
        expect(index.size).toBe(present.length);
      }
      for (let keyNumber = 0; keyNumber < 3100; keyNumber += 100) check(keyNumber);
      for (const { watcher } of present.splice(0)) index.remove(watcher);
      check(10);
      expect([...index.groups()]).toEqual([]);
    }),
    { numRuns: 4 },
  );
});
