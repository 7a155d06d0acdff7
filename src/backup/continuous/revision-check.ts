/**
 * A member that has diverged has the same entries as the others, but other revisions. It must not continue their timeline, because a
 * replay checks the revisions of every segment.
 */
import { listBasesFolder, writeNote } from "../repository/bases.ts";
import type { Segment } from "../repository/keys.ts";
import { listSegments } from "../repository/segment-listing.ts";
import { isRequest } from "../repository/segment.ts";
import { type BackupContext, reportProblem } from "./context.ts";
import type { LagTracker } from "./lag-tracker.ts";

export class RevisionCheck {
  readonly #context: BackupContext;
  readonly #lag: LagTracker;
  /** The timelines whose revisions differ from this member's. */
  readonly #differing = new Set<string>();

  constructor(context: BackupContext, lag: LagTracker) {
    this.#context = context;
    this.#lag = lag;
  }

  get hasDiverged(): boolean {
    return this.#differing.size > 0;
  }

  /**
   * Records a difference in the timeline, unless a majority shows that this member is wrong.
   *
   * @param segment - ends with an entry of this member's log.
   */
  async differs(timeline: string, segment: Segment): Promise<boolean> {
    if (this.#differing.has(timeline)) return true;
    const own = await this.#revisionAfter(segment.index);
    if (own === undefined || own === segment.revision) return false;
    if (own > segment.revision && !(await this.#isExact(timeline, segment))) return false;
    const { store, member, signal } = this.#context;
    if ((await member.isOutvoted?.()) !== true) {
      const { bases } = await listBasesFolder(store, timeline, signal);
      const index = bases.findLast((base) => base.index <= segment.index)?.index ?? segment.index;
      await writeNote(store, timeline, { kind: "mismatch", index, laterIndex: segment.index }, signal);
    }
    this.#differing.add(timeline);
    reportProblem(this.#context, "the member's revision differs from that in the backup; one of them has diverged", {
      timeline,
      index: segment.index,
      revision: own,
      "backup-revision": segment.revision,
      "uploader-id": segment.member,
    });
    return true;
  }

  /** @throws {Error} if a new timeline of this member would displace one that other members confirm. */
  async requireOwnTimeline(): Promise<void> {
    const { member } = this.#context;
    const reports = this.hasDiverged ? [...(await member.peers.poll()).values()] : [];
    const isContinued = reports.some((report) => typeof report !== "string" && this.#differing.has(report.timeline));
    if (isContinued || (await member.isOutvoted?.()) === true)
      throw new Error("no timeline is started, because the member's revisions differ from those of other members");
  }

  /** Undefined if this process has not seen it. */
  async #revisionAfter(index: number): Promise<number | undefined> {
    const mark = this.#lag.markFrom(index);
    for (let later = index + 1; mark !== undefined && later <= mark.index; later++) {
      const entry = (await this.#context.readLog(later, 1))?.[0];
      if (entry === undefined || isRequest(entry)) return undefined;
    }
    return mark?.revision;
  }

  /** A segment whose revision is unknown repeats that of its predecessor. */
  async #isExact(timeline: string, { first, revision }: Segment): Promise<boolean> {
    const { store, signal } = this.#context;
    for await (const before of listSegments(store, timeline, first - 1, signal)) {
      if (before.index >= first) break;
      if (before.revision >= revision) return false;
    }
    return true;
  }
}
