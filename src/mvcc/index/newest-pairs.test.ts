import { expect, test } from "vitest";
import { emptyBytes } from "../../base/bytes.ts";
import { writeBytes } from "../../wire/hot/wire-writer.ts";
import { PairEncoder } from "../stored-pair.ts";
import { KeyIndex } from "./key-index.ts";
import { PairMemory } from "./newest-pairs.ts";
import { RevisionList } from "./revision-list.ts";

const tag = 0x12;

test("pairs are encoded like their rows, for any key length and any size of the numbers", () => {
  // Eight of these bytes can form a NaN when read as a double.
  const nanBytes = [0x7f, 0xff, 0xf0, 0xf8];
  const lengths = [...Array.from({ length: 300 }, (_, at) => at + 2), 16_383, 16_384, 17_000, 40_000];
  const creates = [2, 127, 128, 16_383, 2 ** 14, 2 ** 21 - 1, 2 ** 21, 2 ** 28 - 1, 2 ** 28, 2 ** 32, 2 ** 52];
  const index = new KeyIndex();
  const list = new RevisionList();
  const expected = new PairMemory(new Uint8Array(1 << 18));
  for (const [at, length] of lengths.entries()) {
    const key = Uint8Array.from({ length }, (_, position) =>
      position === 0 ? at : nanBytes[(position * at + (position >> 3)) & 3],
    );
    const create = creates[at % creates.length];
    const puts = [1, 127, 128][at % 3];
    let slot = index.find(key);
    expect(slot).toBe(-1);
    for (let put = 0; put < puts; put++) slot = index.put(slot, key, create + put, 3, false, 10);
    const last = create + puts - 1;
    list.push(last, 3, slot);
    const pair = new PairEncoder().encode(key, create, last, puts, emptyBytes, 0n);
    expected.end = writeBytes(expected.bytes, expected.end, tag, pair);
  }
  const memory = new PairMemory(new Uint8Array(1 << 18));
  expect(index.newestPairs.write(tag, list, 0, list.length, memory)).toBe(list.length);
  expect(memory.end).toBe(expected.end);
  expect(Buffer.compare(memory.bytes, expected.bytes)).toBe(0);
});

test("writing stops before a modified, leased or deleted key, and when the buffer is full", () => {
  const index = new KeyIndex();
  const list = new RevisionList();
  const put = (name: string, main: number, isLeased = false): void => {
    const key = new Uint8Array(Buffer.from(name));
    list.push(main, 0, index.put(index.find(key), key, main, 0, isLeased, 10));
  };
  put("a", 2);
  put("changed", 3);
  index.put(index.find(Buffer.from("changed")), Buffer.from("changed"), 4, 0, false, 10);
  put("leased", 5, true);
  put("deleted", 6);
  index.tombstone(index.find(Buffer.from("deleted")), 7, 0, 10);
  for (let main = 10; main < 20; main++) put(`key${main}`, main);
  const memory = new PairMemory(new Uint8Array(150));
  const stops = [0, 2, 3, 4].map((from) => index.newestPairs.write(tag, list, from, list.length, memory));
  expect(stops.slice(0, 3)).toEqual([1, 2, 3]);
  expect(stops[3]).toBeGreaterThan(6);
  expect(stops[3]).toBeLessThan(list.length);
  expect(memory.end).toBeLessThanOrEqual(150);
  expect(memory.bytes.subarray(memory.end).every((byte) => byte === 0)).toBe(true);
});
