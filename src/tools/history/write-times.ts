/** Finds when a revision was written, from the marks in a timeline's segments. It applies no entry. */
import type { Segment } from "../../backup/repository/keys.ts";
import { downloadSegment, openSegment } from "../../backup/repository/read-segment.ts";
import { isDamage, type Repository } from "../../backup/repository/repository.ts";
import { SegmentPages } from "../../backup/repository/segment-listing.ts";
import type { SegmentHeader } from "../../backup/repository/segment.ts";
import type { TimelineSummary } from "../../backup/repository/timeline-summary.ts";

type Times = Pick<SegmentHeader, "marks" | "untimedIndex">;

/** Half an hour of segments, with some 20 MB of marks at 100 writes a second. */
const cachedMax = 2_000;

export class WriteTimes {
  readonly #repository: Repository;
  readonly #summary: TimelineSummary;
  readonly #pages: SegmentPages;
  readonly #cache = new Map<string, Promise<Times | undefined>>();
  /** The segments of the last search. */
  #page: readonly Segment[] = [];

  constructor(repository: Repository, summary: TimelineSummary) {
    this.#repository = repository;
    this.#summary = summary;
    this.#pages = new SegmentPages(repository.store, summary.timeline.id);
  }

  /** Undefined if the segment is lost, or the write was uploaded without its time. */
  async timeOf(revision: number): Promise<number | undefined> {
    const page = await this.#pageWith(revision);
    let timeMs: number | undefined;
    // The revision in a name is a lower bound, so the first mark that has reached the revision may be in an earlier segment.
    const named = page.findIndex((segment) => segment.revision >= revision);
    for (let at = named; at >= 0; at--) {
      const times = await this.#read(page[at]);
      if (times === undefined) return undefined;
      const { marks, untimedIndex } = times;
      const mark = marks.find((each) => each.revision >= revision);
      if (mark !== undefined) timeMs = mark.index > untimedIndex ? mark.timeMs : undefined;
      if (marks.length > 0 && marks[0].revision < revision) return timeMs;
      if (at === 0 || page[at - 1].index + 1 < page[at].first) return mark?.revision === revision ? timeMs : undefined;
    }
    return undefined;
  }

  async #pageWith(revision: number): Promise<readonly Segment[]> {
    const holds = (page: readonly Segment[]): boolean =>
      page.length > 0 && page[0].revision < revision && revision <= page[page.length - 1].revision;
    if (holds(this.#page)) return this.#page;
    const { bases, last } = this.#summary;
    const from = bases.findLast((base) => base.revision < revision)?.index ?? 0;
    const guess = bases.find((base) => base.revision >= revision)?.index;
    const start = await this.#pages.seek(from, last.index, (segment) => segment.revision < revision, guess);
    return (this.#page = await this.#pages.from(start));
  }

  #read(segment: Segment): Promise<Times | undefined> {
    if (this.#cache.size >= cachedMax) this.#cache.clear();
    return this.#cache.getOrInsertComputed(segment.key, async () => {
      const repository = this.#repository;
      try {
        const stored = await downloadSegment(repository, segment);
        const { marks, untimedIndex } = await openSegment(repository, this.#summary.timeline.id, segment, stored);
        return { marks, untimedIndex };
      } catch (error) {
        if (isDamage(error)) return undefined;
        throw error;
      }
    });
  }
}
