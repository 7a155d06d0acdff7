/** Starts a new timeline for a member that matches none, after the other members have had their turn. */
import { type BackupContext, reportProblem, type Waits, waitsOf } from "./context.ts";
import type { RevisionCheck } from "./revision-check.ts";
import type { SegmentWriter } from "./segment-writer.ts";
import type { Search, TimelineFinder, TimelineHead } from "./timeline-finder.ts";
import type { Timeline } from "../repository/timeline.ts";

/** A member that lacks entries declares a gap only when no other member has uploaded any for this long. */
const stalledMsMin = 20_000;

export class TimelineStarter {
  readonly #context: BackupContext;
  readonly #finder: TimelineFinder;
  readonly #writer: SegmentWriter;
  readonly #revisions: RevisionCheck;
  /** A timeline whose manifest is written, and whose first segment is not. */
  #created: Timeline | undefined;
  /** Monotonic. */
  #waitingSinceMs: number | undefined;
  #unreachableIndex: number | undefined;

  constructor(context: BackupContext, finder: TimelineFinder, writer: SegmentWriter, revisions: RevisionCheck) {
    this.#revisions = revisions;
    this.#context = context;
    this.#finder = finder;
    this.#writer = writer;
  }

  /** The member has entered a timeline. */
  reset(): void {
    this.#created = this.#waitingSinceMs = this.#unreachableIndex = undefined;
  }

  /**
   * Writes the manifest, and after one more search the first segment, unless another member has begun a newer timeline.
   *
   * @param search - has no match. @returns undefined while the member waits.
   */
  async attempt(search: Search): Promise<TimelineHead | undefined> {
    const waits = waitsOf(this.#context);
    const request = await this.#writer.newestRequest();
    if (request === undefined || (!waits.isAlone && this.#mustWait(search, waits))) return undefined;
    if (this.#created === undefined) {
      await this.#revisions.requireOwnTimeline();
      this.#created = await this.#finder.create();
      this.#waitingSinceMs = undefined;
      if (!waits.isAlone) {
        const again = await this.#finder.search("");
        return again.match ?? this.attempt(again);
      }
    }
    const timeline = this.#created;
    const head = await this.#writer.writeFirst(timeline.id, request);
    if (timeline.parent?.reason === "gap") {
      this.#context.counters.gaps++;
      reportProblem(
        this.#context,
        "changes left the WAL before they were uploaded; the backup continues on a new timeline",
        {
          timeline: timeline.id,
          "last-restorable-revision": timeline.parent.revision,
          "next-restorable-revision": request.revision,
        },
      );
    }
    return { timeline, head };
  }

  #mustWait({ uncertain, unreachable }: Search, { rankMs, takeoverMs }: Waits): boolean {
    const nowMs = this.#context.member.platform.clock.monotonic();
    if (unreachable?.index !== this.#unreachableIndex) this.#waitingSinceMs = undefined;
    this.#unreachableIndex = unreachable?.index;
    this.#waitingSinceMs ??= nowMs;
    const isContested = uncertain !== undefined && uncertain > (this.#created?.id ?? "");
    const rivalMs = isContested ? Math.max(2 * takeoverMs, unreachable === undefined ? 0 : stalledMsMin) : 0;
    return nowMs - this.#waitingSinceMs < rivalMs + (this.#created === undefined ? rankMs : 0);
  }
}
