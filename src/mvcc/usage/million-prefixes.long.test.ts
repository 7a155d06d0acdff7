import { expect, test } from "vitest";
import { runToCompletion } from "../../base/steps.ts";
import { KeyIndex } from "../index/key-index.ts";
import { Growth } from "../../server/usage/growth.ts";
import { largestPrefixes } from "./largest-prefixes.ts";

const count = 1_000_000;
/** A map of a million prefixes takes more than 100 MB. */
const memoryMax = 20e6;

test("a scan of a million prefixes uses bounded memory and finds the few large ones", () => {
  const index = new KeyIndex();
  index.beginLoad();
  let bytes = 0;
  for (let number = 0; number < count; number++) {
    const size = number % 100_000 === 7 ? 10_000_000 : 200;
    bytes += size;
    const key = new Uint8Array(Buffer.from(`/users/${number}/profile`));
    index.load(key, number + 2, 0, false, number + 2, 1, false, size);
  }
  runToCompletion(index.endLoad());
  const growth = new Growth();
  let peakBytes = 0;
  const before = process.memoryUsage().heapUsed;
  for (let round = 0; round < 5; round++) {
    const walk = largestPrefixes(index);
    for (let step = walk.next(); ; step = walk.next()) {
      peakBytes = Math.max(peakBytes, process.memoryUsage().heapUsed - before);
      if (step.done !== true) continue;
      const { total, prefixes } = step.value;
      expect(total).toEqual({ keys: count, liveBytes: bytes, historyRows: 0, historyBytes: 0 });
      expect(prefixes.filter(({ isKey, liveBytes }) => isKey && liveBytes === 10_000_000)).toHaveLength(10);
      expect(prefixes.length).toBeLessThan(20);
      growth.record(round * 10_000, step.value);
      break;
    }
  }
  expect(peakBytes).toBeLessThan(memoryMax);
});
