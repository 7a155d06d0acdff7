/** Compares the counters with a scan of the database's rows. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { fullOr } from "../../../../test/support/counts.ts";
import { MemoryBackend } from "../../../../test/support/memory-backend.ts";
import { runToCompletion } from "../../../base/steps.ts";
import { noLeases } from "../../../mvcc/lease-book.ts";
import { Store } from "../../../mvcc/store.ts";
import type { QuotaRule } from "../../contract/prefix-quotas.ts";
import { scanRows, totalsIn } from "../../../../test/support/prefix-quotas.ts";
import { childrenOf } from "./children.ts";
import { PrefixCounters } from "./counters.ts";
import { prefixBytes, RuleTable } from "./rule-table.ts";

const limits = { keys: 1, liveBytes: 1, historyBytes: 1 };
const ruleOf = (prefix: string, isPerChild = false): QuotaRule => ({
  name: prefix,
  prefix: prefixBytes(prefix),
  isPerChild,
  isEnforced: true,
  limits,
});
const table = new RuleTable([ruleOf("/", true), ruleOf("/a/"), ruleOf("/a/1"), ruleOf("/b"), ruleOf("\xff\xff")]);
const prefixes = ["/a/", "/b/", "/\xff/", "/a/1", "/b", "\xff\xff"];
const folder = fc.constantFrom("/a/", "/b/", "/b", "/\xff/", "\xff\xff", "/");
const operation = fc.oneof(
  fc.record({ kind: fc.constant("put"), folder, count: fc.nat(700), bytes: fc.nat(200) }),
  fc.record({ kind: fc.constant("delete"), folder, digit: fc.nat(9) }),
  fc.record({ kind: fc.constant("compact"), back: fc.nat(300) }),
  fc.record({ kind: fc.constant("snapshot") }),
);

function put(store: Store, key: string, bytes = 1): void {
  const flags = { lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  store.applyPut({ key: prefixBytes(key), value: new Uint8Array(bytes), ...flags });
}

test("counters equal a scan across index chunks, evictions, sliced compactions and snapshots", async () => {
  const property = fc.property(fc.array(operation, { maxLength: 12 }), fc.constantFrom(2, 100), (operations, size) => {
    const rows = new MemoryBackend();
    const store = Store.open(rows);
    const counters = new PrefixCounters(store, table, size);
    store.usageObserver = counters;
    for (const each of operations) {
      if (each.kind === "put") for (let at = 0; at < each.count; at++) put(store, `${each.folder}${at}`, each.bytes);
      else if (each.kind === "delete") {
        const [key, rangeEnd] = [each.digit, each.digit + 3].map((digit) => prefixBytes(`${each.folder}${digit}`));
        runToCompletion(store.applyDeleteRange({ key, rangeEnd, prevKv: false }));
      } else if (each.kind === "snapshot") {
        // Another store writes to the same rows, as the leader did before it sent its snapshot.
        put(Store.open(rows), "/a/1-from-the-leader");
        store.adopt(runToCompletion(store.prepare(rows, noLeases)));
      } else if (store.currentRevision - each.back > Math.max(1, store.compactRevision)) {
        store.compact(store.currentRevision - each.back);
        while (store.stepCompaction(200) !== "idle") {
          put(store, "/a/1");
          for (const prefix of prefixes) counters.of(prefix);
        }
      }
      const scanned = scanRows(rows);
      for (const prefix of prefixes) expect(counters.of(prefix), prefix).toEqual(totalsIn(scanned, prefix));
    }
  });
  await fc.assert(property, { numRuns: fullOr(30, 10) });
});

test("a child ends at the next slash, or after 256 bytes", () => {
  const long = `/${"x".repeat(256)}`;
  const store = Store.open(new MemoryBackend());
  for (const key of [".", "/", "//", "/a", "/a/", "/a/b/c", "/a0", `${long}1/`, `${long}2`, "0/"]) put(store, key);
  expect([...childrenOf(store, prefixBytes("/"))].filter(Boolean)).toEqual(["//", "/a/", long]);
  const scopes = (key: string) => table.scopesOf(prefixBytes(key)).map(({ prefix, rules }) => [prefix, rules.length]);
  expect(scopes("/a/1/x")).toEqual([
    ["/a/", 2],
    ["/a/1", 1],
  ]);
  expect(scopes(`${long}1/`)).toEqual([[long, 1]]);
  expect(scopes("/a")).toEqual([]);
});
