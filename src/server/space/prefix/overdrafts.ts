/**
 * What a full prefix may still write, by write class, so that its owner can delete objects and keep its leases.
 *
 * Live bytes and keys: a reserve above the limit, shared between the classes like the space reserve. Only the writes that
 * it admitted count against it, because a lowered limit or concurrent members can leave a prefix far beyond its limit.
 *
 * History: an allowance for each class, renewed by compaction. A fixed ceiling would not do, because deletes are always
 * accepted and would raise the history above it. A deletion mark is often only a guess, so one key gets only a part of
 * that allowance.
 */
import type { Store } from "../../../mvcc/store.ts";
import type { PrefixTotals } from "../../../mvcc/usage/usage.ts";
import type { QuotaRule } from "../../contract/prefix-quotas.ts";
import type { WriteClass } from "../../contract/space.ts";
import { reserveShares } from "../headroom.ts";
import { setBounded } from "./counters.ts";

const RESERVE_SHARE = 0.1;
/** The history allowance holds two objects of the default maximum size. */
const RESERVE_MIN: PrefixTotals = { liveBytes: 64 << 10, keys: 16, historyBytes: 4 << 20 };
/** The deletion marks of one key: this share of the allowance, but at least this many writes. */
const KEY_SHARE = 1 / 8;
const KEY_WRITES_MIN = 4;
const KEYS_MAX = 64;
const OVERDRAFTS_MAX = 10_000;

export type Resource = keyof PrefixTotals;

interface Overdraft {
  /** The lowest usage seen, and at least the limit. */
  readonly base: { liveBytes: number; keys: number };
  /** At most the usage above `base`, so deletes restore the reserve. */
  readonly spent: { liveBytes: number; keys: number };
  spentHistory: Partial<Record<WriteClass, number>>;
  /** What deletion marks have spent, by the hash of their key. */
  spentByKey: Map<number, number>;
  /** A compaction of this revision renews the history allowances. */
  revision: number;
}

export interface Excess {
  readonly rule: QuotaRule;
  readonly prefix: string;
  readonly writeClass: WriteClass;
  /** The limits that the write exceeds. */
  readonly resources: readonly Resource[];
  readonly used: PrefixTotals;
  readonly pending: PrefixTotals;
  readonly charge: PrefixTotals;
  /** The hash of the first key that it puts. */
  readonly keyHash: number;
}

export class Overdrafts {
  readonly #store: Pick<Store, "currentRevision" | "compactRevision">;
  readonly #overdrafts = new Map<string, Overdraft>();

  constructor(store: Pick<Store, "currentRevision" | "compactRevision">) {
    this.#store = store;
  }

  /** @returns the resource whose reserve does not cover the write, if any. */
  uncovered(excess: Excess): Resource | undefined {
    const { rule, writeClass, resources, charge, keyHash } = excess;
    if (writeClass === "ordinary") return resources[0];
    const { spent, spentHistory, spentByKey } = this.#overdraftOf(excess);
    return resources.find((resource) => {
      const reserve = Math.max(RESERVE_MIN[resource], rule.limits[resource] * RESERVE_SHARE);
      if (resource === "historyBytes") {
        const bytes = writtenBytes(charge);
        const keyBytesMax =
          writeClass === "deletion" ? Math.max(reserve * KEY_SHARE, bytes * KEY_WRITES_MIN) : Infinity;
        if (writeClass === "update" || (spentByKey.get(keyHash) ?? 0) >= keyBytesMax) return true;
        return (spentHistory[writeClass] ?? 0) + bytes > reserve;
      }
      return spent[resource] + charge[resource] > reserve * reserveShares[writeClass];
    });
  }

  /** Call for a write that is covered. @returns a refund, for a write that stores nothing. */
  spend(excess: Excess): () => void {
    const { writeClass, resources, charge, keyHash } = excess;
    const { spent, spentHistory, spentByKey } = this.#overdraftOf(excess);
    for (const resource of resources) if (resource !== "historyBytes") spent[resource] += charge[resource];
    const history = resources.includes("historyBytes") ? writtenBytes(charge) : 0;
    const add = (bytes: number): void => {
      spentHistory[writeClass] = (spentHistory[writeClass] ?? 0) + bytes;
      if (writeClass === "deletion") setBounded(spentByKey, keyHash, (spentByKey.get(keyHash) ?? 0) + bytes, KEYS_MAX);
    };
    add(history);
    // `spent` follows the actual usage, and needs no refund.
    return () => add(-history);
  }

  #overdraftOf({ rule, prefix, used, pending }: Excess): Overdraft {
    const { currentRevision, compactRevision } = this.#store;
    // A reload keeps the overdraft of an unchanged quota, whose default name may differ.
    const id = `${rule.isPerChild} ${rule.isEnforced} ${Object.values(rule.limits).join()} ${prefix}`;
    let overdraft = this.#overdrafts.get(id);
    if (overdraft === undefined) {
      const base = { liveBytes: Infinity, keys: Infinity };
      overdraft = {
        base,
        spent: { liveBytes: 0, keys: 0 },
        spentHistory: {},
        spentByKey: new Map(),
        revision: currentRevision,
      };
      setBounded(this.#overdrafts, id, overdraft, OVERDRAFTS_MAX);
    }
    const { base, spent } = overdraft;
    for (const resource of ["liveBytes", "keys"] as const) {
      base[resource] = Math.min(base[resource], Math.max(used[resource], rule.limits[resource]));
      spent[resource] = Math.min(spent[resource], Math.max(0, used[resource] + pending[resource] - base[resource]));
    }
    if (compactRevision >= overdraft.revision) {
      overdraft.spentHistory = {};
      overdraft.spentByKey = new Map();
      overdraft.revision = currentRevision;
    }
    return overdraft;
  }
}

/** New keys count too, because deleting them turns them into history. */
function writtenBytes({ liveBytes, historyBytes }: PrefixTotals): number {
  return liveBytes + historyBytes;
}
