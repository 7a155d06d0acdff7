/**
 * The pages of the small buckets: all but `key` and `lease`. Permission checks, membership and the consistent index are read in
 * code that cannot wait for the disk, so these pages never leave memory.
 */
import type { Steps } from "../../base/steps.ts";
import { reading } from "../../base/waits.ts";
import { type Page, withOwnMemory } from "../bbolt/page.ts";
import type { Tx } from "../bbolt/tx.ts";
import { allBuckets, type Bucket, buckets } from "./bucket.ts";

type TreePages = ReadonlyMap<number, Page>;

export function isResident(bucket: Bucket): boolean {
  return bucket !== buckets.key && bucket !== buckets.lease;
}

/** Immutable. Valid for the transaction that it was loaded from, and for the next, which overwrites none of these pages. */
export class ResidentPages {
  static readonly none = new ResidentPages();
  /** Keyed by the root page of the tree. */
  readonly #trees = new Map<number, TreePages>();

  /** @param previous - the pages of the preceding transaction in the same file. @throws {CorruptionError} from a step. */
  static *load(tx: Tx, previous = ResidentPages.none): Steps<ResidentPages> {
    const loaded = new ResidentPages();
    yield* loaded.#add(tx, tx.root.rootPage, previous);
    const withRoot = tx.withPages(loaded.page);
    for (const bucket of allBuckets) {
      const root = isResident(bucket) ? (withRoot.bucket(bucket.bytes)?.rootPage ?? 0) : 0;
      if (root !== 0) yield* loaded.#add(tx, root, previous);
    }
    return loaded;
  }

  readonly page = (id: number): Page | undefined => {
    for (const tree of this.#trees.values()) {
      const page = tree.get(id);
      if (page !== undefined) return page;
    }
    return undefined;
  };

  *#add(tx: Tx, root: number, previous: ResidentPages): Steps<void> {
    this.#trees.set(root, previous.#trees.get(root) ?? (yield* loadTree(tx, root, previous)));
  }
}

function* loadTree(tx: Tx, root: number, previous: ResidentPages): Steps<TreePages> {
  const pages = new Map<number, Page>();
  const ids = [root];
  for (const id of ids) {
    if (pages.has(id)) tx.corrupt("it is referred to twice", id);
    const page = previous.page(id) ?? withOwnMemory(yield* reading(() => tx.page(id)));
    pages.set(id, page);
    if (page.isLeaf) continue;
    for (let index = 0; index < page.count; index++) ids.push(page.childAt(index));
    yield;
  }
  return pages;
}
