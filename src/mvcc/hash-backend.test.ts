import { expect, test, vi } from "vitest";
import { base64, deleteRangeRequest, putRequest, rangeRequest } from "../../test/support/kv-json.ts";
import { MemoryBackend } from "../../test/support/memory-backend.ts";
import { CorruptionError } from "../base/corruption.ts";
import { runToCompletion, WorkMeter } from "../base/steps.ts";
import { hashBackend, hashedRevisions } from "./hash-backend.ts";
import { noLeases } from "./lease-book.ts";
import { Store } from "./store.ts";

const keyOf = (number: number): string => base64(Uint8Array.of(1 + number));
const hashOf = (rows: MemoryBackend) =>
  runToCompletion(
    hashBackend(rows, new WorkMeter(3), { low: 1, high: 2 }, { leases: noLeases, warn: () => undefined }),
  );

function put(store: Store, key: number, bytes: number): void {
  store.applyPut(putRequest({ key: keyOf(key), value: base64(new Uint8Array(bytes).fill(store.currentRevision)) }));
}

function stateOf(store: Store): unknown {
  const { currentRevision, compactRevision, pendingCompactions, keyCount, usage } = store;
  const pairs = [compactRevision + 1, currentRevision].map((revision) => {
    const request = rangeRequest({ key: "AA==", range_end: "AA==" });
    return store.range({ ...request, keysOnly: true, revision: Math.min(revision, currentRevision) }).response;
  });
  return { currentRevision, compactRevision, pendingCompactions, keyCount, usage, pairs };
}

test.each([1, 3, 20])(
  "equals the store's hash and index after every change and compaction step, with %i keys",
  (keys) => {
    let state = keys;
    const below = (limit: number): number => (state = (state * 48_271) % 0x7fff_ffff) % limit;
    const rows = new MemoryBackend();
    const store = Store.open(rows);
    for (let step = 0; step < 150; step++) {
      const expected = runToCompletion(Store.open(rows).hashKv(0).run(new WorkMeter()));
      const { hash, loaded } = hashOf(rows);
      expect(hash).toEqual({ ...expected, keyCount: store.keyCount });
      const installed = Store.open(rows);
      installed.adopt(runToCompletion(installed.prepare(rows, noLeases, loaded)));
      expect(stateOf(installed)).toEqual(stateOf(Store.open(rows)));
      expect(expected).toMatchObject(runToCompletion(hashedRevisions(rows)));
      const [action, key, revision] = [below(10), below(keys), store.currentRevision - below(8)];
      const range = deleteRangeRequest({ key: keyOf(key), range_end: keyOf(key + 2) });
      if (action < 5) put(store, key, action === 0 ? 40_000 : below(100));
      else if (action === 5) runToCompletion(store.applyDeleteRange(range));
      else if (action === 6 && revision > Math.max(store.compactRevision, 0)) store.compact(revision);
      else if (action === 7) store.stepCompaction(2);
      else while (store.stepCompaction(64) !== "idle");
    }
  },
);

test("reads each row of a compacted database once, in one scan, so that no row escapes the order check", () => {
  const rows = new MemoryBackend();
  const store = Store.open(rows);
  for (let count = 0; count < 30; count++) put(store, count % 10, 10);
  store.compact(store.currentRevision - 5);
  while (store.stepCompaction(64) !== "idle");
  const scan = rows.scanRows.bind(rows);
  let visits = 0;
  vi.spyOn(rows, "scanRows").mockImplementation((from, to, visit) =>
    scan(from, to, (...row) => visit(...row) && ++visits > 0),
  );
  const pin = vi.spyOn(rows, "pin");
  hashOf(rows);
  expect([visits, pin.mock.calls.length]).toEqual([15, 0]);
});

test("rejects a database whose scan does not end at its last row", () => {
  const rows = new MemoryBackend();
  const store = Store.open(rows);
  for (let count = 0; count < 3; count++) put(store, count, 10);
  vi.spyOn(rows, "lastRow").mockReturnValue({ main: 3, sub: 0 });
  expect(() => hashOf(rows)).toThrow(CorruptionError);
});
