import { expect, test } from "vitest";
import { ShardedMap } from "./sharded-map.ts";

test.each([BigInt, String])("entries survive growth, replacement and deletion during iteration: %o", (keyOf) => {
  const count = 20_000;
  const map = new ShardedMap<bigint | string, { index: number }>();
  for (let index = 0; index < count; index++) map.set(keyOf(index), { index: -1 });
  // Free capacity in the first map must not duplicate a key that is in a shard.
  expect([map.delete(keyOf(0)), map.delete(keyOf(0)), map.has(keyOf(0))]).toEqual([true, false, false]);
  for (let index = count - 1; index >= 0; index--) map.set(keyOf(index), { index });
  expect([map.size, map.get(keyOf(0)), map.get(keyOf(count - 1))]).toEqual([count, { index: 0 }, { index: count - 1 }]);
  let deleted = 0;
  for (const { index } of map.values()) deleted += Number(map.delete(keyOf(index)));
  expect([deleted, map.size, [...map.values()]]).toEqual([count, 0, []]);
});
