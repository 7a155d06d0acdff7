/** Compares the space of each key in two databases, in fixed memory. */
import { asBuffer } from "../../base/bytes.ts";
import { runToCompletion } from "../../base/steps.ts";
import type { PrefixSeparator } from "../../mvcc/usage/prefix-separator.ts";
import { listedShare, PrefixSums } from "../../mvcc/usage/prefix-sums.ts";
import { type KeyUsage, TopList } from "../../mvcc/usage/top-keys.ts";
import { bytesOf, type PrefixUsage, type Usage } from "../../mvcc/usage/usage.ts";
import type { BoltDb } from "../../storage/bbolt/db.ts";
import { inTransaction } from "./database.ts";
import { keyBucketOf, scanRows } from "./file-usage.ts";
import { KeySorter, type SortSpace } from "./key-sorter.ts";
import { type KeyTotal, keyTotalFormat, usageOf } from "./key-totals.ts";

/** Each figure is a difference, and may be negative. The lists have what grew, most first. */
export interface FileGrowth {
  readonly total: Usage;
  readonly prefixes: readonly PrefixUsage[];
  readonly keys: readonly KeyUsage[];
}

const none: Usage = { keys: 0, liveBytes: 0, historyRows: 0, historyBytes: 0 };

/** @param databases - open the earlier and the later one. Only one is used at a time. */
export async function fileGrowth(
  databases: readonly [() => Promise<BoltDb>, () => Promise<BoltDb>],
  space: SortSpace,
  limit: number,
): Promise<FileGrowth> {
  const [before, after] = databases.map(() => new KeySorter(keyTotalFormat, space));
  const scan = (db: BoltDb, totals: KeySorter<KeyTotal>): PrefixSeparator =>
    inTransaction(db, (tx) => runToCompletion(scanRows(tx, keyBucketOf(tx), totals, {})).separator);
  try {
    scan(await databases[0](), before);
    const separator = scan(await databases[1](), after);
    const keys = new TopList<KeyUsage>(limit);
    let total = none;
    let addedBytes = 0;
    for (const each of differences(before, after)) {
      total = sum(total, each);
      addedBytes += Math.max(0, bytesOf(each));
      keys.offer(each, bytesOf(each));
    }
    // The keys that grew select the prefixes. Those that shrank count too, or every replaced Event would be growth.
    const sums = new PrefixSums(separator, addedBytes * listedShare, undefined);
    for (const each of differences(before, after)) if (bytesOf(each) > 0) sums.addKey(each.key, each);
    const listed = sums.end().prefixes.filter(({ isKey }) => !isKey);
    const net = new Map(listed.map(({ prefix }) => [asBuffer(prefix).toString("latin1"), none]));
    const lengths = new Set(listed.map(({ prefix }) => prefix.length));
    for (const each of differences(before, after)) {
      for (const length of lengths) {
        const prefix = each.key.toString("latin1", 0, length);
        const usage = prefix.length === length ? net.get(prefix) : undefined;
        if (usage !== undefined) net.set(prefix, sum(usage, each));
      }
    }
    const prefixes = new TopList<PrefixUsage>(limit);
    for (const [prefix, usage] of net)
      prefixes.offer({ prefix: Buffer.from(prefix, "latin1"), isKey: false, ...usage }, bytesOf(usage));
    return { total, prefixes: prefixes.items, keys: keys.items };
  } finally {
    before.close();
    after.close();
  }
}

function* differences(before: KeySorter<KeyTotal>, after: KeySorter<KeyTotal>): Generator<Usage & { key: Buffer }> {
  const [olds, news] = [before, after].map((totals) => runToCompletion(totals.sorted()));
  let [old, current] = [olds.next().value, news.next().value];
  for (;;) {
    const key = old !== undefined && (current === undefined || old.key < current.key) ? old.key : current?.key;
    if (key === undefined) return;
    const [from, to] = [old, current].map((total) => (total?.key === key ? usageOf(total) : none));
    yield { key: Buffer.from(key, "latin1"), ...sum(to, from, -1) };
    if (old?.key === key) old = olds.next().value;
    if (current?.key === key) current = news.next().value;
  }
}

function sum(a: Usage, b: Usage, sign = 1): Usage {
  return {
    keys: a.keys + sign * b.keys,
    liveBytes: a.liveBytes + sign * b.liveBytes,
    historyRows: a.historyRows + sign * b.historyRows,
    historyBytes: a.historyBytes + sign * b.historyBytes,
  };
}
