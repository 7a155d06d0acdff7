import { afterEach, beforeEach, expect, test } from "vitest";
import { encodedPairs } from "../../test/support/deferred-pairs.ts";
import { runToCompletion } from "../base/steps.ts";
import { MemoryBackend } from "../../test/support/memory-backend.ts";
import { setVerify } from "../base/assert.ts";
import { Lessor } from "../lease/lessor.ts";
import { RangeResponse } from "../wire/gen/etcdserverpb/rpc.ts";
import { KeyValue } from "../wire/gen/mvccpb/kv.ts";
import { SortOrder, SortTarget, type PutRequest, type RangeRequest } from "../wire/hot/types.ts";
import { Store } from "./store.ts";
import { PairReader } from "./stored-pair.ts";

const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text));
const keysOnlyRequest = (overrides: Partial<RangeRequest> = {}): RangeRequest => ({
  key: bytes("key"),
  rangeEnd: bytes("kez"),
  limit: 0,
  revision: 0,
  sortOrder: SortOrder.None,
  sortTarget: SortTarget.Key,
  serializable: false,
  keysOnly: true,
  countOnly: false,
  minModRevision: 0,
  maxModRevision: 0,
  minCreateRevision: 0,
  maxCreateRevision: 0,
  ...overrides,
});

/** Counts row reads, including reads through pinned views. */
class CountingBackend extends MemoryBackend {
  static reads = 0;

  override getRow(main: number, sub: number, tombstone?: boolean): Uint8Array | undefined {
    CountingBackend.reads++;
    return super.getRow(main, sub, tombstone);
  }

  override pin(): CountingBackend {
    return Object.setPrototypeOf(super.pin(), CountingBackend.prototype) as CountingBackend;
  }
}

function storeWithKeys(count: number): Store {
  const backend = new CountingBackend();
  const lessor = Lessor.open(backend, { minTtlSeconds: 2, persistCheckpoints: false });
  const store = Store.open(backend, lessor);
  lessor.grant(9n, 10, 0);
  const put = (key: string, overrides: Partial<PutRequest> = {}): void => {
    const defaults = { value: bytes("value"), lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
    store.applyPut({ key: bytes(key), ...defaults, ...overrides });
  };
  for (let index = 0; index < count; index++) put(`key${String(index).padStart(5, "0")}`);
  put("key00001", { lease: 9n });
  return store;
}

function countReads(run: () => unknown): number {
  const before = CountingBackend.reads;
  run();
  return CountingBackend.reads - before;
}

// Disable the assertions, which read rows to verify the pairs.
beforeEach(() => setVerify(""));
afterEach(() => setVerify("all"));

test("a keys-only range includes the lease, and reads only the rows of keys modified after its revision", () => {
  const store = storeWithKeys(3);
  const show = (request: RangeRequest): unknown =>
    store.range(request).response.kvs.map((row) => {
      const pair = new PairReader().read(row);
      const { createRevision, modRevision, version, lease } = pair;
      return [Buffer.from(pair.key).toString(), createRevision, modRevision, version, lease, pair.value.length];
    });
  expect(countReads(() => show(keysOnlyRequest()))).toBe(0);
  expect(show(keysOnlyRequest())).toEqual([
    ["key00000", 2, 2, 1, 0n, 0],
    ["key00001", 3, 5, 2, 9n, 0],
    ["key00002", 4, 4, 1, 0n, 0],
  ]);
  expect(countReads(() => show(keysOnlyRequest({ sortTarget: SortTarget.Mod, minModRevision: 3 })))).toBe(0);
  expect(countReads(() => show(keysOnlyRequest({ revision: 4 })))).toBe(1);
  expect(show(keysOnlyRequest({ revision: 4, limit: 2 }))).toEqual([
    ["key00000", 2, 2, 1, 0n, 0],
    ["key00001", 3, 3, 1, 0n, 0],
  ]);
  expect(countReads(() => show(keysOnlyRequest({ sortTarget: SortTarget.Value })))).toBe(3);
  const inTxn = { compare: [], success: [{ kind: "range" as const, range: keysOnlyRequest() }], failure: [] };
  expect(countReads(() => runToCompletion(store.readTxn(inTxn)))).toBe(0);
});

test.each(["buffered", "sorted", "streamed"])("a keys-only list of many keys (%s) reads no rows", (form) => {
  const store = storeWithKeys(500);
  const pairs: Uint8Array[] = [];
  const reads = countReads(() => {
    if (form !== "streamed") {
      const sortOrder = form === "sorted" ? SortOrder.Descend : SortOrder.None;
      pairs.push(encodedPairs(runToCompletion(store.rangeInSteps(keysOnlyRequest({ sortOrder }), 0))));
    } else {
      const range = runToCompletion(store.streamRange(keysOnlyRequest()));
      while (range.remaining > 0) runToCompletion(range.next(1000, Infinity, (pair) => pairs.push(pair)));
      range.close();
    }
  });
  expect(reads).toBe(0);
  const size = Buffer.concat(pairs).length;
  expect(size).toBeGreaterThan(500 * "key00000".length);
  expect(size).toBeLessThan(500 * 24);
});

test("keys of any length are listed correctly", () => {
  const store = Store.open(new MemoryBackend());
  const defaults = { value: bytes("value"), lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  for (const length of [1, 60, 117, 118, 119, 130, 20_000, 70_000]) {
    store.applyPut({ key: bytes(`key${"x".repeat(length)}`), ...defaults });
  }
  const whole = encodedPairs(runToCompletion(store.rangeInSteps(keysOnlyRequest(), 0)));
  const { kvs } = RangeResponse.decode(new Uint8Array(whole));
  const expected = store.range(keysOnlyRequest()).response.kvs.map((row) => KeyValue.decode(row));
  expect(kvs).toEqual(expected);
});
