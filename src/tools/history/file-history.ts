/** The MVCC history in a snapshot or database file. Each read scans the file, and sorts the selected keys in fixed memory. */
import { asBuffer, emptyBytes } from "../../base/bytes.ts";
import { runToCompletion } from "../../base/steps.ts";
import { compactRevision, newestRevision, scanBucket } from "../../offline/inspect/database.ts";
import { type Keyed, KeySorter, type RecordFormat, type SortSpace } from "../../offline/inspect/key-sorter.ts";
import { buckets, type PairVisitor } from "../../storage/backend/bucket.ts";
import { decodeRowKey, encodeRowKey } from "../../storage/backend/row-key.ts";
import type { Tx } from "../../storage/bbolt/tx.ts";
import { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { decodeKeyValue } from "../../wire/hot/key-value.ts";
import type { KeyValue as StoredPair } from "../../wire/hot/types.ts";
import { type Change, type History, isInRange, type KeyRange, type ReadOptions } from "./history.ts";

type Row = ReturnType<typeof decodeRowKey>;

/** A key's newest row. It has every field but the value, so that a list of keys needs no lookups. */
interface KeyRow extends Keyed, Row, Omit<StoredPair, "key" | "value"> {}

const keyRowFormat: RecordFormat<KeyRow> = {
  bytes: 49,
  write(row, buffer, at) {
    buffer.writeDoubleLE(row.main, at);
    buffer.writeDoubleLE(row.sub, at + 8);
    buffer.writeDoubleLE(row.createRevision, at + 16);
    buffer.writeDoubleLE(row.modRevision, at + 24);
    buffer.writeDoubleLE(row.version, at + 32);
    buffer.writeBigInt64LE(row.lease, at + 40);
    buffer[at + 48] = Number(row.tombstone);
  },
  read: (key, buffer, at) => ({
    key,
    main: buffer.readDoubleLE(at),
    sub: buffer.readDoubleLE(at + 8),
    createRevision: buffer.readDoubleLE(at + 16),
    modRevision: buffer.readDoubleLE(at + 24),
    version: buffer.readDoubleLE(at + 32),
    lease: buffer.readBigInt64LE(at + 40),
    tombstone: buffer[at + 48] === 1,
  }),
};

export class FileHistory implements History {
  readonly oldest: bigint;
  readonly newest: bigint;
  readonly #tx: Tx;
  readonly #space: SortSpace;

  /** @param tx - stays open while the history is used. @param newestMax - later revisions are ignored. */
  constructor(tx: Tx, space: SortSpace, newestMax?: bigint) {
    this.#tx = tx;
    this.#space = space;
    const oldest = Math.max(1, compactRevision(tx));
    const newest = BigInt(Math.max(oldest, newestRevision(tx)));
    this.oldest = BigInt(oldest);
    this.newest = newestMax !== undefined && newestMax < newest ? newestMax : newest;
  }

  async *read(range: KeyRange, revision: bigint, options: ReadOptions = {}): AsyncIterable<KeyValue> {
    const { filter, keysOnly, located } = options;
    const after = located?.reduce((min, { modRevision }) => (modRevision <= min ? modRevision - 1n : min), revision);
    const rows = new KeySorter(keyRowFormat, this.#space);
    try {
      this.#scan(range, after ?? 0n, revision, (pair, { main, sub, tombstone }) => {
        if (filter?.(pair.key) === false) return;
        const { createRevision, modRevision, version, lease } = pair;
        const key = asBuffer(pair.key).toString("latin1");
        rows.addBlocking({ key, main, sub, createRevision, modRevision, version, lease, tombstone });
      });
      const bucket = this.#tx.bucket(buckets.key.bytes);
      for (const row of runToCompletion(rows.sorted())) {
        if (row.tombstone) continue;
        if (keysOnly === true) yield withoutValue(row);
        else {
          const stored = bucket?.get(encodeRowKey(row.main, row.sub, false));
          if (stored !== undefined) yield KeyValue.decode(new Uint8Array(stored));
        }
      }
    } finally {
      rows.close();
    }
  }

  async replay(range: KeyRange, after: bigint, until: bigint, visit: (change: Change) => void): Promise<void> {
    this.#scan(range, after, until, ({ key }, { main, tombstone }, stored) =>
      visit({ key, revision: BigInt(main), kv: tombstone ? undefined : KeyValue.decode(stored) }),
    );
  }

  #scan(
    range: KeyRange,
    after: bigint,
    until: bigint,
    visit: (pair: StoredPair, row: Row, stored: Uint8Array) => void,
  ): void {
    const [first, last] = [Number(after) + 1, Number(until)];
    const visitRow: PairVisitor = (rowKey, stored) => {
      const row = decodeRowKey(rowKey);
      if (row.main > last) return false;
      const pair = decodeKeyValue(stored);
      if (isInRange(range, pair.key)) visit(pair, row, stored);
      return true;
    };
    scanBucket(this.#tx, buckets.key.bytes, visitRow, encodeRowKey(first, 0, false));
  }
}

function withoutValue({ key, createRevision, modRevision, version, lease }: KeyRow): KeyValue {
  return {
    key: Buffer.from(key, "latin1"),
    createRevision: BigInt(createRevision),
    modRevision: BigInt(modRevision),
    version: BigInt(version),
    value: emptyBytes,
    lease,
  };
}
