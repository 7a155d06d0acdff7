import * as fc from "fast-check";
import { expect, test } from "vitest";
import { fullOr } from "../../../test/support/counts.ts";
import { RecordedDisk } from "../../../test/support/recorded-disk.ts";
import { shrinkStep } from "../../../test/support/shrink-step.ts";
import { SeededRandom } from "../../platform/virtual/random.ts";
import { checkDatabase } from "./check.ts";
import { BoltDb, type BoltOptions } from "./db.ts";
import { decodeMeta } from "./format.ts";
import type { Tx } from "./tx.ts";

const pageSize = 1024;
const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, "latin1"));

function contents(tx: Tx): string[] {
  const rows: string[] = [];
  const names = tx.cursor();
  for (let more = names.first(); more; more = names.next()) {
    const name = Buffer.from(names.key).toString("latin1");
    const cursor = tx.bucket(names.key)!.cursor();
    for (let row = cursor.first(); row; row = cursor.next()) {
      rows.push(`${name}/${Buffer.from(cursor.key).toString("latin1")}=${cursor.value.length}:${cursor.value[0]}`);
    }
  }
  return rows;
}

function stateOf(db: BoltDb): string[] {
  const tx = db.begin(false);
  const state = contents(tx);
  tx.rollback();
  return state;
}

/** Asserts what bbolt requires of the file size: the file contains every page of both metas. */
function expectMetasInside(file: Uint8Array): void {
  for (const position of [0, pageSize]) {
    const meta = decodeMeta(file, position);
    if (typeof meta === "string") throw new Error(`meta at ${position}: ${meta}`);
    expect(meta.highWater * meta.pageSize).toBeLessThanOrEqual(file.length);
    expect(meta.root).toBeLessThan(meta.highWater);
  }
}

function open(disk: RecordedDisk, options: BoltOptions): BoltDb {
  return BoltDb.open(disk, "db", { pageSize, pageCacheBytes: 20_000, ...options });
}

async function fill(db: BoltDb, count: number, size = 200): Promise<void> {
  for (let from = 0; from < count; from += 100) {
    const tx = db.begin(true);
    const bucket = tx.root.createBucket(bytes("b0"));
    for (let at = from; at < from + 100; at++)
      bucket.put(bytes(`k${String(at).padStart(5, "0")}`), new Uint8Array(size));
    await tx.commit();
  }
}

async function deleteSome(db: BoltDb, keep: (number: number) => boolean, count: number): Promise<void> {
  const tx = db.begin(true);
  const bucket = tx.bucket(bytes("b0"))!;
  for (let at = 0; at < count; at++) if (!keep(at)) bucket.delete(bytes(`k${String(at).padStart(5, "0")}`));
  await tx.commit();
}

test.each([false, true])(
  "pages at the end move into space freed at the front (free list stored: %s)",
  async (storeFreelist) => {
    const disk = new RecordedDisk();
    const db = open(disk, { storeFreelist });
    await fill(db, 800);
    const { highWater } = db.meta;
    await deleteSome(db, (number) => number >= 600, 800);
    const before = stateOf(db);
    for (let step = 0; step < 20; step++) {
      await shrinkStep(db, 40);
      expect(checkDatabase(db)).toEqual([]);
      expectMetasInside(disk.file("db").contents);
    }
    expect(stateOf(db)).toEqual(before);
    expect(db.meta.highWater).toBeLessThan(highWater / 3);
    expect(db.meta.highWater).toBeLessThanOrEqual(db.usedPages() + 10);
    expect(disk.file("db").size()).toBe(db.meta.highWater * pageSize);
    db.close();
    const reopened = open(disk, { storeFreelist });
    expect(stateOf(reopened)).toEqual(before);
    reopened.close();
  },
);

test.each([false, true])(
  "a crash after any disk operation of a shrink leaves the state before or after the commit (free list stored: %s)",
  async (storeFreelist) => {
    const disk = new RecordedDisk();
    const db = open(disk, { storeFreelist });
    await fill(db, 300);
    await deleteSome(db, (number) => number >= 220, 300);
    const file = disk.file("db");
    const first = file.changes.length;
    const sizes = new Set([file.size()]);
    const states = [{ state: stateOf(db), changes: first }];
    for (let step = 0; step < 9; step++) {
      // Add a write to every third commit, to simulate concurrent traffic.
      const write = (tx: Tx): void => tx.root.createBucket(bytes("b1")).put(bytes(`w${step}`), new Uint8Array(300));
      await shrinkStep(db, 8, step % 3 === 0 ? write : undefined);
      states.push({ state: stateOf(db), changes: file.changes.length });
      sizes.add(file.size());
    }
    db.close();
    // The test is meaningful only if the file was truncated more than once.
    expect(sizes.size).toBeGreaterThan(2);
    const random = new SeededRandom(1);
    const modes = [() => false, () => true, () => random.below(2) === 0, () => random.below(10) > 0];
    for (let count = first; count <= file.changes.length; count += fullOr(1, 5)) {
      const durable = states.findLastIndex(({ changes }) => changes <= count);
      for (const [mode, keep] of modes.entries()) {
        const survivor = new RecordedDisk();
        survivor.add("db", file.afterCrash(count, keep));
        const recovered = open(survivor, { storeFreelist });
        const context = `after ${count} changes, mode ${mode}`;
        expect(checkDatabase(recovered), context).toEqual([]);
        expect([states[durable].state, states[durable + 1]?.state], context).toContainEqual(stateOf(recovered));
        await shrinkStep(recovered, 20);
        expect(checkDatabase(recovered), context).toEqual([]);
        recovered.close();
      }
    }
  },
);

/** The reference model: one flat map per bucket. */
type Model = Map<string, Map<string, number>>;

function expected(model: Model): string[] {
  return [...model]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([name, rows]) =>
      [...rows].sort(([a], [b]) => (a < b ? -1 : 1)).map(([key, size]) => `${name}/${key}=${size}:${size % 251}`),
    );
}

const change = fc.record({
  kind: fc.constantFrom("put" as const, "put" as const, "delete" as const, "drop" as const),
  bucket: fc.nat(2),
  key: fc.nat(300),
  count: fc.integer({ min: 1, max: 60 }),
  size: fc.oneof({ weight: 9, arbitrary: fc.integer({ min: 1, max: 300 }) }, fc.integer({ min: 900, max: 6000 })),
});
type Change = typeof change extends fc.Arbitrary<infer T> ? T : never;

function apply(tx: Tx, model: Model, { kind, bucket, key, count, size }: Change): void {
  const name = `b${bucket}`;
  if (kind === "drop") {
    // Drop rarely: a database that is emptied all the time has no pages to move.
    if (count > 5) return;
    tx.root.deleteBucket(bytes(name));
    model.delete(name);
    return;
  }
  const target = tx.root.createBucket(bytes(name));
  const rows = model.get(name) ?? new Map<string, number>();
  model.set(name, rows);
  for (let at = key; at < key + count; at++) {
    const row = `k${String(at).padStart(4, "0")}`;
    if (kind === "put") {
      target.put(bytes(row), new Uint8Array(size).fill(size % 251));
      rows.set(row, size);
    } else {
      target.delete(bytes(row));
      rows.delete(row);
    }
  }
}

const action = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({ do: fc.constant("write" as const), changes: fc.array(change, { maxLength: 6 }) }),
  },
  {
    weight: 6,
    arbitrary: fc.record({
      do: fc.constant("shrink" as const),
      pagesMax: fc.integer({ min: 1, max: 60 }),
      changes: fc.array(change, { maxLength: 1 }),
    }),
  },
  { weight: 1, arbitrary: fc.record({ do: fc.constant("pin" as const) }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant("unpin" as const) }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constant("reopen" as const) }) },
);

test("random writes, moves, readers and restarts match a reference model; the file is valid after every commit", async () => {
  let moved = 0;
  let truncations = 0;
  await fc.assert(
    fc.property(fc.array(action, { minLength: 5, maxLength: 40 }), fc.boolean(), async (actions, storeFreelist) => {
      const disk = new RecordedDisk();
      let db = open(disk, { storeFreelist });
      const model: Model = new Map();
      let readers: { tx: Tx; state: string[] }[] = [];
      for (const step of actions) {
        const size = disk.file("db").size();
        if (step.do === "write") {
          const tx = db.begin(true);
          for (const nextChange of step.changes) apply(tx, model, nextChange);
          await tx.commit();
        } else if (step.do === "shrink") {
          moved += await shrinkStep(db, step.pagesMax, (tx) => {
            for (const nextChange of step.changes) apply(tx, model, nextChange);
          });
          if (disk.file("db").size() < size) truncations++;
        } else if (step.do === "pin") readers.push({ tx: db.begin(false), state: expected(model) });
        else {
          for (const { tx } of readers) tx.rollback();
          readers = [];
          if (step.do === "reopen") {
            db.close();
            db = open(disk, { storeFreelist });
          }
        }
        expect(checkDatabase(db)).toEqual([]);
        expectMetasInside(disk.file("db").contents);
        for (const { tx, state } of readers) expect(contents(tx)).toEqual(state);
      }
      expect(stateOf(db)).toEqual(expected(model));
      for (const { tx } of readers) tx.rollback();
      db.close();
    }),
    { numRuns: fullOr(60, 20) },
  );
  expect(moved).toBeGreaterThan(100);
  expect(truncations).toBeGreaterThan(5);
});
