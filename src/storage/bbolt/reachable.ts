/**
 * Finds and validates the pages that a meta page's tree uses, and reads each of them once:
 *
 *     1. walk     the branches, about 1 % of the pages. A tree's leaves have one depth, so its first leaf shows where to stop
 *     2. scan     the file in large chunks, for the leaves that the walk has postponed
 *     3. walk     the postponed pages that were not plain, valid leaves. This reports any error
 *
 * After some compactions, key order is unrelated to file order. Reading the leaves in key order would take a seek for each.
 */
import type { Steps } from "../../base/steps.ts";
import { reading, type Wait, withReadAhead } from "../../base/waits.ts";
import type { DiskFile } from "../../platform/disk.ts";
import { visitChunks } from "./file-chunks.ts";
import { type Meta, PageFlag, treeDepthMax } from "./format.ts";
import { compareKeys, findPageCorruption, Page } from "./page.ts";
import type { RunLengths } from "./run-lengths.ts";

/** Sees the leaves of one top-level bucket while they are read anyway. */
export interface LeafVisitor {
  readonly bucket: Uint8Array;
  /** Borrows `leaf`. Leaves come in any order. @param rank - its position in key order, from 0. */
  visit(leaf: Page, rank: number): void;
  /** Called last. A bucket that is inline has no leaves, and in an unbalanced tree some ranks were not visited. */
  end(leafCount: number): void;
}

export interface ReachableOptions {
  readonly file: Pick<DiskFile, "read" | "readSync">;
  readonly meta: Meta;
  /** Receives the length of each used run. */
  readonly runs: RunLengths;
  readonly visitor: LeafVisitor | undefined;
  page(id: number): Page;
  /** Adds a page to a pending read. @returns whether more may be added. */
  readAhead(wait: Wait, id: number): boolean;
  /** The number of pages that the stored free list occupies. */
  readonly freelistRun: number;
  corrupt(what: string, page?: number): never;
}

const chunkBytes = 1 << 20;
/** The scan leaves a longer run to the last walk, because its length may be corrupt. */
const scannedRunBytesMax = 16 << 20;
/** Pages read between two yields of a walk; a branch has a few hundred children. */
const pagesPerStep = 16;
const pageIdsPerStep = 65_536;
/** The rank of a leaf that is not in the visitor's bucket. */
const unranked = -1;

interface Tree {
  readonly isVisited: boolean;
  /** The depth at which pages are postponed. Undefined until the first leaf is found; Infinity postpones none. */
  leafDepth: number | undefined;
}

/**
 * Returns one byte per page below the high water mark: 1 = used.
 *
 * @throws {CorruptionError} from a step: a page is used twice, corrupt, or missing.
 */
export function reachablePages(options: ReachableOptions): Steps<Uint8Array> {
  return new Search(options).run();
}

class Search {
  readonly #options: ReachableOptions;
  readonly #used: Uint8Array;
  /** For each page: 0, or the rank of a postponed leaf plus 2. */
  readonly #postponed: Uint32Array;
  #isScanned = false;
  #leafCount = 0;
  #pagesInStep = 0;

  constructor(options: ReachableOptions) {
    this.#options = options;
    this.#used = new Uint8Array(options.meta.highWater).fill(1, 0, 2);
    this.#postponed = new Uint32Array(options.meta.highWater);
  }

  *run(): Steps<Uint8Array> {
    const { meta, freelistRun, visitor } = this.#options;
    const eager: Tree = { isVisited: false, leafDepth: Infinity };
    if (meta.freelist !== undefined) this.#use(meta.freelist, freelistRun);
    yield* this.#walk(yield* this.#read(meta.root), eager, 0);
    yield* this.#scan();
    this.#isScanned = true;
    for (let id = 2; id < meta.highWater; id++) {
      if (id % pageIdsPerStep === 0) yield;
      if (this.#postponed[id] === 0) continue;
      const page = yield* this.#read(id);
      if (page.isLeaf) this.#visit(page);
      yield* this.#walk(page, eager, 1);
    }
    visitor?.end(this.#leafCount);
    return this.#used;
  }

  *#walk(page: Page, tree: Tree, depth: number): Steps<void> {
    if (depth > treeDepthMax) this.#options.corrupt("the tree is too deep", page.id);
    const run = page.bytes.length / this.#options.meta.pageSize;
    this.#use(page.id, run);
    if ((this.#pagesInStep += run) >= pagesPerStep) {
      this.#pagesInStep = 0;
      yield;
    }
    if (page.isLeaf) {
      tree.leafDepth ??= depth;
      if (tree.isVisited) this.#options.visitor?.visit(page, this.#leafCount++);
      return yield* this.#walkBuckets(page, depth);
    }
    for (let index = 0; index < page.count; index++) {
      if (depth + 1 === tree.leafDepth) this.#postpone(page.childAt(index), tree);
      else yield* this.#walk(yield* this.#readChild(page, index, tree), tree, depth + 1);
    }
  }

  *#walkBuckets(leaf: Page, depth: number): Steps<void> {
    const { meta, visitor } = this.#options;
    for (let index = 0; index < leaf.count; index++) {
      if (!leaf.isBucketAt(index)) continue;
      const header = leaf.valueAt(index);
      if (header.length < 16) this.#options.corrupt("a bucket header is truncated", leaf.id);
      const root = Number(new DataView(header.buffer, header.byteOffset, 8).getBigUint64(0, true));
      if (root === 0) continue;
      const isVisited =
        visitor !== undefined && leaf.id === meta.root && compareKeys(leaf.keyAt(index), visitor.bucket) === 0;
      const tree = { isVisited, leafDepth: this.#isScanned ? Infinity : undefined };
      yield* this.#walk(yield* this.#read(root), tree, depth + 1);
    }
  }

  #read(id: number): Steps<Page> {
    return reading(() => this.#options.page(id));
  }

  /** Reads the following children concurrently, once they are known to be needed. */
  #readChild(branch: Page, index: number, { leafDepth }: Tree): Steps<Page> {
    const options = this.#options;
    const readSiblings = (wait: Wait): void => {
      if (leafDepth === undefined) return;
      for (let at = index + 1; at < branch.count && options.readAhead(wait, branch.childAt(at));) at++;
    };
    return reading(() => withReadAhead(() => options.page(branch.childAt(index)), readSiblings));
  }

  #postpone(id: number, { isVisited }: Tree): void {
    const { highWater } = this.#options.meta;
    if (id < 2 || id >= highWater) this.#options.corrupt(`a reference to page ${id}, outside [2, ${highWater})`);
    if (this.#postponed[id] !== 0) this.#options.corrupt("it is referred to twice", id);
    this.#postponed[id] = (isVisited ? this.#leafCount++ : unranked) + 2;
  }

  #scan(): Steps<void> {
    const { pageSize, highWater } = this.#options.meta;
    const spanning = new SpanningRun();
    return visitChunks(this.#options.file, highWater * pageSize, Math.max(chunkBytes, pageSize), (chunk, position) => {
      const completed = spanning.extend(chunk);
      if (completed !== undefined) this.#accept(spanning.id, completed);
      const words = new Uint32Array(chunk.buffer);
      for (let start = 0, id = position / pageSize; start + pageSize <= chunk.length; start += pageSize, id++) {
        if (this.#postponed[id] === 0) continue;
        const word = start >>> 2;
        const run = words[word + 3] + 1;
        const isLeaf = words[word] === id && words[word + 1] === 0 && (words[word + 2] & 0xffff) === PageFlag.leaf;
        if (!isLeaf || id + run > highWater || run * pageSize > scannedRunBytesMax) continue;
        const end = start + run * pageSize;
        if (end <= chunk.length) this.#accept(id, chunk.subarray(start, end));
        else spanning.begin(id, chunk.subarray(start), run * pageSize);
      }
    });
  }

  /** The page stays postponed if it is corrupt or holds buckets. */
  #accept(id: number, bytes: Uint8Array): void {
    const leaf = new Page(id, bytes);
    if (findPageCorruption(bytes, leaf.words, 0, bytes.length) !== undefined) return;
    for (let index = 0; index < leaf.count; index++) if (leaf.isBucketAt(index)) return;
    this.#use(id, bytes.length / this.#options.meta.pageSize);
    this.#visit(leaf);
    this.#postponed[id] = 0;
  }

  #visit(postponed: Page): void {
    const rank = this.#postponed[postponed.id] - 2;
    if (rank !== unranked) this.#options.visitor?.visit(postponed, rank);
  }

  #use(id: number, run: number): void {
    const { meta, runs } = this.#options;
    if (id < 2 || id + run > meta.highWater)
      this.#options.corrupt(`pages ${id} to ${id + run - 1} are outside the database`);
    runs.set(id, run);
    for (let page = id; page < id + run; page++) {
      if (this.#used[page] !== 0) this.#options.corrupt("it is referred to twice", page);
      this.#used[page] = 1;
    }
  }
}

/** Assembles the run that continues in the next chunks. */
class SpanningRun {
  id = 0;
  #memory = new Uint8Array(0);
  #length = 0;
  #filled = 0;

  begin(id: number, head: Uint8Array, length: number): void {
    if (this.#memory.length < length) this.#memory = new Uint8Array(2 * length);
    this.#memory.set(head);
    this.id = id;
    this.#length = length;
    this.#filled = head.length;
  }

  /** @returns a view of the run, if `chunk` completes it. */
  extend(chunk: Uint8Array): Uint8Array | undefined {
    if (this.#filled === this.#length) return undefined;
    const part = chunk.subarray(0, this.#length - this.#filled);
    this.#memory.set(part, this.#filled);
    this.#filled += part.length;
    return this.#filled === this.#length ? this.#memory.subarray(0, this.#length) : undefined;
  }
}
