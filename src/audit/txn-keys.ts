/** Lists the keys of a transaction. The work and the result are bounded, however wide or deep the transaction is. */
import { readDeleteRangeRequest, readPutRequest, readRangeRequest } from "../wire/hot/kv-requests.ts";
import { readCompare, txnDepthMax } from "../wire/hot/txn-request.ts";
import { WireReader, WireType } from "../wire/hot/wire-reader.ts";
import { WireError } from "../wire/wire-error.ts";
import { emptyBytes } from "../base/bytes.ts";
import { boundedCopy } from "./message-fields.ts";
import type { Operation } from "./methods.ts";
import type { KeyRange } from "./rules.ts";

/** For the compares, and for the reads and the writes of each branch: the default of `--max-txn-ops`. */
const partKeysMax = 128;
/** In the compares, in each branch, and at the top level. */
const visitedFieldsMax = 2048;

/** The fields of `TxnRequest`, in order. */
const parts = ["compare", "success", "failure"] as const;
const opTags = { range: 0x0a, put: 0x12, deleteRange: 0x1a, txn: 0x22 };

export interface KeyDetails extends KeyRange {
  /** The lease of a put, which shows whose revocation deletes the key. */
  readonly lease?: bigint | undefined;
  /** The write also returns the previous value. */
  readonly prevKv?: boolean | undefined;
  /** The revision that a range reads; 0 or less means the current one. */
  readonly revision?: number | undefined;
  readonly keysOnly?: boolean | undefined;
  readonly countOnly?: boolean | undefined;
}

export interface KeyAccess extends KeyDetails {
  readonly operation: Operation;
  readonly branch?: "success" | "failure" | undefined;
  /** In a nested transaction, whose branches are both listed. */
  readonly isNested?: boolean;
}

export function isWrite({ operation }: Pick<KeyAccess, "operation">): boolean {
  return operation === "put" || operation === "delete";
}

export class TxnKeys {
  readonly keys: KeyAccess[] = [];
  isTruncated = false;
  readonly #reader: WireReader;
  readonly #copies: boolean;
  readonly #counts = [0, 0, 0, 0, 0, 0];
  /** By part; the last counts the top level. */
  readonly #visitedFields = [0, 0, 0, 0];

  /** @param isBorrowed - the keys must be copied; otherwise they are views of `bytes`. */
  constructor(bytes: Uint8Array, isBorrowed: boolean) {
    this.#reader = new WireReader(bytes);
    this.#copies = isBorrowed;
    try {
      this.#readTxn(0, parts.length);
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      this.isTruncated = true;
    }
  }

  /** @param outerPart - the top-level branch that contains a nested transaction. */
  #readTxn(depth: number, outerPart: number): void {
    const reader = this.#reader;
    while (this.#hasMore(outerPart)) {
      const tag = reader.tag();
      const ownPart = (tag >>> 3) - 1;
      if (ownPart >= parts.length || (tag & 7) !== WireType.Bytes) {
        reader.skip(tag);
        continue;
      }
      const part = depth === 0 ? ownPart : outerPart;
      const outer = reader.enter();
      if (parts[ownPart] === "compare") this.#add("compare", readCompare(reader), depth, part);
      else this.#readOp(depth, part);
      reader.leave(outer);
    }
  }

  #readOp(depth: number, part: number): void {
    const reader = this.#reader;
    while (this.#hasMore(part)) {
      const tag = reader.tag();
      if (tag > opTags.txn || (tag & 7) !== WireType.Bytes) {
        reader.skip(tag);
        continue;
      }
      const outer = reader.enter();
      if (tag === opTags.range) this.#add("range", readRangeRequest(reader), depth, part);
      else if (tag === opTags.put) this.#add("put", readPutRequest(reader), depth, part);
      else if (tag === opTags.deleteRange) this.#add("delete", readDeleteRangeRequest(reader), depth, part);
      else if (depth < txnDepthMax) this.#readTxn(depth + 1, part);
      else this.isTruncated = true;
      reader.leave(outer);
    }
  }

  #hasMore(part: number): boolean {
    if (!this.#reader.hasMore) return false;
    if (++this.#visitedFields[part] <= visitedFieldsMax) return true;
    this.isTruncated = true;
    return false;
  }

  #add(
    operation: Operation,
    { key, rangeEnd = emptyBytes, lease, prevKv, revision, keysOnly, countOnly }: KeyDetails,
    depth: number,
    part: number,
  ): void {
    if (++this.#counts[2 * part + Number(isWrite({ operation }))] > partKeysMax) {
      this.isTruncated = true;
      return;
    }
    const name = parts[part];
    this.keys.push({
      operation,
      key: this.#copies ? boundedCopy(key) : key,
      rangeEnd: this.#copies ? boundedCopy(rangeEnd) : rangeEnd,
      branch: name === "compare" ? undefined : name,
      isNested: depth > 0,
      lease: operation === "put" ? lease : undefined,
      prevKv,
      revision,
      keysOnly,
      countOnly,
    });
  }
}
