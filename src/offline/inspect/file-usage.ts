/** Measures what fills a database file, with the figures that a member would report for it. Reads each page once. */
import { asBuffer } from "../../base/bytes.ts";
import { type Steps, WorkMeter } from "../../base/steps.ts";
import { sizeOfRow } from "../../mvcc/stored-pair.ts";
import { PrefixSeparator, prefixBytesMax, sampledKeys } from "../../mvcc/usage/prefix-separator.ts";
import { listedShare, PrefixSums } from "../../mvcc/usage/prefix-sums.ts";
import { type KeyUsage, type TopKeys, TopList } from "../../mvcc/usage/top-keys.ts";
import type { MainPrefixRule, UsageReport } from "../../mvcc/usage/usage.ts";
import { buckets } from "../../storage/backend/bucket.ts";
import { decodeRowKey } from "../../storage/backend/row-key.ts";
import type { Bucket } from "../../storage/bbolt/bucket.ts";
import type { PageSource } from "../../storage/bbolt/cursor.ts";
import type { BoltDb } from "../../storage/bbolt/db.ts";
import type { Tx } from "../../storage/bbolt/tx.ts";
import { decodeKeyValue } from "../../wire/hot/key-value.ts";
import { bucketNames, compactRevision, newestRevision } from "./database.ts";
import { KeySorter } from "./key-sorter.ts";
import { type KeyTotal, keyTotalFormat, usageOf } from "./key-totals.ts";
import type { TemporaryFiles } from "./temporary-files.ts";

export interface FileUsage extends UsageReport, TopKeys {
  readonly sizeBytes: number;
  /** Without the free pages. */
  readonly usedBytes: number;
  readonly revision: number;
  /** 0 if there was no compaction. */
  readonly compactRevision: number;
}

export interface FileUsageOptions {
  readonly createFile: TemporaryFiles;
  /** The maximum length of each list of keys. */
  readonly limit: number;
  readonly rule?: MainPrefixRule;
  /** @param share - of the work that is done, from 0 to 1. */
  readonly onProgress?: (share: number) => void;
}

/** The scan's part of the progress. The rest is the merge. */
const scanShare = 0.7;

/** @throws {Error} from a step, if the file is corrupt or not etcd's. */
export function* fileUsage(db: BoltDb, options: FileUsageOptions): Steps<FileUsage> {
  const tx = db.begin(false);
  const totals = new KeySorter(keyTotalFormat, { createFile: options.createFile });
  try {
    const rows = yield* scanRows(tx, keyBucketOf(tx), totals, options);
    let usedBytes =
      rows.pageBytes + (2 + (db.meta.freelist === undefined ? 0 : db.storedFreelistPages())) * tx.pageSize;
    usedBytes += yield* scanPages(tx, tx.root);
    for (const name of bucketNames(tx)) {
      const bucket = Buffer.compare(name, buckets.key.bytes) === 0 ? undefined : tx.bucket(name);
      if (bucket !== undefined) usedBytes += yield* scanPages(tx, bucket);
    }
    const compacted = Math.max(0, compactRevision(tx));
    const revision = Math.max(1, compacted, newestRevision(tx));
    return {
      ...(yield* sumKeys(rows, totals, options)),
      sizeBytes: tx.size,
      usedBytes,
      revision,
      compactRevision: compacted,
    };
  } finally {
    totals.close();
    tx.rollback();
  }
}

export function keyBucketOf(tx: Tx): Bucket {
  const bucket = tx.bucket(buckets.key.bytes);
  if (bucket === undefined) throw new Error('it is a bbolt database without etcd\'s bucket "key"');
  return bucket;
}

interface ScannedRows {
  readonly pageBytes: number;
  readonly rowBytes: number;
  readonly separator: PrefixSeparator;
}

/** Adds each row to `totals`. */
export function* scanRows(
  tx: Tx,
  bucket: Bucket,
  totals: KeySorter<KeyTotal>,
  { onProgress }: Pick<FileUsageOptions, "onProgress">,
): Steps<ScannedRows> {
  const sample = new EvenSample();
  let rowBytes = 0;
  const pageBytes = yield* scanPages(tx, bucket, {
    visit(rowKey, row) {
      const key = asBuffer(decodeKeyValue(row).key);
      const bytes = sizeOfRow(row);
      const liveBytes = decodeRowKey(rowKey).tombstone ? 0 : bytes;
      rowBytes += bytes;
      if (totals.add({ key: key.toString("latin1"), liveBytes, rows: 1, bytes })) sample.offer(key);
    },
    *betweenSteps(scannedBytes) {
      onProgress?.((scanShare * scannedBytes) / tx.size);
      if (totals.isFull) yield* totals.spill();
    },
  });
  return { pageBytes, rowBytes, separator: new PrefixSeparator(sample.keys) };
}

interface RowReader {
  /** The arguments are borrowed. */
  visit(key: Uint8Array, value: Uint8Array): void;
  betweenSteps(scannedBytes: number): Steps<void>;
}

/** @returns the bytes of the bucket's pages; 0 for a bucket that is stored inline. */
function* scanPages(tx: Tx, bucket: Bucket, reader?: RowReader): Steps<number> {
  let bytes = bucket.rootPage === 0 ? 0 : tx.page(bucket.rootPage).bytes.length;
  const meter = new WorkMeter();
  const scan = tx.openTransientScan();
  const counting: PageSource = {
    page(id) {
      const page = scan.page(id);
      bytes += page.bytes.length;
      return page;
    },
  };
  try {
    const cursor = bucket.cursor(counting);
    for (let found = cursor.first(); found; found = cursor.next()) {
      const { value } = cursor;
      reader?.visit(cursor.key, value);
      if (!meter.spendBytes(value.length)) continue;
      if (reader !== undefined) yield* reader.betweenSteps(bytes);
      yield;
    }
    return bytes;
  } finally {
    scan.close();
  }
}

function* sumKeys(
  { rowBytes, separator }: ScannedRows,
  totals: KeySorter<KeyTotal>,
  options: FileUsageOptions,
): Steps<UsageReport & TopKeys> {
  const { limit, rule, onProgress } = options;
  const sums = new PrefixSums(separator, rowBytes * listedShare, rule);
  const [largest, mostRevised] = [new TopList<KeyUsage>(limit), new TopList<KeyUsage>(limit)];
  const total = { keys: 0, liveBytes: 0, historyRows: 0, historyBytes: 0 };
  const meter = new WorkMeter();
  for (const each of yield* totals.sorted()) {
    const key = Buffer.from(each.key, "latin1");
    const usage = usageOf(each);
    const { keys, liveBytes } = usage;
    sums.addKey(key, usage);
    const keyUsage = { key, ...usage };
    largest.offer(keyUsage, liveBytes);
    mostRevised.offer(keyUsage, each.rows - 1);
    total.keys += keys;
    total.liveBytes += liveBytes;
    total.historyRows += usage.historyRows;
    total.historyBytes += usage.historyBytes;
    if (!meter.spendBytes(key.length)) continue;
    onProgress?.(scanShare + ((1 - scanShare) * (total.liveBytes + total.historyBytes)) / rowBytes);
    yield;
  }
  const byHistory = mostRevised.items.sort((a, b) => b.historyRows - a.historyRows);
  return { total, ...sums.end(), largest: largest.items, mostRevised: byHistory };
}

/** Every n-th key, where n doubles whenever the sample is full. */
class EvenSample {
  keys: Uint8Array[] = [];
  #offered = 0;
  #stride = 1;

  /** @param key - borrowed. */
  offer(key: Uint8Array): void {
    if (this.#offered++ % this.#stride !== 0) return;
    this.keys.push(Uint8Array.from(key.subarray(0, prefixBytesMax)));
    if (this.keys.length < 2 * sampledKeys) return;
    this.keys = this.keys.filter((_, at) => at % 2 === 0);
    this.#stride *= 2;
  }
}
