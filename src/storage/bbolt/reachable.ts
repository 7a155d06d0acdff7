/**
 * Finds the pages that a meta page's tree uses. A first pass reads the file sequentially in large chunks, recording
 * each page's header and validating its contents. The tree walk then rereads only branch pages, leaves that hold
 * buckets, and long leaves that span two chunks. Errors in pages that the walk does not reach are ignored.
 */
import type { Steps } from "../../base/steps.ts";
import { reading } from "../../base/waits.ts";
import type { DiskFile } from "../../platform/disk.ts";
import { visitChunks } from "./file-chunks.ts";
import { bucketElement, type Meta, PageFlag, pageHeaderSize, treeDepthMax } from "./format.ts";
import { type Page, findPageCorruption } from "./page.ts";
import type { RunLengths } from "./run-lengths.ts";

export interface ReachableOptions {
  readonly file: DiskFile;
  readonly meta: Meta;
  /** Receives the length of each used run. */
  readonly runs: RunLengths;
  page(id: number): Page;
  /** Like `page`, but a leaf is valid only until the next call and is not cached. */
  transientPage(id: number): Page;
  corrupt(what: string, page?: number): never;
}

const chunkBytes = 1 << 20;
/** Chunks overlap, so that a leaf of up to this size is whole in the chunk where it begins. */
const overlapBytes = 32 << 10;
/** Pages read between two yields of the walk; a branch has a few hundred children. */
const pagesPerStep = 16;

/** What the first pass saw at a page position. */
const Seen = { unknown: 0, leaf: 1 } as const;

/**
 * Returns one byte per page below the high water mark: 1 = used.
 *
 * @throws {CorruptionError} from a step: a page is used twice, corrupt, or missing.
 */
export function* reachablePages(options: ReachableOptions): Steps<Uint8Array> {
  const { meta } = options;
  const { seen, overflow } = yield* surveyPages(options);
  const used = new Uint8Array(meta.highWater);
  used[0] = 1;
  used[1] = 1;
  const use = (id: number, run: number): void => {
    if (id < 2 || id + run > meta.highWater) options.corrupt(`pages ${id} to ${id + run - 1} are outside the database`);
    options.runs.set(id, run);
    for (let page = id; page < id + run; page++) {
      if (used[page] !== 0) options.corrupt("it is referred to twice", page);
      used[page] = 1;
    }
  };
  if (meta.freelist !== undefined) use(meta.freelist, overflow[meta.freelist] + 1);

  let walked = 0;
  const walk = function* (id: number, depth: number): Steps<void> {
    if (depth > treeDepthMax) options.corrupt("the tree is too deep", id);
    // A valid leaf without buckets need not be read again.
    if (id >= 2 && id < meta.highWater && seen[id] === Seen.leaf) {
      use(id, overflow[id] + 1);
      return;
    }
    const page = yield* reading(() => pageOfWalk(id, options));
    const run = page.bytes.length / meta.pageSize;
    use(id, run);
    if ((walked += run) >= pagesPerStep) {
      walked = 0;
      yield;
    }
    for (let index = 0; index < page.count; index++) {
      if (!page.isLeaf) {
        // Most pages are such leaves, so avoid a generator for each.
        const child = page.childAt(index);
        if (child >= 2 && child < meta.highWater && seen[child] === Seen.leaf) use(child, overflow[child] + 1);
        else yield* walk(child, depth + 1);
      } else if (page.isBucketAt(index)) {
        const root = bucketRoot(page.valueAt(index), options, id);
        if (root !== 0) yield* walk(root, depth + 1);
      }
    }
  };
  yield* walk(meta.root, 0);
  return used;
}

/** A leaf with buckets must not be transient: it is still needed after they have been walked. */
function pageOfWalk(id: number, options: ReachableOptions): Page {
  const page = options.transientPage(id);
  if (!page.isLeaf) return page;
  for (let index = 0; index < page.count; index++) if (page.isBucketAt(index)) return options.page(id);
  return page;
}

function bucketRoot(value: Uint8Array, options: ReachableOptions, page: number): number {
  if (value.length < 16) options.corrupt("a bucket header is truncated", page);
  return Number(new DataView(value.buffer, value.byteOffset, 8).getBigUint64(0, true));
}

/** Records, for every page position, whether a valid leaf without buckets begins there, and how long its run is. */
function* surveyPages({ file, meta }: ReachableOptions): Steps<{ seen: Uint8Array; overflow: Uint32Array }> {
  const { pageSize, highWater } = meta;
  const seen = new Uint8Array(highWater);
  const overflow = new Uint32Array(highWater);
  const count = Math.max(Math.floor(chunkBytes / pageSize), 1);
  const layout = { totalBytes: highWater * pageSize, strideBytes: count * pageSize, overlapBytes };
  yield* visitChunks(file, layout, (bytes, position) => {
    const words = new Uint32Array(bytes.buffer);
    const first = position / pageSize;
    const pages = Math.floor(bytes.length / pageSize);
    for (let index = 0; index < Math.min(pages, count); index++) {
      const id = first + index;
      const word = (index * pageSize) >>> 2;
      if (words[word] !== id >>> 0) continue;
      overflow[id] = words[word + 3];
      const run = words[word + 3] + 1;
      // A run that goes beyond this chunk is checked in the walk.
      if (index + run > pages || (words[word + 2] & 0xffff) !== PageFlag.leaf) continue;
      if (findPageCorruption(bytes, words, index * pageSize, run * pageSize) !== undefined) continue;
      if (!hasBuckets(words, word)) seen[id] = Seen.leaf;
    }
  });
  return { seen, overflow };
}

function hasBuckets(words: Uint32Array, word: number): boolean {
  const count = words[word + 2] >>> 16;
  for (let index = 0; index < count; index++) {
    if ((words[word + pageHeaderSize / 4 + index * 4] & bucketElement) !== 0) return true;
  }
  return false;
}
