import { expect, test, vi } from "vitest";
import { base64, deleteRangeRequest, putRequest } from "../../test/support/kv-json.ts";
import { MemoryBackend } from "../../test/support/memory-backend.ts";
import { runToCompletion, WorkMeter } from "../base/steps.ts";
import { hashBackend, hashedRevisions } from "./hash-backend.ts";
import { Store } from "./store.ts";

const keyOf = (number: number): string => base64(Uint8Array.of(1 + number));
const hashOf = (rows: MemoryBackend) => runToCompletion(hashBackend(rows, new WorkMeter(3), { low: 1, high: 2 }));

function put(store: Store, key: number, bytes: number): void {
  store.applyPut(putRequest({ key: keyOf(key), value: base64(new Uint8Array(bytes).fill(store.currentRevision)) }));
}

test.each([1, 3, 20])("equals the store's hash after every change and compaction step, with %i keys", (keys) => {
  let state = keys;
  const below = (limit: number): number => (state = (state * 48_271) % 0x7fff_ffff) % limit;
  const rows = new MemoryBackend();
  const store = Store.open(rows);
  for (let step = 0; step < 150; step++) {
    const expected = runToCompletion(Store.open(rows).hashKv(0).run(new WorkMeter()));
    expect(hashOf(rows)).toEqual({ ...expected, keyCount: store.keyCount });
    expect(expected).toMatchObject(runToCompletion(hashedRevisions(rows)));
    const [action, key, revision] = [below(10), below(keys), store.currentRevision - below(8)];
    const range = deleteRangeRequest({ key: keyOf(key), range_end: keyOf(key + 2) });
    if (action < 5) put(store, key, action === 0 ? 40_000 : below(100));
    else if (action === 5) runToCompletion(store.applyDeleteRange(range));
    else if (action === 6 && revision > Math.max(store.compactRevision, 0)) store.compact(revision);
    else if (action === 7) store.stepCompaction(2);
    else while (store.stepCompaction(64) !== "idle");
  }
});

test("reads each row of a compacted database once, but the two scans overlap, so that no row escapes the order check", () => {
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
  expect([visits, pin.mock.calls.length]).toEqual([16, 0]);
});
