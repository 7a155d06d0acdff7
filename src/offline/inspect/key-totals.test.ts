import { join } from "node:path";
import fc from "fast-check";
import { expect, onTestFinished, test } from "vitest";
import { fullOr } from "../../../test/support/counts.ts";
import { removeFolder, temporaryFolder } from "../../../test/support/process.ts";
import { runToCompletion } from "../../base/steps.ts";
import { createNodePlatform, createStderrLogger } from "../../platform/node/index.ts";
import { type KeyTotal, KeyTotals } from "./key-totals.ts";

/** Some keys are larger than a buffer, and some are not ASCII. */
const keys = fc.nat(60).map((n) => String.fromCharCode(n * 4).repeat(n % 10 === 0 ? 20_000 + n * 1000 : 1 + (n % 7)));
const rows = fc.array(fc.record({ key: keys, bytes: fc.integer({ min: 1, max: 2e9 }), isTombstone: fc.boolean() }), {
  maxLength: 200,
  size: "max",
});

test("totals match a reference map for any table size and number of merge passes", () => {
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const { disk } = createNodePlatform({ log: createStderrLogger("fatal") });
  let files = 0;
  const property = fc.property(
    rows,
    fc.constantFrom(1, 2000, 1e9),
    fc.constantFrom(2, 5, 256),
    (all, tableBytes, runsPerMerge) => {
      const totals = new KeyTotals(() => disk.open(join(folder, `${files++}`), "createNew", 0o600), {
        tableBytes,
        runsPerMerge,
      });
      const expected = new Map<string, KeyTotal>();
      for (const { key, bytes, isTombstone } of all) {
        const before = expected.get(key) ?? { rows: 0, bytes: 0 };
        expected.set(key, {
          key,
          liveBytes: isTombstone ? 0 : bytes,
          rows: before.rows + 1,
          bytes: before.bytes + bytes,
        });
        totals.add(key, bytes, isTombstone);
        if (totals.isFull) runToCompletion(totals.spill());
      }
      const byBytes = (a: KeyTotal, b: KeyTotal) =>
        Buffer.compare(Buffer.from(a.key, "latin1"), Buffer.from(b.key, "latin1"));
      expect([...runToCompletion(totals.sorted())]).toEqual([...expected.values()].sort(byBytes));
      totals.close();
    },
  );
  fc.assert(property, { numRuns: fullOr(60, 25) });
  expect(files).toBeGreaterThan(0);
});
