/** Lists and searches a timeline's segments. A week has 600,000 of them, so a search reads only a few pages. */
import type { ObjectStore } from "../store/object-store.ts";
import { changesFolder, parseSegmentKey, type Segment, segmentKeyStart } from "./keys.ts";

/** What Amazon S3 returns for one request. */
export const pageSegments = 1_000;
/** The indexes in one folder of the second level. */
const folderIndexes = 10_000;

/** The segments that end at `fromIndex` or later, by ascending last index. They may overlap. */
export async function* listSegments(
  store: ObjectStore,
  timeline: string,
  fromIndex: number,
  signal?: AbortSignal,
): AsyncGenerator<Segment> {
  const after = segmentKeyStart(timeline, fromIndex);
  for await (const { key, size } of store.list(changesFolder(timeline), { after, signal })) {
    const segment = parseSegmentKey(timeline, key, size);
    if (segment !== undefined) yield segment;
  }
}

/** Random access to the listing. Pages are cached, so an instance serves one search or one plan. */
export class SegmentPages {
  readonly #list: (fromIndex: number) => AsyncIterable<Segment>;
  readonly #pages = new Map<number, readonly Segment[]>();

  constructor(store: ObjectStore, timeline: string, signal?: AbortSignal) {
    this.#list = (fromIndex) => listSegments(store, timeline, fromIndex, signal);
  }

  /** The first segments that end at `index` or later. Only the timeline's last page is not full. */
  async from(index: number): Promise<readonly Segment[]> {
    const cached = this.#pages.get(index);
    if (cached !== undefined) return cached;
    const page: Segment[] = [];
    for await (const segment of this.#list(index)) if (page.push(segment) === pageSegments) break;
    this.#pages.set(index, page);
    return page;
  }

  /** The index of the page after `page`; undefined at the end. That page repeats the last segment and its duplicates. */
  static after(page: readonly Segment[]): number | undefined {
    return page.length < pageSegments ? undefined : Math.max(page[page.length - 1].index, page[0].index + 1);
  }

  /**
   * Binary search between two indexes for the segment at which `isBefore` becomes false.
   *
   * @param guess - an index that is probably after that segment.
   * @returns the index of a page that holds this segment, or reaches `to` or the end of the timeline. Unless the index
   *   is `from`, the page begins with a segment for which `isBefore` is true.
   */
  async seek(from: number, to: number, isBefore: (segment: Segment) => boolean, guess = to): Promise<number> {
    for (let low = from, high = guess; ;) {
      const page = await this.from(low);
      const next = SegmentPages.after(page);
      if (next === undefined || next >= to || !isBefore(page[page.length - 1])) return low;
      if (next >= high) high = to;
      const span = next - page[0].index;
      for (low = next; low === next && high - next > span;) {
        const middle = Math.floor((next + high) / 2);
        const first = (await this.from(middle)).at(0);
        if (first !== undefined && first.index <= to && isBefore(first)) low = middle;
        else high = middle;
      }
    }
  }
}

/** The segment that ends last. @param options.fromIndex - where it is likely to be within one page. */
export async function findHead(
  store: ObjectStore,
  timeline: string,
  {
    fromIndex = 0,
    signal,
  }: { readonly fromIndex?: number | undefined; readonly signal?: AbortSignal | undefined } = {},
): Promise<Segment | undefined> {
  const pages = new SegmentPages(store, timeline, signal);
  const near = await pages.from(fromIndex);
  if (near.length === 0) return fromIndex === 0 ? undefined : findHead(store, timeline, { signal });
  if (near.length < pageSegments) return near.at(-1);
  let digits = "";
  let folder = changesFolder(timeline);
  for (const pattern of [/^\d{9}\/$/, /^\d{3}\/$/]) {
    const name = (await store.children(folder, signal)).findLast((each) => pattern.test(each)) ?? "/";
    folder += name;
    digits += name.slice(0, -1);
  }
  const start = Math.max(near[near.length - 1].index, Number(digits) * folderIndexes);
  const lastFrom = async (index: number, guess: number): Promise<Segment | undefined> =>
    (await pages.from(await pages.seek(index, Number.MAX_SAFE_INTEGER, () => true, guess))).at(-1);
  // The last folder may hold no segment, for example after an interrupted write to a directory.
  return (await lastFrom(start, start + folderIndexes)) ?? lastFrom(fromIndex, start);
}
