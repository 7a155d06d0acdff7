import * as fc from "fast-check";
import { expect, test } from "vitest";
import { bytesOf } from "../../../test/support/deferred-pairs.ts";
import { historyOf } from "../../../test/support/history.ts";
import { MemoryBackend } from "../../../test/support/memory-backend.ts";
import { compareBytes, emptyBytes } from "../../base/bytes.ts";
import { runToCompletion, type Steps, WorkMeter } from "../../base/steps.ts";
import { WatchResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import { decodeKeyValue } from "../../wire/hot/key-value.ts";
import type { RequestOp } from "../../wire/hot/types.ts";
import type { Change } from "../change.ts";
import { Store } from "../store.ts";
import { StoredEvents } from "./stored-events.ts";
import { WatchHub } from "./watch-hub.ts";
import { type WatchEvents, WatchRejectedError, type WatchSink } from "./watch-stream.ts";
import type { Watcher, WatchOptions } from "./watcher.ts";

const bytes = (text: string): Uint8Array => Buffer.from(text, "latin1");
const openEnd = new Uint8Array(1);
const fragmentBytesMax = 100;

const text = (view: Uint8Array = emptyBytes): string => Buffer.from(view).toString("latin1");

/** Labels a put with its value, `key@main.sub`, and a delete with `-key@main`. The previous value follows `<`. */
function label(
  kv: { key: Uint8Array; value: Uint8Array; modRevision: number | bigint },
  previous?: { value: Uint8Array },
): string {
  return (
    (text(kv.value) || `-${text(kv.key)}@${kv.modRevision}`) +
    (previous === undefined ? "" : `<${text(previous.value)}`)
  );
}

/** A store that records its changes, and the jobs of its hub. */
class RecordingStore {
  readonly backend = new MemoryBackend();
  readonly real: Store;
  readonly hub: WatchHub;
  readonly changes: [Change, Uint8Array | undefined][] = [];
  readonly #jobs = new Set<Steps<void>>();
  /** While true, commits are not reported to the hub, like the revisions in a snapshot. */
  isSilent = false;

  constructor(meter: WorkMeter) {
    this.real = Store.open(this.backend, undefined, { meter });
    this.real.onCommit = (main, changes) => (this.isSilent ? undefined : this.hub.onCommit(main, changes));
    const defer = (_operation: string, steps: Steps<void>) => {
      this.#jobs.add(steps);
      return { cancel: () => void steps.return() };
    };
    this.hub = new WatchHub({ store: this.real, meter, fragmentBytesMax, defer, limit: (wait) => wait });
  }

  get currentRevision(): number {
    return this.real.currentRevision;
  }

  write(...keys: string[]): void {
    const main = this.currentRevision + 1;
    const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
    const success = keys.map((key, sub): RequestOp =>
      key.startsWith("-")
        ? { kind: "deleteRange", deleteRange: { key: bytes(key.slice(1)), rangeEnd: emptyBytes, prevKv: false } }
        : { kind: "put", put: { key: bytes(key), value: bytes(`${key}@${main}.${sub}`), ...flags } },
    );
    runToCompletion(this.real.applyTxn({ compare: [], success, failure: [] }, false));
    this.changes.push(...historyOf(this.real, main));
  }

  /** Runs one step of one job, and all possible compaction. @returns whether there was a job. */
  step(choice = 0): boolean {
    while (this.real.stepCompaction(100) !== "idle");
    const job = [...this.#jobs][choice % this.#jobs.size];
    if (job?.next().done === true) this.#jobs.delete(job);
    return job !== undefined;
  }
}

class RecordingSink implements WatchSink {
  hasCapacity = true;
  readonly seen = new Map<bigint, string[]>();
  /** The header revision of the last response to each watcher, after which a client would resume. */
  readonly reached = new Map<bigint, number>();
  readonly compactions = new Map<bigint, number>();
  progress = 0;

  deliver(watcher: Watcher, revision: number, events: WatchEvents): void {
    const encoded = Buffer.concat(events instanceof StoredEvents ? bytesOf(events.encode()) : events);
    if (events instanceof StoredEvents) expect(encoded.length).toBe(events.encodedBytes);
    const decoded = WatchResponse.decode(encoded).events;
    expect(decoded[0].kv?.modRevision).toBeGreaterThan(this.reached.get(watcher.id) ?? 0);
    expect(decoded.at(-1)?.kv?.modRevision).toBeLessThanOrEqual(revision);
    // All fragments of a response have the same header.
    const [first, last] = [decoded[0], decoded.at(-1)].map((event) => Number(event?.kv?.modRevision));
    if (encoded.length >= fragmentBytesMax && last > watcher.createdRevision) expect(first).toBe(last);
    this.reached.set(watcher.id, revision);
    this.seen.set(watcher.id, [
      ...(this.seen.get(watcher.id) ?? []),
      ...decoded.map(({ kv, prevKv }) => label(kv!, prevKv)),
    ]);
  }

  progressed(revision: number): void {
    this.progress = revision;
    for (const id of this.reached.keys()) this.reach(id, revision);
  }

  reach(id: bigint, revision: number): void {
    expect(revision).toBeGreaterThanOrEqual(this.reached.get(id) ?? 0);
    this.reached.set(id, revision);
  }

  compacted(watcher: Watcher, compactRevision: number): void {
    this.compactions.set(watcher.id, compactRevision);
  }
}

function options(key: string, changes: Partial<WatchOptions> = {}): WatchOptions {
  return {
    key: bytes(key),
    rangeEnd: emptyBytes,
    startRevision: 0,
    prevKv: false,
    noPut: false,
    noDelete: false,
    ...changes,
  };
}

function setUp(unitsPerStep?: number): {
  store: RecordingStore;
  hub: WatchHub;
  sink: RecordingSink;
  drain: () => void;
} {
  const store = new RecordingStore(new WorkMeter(unitsPerStep));
  const { hub } = store;
  const drain = (): void => {
    while (store.step());
  };
  return { store, hub, sink: new RecordingSink(), drain };
}

test("a watcher receives only the events for its key after its creation", () => {
  const { store, hub, sink } = setUp();
  store.write("a");
  hub.openStream(sink).watch(0n, options("a"));
  store.write("b");
  store.write("a");
  store.write("-a");
  expect(sink.seen.get(0n)).toEqual(["a@4.0", "-a@5"]);
});

test("a watcher with a start revision receives history and then live events, each once", () => {
  const { store, hub, sink, drain } = setUp();
  store.write("a");
  store.write("a", "b");
  const stream = hub.openStream(sink);
  stream.watch(0n, options("a", { rangeEnd: openEnd, startRevision: 2 }));
  expect(stream.progress()).toBeUndefined();
  drain();
  expect(stream.progress()).toBe(3);
  store.write("c");
  expect(sink.seen.get(0n)).toEqual(["a@2.0", "a@3.0", "b@3.1", "c@4.0"]);
});

test("a watcher with a future start revision receives nothing until that revision", () => {
  const { store, hub, sink, drain } = setUp();
  const stream = hub.openStream(sink);
  stream.watch(0n, options("a", { startRevision: 4 }));
  drain();
  store.write("a");
  store.write("a");
  expect(stream.progress()).toBeUndefined();
  store.write("a");
  expect(sink.seen.get(0n)).toEqual(["a@4.0"]);
  expect(stream.progress()).toBe(4);
});

test("filters drop events, and a batch that becomes empty is not sent", () => {
  const { store, hub, sink } = setUp();
  const stream = hub.openStream(sink);
  stream.watch(0n, options("a", { noPut: true }));
  stream.watch(0n, options("a", { noDelete: true }));
  store.write("a");
  store.write("-a");
  expect(sink.seen.get(0n)).toEqual(["-a@3"]);
  expect(sink.seen.get(1n)).toEqual(["a@2.0"]);
});

test("a start revision before the compact revision ends the watch and reports the compact revision", () => {
  const { store, hub, sink, drain } = setUp();
  for (let count = 0; count < 5; count++) store.write("a");
  store.real.compact(4);
  const stream = hub.openStream(sink);
  stream.watch(7n, options("a", { startRevision: 3 }));
  stream.watch(8n, options("a", { startRevision: 4 }));
  drain();
  expect(sink.compactions).toEqual(new Map([[7n, 4]]));
  // As in etcd, the watch ID stays in use until the client cancels it.
  expect(() => stream.watch(7n, options("a"))).toThrow("duplicate watch ID");
  expect(stream.progress()).toBeUndefined();
  expect(stream.cancel(7n)).toBe(store.currentRevision);
  expect(stream.progress()).toBe(store.currentRevision);
  expect(sink.seen.get(8n)).toEqual(["a@4.0", "a@5.0", "a@6.0"]);
});

test("a stream under backpressure catches up from history and misses nothing", () => {
  const { store, hub, sink, drain } = setUp();
  const stream = hub.openStream(sink);
  stream.watch(0n, options("a"));
  sink.hasCapacity = false;
  store.write("a");
  store.write("a");
  drain();
  expect(sink.seen.size).toBe(0);
  expect(hub.slowWatcherCount).toBe(1);
  sink.hasCapacity = true;
  stream.resume();
  drain();
  store.write("a");
  expect(sink.seen.get(0n)).toEqual(["a@2.0", "a@3.0", "a@4.0"]);
  expect(hub.slowWatcherCount).toBe(0);
});

test("the events of one revision stay together even when a slice of history ends inside it", () => {
  const { store, hub, sink, drain } = setUp();
  store.write("a");
  store.write(...Array.from({ length: 2500 }, () => "a"));
  store.write("a");
  const deliveries: number[] = [];
  const deliver = sink.deliver.bind(sink);
  sink.deliver = (watcher, revision, events) => {
    deliveries.push(events.length);
    deliver(watcher, revision, events);
  };
  hub.openStream(sink).watch(0n, options("a", { startRevision: 1 }));
  drain();
  expect(sink.seen.get(0n)!.length).toBe(2502);
  expect(new Set(sink.seen.get(0n)).size).toBe(2502);
  expect(deliveries.some((count) => count >= 2500)).toBe(true);
});

test("watch IDs are assigned from 0 upward or chosen by the client, and must be unique", () => {
  const { hub, sink } = setUp();
  const stream = hub.openStream(sink);
  expect(stream.watch(1n, options("a")).id).toBe(1n);
  expect(stream.watch(0n, options("a")).id).toBe(0n);
  expect(stream.watch(0n, options("a")).id).toBe(2n);
  expect(() => stream.watch(1n, options("a"))).toThrow("mvcc: duplicate watch ID provided on the WatchStream");
  expect(stream.cancel(1n)).toBe(1);
  expect(stream.cancel(1n)).toBeUndefined();
});

test("an empty range and a negative start revision are rejected", () => {
  const { hub, sink } = setUp();
  const stream = hub.openStream(sink);
  expect(() => stream.watch(0n, options("b", { rangeEnd: bytes("a") }))).toThrow("mvcc: watcher range is empty");
  expect(() => stream.watch(0n, options("b", { startRevision: -1 }))).toThrow(WatchRejectedError);
  expect(() => stream.watch(0n, options("b", { rangeEnd: bytes("a"), startRevision: -1 }))).toThrow("compacted");
  expect(hub.watcherCount).toBe(0);
});

const keyText = fc.constantFrom("a", "b", "c", "d", "e");
const step = fc.oneof(
  {
    weight: 5,
    arbitrary: fc.record({
      do: fc.constant("write" as const),
      keys: fc.array(
        fc.oneof(
          keyText,
          keyText.map((k) => `-${k}`),
        ),
        { minLength: 1, maxLength: 9 },
      ),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      do: fc.constant("watch" as const),
      key: keyText,
      end: fc.constantFrom("", "\0", "c", "f"),
      start: fc.integer({ min: 0, max: 30 }),
      noPut: fc.boolean(),
      prevKv: fc.boolean(),
    }),
  },
  { weight: 2, arbitrary: fc.record({ do: fc.constant("capacity" as const), has: fc.boolean() }) },
  { weight: 12, arbitrary: fc.record({ do: fc.constant("step" as const), job: fc.nat(5), count: fc.nat(12) }) },
  { weight: 2, arbitrary: fc.constant({ do: "progress" as const }) },
  { weight: 1, arbitrary: fc.constant({ do: "snapshot" as const }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant("cancel" as const), id: fc.bigInt(0n, 10n) }) },
);

test("every watcher receives exactly its events, in order, for any interleaving of writes, watches and backpressure", async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 120, size: "max" }), fc.constantFrom(1, 2, 512), (steps, unitsPerStep) => {
      const { store, hub, sink, drain } = setUp(unitsPerStep);
      const stream = hub.openStream(sink);
      const watches = new Map<bigint, { options: WatchOptions; from: number }>();
      const expected = (id: bigint, last: number): string[] => {
        const watch = watches.get(id)!;
        return store.changes
          .filter(([change]) => change.main >= watch.from && change.main <= last && matchesWatch(change, watch.options))
          .map(([{ kv }, previous]) =>
            label(decodeKeyValue(kv), watch.options.prevKv && previous ? decodeKeyValue(previous) : undefined),
          );
      };
      for (const action of steps) {
        if (action.do === "write") store.write(...action.keys);
        else if (action.do === "capacity") {
          sink.hasCapacity = action.has;
          stream.resume();
        } else if (action.do === "step") {
          for (let count = 0; count <= action.count; count++) store.step(action.job);
        } else if (action.do === "progress") {
          stream.requestProgress();
          for (const watcher of stream.watchers.values()) {
            const revision = stream.progress(watcher);
            if (revision !== undefined) sink.reach(watcher.id, revision);
          }
        } else if (action.do === "snapshot") {
          store.isSilent = true;
          store.write("a", "c");
          store.isSilent = false;
          hub.resync(store.currentRevision - 1);
        } else if (action.do === "cancel") {
          const revision = stream.cancel(action.id);
          if (revision !== undefined) expect(sink.seen.get(action.id) ?? []).toEqual(expected(action.id, revision));
          watches.delete(action.id);
        } else if (action.end === "" || action.end === "\0" || action.key < action.end) {
          const watchOptions = options(action.key, {
            rangeEnd: bytes(action.end),
            startRevision: action.start,
            noPut: action.noPut,
            prevKv: action.prevKv,
          });
          watches.set(stream.watch(0n, watchOptions).id, {
            options: watchOptions,
            from: action.start || store.currentRevision + 1,
          });
        }
      }
      sink.hasCapacity = true;
      stream.resume();
      drain();
      expect(hub.slowWatcherCount).toBe(0);
      for (const id of watches.keys()) expect(sink.seen.get(id) ?? []).toEqual(expected(id, Infinity));
      stream.close();
      store.real.compact(store.currentRevision);
      drain();
      expect([hub.watcherCount, hub.streamCount, store.real.pendingCompactions, store.backend.openViews]).toEqual([
        0, 0, 0, 0,
      ]);
    }),
  );
});

test("the last response of a replay has the current revision, wherever the replay is split", async () => {
  const writes = fc.array(fc.array(keyText, { minLength: 1, maxLength: 9 }), { maxLength: 30, size: "max" });
  await fc.assert(
    fc.property(writes, fc.constantFrom(1, 2, 512), (revisions, unitsPerStep) => {
      const { store, hub, sink, drain } = setUp(unitsPerStep);
      for (const keys of [["a"], ...revisions]) store.write(...keys);
      hub.openStream(sink).watch(0n, options("a", { rangeEnd: bytes("d"), startRevision: 1 }));
      drain();
      expect(sink.reached.get(0n)).toBe(store.currentRevision);
    }),
  );
});

function matchesWatch(change: Change, { key, rangeEnd, noPut }: WatchOptions): boolean {
  if (noPut && change.kind === "put") return false;
  const order = compareBytes(change.key, key);
  if (rangeEnd.length === 0) return order === 0;
  return order >= 0 && (compareBytes(rangeEnd, openEnd) === 0 || compareBytes(change.key, rangeEnd) < 0);
}

test("after a snapshot replaces the store, watchers receive the events in between exactly once", () => {
  const { store, hub, sink } = setUp();
  const stream = hub.openStream(sink);
  const options = { rangeEnd: openEnd, prevKv: false, noPut: false, noDelete: false };
  const live = stream.watch(0n, { ...options, key: bytes("a"), startRevision: 0 });
  const later = stream.watch(0n, { ...options, key: bytes("a"), startRevision: 5 });
  store.write("a");
  store.write("b");
  // Simulate a snapshot: changes that are not reported to the hub.
  const before = store.currentRevision;
  store.isSilent = true;
  for (const key of ["c", "d", "e"]) store.write(key);
  store.isSilent = false;
  hub.resync(before);
  while (store.step());
  store.write("f");
  expect(sink.seen.get(live.id)).toEqual(["a@2.0", "b@3.0", "c@4.0", "d@5.0", "e@6.0", "f@7.0"]);
  expect(sink.seen.get(later.id)).toEqual(["d@5.0", "e@6.0", "f@7.0"]);
});

test("after a snapshot replaces the store, a watcher with a future start revision waits without keeping the hub busy", () => {
  const { store, hub, sink } = setUp();
  const options = { rangeEnd: openEnd, prevKv: false, noPut: false, noDelete: false };
  const later = hub.openStream(sink).watch(0n, { ...options, key: bytes("a"), startRevision: 5 });
  store.write("a");
  hub.resync(store.currentRevision);
  let steps = 0;
  while (store.step()) expect(++steps).toBeLessThan(10);
  for (const key of ["b", "c", "d", "e"]) store.write(key);
  expect(sink.seen.get(later.id)).toEqual(["d@5.0", "e@6.0"]);
});

test("a compaction during a sliced delivery cancels no synced watcher, and progress follows the events", () => {
  const { store, hub, sink, drain } = setUp(1);
  store.write("a");
  const stream = hub.openStream(sink);
  for (let id = 0; id < 300; id++) stream.watch(0n, options("a", { rangeEnd: bytes(`b${id}`), prevKv: true }));
  store.write("a");
  store.write("-a");
  store.write("z");
  store.real.compact(5);
  stream.requestProgress();
  expect([sink.seen.size, sink.progress]).toEqual([0, 0]);
  drain();
  expect([...sink.seen.values()]).toEqual(Array.from({ length: 300 }, () => ["a@3.0<a@2.0", "-a@4<a@3.0"]));
  expect([sink.progress, store.real.pendingCompactions]).toEqual([5, 0]);
});

test("unsynced watchers become synced although a write follows every step", () => {
  const { store, hub, sink } = setUp(8);
  store.write("a");
  const stream = hub.openStream(sink);
  for (let id = 0; id < 40; id++) stream.watch(0n, options("a", { startRevision: 2 }));
  for (let steps = 0; steps < 50 && store.step(steps); steps++) store.write("a");
  expect(hub.slowWatcherCount).toBe(0);
});
