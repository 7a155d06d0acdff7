/**
 * `etcd` with a page cache of a few pages. The smallest memory limit still caches megabytes, in which the recent rows
 * that a test reads would never miss. Each miss appends its kind to a file, so the count survives SIGKILL.
 */
import { openSync, writeSync } from "node:fs";
import { Wait } from "../../src/base/waits.ts";
import { Store } from "../../src/mvcc/store.ts";
import { Backend } from "../../src/storage/backend/backend.ts";
import { LayeredReader } from "../../src/storage/backend/layered-reader.ts";

export { main } from "../../src/cli/etcd/main.ts";

const pageCacheBytes = Number(process.env["SMALL_CACHE_BYTES"]);
const missFile = openSync(process.env["SMALL_CACHE_MISSES"]!, "a");
/** Rows are read from the write buffer until they are committed. */
const batchIntervalMs = 5;
/** A miss counts only while the database is this many times the cache. */
const sizeRatioMin = 4;

let database: Backend | undefined;
const open = Backend.open.bind(Backend);
Backend.open = async (disk, clock, log, path, options) => {
  const backend = await open(disk, clock, log, path, { ...options, pageCacheBytes, batchIntervalMs });
  if (options?.readOnly !== true) database = backend;
  return backend;
};

const load = Store.load.bind(Store);
Store.load = (rows, leases, options) => load(rows, leases, { ...options, rowCacheBytes: 2 * pageCacheBytes });

function countMisses(method: keyof LayeredReader, kind: string): void {
  const read = Reflect.get(LayeredReader.prototype, method) as (...args: unknown[]) => unknown;
  Reflect.set(LayeredReader.prototype, method, function (this: LayeredReader, ...args: unknown[]) {
    try {
      return read.apply(this, args);
    } catch (thrown) {
      const isLarge = (database?.sizeInUse ?? 0) >= sizeRatioMin * pageCacheBytes;
      if (thrown instanceof Wait && isLarge) writeSync(missFile, `${kind}\n`);
      throw thrown;
    }
  });
}
countMisses("getRow", "lookup");
countMisses("scanRows", "scan");
