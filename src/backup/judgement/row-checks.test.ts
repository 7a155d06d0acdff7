import { join } from "node:path";
import * as fc from "fast-check";
import { afterAll, expect, test } from "vitest";
import { fullOr } from "../../../test/support/counts.ts";
import { removeDirectory, temporaryDirectory } from "../../../test/support/fixture.ts";
import { createNodePlatform, createStderrLogger } from "../../platform/node/index.ts";
import { Backend } from "../../storage/backend/backend.ts";
import type { BackupMetadata } from "../catalog.ts";
import { findDifference } from "../snapshot-difference.ts";
import type { ObjectStore } from "../store/object-store.ts";
import { readChunks } from "../store/transfer.ts";
import { type CheckedBackup, compareRows, writeRowChecks } from "./row-checks.ts";

const platform = createNodePlatform({ log: createStderrLogger("fatal") });
const { disk, clock, log } = platform;
const directory = temporaryDirectory();
afterAll(() => removeDirectory(directory));

interface Row {
  readonly main: number;
  readonly sub: number;
  readonly value: Uint8Array;
}

let files = 0;

async function checked(rows: readonly Row[], revision: number, compactRevision: number): Promise<() => CheckedBackup> {
  const [source, target] = ["db", "rows"].map((kind) => join(directory, `${++files}.${kind}`));
  const backend = await Backend.open(disk, clock, log, source, { noSync: true });
  for (const { main, sub, value } of rows) backend.putRow(main, sub, false, value);
  await backend.commit();
  await backend.close();
  const record = { revision, compactRevision, rowChecks: await writeRowChecks(platform, { source, target }) };
  return () => ({ record, checks: readChunks({ disk, path: target }) });
}

const steps = fc.record({
  gap: fc.constantFrom(0, 1, 1, 200, 2 ** 40),
  value: fc.uint8Array({ minLength: 1, maxLength: 300 }),
  isKept: fc.boolean(),
});

test("a compaction and later writes are no difference, and every changed byte of a shared row is", async () => {
  const property = fc.asyncProperty(
    fc.array(steps, { minLength: 2, maxLength: 40 }),
    fc.nat(),
    fc.integer({ min: 1, max: 255 }),
    async (drawn, pick, flip) => {
      let [main, sub] = [1, 0];
      const rows = drawn.map(({ gap, ...row }) => {
        [main, sub] = gap === 0 ? [main, sub + 1] : [main + gap, 0];
        return { ...row, main, sub };
      });
      const victim = rows[pick % rows.length];
      const [revision, compacted] = [victim.main, rows[(pick >> 8) % rows.length].main];
      const earlier = await checked(
        rows.filter((row) => row.main <= revision),
        revision,
        -1,
      );
      const later = rows.filter((row) => row === victim || row.isKept || row.main > compacted);
      const compare = async (left: readonly Row[]) =>
        compareRows((await checked(left, main, compacted))(), earlier(), revision);
      expect(await compare(later)).toMatchObject({ different: 0, sharesWanted: true });
      const at = pick % victim.value.length;
      const changed = { ...victim, value: victim.value.with(at, victim.value[at] ^ flip) };
      expect(await compare(later.with(later.indexOf(victim), changed))).toMatchObject({ different: 1, revision });
      expect((await compare(later.filter((row) => row !== victim)))?.different).toBe(Number(revision > compacted));
    },
  );
  await fc.assert(property, { numRuns: fullOr(100, 15) });
});

test("checks of several chunks are compared, and corrupt ones are no evidence", async () => {
  const rows = Array.from({ length: 60_000 }, (_, at) => ({ main: at + 2, sub: 0, value: Uint8Array.of(at) }));
  const [a, b] = [
    await checked(rows, 60_001, -1),
    await checked(rows.with(59_000, { ...rows[59_000], value: Uint8Array.of(1) }), 60_001, -1),
  ];
  expect(await compareRows(a(), b())).toMatchObject({ equal: 59_999, different: 1, revision: 59_002 });
  expect(await compareRows(a(), { ...a(), checks: b().checks })).toBeUndefined();
});

test.each([
  [false, false, true],
  [false, true, false],
  [true, true, true],
])(
  "a compacted difference of a snapshot that a peer confirmed (%s) passes to one that a peer confirms (%s): %s",
  async (wasWitnessed, witnessed, isInherited) => {
    const row = (main: number): Row => ({ main, sub: 0, value: Uint8Array.of(main) });
    const [first, own] = [await checked([row(2), row(3)], 3, -1), await checked([row(3), row(4)], 4, 4)];
    const differsFrom = { name: "a.db", revision: 2 };
    const recent = [first().record, { rowChecks: "", witnessed: wasWitnessed, differsFrom }].map((facts, at) => ({
      name: ["a.db", "b.db"][at],
      clusterId: "1",
      facts: facts as BackupMetadata,
    }));
    const store = { get: () => first().checks } as unknown as ObjectStore;
    const { record, checks } = own();
    const latest = { record: { ...record, ...(witnessed && { witnessed }) }, checks };
    const found = await findDifference(store, { names: ["a.db", "b.db"], recent }, latest, undefined);
    expect(found).toEqual(isInherited ? differsFrom : undefined);
  },
);
