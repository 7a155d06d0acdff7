/**
 * The consistency check that `bbolt check` and `etcdutl snapshot status` run. It reports pages that are referenced
 * twice, both referenced and free, freed twice, or neither referenced nor free; keys out of order; and pages of the
 * wrong type. See etcd-io/bbolt tx_check.go.
 */
import { CorruptionError } from "../../base/corruption.ts";
import { runToCompletion, type Steps, WorkMeter } from "../../base/steps.ts";
import type { Bucket } from "./bucket.ts";
import type { PageSource } from "./cursor.ts";
import type { BoltDb } from "./db.ts";
import { treeDepthMax } from "./format.ts";
import type { Page } from "./page.ts";
import type { Tx } from "./tx.ts";

/** Maximum number of reported errors; a badly corrupted file would list every page. */
const problemsMax = 100;

/** Checks the newest committed state. @returns a description of each error; empty if the file is consistent. */
export function checkDatabase(db: BoltDb): string[] {
  return runToCompletion(checkDatabaseInSteps(db, new WorkMeter(Infinity)));
}

/** Like {@link checkDatabase}. A step may block for its reads. */
export function* checkDatabaseInSteps(db: BoltDb, meter: WorkMeter): Steps<string[]> {
  const tx = db.begin(false);
  const scan = tx.openTransientScan();
  try {
    return yield* new Check(tx, db, scan, meter).run();
  } finally {
    scan.close();
    tx.rollback();
  }
}

class Check {
  readonly #tx: Tx;
  readonly #db: BoltDb;
  readonly #scan: PageSource;
  readonly #meter: WorkMeter;
  readonly #problems: string[] = [];
  readonly #reached: Uint8Array;
  readonly #freed: Uint8Array;

  constructor(tx: Tx, db: BoltDb, scan: PageSource, meter: WorkMeter) {
    this.#meter = meter;
    this.#scan = scan;
    this.#tx = tx;
    this.#db = db;
    this.#reached = new Uint8Array(tx.meta.highWater);
    this.#freed = new Uint8Array(tx.meta.highWater);
  }

  *run(): Steps<string[]> {
    try {
      for (const id of yield* this.#db.freeIds()) if (id < this.#freed.length) this.#freed[id] = 1;
      this.#reached.fill(1, 0, 2);
      const { freelist } = this.#tx.meta;
      if (freelist !== undefined) this.#reached.fill(1, freelist, freelist + this.#db.storedFreelistPages());
      yield* this.#checkBucket(this.#tx.root);
      for (let id = 2; id < this.#reached.length; id++) {
        if (this.#reached[id] === 0 && this.#freed[id] === 0) this.#report(`page ${id}: unreachable unfreed`);
      }
    } catch (error) {
      if (!(error instanceof CorruptionError)) throw error;
      this.#report(error.message);
    }
    return this.#problems;
  }

  #report(problem: string): void {
    if (this.#problems.length < problemsMax) this.#problems.push(problem);
  }

  *#checkBucket(bucket: Bucket): Steps<void> {
    if (bucket.rootPage === 0) return;
    yield* this.#checkPage(bucket, bucket.rootPage, undefined, undefined, 0);
  }

  /** @param first - the page's key in its parent. @param end - an exclusive upper bound on the page's keys. */
  *#checkPage(
    bucket: Bucket,
    id: number,
    first: Uint8Array | undefined,
    end: Uint8Array | undefined,
    depth: number,
  ): Steps<void> {
    const page = this.#page(id);
    if (this.#meter.spendBytes(page.bytes.length)) yield;
    if (depth > treeDepthMax || !this.#reach(page)) return;
    this.#checkKeys(page, first, end);
    for (let index = 0; index < page.count; index++) {
      if (!page.isLeaf) {
        const next = index + 1 < page.count ? page.keyAt(index + 1) : end;
        yield* this.#checkPage(bucket, page.childAt(index), page.keyAt(index), next, depth + 1);
      } else if (page.isBucketAt(index)) {
        const child = bucket.bucket(page.keyAt(index));
        if (child === undefined) this.#report(`page ${id}: bucket ${index} cannot be found by its name`);
        else yield* this.#checkBucket(child);
      }
    }
    if (page.count === 0 && depth > 0) this.#report(`page ${id}: empty below a branch`);
  }

  /** Leaves are read into reused memory, except a leaf with buckets: it is needed again after they were checked. */
  #page(id: number): Page {
    const page = this.#scan.page(id);
    if (!page.isLeaf) return page;
    for (let index = 0; index < page.count; index++) if (page.isBucketAt(index)) return this.#tx.page(id);
    return page;
  }

  /** False when the page was reached before: its subtree is not walked again. */
  #reach(page: Page): boolean {
    let isFirstVisit = true;
    for (let id = page.id; id < page.id + page.bytes.length / this.#tx.pageSize; id++) {
      if (this.#reached[id] === 1) {
        this.#report(`page ${id}: multiple references`);
        isFirstVisit = false;
      }
      this.#reached[id] = 1;
      if (this.#freed[id] === 1) this.#report(`page ${id}: reachable freed`);
    }
    return isFirstVisit;
  }

  /** Order inside the page was checked when it was read; this checks its order relative to its neighbours. */
  #checkKeys(page: Page, first: Uint8Array | undefined, end: Uint8Array | undefined): void {
    if (page.count === 0) return;
    // Equality, not only order: bbolt finds a child in its parent by the child's first key when it rewrites the path.
    if (first !== undefined && Buffer.compare(page.keyAt(0), first) !== 0) {
      this.#report(`page ${page.id}: its first key differs from its key in the parent page`);
    }
    if (end !== undefined && Buffer.compare(page.keyAt(page.count - 1), end) >= 0) {
      this.#report(`page ${page.id}: its last key is not less than the next page's first`);
    }
  }
}
