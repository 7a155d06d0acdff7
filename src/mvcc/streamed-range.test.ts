import * as fc from "fast-check";
import { expect, test } from "vitest";
import { fullOr } from "../../test/support/counts.ts";
import { MemoryBackend } from "../../test/support/memory-backend.ts";
import { Lessor } from "../lease/lessor.ts";
import { runToCompletion } from "../base/steps.ts";
import type { RangeRequest } from "../wire/hot/types.ts";
import { Store } from "./store.ts";
import type { StreamedRange } from "./streamed-range.ts";

const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text));
const keyOf = (index: number): string => `key${String(index).padStart(3, "0")}`;

const request: RangeRequest = {
  key: bytes("key"),
  rangeEnd: bytes("kez"),
  limit: 0,
  revision: 0,
  sortOrder: 0,
  sortTarget: 0,
  serializable: false,
  keysOnly: false,
  countOnly: false,
  minModRevision: 0,
  maxModRevision: 0,
  minCreateRevision: 0,
  maxCreateRevision: 0,
};

function put(store: Store, index: number, value: string): void {
  const defaults = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  store.applyPut({ key: bytes(keyOf(index)), value: bytes(value), ...defaults });
}

const del = (store: Store, index: number): unknown =>
  runToCompletion(store.applyDeleteRange({ key: bytes(keyOf(index)), rangeEnd: bytes(""), prevKv: false }));

const keys = 20;
const step = fc.oneof(
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("read" as const), pairs: fc.constantFrom(1, 2) }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant("put" as const), index: fc.nat(keys * 2) }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("delete" as const), index: fc.nat(keys * 2) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("compact" as const) }) },
  { weight: 5, arbitrary: fc.record({ kind: fc.constant("step" as const), units: fc.integer({ min: 5, max: 100 }) }) },
);

test("a stream returns the state at its start, regardless of writes and compactions between reads", async () => {
  const run = fc.property(
    fc.boolean(),
    fc.nat(3),
    fc.array(step, { minLength: 30, maxLength: 60 }),
    (keysOnly, age, steps) => {
      const backend = new MemoryBackend();
      const store = Store.open(backend);
      for (let index = 0; index < keys; index++) put(store, index, "first");
      for (let index = 0; index < keys; index += 3) del(store, index);
      const streamRequest = { ...request, keysOnly, revision: store.currentRevision - age };
      const expected = store.range(streamRequest).response.kvs.map((row) => Buffer.from(row).toString("latin1"));
      const stream = runToCompletion(store.streamRange(streamRequest));
      const seen: string[] = [];
      const read = (pairs: number): void => {
        runToCompletion(stream.next(pairs, Infinity, (row) => void seen.push(Buffer.from(row).toString("latin1"))));
      };
      for (const action of steps) {
        if (action.kind === "read") read(action.pairs);
        else if (action.kind === "put") put(store, action.index, "later");
        else if (action.kind === "delete") del(store, action.index);
        else if (action.kind === "step") store.stepCompaction(action.units);
        else if (store.compactRevision < store.currentRevision) store.compact(store.currentRevision);
      }
      while (stream.remaining > 0) read(7);
      expect(seen).toEqual(expected);
      stream.close();
      while (store.stepCompaction(1000) !== "idle");
      expect([store.pendingCompactions, backend.openViews]).toEqual([0, 0]);
    },
  );
  await fc.assert(run, { numRuns: fullOr(100, 25) });
});

test("a stream continues after a snapshot has replaced the database", () => {
  const backend = new MemoryBackend();
  const store = Store.open(backend);
  for (let index = 0; index < keys; index++) put(store, index, "first");
  const stream = runToCompletion(store.streamRange(request));
  const count = (range: StreamedRange, pairsMax: number): number => {
    let pairs = 0;
    runToCompletion(range.next(pairsMax, Infinity, () => pairs++));
    return pairs;
  };
  expect(count(stream, 10)).toBe(10);
  const leases = Lessor.open(new MemoryBackend(), { minTtlSeconds: 2, persistCheckpoints: false });
  const prepared = runToCompletion(store.prepare(new MemoryBackend(), leases));
  const late = runToCompletion(store.streamRange({ ...request, keysOnly: true }));
  for (let row = backend.rows.at(-1); row !== undefined; row = backend.rows.at(-1)) {
    backend.deleteRow(row.main, row.sub, row.tombstone);
  }
  store.adopt(prepared);
  expect(count(stream, keys)).toBe(keys - 10);
  expect(count(late, keys)).toBe(keys);
  stream.close();
  late.close();
  expect(backend.openViews).toBe(0);
});
