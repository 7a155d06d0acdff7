import * as fc from "fast-check";
import { expect, test } from "vitest";
import { fullOr } from "../../test/support/counts.ts";
import { historyOf } from "../../test/support/history.ts";
import { RangeResponse } from "../wire/gen/etcdserverpb/rpc.ts";
import { encodedPairs } from "../../test/support/deferred-pairs.ts";
import { runToCompletion, WorkMeter } from "../base/steps.ts";
import { MemoryBackend } from "../../test/support/memory-backend.ts";
import { Lessor } from "../lease/lessor.ts";
import { EtcdError } from "../wire/errors.ts";
import type { PutRequest, RangeRequest, RequestOp, TxnRequest } from "../wire/hot/types.ts";
import type { Change } from "./change.ts";
import { Store } from "./store.ts";
import { allRangesChecked } from "./txn-plan.ts";
import { PairReader } from "./stored-pair.ts";

const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, "latin1"));
const text = (view: Uint8Array): string => Buffer.from(view).toString("latin1");
const openEnd = "\0";

function rangeOf(key: string, rangeEnd = "", overrides: Partial<RangeRequest> = {}): RangeRequest {
  return {
    key: bytes(key),
    rangeEnd: bytes(rangeEnd),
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
    ...overrides,
  };
}

function putOf(key: string, value: string, overrides: Partial<PutRequest> = {}): PutRequest {
  return {
    key: bytes(key),
    value: bytes(value),
    lease: 0n,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
    ...overrides,
  };
}

const putOp = (key: string, value: string, overrides: Partial<PutRequest> = {}): RequestOp => ({
  kind: "put",
  put: putOf(key, value, overrides),
});
const deleteOp = (key: string, rangeEnd = ""): RequestOp => ({
  kind: "deleteRange",
  deleteRange: { key: bytes(key), rangeEnd: bytes(rangeEnd), prevKv: false },
});
const rangeOp = (key: string, rangeEnd = "", overrides: Partial<RangeRequest> = {}): RequestOp => ({
  kind: "range",
  range: rangeOf(key, rangeEnd, overrides),
});

function txnOf(success: RequestOp[]): TxnRequest {
  return { compare: [], success, failure: [] };
}

function runCompactions(store: Store, units = 1000): void {
  while (store.stepCompaction(units) !== "idle");
}

function hashOf(store: Store, revision: number, rows = 1000): number {
  const job = store.hashKv(revision);
  while (!job.step(rows));
  return job.result.hash;
}

/** `key=value@create/mod/version` of each pair. */
function show(store: Store, request: RangeRequest): string[] {
  return store.range(request).response.kvs.map((row) => {
    const pair = new PairReader().read(row);
    return `${text(pair.key)}=${text(pair.value)}@${pair.createRevision}/${pair.modRevision}/${pair.version}`;
  });
}

function reasonOf(run: () => void): string {
  try {
    run();
  } catch (error) {
    if (error instanceof EtcdError) return error.reason;
    throw error;
  }
  return "none";
}

interface ModelPair {
  readonly value: string;
  readonly create: number;
  readonly mod: number;
  readonly version: number;
}

/** The reference model: a copy of the whole map at every revision. */
class Model {
  readonly states: Map<string, ModelPair>[] = [new Map(), new Map()];

  get revision(): number {
    return this.states.length - 1;
  }

  /** Applies puts (with a value) and deletes (without) in one transaction. */
  apply(changes: readonly { readonly key: string; readonly value?: string | undefined }[]): void {
    const state = new Map(this.states.at(-1));
    const mod = this.revision + 1;
    let changed = false;
    for (const { key, value } of changes) {
      if (value === undefined) changed = state.delete(key) || changed;
      else {
        const old = state.get(key);
        state.set(key, { value, create: old?.create ?? mod, mod, version: (old?.version ?? 0) + 1 });
        changed = true;
      }
    }
    if (changed) this.states.push(state);
  }

  show(start: string, end: string, revision: number): string[] {
    const state = this.states[revision];
    return [...state.keys()]
      .filter((key) => (end === "" ? key === start : key >= start && (end === openEnd || key < end)))
      .sort()
      .map((key) => {
        const { value, create, mod, version } = state.get(key)!;
        return `${key}=${value}@${create}/${mod}/${version}`;
      });
  }
}

const key = fc.constantFrom("a", "a/b", "a/c", "b", "ba", "c", "\xff");
const command = fc.oneof(
  { weight: 5, arbitrary: fc.record({ kind: fc.constant("put" as const), key, value: fc.string({ maxLength: 5 }) }) },
  {
    weight: 2,
    arbitrary: fc.record({ kind: fc.constant("delete" as const), key, end: fc.oneof(fc.constant(""), key) }),
  },
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant("txn" as const),
      changes: fc.array(fc.record({ key, value: fc.option(fc.string({ maxLength: 3 }), { nil: undefined }) }), {
        maxLength: 4,
      }),
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant("range" as const),
      key,
      end: fc.oneof(key, fc.constant(""), fc.constant(openEnd)),
      back: fc.nat(12),
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("compact" as const), back: fc.nat(6) }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("step" as const), units: fc.integer({ min: 1, max: 8 }) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("reopen" as const) }) },
);

test("the store matches the reference model, with sliced compactions between writes and across reopening", async () => {
  await fc.assert(
    fc.property(fc.array(command, { maxLength: 80 }), (commands) => {
      const sliced = new MemoryBackend();
      const unslicedBackend = new MemoryBackend();
      let store = Store.open(sliced, undefined, { compactionBatchRows: 3 });
      const unsliced = Store.open(unslicedBackend);
      const model = new Model();
      for (const step of commands) {
        switch (step.kind) {
          case "put":
            model.apply([step]);
            for (const each of [store, unsliced]) each.applyPut(putOf(step.key, step.value));
            break;
          case "delete": {
            const matching = model
              .show(step.key, step.end, model.revision)
              .map((line) => ({ key: line.slice(0, line.indexOf("=")) }));
            model.apply(matching);
            const request = { key: bytes(step.key), rangeEnd: bytes(step.end), prevKv: false };
            for (const each of [store, unsliced])
              expect(runToCompletion(each.applyDeleteRange(request)).response.deleted).toBe(matching.length);
            break;
          }
          case "txn": {
            model.apply(step.changes);
            const ops = step.changes.map((change) =>
              change.value === undefined ? deleteOp(change.key) : putOp(change.key, change.value),
            );
            for (const each of [store, unsliced]) runToCompletion(each.applyTxn(txnOf(ops), true));
            break;
          }
          case "range": {
            const revision = model.revision - step.back;
            if (revision < 1) break;
            const request = rangeOf(step.key, step.end, { revision });
            if (revision < store.compactRevision) expect(reasonOf(() => store.range(request))).toBe("compacted");
            else expect(show(store, request)).toEqual(model.show(step.key, step.end, revision));
            break;
          }
          case "compact": {
            const revision = model.revision - step.back;
            if (revision <= store.compactRevision || revision < 1) break;
            store.compact(revision);
            unsliced.compact(revision);
            runCompactions(unsliced);
            break;
          }
          case "step":
            store.stepCompaction(step.units);
            break;
          case "reopen":
            store = Store.open(sliced, undefined, { compactionBatchRows: 3 });
            break;
        }
        expect(store.currentRevision).toBe(model.revision);
        expect(store.compactRevision).toBe(unsliced.compactRevision);
        expect(store.keyCount).toBe(model.states.at(-1)!.size);
      }
      // Skip the compact revision, whose hash may be cached. Every other hash must be independent of compaction
      // progress.
      for (let revision = Math.max(1, store.compactRevision + 1); revision <= model.revision; revision++) {
        expect(hashOf(store, revision, 2)).toBe(hashOf(unsliced, revision));
      }
      runCompactions(store, 2);
      expect(sliced.rows.map(({ main, sub }) => `${main}.${sub}`)).toEqual(
        unslicedBackend.rows.map(({ main, sub }) => `${main}.${sub}`),
      );
      const reopened = Store.open(sliced);
      for (let revision = Math.max(1, store.compactRevision); revision <= model.revision; revision++) {
        const all = rangeOf("\0", openEnd, { revision });
        expect(show(reopened, all)).toEqual(model.show("\0", openEnd, revision));
        if (revision > store.compactRevision) expect(hashOf(reopened, revision)).toBe(hashOf(unsliced, revision));
      }
    }),
    { numRuns: fullOr(300, 50) },
  );
});

test("a compaction makes older revisions unreadable immediately, and commits its marker before it deletes any row", () => {
  const backend = new MemoryBackend();
  const store = Store.open(backend);
  for (let round = 0; round < 3; round++) store.applyPut(putOf("foo", `${round}`));
  const { commits } = backend;
  store.compact(4);
  expect(backend.commits).toBe(commits + 1);
  expect(backend.rows.length).toBe(3);
  expect(reasonOf(() => store.range(rangeOf("foo", "", { revision: 3 })))).toBe("compacted");
  expect(show(store, rangeOf("foo", "", { revision: 4 }))).toEqual(["foo=2@2/4/3"]);
  expect(reasonOf(() => store.compact(4))).toBe("compacted");
  expect(reasonOf(() => store.compact(5))).toBe("futureRevision");
  runCompactions(store);
  expect(backend.rows.map(({ main }) => main)).toEqual([4]);
});

test("a compaction keeps the same revisions, and has another hash, if a bit in a row's key has flipped", async () => {
  const transactions = fc.array(fc.uniqueArray(fc.nat(30), { minLength: 1 }), { minLength: 1, maxLength: 40 });
  const compacted = (writes: number[][], corruptRow?: number) => {
    const backend = new MemoryBackend();
    const store = Store.open(backend);
    for (const keys of writes) {
      runToCompletion(store.applyTxn(txnOf(keys.map((key) => putOp(`key${key}`, "value"))), true));
    }
    if (corruptRow !== undefined)
      new PairReader().read(backend.rows[corruptRow % backend.rows.length].value).key[0] ^= 1;
    store.compact(store.currentRevision);
    runCompactions(store, 7);
    return { rows: backend.rows.map(({ main, sub }) => [main, sub]), hash: store.compactionHashes[0].hash };
  };
  await fc.assert(
    fc.property(transactions, fc.nat(), (writes, row) => {
      const [intact, corrupt] = [compacted(writes), compacted(writes, row)];
      expect(intact.rows).toHaveLength(new Set(writes.flat()).size);
      expect(corrupt.rows).toEqual(intact.rows);
      expect(corrupt.hash).not.toBe(intact.hash);
    }),
    { seed: 84 },
  );
});

test("an interrupted compaction at revision 0 is still in force after a restart", () => {
  const backend = new MemoryBackend();
  Store.open(backend).compact(0);
  expect(Store.open(backend).compactRevision).toBe(0);
});

test("the size of a value is computed without reading its row", () => {
  const store = Store.open(new MemoryBackend());
  expect(store.valueBytesOf(bytes("key"))).toBeUndefined();
  for (const length of [0, 1, 126, 127, 128, 129, 16_383, 16_384, 16_385]) {
    store.applyPut(putOf("key", "v".repeat(length)));
    expect(store.valueBytesOf(bytes("key"))).toBe(length);
  }
});

test("a store reopened during a compaction finishes it, and does not cache its hash", () => {
  const backend = new MemoryBackend();
  const store = Store.open(backend, undefined, { compactionBatchRows: 2 });
  for (let round = 0; round < 8; round++) store.applyPut(putOf("foo", `${round}`));
  store.compact(8);
  let pauses = 0;
  while (pauses < 2) if (store.stepCompaction(2) === "pause") pauses++;
  expect(backend.rows.length).toBe(4);
  const reopened = Store.open(backend);
  expect(reopened.pendingCompactions).toBe(1);
  expect(reopened.compactRevision).toBe(8);
  runCompactions(reopened);
  expect(backend.rows.map(({ main }) => main)).toEqual([8, 9]);
  expect(reopened.compactionHashes).toEqual([]);
  runCompactions(store);
});

test("a compaction calls whenDone after its last commit", async () => {
  const backend = new MemoryBackend();
  const store = Store.open(backend);
  store.applyPut(putOf("foo", "1"));
  store.applyPut(putOf("foo", "2"));
  const done = new Promise<number>((resolve) => {
    store.compact(3, () => resolve(backend.rows.length));
  });
  runCompactions(store);
  expect(await done).toBe(1);
});

test("a range yields between large values only if it has to read them", () => {
  const store = Store.open(new MemoryBackend());
  for (let number = 0; number < 10; number++) store.applyPut(putOf(`key${number}`, "v".repeat(600_000)));
  const yieldsOf = (changes: Partial<RangeRequest>): number =>
    [...store.rangeInSteps(rangeOf("key", "kez", changes))].length;
  expect(yieldsOf({ sortTarget: 4 })).toBeGreaterThanOrEqual(10);
  expect(yieldsOf({ minModRevision: 1 })).toBe(0);
});

test("a compaction waits for a hash job and for a cursor that still read older revisions from the index", () => {
  const store = Store.open(new MemoryBackend(), undefined, { meter: new WorkMeter(1) });
  for (let round = 0; round < 20; round++) store.applyPut(putOf(`key${round}`, "1"));
  for (let round = 0; round < 20; round++) store.applyPut(putOf(`key${round}`, "2"));
  const before = hashOf(store, 21);
  let onWorkCalls = 0;
  const job = store.hashKv(21);
  const cursor = store.rangeInSteps(rangeOf("\0", openEnd, { revision: 21 }));
  store.onWork = () => onWorkCalls++;
  job.step(5);
  cursor.next();
  store.compact(30);
  expect(store.stepCompaction(100)).toBe("idle");
  expect(store.pendingCompactions).toBe(1);
  while (!job.step(5));
  expect(job.result.hash).toBe(before);
  expect(store.stepCompaction(100)).toBe("idle");
  const result = runToCompletion(cursor);
  expect(onWorkCalls).toBe(4); // compaction scheduled, hash started, hash finished, cursor finished
  runCompactions(store);
  expect(store.pendingCompactions).toBe(0);
  // The cursor keeps reading from its pinned view.
  expect(result.response.deferred).toBeDefined();
  expect(
    RangeResponse.decode(encodedPairs(result))
      .kvs.map(({ value }) => text(value))
      .join(""),
  ).toBe("1".repeat(20));
});

test("only the last ten compaction hashes are cached", () => {
  const store = Store.open(new MemoryBackend());
  for (let round = 0; round < 12; round++) {
    store.applyPut(putOf("foo", `${round}`));
    store.compact(store.currentRevision);
    runCompactions(store);
  }
  expect(store.compactionHashes.map(({ revision, compactRevision }) => [revision, compactRevision])).toEqual(
    Array.from({ length: 10 }, (_, at) => [at + 4, at + 3]),
  );
  expect(store.hashKv(13).result).toEqual(store.compactionHashes[9]);
});

test("the changes of a transaction are reported in execution order, with their encoded pairs", () => {
  const store = Store.open(new MemoryBackend());
  const seen: string[] = [];
  const line = ({ kind, key: changed, kv, main, sub, isCreate }: Change): string => {
    const pair = new PairReader().read(kv);
    return `${kind} ${text(changed)} ${main}.${sub}${isCreate ? " create" : ""} mod ${pair.modRevision} value ${text(pair.value)}`;
  };
  store.onCommit = (main, changes = []) => seen.push(`${main}:`, ...changes.map(line));
  store.applyPut(putOf("a", "1"));
  runToCompletion(store.applyTxn(txnOf([putOp("a", "2"), deleteOp("a", openEnd), putOp("b", "3")]), true));
  runToCompletion(store.applyDeleteRange({ key: bytes("none"), rangeEnd: bytes(""), prevKv: false }));
  const expected = [
    "put a 2.0 create mod 2 value 1",
    "put a 3.0 mod 3 value 2",
    "delete a 3.1 mod 3 value ",
    "put b 3.2 create mod 3 value 3",
  ];
  expect(seen).toEqual(["2:", expected[0], "3:", ...expected.slice(1)]);

  expect(Array.from(historyOf(store, 2), ([change]) => line(change))).toEqual(expected);
});

test("an unchecked top-level range fails the response and not the writes; a nested range rejects the transaction", () => {
  const rules = { ...allRangesChecked, checksTopRanges: false };
  const open = (): Store => {
    const store = Store.open(new MemoryBackend());
    for (let round = 0; round < 3; round++) store.applyPut(putOf("foo", `${round}`));
    store.compact(4);
    runCompactions(store);
    return store;
  };
  const request = txnOf([rangeOp("foo", "", { revision: 2 }), putOp("x", "y")]);
  const proposer = open();
  const follower = open();
  expect(reasonOf(() => runToCompletion(proposer.applyTxn(request, true)))).toBe("compacted");
  expect(proposer.currentRevision).toBe(4);
  expect(reasonOf(() => runToCompletion(proposer.applyTxn(request, true, rules)))).toBe("compacted");
  expect(runToCompletion(follower.applyTxn(request, false, rules)).revision).toBe(5);
  expect(proposer.currentRevision).toBe(5);
  expect(hashOf(proposer, 0)).toBe(hashOf(follower, 0));

  const nested = txnOf([{ kind: "txn", txn: request }, putOp("z", "y")]);
  for (const store of [proposer, follower])
    expect(reasonOf(() => runToCompletion(store.applyTxn(nested, store === proposer, rules)))).toBe("compacted");
  expect(proposer.currentRevision).toBe(5);
});

test("a transaction with several errors reports the first in operation order", () => {
  const store = Store.open(new MemoryBackend());
  for (let round = 0; round < 3; round++) store.applyPut(putOf("foo", `${round}`));
  store.compact(4);
  const failingOps: Record<string, RequestOp> = {
    compacted: rangeOp("foo", "", { revision: 2 }),
    futureRevision: rangeOp("foo", "", { revision: 9 }),
    keyNotFound: putOp("none", "", { ignoreValue: true, lease: 9n }),
    leaseNotFound: putOp("foo", "1", { lease: 9n }),
  };
  for (const [reason, first] of Object.entries(failingOps)) {
    for (const second of Object.values(failingOps)) {
      const nested: RequestOp = { kind: "txn", txn: txnOf([first]) };
      for (const request of [
        txnOf([first, second]),
        txnOf([nested, second]),
        txnOf([putOp("x", "1"), first, second]),
      ]) {
        expect(reasonOf(() => runToCompletion(store.applyTxn(request, true)))).toBe(reason);
      }
    }
  }
  expect(store.currentRevision).toBe(4);
});

test("a put with ignore_value of a key that the same transaction deleted does nothing and fails the response", () => {
  const store = Store.open(new MemoryBackend());
  store.applyPut(putOf("foo", "1"));
  const request = txnOf([deleteOp("\0", openEnd), putOp("foo", "", { ignoreValue: true }), putOp("bar", "2")]);
  expect(reasonOf(() => runToCompletion(store.applyTxn(request, true)))).toBe("keyNotFound");
  expect(show(store, rangeOf("\0", openEnd))).toEqual(["bar=2@3/3/1"]);
});

test("the pairs of a large range are deferred, and still reflect the range's revision", () => {
  const backend = new MemoryBackend();
  const store = Store.open(backend);
  for (let number = 0; number < 200; number++) store.applyPut(putOf(`key${number}`, "v".repeat(number)));
  const request = rangeOf("key", "kez");
  const expected = encodedPairs(store.range(request));
  const result = runToCompletion(store.rangeInSteps(request, 1000));
  expect(result.response).toMatchObject({ kvs: [], count: 200 });
  runToCompletion(store.applyDeleteRange({ key: bytes("key"), rangeEnd: bytes("kez"), prevKv: false }));
  expect(text(encodedPairs(result))).toBe(text(expected));
  expect(backend.openViews).toBe(0);
});

test("a range of very many keys is deferred, unless its limit is small", () => {
  const store = Store.open(new MemoryBackend());
  for (let number = 0; number < 4001; number++) store.applyPut(putOf(`key${number}`, ""));
  const request = rangeOf("key", "kez");
  expect(runToCompletion(store.rangeInSteps(request)).response.deferred).toBeDefined();
  const limited = runToCompletion(store.rangeInSteps({ ...request, limit: 10 }));
  expect([limited?.response.kvs.length, limited?.response.count, limited?.response.more]).toEqual([10, 4001, true]);
  expect(runToCompletion(store.rangeInSteps({ ...request, countOnly: true })).response.count).toBe(4001);
});

test("leases follow their keys through puts, deletes, revocation and reopening", () => {
  const backend = new MemoryBackend();
  const options = { minTtlSeconds: 2, persistCheckpoints: false };
  const lessor = Lessor.open(backend, options);
  const store = Store.open(backend, lessor);
  const keysOf = (source: Lessor, id: bigint): string[] => runToCompletion(source.keysOf(id)).map(text);
  lessor.grant(1n, 10, 0);
  lessor.grant(2n, 10, 0);
  expect(reasonOf(() => store.applyPut(putOf("x", "", { lease: 9n })))).toBe("leaseNotFound");
  store.applyPut(putOf("b", "1", { lease: 1n }));
  store.applyPut(putOf("a", "1", { lease: 1n }));
  store.applyPut(putOf("c", "1", { lease: 2n }));
  store.applyPut(putOf("c", "2", { lease: 1n }));
  store.applyPut(putOf("d", "1", { lease: 2n }));
  store.applyPut(putOf("d", "", { ignoreLease: true }));
  store.applyPut(putOf("a", "2"));
  expect([keysOf(lessor, 1n), keysOf(lessor, 2n)]).toEqual([["b", "c"], ["d"]]);

  const reopened = Lessor.open(backend, options);
  Store.open(backend, reopened);
  expect([keysOf(reopened, 1n), keysOf(reopened, 2n)]).toEqual([["b", "c"], ["d"]]);

  const changes: string[] = [];
  store.onCommit = (main, all = []) =>
    changes.push(...all.map((change) => `${main}.${change.sub} ${change.kind} ${text(change.key)}`));
  runToCompletion(lessor.revoke(1n));
  expect(changes).toEqual(["9.0 delete b", "9.1 delete c"]);
  expect(lessor.lookup(1n)).toBeUndefined();
  runToCompletion(store.applyDeleteRange({ key: bytes("d"), rangeEnd: bytes(""), prevKv: false }));
  expect(keysOf(lessor, 2n)).toEqual([]);
  runToCompletion(lessor.revoke(2n));
  expect(store.currentRevision).toBe(10); // no keys were attached, so there is no new revision
});

test("an empty row, as written by a restore with a bumped revision, sets the revision and is never returned", () => {
  const backend = new MemoryBackend();
  backend.putRow(2, 0, false, new Uint8Array([0x0a, 1, 0x61, 0x10, 2, 0x18, 2, 0x20, 1]));
  backend.putRow(1000, 0, false, new Uint8Array(0));
  const store = Store.open(backend);
  expect(store.currentRevision).toBe(1000);
  expect(show(store, rangeOf("\0", openEnd))).toEqual(["a=@2/2/1"]);
});

test("counters count operations as etcd's metrics do", () => {
  const store = Store.open(new MemoryBackend());
  let compacted = 0;
  store.onCompacted = (revision) => (compacted = revision);
  store.applyPut(putOf("a", "12"));
  store.applyPut(putOf("a", "3", { prevKv: true }));
  runToCompletion(store.applyTxn(txnOf([putOp("b", "4"), deleteOp("a"), rangeOp("b")]), true));
  store.range(rangeOf("a"));
  store.compact(4);
  runCompactions(store);
  const { ranges, puts, deletes, txns, putBytes, compactedRows } = store.counters;
  expect({ ranges, puts, deletes, txns, putBytes, compactedRows }).toEqual({
    ranges: 3,
    puts: 3,
    deletes: 1,
    txns: 2,
    putBytes: 7,
    compactedRows: 2,
  });
  expect(compacted).toBe(4);
});
