/**
 * Moves pages from the end of the file to free pages nearer the front, so that the file can end earlier.
 *
 *     before   [meta meta A . B . . C D]          . free
 *     a commit [meta meta A D B C . c d]          c d  visible in the previous state: free after this commit
 *     the next [meta meta A D B C]                the high water mark drops, then the file is truncated
 *
 * A page is reachable only through its parent branch, which must change with it. `findTail` scans the branches and
 * records the key of each page at the end; `moveTail` descends by that key again, because later commits may have
 * changed the path. Nested buckets are not moved: etcd has none.
 */
import type { Steps } from "../../base/steps.ts";
import { reading } from "../../base/waits.ts";
import type { Bucket } from "./bucket.ts";
import type { PageSource } from "./cursor.ts";
import { treeDepthMax } from "./format.ts";
import { childIndexFor } from "./page.ts";
import { topBuckets } from "./top-buckets.ts";
import type { Tx } from "./tx.ts";

export interface TailPage {
  readonly id: number;
  /** Name of the page's bucket; undefined for the root bucket. */
  readonly bucket: Uint8Array | undefined;
  /** The first key of the page when it was found. Undefined for the root of a tree. */
  readonly key: Uint8Array | undefined;
}

/** Branches scanned between two yields. */
const branchesPerStep = 16;

/** The page runs in use that begin at page `from` or after it, ascending. Reads the branch pages of the database. */
export function* findTail(tx: Tx, from: number): Steps<TailPage[]> {
  const found: TailPage[] = [];
  yield* findIn(tx, tx.root, undefined, from, found);
  for (const [name, bucket] of yield* reading(() => topBuckets(tx))) {
    if (bucket !== undefined && bucket.rootPage !== 0) yield* findIn(tx, bucket, name, from, found);
  }
  return found.sort((a, b) => a.id - b.id);
}

function* findIn(tx: Tx, tree: Bucket, name: Uint8Array | undefined, from: number, found: TailPage[]): Steps<void> {
  if (tree.rootPage >= from) found.push({ id: tree.rootPage, bucket: name, key: undefined });
  // All leaves have the same depth, so the walk can stop at their parents without reading them.
  const leafDepth = yield* reading(() => depthOf(tx, tree.rootPage));
  let branchesScanned = 0;
  const walk = function* (id: number, depth: number): Steps<void> {
    if (depth >= leafDepth) return;
    const page = yield* reading(() => tx.page(id));
    if (page.isLeaf) return;
    if (++branchesScanned % branchesPerStep === 0) yield;
    for (let index = 0; index < page.count; index++) {
      const child = page.childAt(index);
      if (child >= from) found.push({ id: child, bucket: name, key: new Uint8Array(page.keyAt(index)) });
      if (depth + 1 < leafDepth) yield* walk(child, depth + 1);
    }
  };
  yield* walk(tree.rootPage, 0);
}

function depthOf(tx: Tx, root: number): number {
  let page = tx.page(root);
  for (let depth = 0; ; depth++) {
    if (page.isLeaf) return depth;
    if (depth === treeDepthMax) tx.corrupt("the tree is too deep", root);
    page = tx.page(page.childAt(0));
  }
}

export interface MoveOptions {
  /** Pages are moved to positions before this page. */
  readonly end: number;
  /** Maximum number of pages to move, not counting their ancestors. */
  readonly pagesMax: number;
}

/**
 * Moves pages from the end of `pages`, which {@link findTail} may have found several commits ago, and removes them from
 * the list. If the last page does not fit before `end`, moving the rest gains nothing, so the list is emptied.
 *
 * @returns how many pages were moved.
 */
export function* moveTail(tx: Tx, pages: TailPage[], { end, pagesMax }: MoveOptions): Steps<number> {
  const scan = tx.openTransientScan();
  let moved = 0;
  while (moved < pagesMax) {
    const last = pages.pop();
    if (last === undefined || last.id < end) break;
    const count = yield* reading(() => movePage(tx, last, end, scan));
    if (count === undefined) break;
    moved += count;
    yield;
  }
  if (moved < pagesMax) pages.length = 0;
  return moved;
}

/**
 * @returns the number of pages moved; 0 if the page is no longer in the tree or is being rewritten anyway; undefined if
 * it does not fit.
 */
function movePage(tx: Tx, { id, bucket: name, key }: TailPage, end: number, scan: PageSource): number | undefined {
  const bucket = name === undefined ? tx.root : tx.bucket(name);
  if (bucket === undefined) return 0;
  const path = key === undefined ? (bucket.rootPage === id ? [] : undefined) : pathTo(bucket, key, id);
  if (path === undefined || bucket.isTouched(id) || tx.isNew(id)) return 0;
  const page = scan.page(id);
  const count = page.bytes.length / tx.pageSize;
  const index = path.at(-1);
  if (index === undefined || !page.isLeaf) {
    // A page with children changes with them, so it becomes a node, which the commit writes to the first free run.
    if (!tx.hasFreeRun(count, end)) return undefined;
    bucket.touch(path);
    return count;
  }
  if (!tx.hasFreeRun(count, end)) return undefined;
  // This may have to wait for a page, so it precedes the copy.
  const parent = bucket.touch(path.slice(0, -1));
  const copy = tx.copyRun(page, end);
  if (copy === undefined) return undefined;
  parent.pages[index] = copy;
  return count;
}

/** The child index at each branch on the path to page `id`; undefined if the path to `key` does not lead there. */
function pathTo(bucket: Bucket, key: Uint8Array, id: number): number[] | undefined {
  const path: number[] = [];
  let elements = bucket.rootElements();
  while (!elements.isLeaf && path.length < treeDepthMax) {
    const index = childIndexFor(elements, key);
    path.push(index);
    const child = elements.childAt(index);
    if (child === id) return path;
    elements = bucket.childElements(child, undefined);
  }
  return undefined;
}
