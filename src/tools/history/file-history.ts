/** The MVCC history in a snapshot or database file. Each read scans the file and keeps only the selected keys in memory. */
import { asBuffer } from "../../base/bytes.ts";
import { compactRevision, newestRevision, scanBucket } from "../../offline/inspect/database.ts";
import { buckets } from "../../storage/backend/bucket.ts";
import { decodeRowKey, encodeRowKey } from "../../storage/backend/row-key.ts";
import type { Tx } from "../../storage/bbolt/tx.ts";
import { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { decodeKeyValue } from "../../wire/hot/key-value.ts";
import { type Change, type History, isInRange, type KeyRange, type ReadOptions } from "./history.ts";

type Row = ReturnType<typeof decodeRowKey>;

export class FileHistory implements History {
  readonly oldest: bigint;
  readonly newest: bigint;
  readonly #tx: Tx;

  /** @param tx - stays open while the history is used. @param newestMax - later revisions are ignored. */
  constructor(tx: Tx, newestMax?: bigint) {
    this.#tx = tx;
    const oldest = Math.max(1, compactRevision(tx));
    const newest = BigInt(Math.max(oldest, newestRevision(tx)));
    this.oldest = BigInt(oldest);
    this.newest = newestMax !== undefined && newestMax < newest ? newestMax : newest;
  }

  async *read(range: KeyRange, revision: bigint, { filter }: ReadOptions = {}): AsyncIterable<KeyValue> {
    const rows = new Map<string, Row>();
    this.#scan(range, 0n, revision, (key, row) => {
      if (filter?.(key) === false) return;
      if (row.tombstone) rows.delete(asBuffer(key).toString("latin1"));
      else rows.set(asBuffer(key).toString("latin1"), row);
    });
    const bucket = this.#tx.bucket(buckets.key.bytes);
    for (const [, { main, sub }] of [...rows].sort(([a], [b]) => (a < b ? -1 : 1))) {
      const stored = bucket?.get(encodeRowKey(main, sub, false));
      if (stored !== undefined) yield KeyValue.decode(new Uint8Array(stored));
    }
  }

  async replay(range: KeyRange, after: bigint, until: bigint, visit: (change: Change) => void): Promise<void> {
    this.#scan(range, after, until, (key, { main, tombstone }, stored) =>
      visit({ key, revision: BigInt(main), kv: tombstone ? undefined : KeyValue.decode(stored) }),
    );
  }

  #scan(
    range: KeyRange,
    after: bigint,
    until: bigint,
    visit: (key: Uint8Array, row: Row, stored: Uint8Array) => void,
  ): void {
    const [first, last] = [Number(after) + 1, Number(until)];
    scanBucket(this.#tx, buckets.key.bytes, (rowKey, stored) => {
      const row = decodeRowKey(rowKey);
      if (row.main < first || row.main > last) return row.main < first;
      const { key } = decodeKeyValue(stored);
      if (isInRange(range, key)) visit(key, row, stored);
      return true;
    });
  }
}
