import { expect, test } from "vitest";
import { MemoryBackend } from "../../test/support/memory-backend.ts";
import { goSort } from "../base/go-sort.ts";
import { runToCompletion } from "../base/steps.ts";
import { SeededRandom } from "../platform/virtual/random.ts";
import { decodeKeyValue } from "../wire/hot/key-value.ts";
import { SortOrder, SortTarget } from "../wire/hot/types.ts";
import { wholeRange } from "./range.ts";
import { Store } from "./store.ts";

test.each([SortOrder.Ascend, SortOrder.Descend])(
  "values that differ only after their cached prefixes sort as in upstream etcd (order %i)",
  (sortOrder) => {
    const random = new SeededRandom(sortOrder);
    const store = Store.open(new MemoryBackend());
    // With 2,048 keys, a prefix has 16 KiB.
    const pairs = Array.from({ length: 2_048 }, (_, at) => {
      const length = at % 8 === 0 ? 16_383 + random.below(4) : random.below(3);
      return {
        key: Buffer.from(String(at).padStart(4, "0")),
        value: Buffer.alloc(length, 1).fill(random.below(3), Math.max(length - 1, 0)),
      };
    });
    for (const pair of pairs)
      store.applyPut({ ...pair, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false });
    const all = wholeRange({ key: Buffer.from("0"), rangeEnd: Buffer.from("9") });
    const { kvs } = runToCompletion(
      store.rangeInSteps({ ...all, sortOrder, sortTarget: SortTarget.Value }, Infinity),
    ).response;
    const sign = sortOrder === SortOrder.Descend ? -1 : 1;
    goSort(pairs, (a, b) => sign * Buffer.compare(a.value, b.value) < 0);
    expect(kvs.map((kv) => Buffer.from(decodeKeyValue(kv).key).toString())).toEqual(
      pairs.map(({ key }) => key.toString()),
    );
  },
);
