import * as fc from "fast-check";
import { expect, test } from "vitest";
import { fullOr } from "../../../test/support/counts.ts";
import { MemoryBackend } from "../../../test/support/memory-backend.ts";
import { runToCompletion } from "../../base/steps.ts";
import { noLeases } from "../lease-book.ts";
import { Store } from "../store.ts";
import { PairReader, sizeOfRow } from "../stored-pair.ts";
import type { Usage } from "./usage.ts";

const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, "latin1"));
const text = (view: Uint8Array): string => Buffer.from(view).toString("latin1");

/** The reference model: each key's usage, computed from the rows in the database. */
function usageOfRows(rows: MemoryBackend): Map<string, Usage> {
  const pair = new PairReader();
  const keys = new Map<string, { rows: number; bytes: number; live: number }>();
  rows.scanRows({ main: 0, sub: 0 }, undefined, (_main, _sub, isTombstone, row) => {
    const name = text(pair.read(row).key);
    const before = keys.get(name) ?? { rows: 0, bytes: 0, live: 0 };
    const size = sizeOfRow(row);
    keys.set(name, { rows: before.rows + 1, bytes: before.bytes + size, live: isTombstone ? 0 : size });
    return true;
  });
  return new Map(
    [...keys].map(([name, { rows: count, bytes: size, live }]) => {
      const isLive = live > 0 ? 1 : 0;
      return [name, { keys: isLive, liveBytes: live, historyRows: count - isLive, historyBytes: size - live }];
    }),
  );
}

function sumOf(parts: Iterable<Usage>): Usage {
  const sum = { keys: 0, liveBytes: 0, historyRows: 0, historyBytes: 0 };
  for (const { keys, liveBytes, historyRows, historyBytes } of parts) {
    sum.keys += keys;
    sum.liveBytes += liveBytes;
    sum.historyRows += historyRows;
    sum.historyBytes += historyBytes;
  }
  return sum;
}

function compare(store: Store, rows: MemoryBackend): void {
  const expected = usageOfRows(rows);
  expect(store.usage).toEqual(sumOf(expected.values()));
  const { total, prefixes } = runToCompletion(store.largestPrefixes());
  expect(total).toEqual(store.usage);
  for (const { prefix, isKey, ...figures } of prefixes) {
    const name = text(prefix);
    const within = [...expected].filter(([key]) => (isKey ? key === name : key.startsWith(name)));
    expect(figures, name).toEqual(sumOf(within.map(([, usage]) => usage)));
  }
  const { largest, mostRevised } = runToCompletion(store.topKeys(3));
  const [first] = [...expected.values()].map(({ liveBytes }) => liveBytes).sort((a, b) => b - a);
  expect(largest[0]?.liveBytes ?? 0).toBe(first ?? 0);
  for (const { key, ...figures } of [...largest, ...mostRevised]) expect(figures).toEqual(expected.get(text(key)));
}

const name = fc
  .tuple(fc.constantFrom("/a/", "/a/b/", "/c/", "", "/a/b/x"), fc.nat({ max: 12 }))
  .map(([folder, number]) => `${folder}${number}`);

type Command =
  | { readonly do: "put"; readonly key: string; readonly size: number }
  | { readonly do: "delete"; readonly key: string; readonly end: string }
  | { readonly do: "compact"; readonly back: number }
  | { readonly do: "restart" | "receive a snapshot" };

const command: fc.Arbitrary<Command> = fc.oneof(
  { weight: 12, arbitrary: fc.record({ do: fc.constant("put"), key: name, size: fc.nat({ max: 3000 }) }) },
  { weight: 3, arbitrary: fc.record({ do: fc.constant("delete"), key: name, end: fc.constantFrom("", "", "/b") }) },
  { weight: 2, arbitrary: fc.record({ do: fc.constant("compact"), back: fc.nat({ max: 10 }) }) },
  { weight: 1, arbitrary: fc.record({ do: fc.constantFrom("restart", "receive a snapshot") }) },
);

const put = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };

test("usage matches the rows after every change, compaction, restart and received snapshot", async () => {
  await fc.assert(
    fc.property(fc.array(command, { maxLength: 60 }), (commands) => {
      const rows = new MemoryBackend();
      let store = Store.open(rows);
      for (const step of commands) {
        if (step.do === "put") {
          store.applyPut({ ...put, key: bytes(step.key), value: new Uint8Array(step.size) });
        } else if (step.do === "delete") {
          runToCompletion(store.applyDeleteRange({ key: bytes(step.key), rangeEnd: bytes(step.end), prevKv: false }));
        } else if (step.do === "compact") {
          const revision = store.currentRevision - step.back;
          if (revision <= store.compactRevision || revision < 1) continue;
          store.compact(revision);
          while (store.stepCompaction(5) !== "idle");
        } else if (step.do === "restart") {
          store = Store.open(rows);
        } else {
          store.adopt(runToCompletion(store.prepare(rows, noLeases)));
        }
        compare(store, rows);
      }
    }),
    { numRuns: fullOr(60, 15) },
  );
});
