/** Decides between copies of a database that differ. A copy is confirmed if it has the majority on every disputed row. */
import { rowVerdict } from "../base/corruption-verdicts.ts";
import type { Steps, WorkMeter } from "../base/steps.ts";
import { buckets } from "../storage/backend/bucket.ts";
import { decodeRowKey } from "../storage/backend/row-key.ts";
import { type DatabaseCopy, diffDatabases, isSameValue, type RowAddress } from "./database-diff.ts";

/** Bounds memory. Copies that differ in more rows are judged by the first ones. */
const disputedRowsMax = 256;

export interface StoredRow extends RowAddress {
  readonly value: Uint8Array | undefined;
}

/** The copies that one copy differs from, and in which rows. */
type Disputes = Map<DatabaseCopy, readonly RowAddress[]>;

export class CopyVote {
  readonly #disputes = new Map<DatabaseCopy, Disputes>();
  readonly #origins = new Map<DatabaseCopy, string | undefined>();

  /** Compares `copy` with all earlier ones. */
  *compare(copy: DatabaseCopy, meter: WorkMeter): Steps<Disputes> {
    const disputes: Disputes = new Map();
    for (const other of this.#disputes.keys()) {
      const rows = yield* diffDatabases(copy, other, disputedRowsMax, meter);
      if (rows.length > 0) disputes.set(other, rows);
    }
    return disputes;
  }

  /**
   * @param origin - copies of one origin share a vote. Undefined: it may derive from any copy that it agrees with, as a backup does.
   * @param disputes - from {@link compare}.
   */
  add(copy: DatabaseCopy, origin: string | undefined, disputes: Disputes): void {
    this.#origins.set(copy, origin);
    for (const [other, rows] of disputes) this.#disputes.get(other)?.set(copy, rows);
    this.#disputes.set(copy, disputes);
  }

  /** True also for an undisputed copy. */
  isConfirmed(copy: DatabaseCopy): boolean {
    return this.tiedRows(copy)?.length === 0;
  }

  /** The rows for which `copy` needs one more vote. Undefined if it is outvoted on a row. */
  tiedRows(copy: DatabaseCopy): StoredRow[] | undefined {
    const opposition = new Map<string, { readonly row: StoredRow; readonly against: readonly DatabaseCopy[] }>();
    for (const [other, rows] of this.#disputes.get(copy) ?? []) {
      for (const { bucket, key } of rows) {
        const id = `${bucket.name}/${Buffer.from(key).toString("hex")}`;
        const against = [...(opposition.get(id)?.against ?? []), other];
        opposition.set(id, { row: { bucket, key, value: copy.get(bucket, key) }, against });
      }
    }
    const verdicts = [...opposition.values()].map(({ row, against }) => ({
      row,
      verdict: rowVerdict({ agreeing: this.#support(copy, row), differing: this.#votes(against) }),
    }));
    if (verdicts.some(({ verdict }) => verdict === "outvoted")) return undefined;
    return verdicts.filter(({ verdict }) => verdict === "tied").map(({ row }) => row);
  }

  differ(a: DatabaseCopy, b: DatabaseCopy): boolean {
    return this.#disputes.get(a)?.has(b) === true;
  }

  /** For example "m1 differs from m2 at revision 7". Undefined for an undisputed copy. */
  describe(copy: DatabaseCopy): string | undefined {
    const parts = [...(this.#disputes.get(copy) ?? [])].map(([{ name }, [{ bucket, key }]]) =>
      bucket === buckets.key ? `${name} at revision ${decodeRowKey(key).main}` : `${name} in bucket ${bucket.name}`,
    );
    return parts.length === 0 ? undefined : `${copy.name} differs from ${parts.join(" and from ")}`;
  }

  /** Counts the votes of the copies that agree with `copy`, itself included. A copy that is too old to hold a row does not confirm its absence. */
  #support(copy: DatabaseCopy, { bucket, key, value }: StoredRow): number {
    const isRecent = (other: DatabaseCopy): boolean =>
      other.index >= copy.index || (bucket === buckets.key && other.revision >= decodeRowKey(key).main);
    const agrees = (other: DatabaseCopy): boolean =>
      isSameValue(other.get(bucket, key), value) && (value !== undefined || isRecent(other));
    return this.#votes([...this.#disputes.keys()].filter(agrees));
  }

  #votes(copies: readonly DatabaseCopy[]): number {
    return Math.max(1, new Set(copies.flatMap((copy) => this.#origins.get(copy) ?? [])).size);
  }
}
