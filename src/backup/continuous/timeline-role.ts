/**
 * A member's role in one timeline. Neither the Raft leader nor conditional writes elect the uploader:
 *
 *     standby ──the repository lags──► uploader
 *        ▲───────another member uploads────┘
 *
 * Two uploaders are harmless: their segments have different keys and hold the same committed entries. A standby asks the
 * uploader for its progress, and lists the repository only if that gives no answer.
 */
import { formatId } from "../../membership/member.ts";
import { databaseScanMs } from "../../peer/limits.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Segment } from "../repository/keys.ts";
import { listSegments } from "../repository/segment-listing.ts";
import { Backfill } from "./backfill.ts";
import { BaseKeeper } from "./base-keeper.ts";
import { type BackupContext, tickMs, waitsOf } from "./context.ts";
import type { LagTracker } from "./lag-tracker.ts";
import { isLower, type PeerReport, uploaderIn } from "./peers.ts";
import type { RevisionCheck } from "./revision-check.ts";
import type { SegmentWriter } from "./segment-writer.ts";
import type { TimelineFinder } from "./timeline-finder.ts";
import type { TimelineState } from "./timeline-state.ts";
import type { UploadFailures } from "./upload-failures.ts";

/** For this long after a member enters a timeline, another member may still be starting one. */
export const newTimelineMs = 30_000;
/** How often the uploader lists the segments to find an uploader that its peers do not report, such as a backup follower. */
const rivalCheckMs = { usual: 120_000, afterTakeover: 5_000 };
/** A standby takes over if a timeline has had no base for this long, plus the time for a base's passes over the database. */
const baseless = { msMin: 600_000, passes: 6 };
/** A backlog of this size is uploaded before the interval ends, while its entries are still in memory. */
const backlogEntriesMax = 4_000;
/** Beyond this lag, pausing a base has not helped the changes. The base must then finish before the timeline ends. */
const yieldingLagMsMax = 10_000;
const sharedTimeline = "another cluster with the same ID writes to it";

/** What outlives a timeline. */
export interface RoleParts {
  readonly context: BackupContext;
  readonly lag: LagTracker;
  readonly finder: TimelineFinder;
  readonly revisions: RevisionCheck;
  readonly writer: SegmentWriter;
  readonly failures: UploadFailures;
  /** May move the member to another timeline, which closes this role. */
  readonly readRepository: () => Promise<void>;
  /** Closes this role. */
  readonly leave: (reason: string) => void;
}

export class TimelineRole {
  readonly state: TimelineState;
  readonly bases: BaseKeeper;
  /** Monotonic, like the other times. */
  readonly sinceMs: number;
  /** The last segment known to be in the repository. */
  head: Segment;
  isUploader: boolean;
  readonly #parts: RoleParts;
  readonly #backfill: Backfill;
  readonly #clock: Clock;
  readonly #ownId: string;
  #isClosed = false;
  #hasBacklog = false;
  #tookOverMs: number;
  #listedMs: number;
  #uploadedMs = -Infinity;
  #nextTakeoverMs = 0;

  constructor(parts: RoleParts, state: TimelineState, head: Segment) {
    const { context, finder, writer, lag } = parts;
    this.#parts = parts;
    this.#clock = context.member.platform.clock;
    this.#ownId = formatId(context.member.memberId);
    this.state = state;
    this.head = head;
    this.isUploader = waitsOf(context).isAlone || head.member === this.#ownId;
    this.sinceMs = this.#tookOverMs = this.#listedMs = this.#clock.monotonic();
    const hasBacklog = (): boolean =>
      this.isUploader && this.#hasBacklog && !parts.failures.isFailing && lag.backlogMs < yieldingLagMsMax;
    this.bases = new BaseKeeper(context, state, finder, hasBacklog);
    this.#backfill = new Backfill(context, state, writer, lag.journal.copy());
  }

  /** Uploads or takes over if that is due, and starts the background work. */
  async step(): Promise<void> {
    if (this.#parts.finder.hasOtherHistory(this.state.timeline.id)) return this.#parts.leave(sharedTimeline);
    if (!this.isUploader) await this.#standBy();
    if (this.isUploader && !this.#isClosed) await this.#upload();
    if (this.#isClosed) return;
    if (this.isUploader) this.bases.tick(this.head);
    this.#backfill.tick(this.head, this.isUploader);
  }

  takeOver(): void {
    this.isUploader = true;
    this.#tookOverMs = this.#clock.monotonic();
    this.bases.checkSoon();
    this.#parts.context.log.info("taking over the continuous backup", { timeline: this.state.timeline.id });
  }

  /**
   * An idle cluster has no lag that would cause a takeover, but its backup still needs checks and bases.
   *
   * @param reports - none of them claims the role.
   */
  async fillVacancy(reports: ReadonlyMap<string, PeerReport>): Promise<void> {
    const { context } = this.#parts;
    if (this.#isClosed || !context.member.receivesCommits || reports.get(this.head.member) === "absent") return;
    if (this.#clock.monotonic() - this.sinceMs < 2 * waitsOf(context).takeoverMs) return;
    if ([...reports].some(([id, report]) => typeof report !== "string" && isLower(id, this.#ownId))) return;
    await this.#listNewSegments();
    if (!this.#isClosed) this.takeOver();
  }

  yieldToLowerId(reports: ReadonlyMap<string, PeerReport>): void {
    const { id, report } = uploaderIn(reports) ?? {};
    if (id === undefined || !isLower(id, this.#ownId) || report?.timeline !== this.state.timeline.id) return;
    // A member that cannot reach the store keeps its role, too.
    if (report.head.index >= this.head.index) this.#yield(id);
  }

  /** Uploads the entries up to `last`. A standby does so too: the uploader may be stopping at the same time. */
  async flush(last: number): Promise<void> {
    if (!this.isUploader) await this.#listNewSegments();
    while (!this.#isClosed && this.head.index < last) if (!(await this.#writeSegment())) break;
  }

  /** Resolves when the background work has ended. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.state.close();
    await Promise.all([this.bases.settled(), this.#backfill.settled()]);
  }

  async #standBy(): Promise<void> {
    const { context, lag, readRepository } = this.#parts;
    const { rankMs, takeoverMs } = waitsOf(context);
    const nowMs = this.#clock.monotonic();
    const baselessMsMax = baseless.msMin + baseless.passes * databaseScanMs(context.member.backend.size);
    const isBaseless = this.state.newest === undefined && nowMs - this.sinceMs > baselessMsMax + rankMs;
    const isNeeded = (): boolean => isBaseless || lag.backlogMs > takeoverMs;
    if (nowMs < this.#nextTakeoverMs || !isNeeded()) return;
    const { head } = this;
    const report = await context.member.peers.reportOf(head.member);
    if (typeof report !== "string" && report.timeline === this.state.timeline.id) this.#advance(report.head);
    if (this.head === head) await this.#listNewSegments();
    if (this.#isClosed || !isNeeded()) return;
    // An uploader that is catching up after an outage keeps its role as long as it makes progress.
    if (this.head !== head && !isBaseless) {
      this.#nextTakeoverMs = this.#clock.monotonic() + takeoverMs;
      return;
    }
    await readRepository();
    if (!this.#isClosed && (await this.#continues(this.head))) this.takeOver();
  }

  #yield(uploaderId: string): void {
    if (!this.isUploader) return;
    this.isUploader = false;
    this.#parts.context.log.info("another member uploads the continuous backup", { "uploader-id": uploaderId });
  }

  async #upload(): Promise<void> {
    const { context, lag, failures } = this.#parts;
    const startedMs = this.#clock.monotonic();
    const backlog = (lag.journal.newest?.index ?? 0) - this.head.index;
    const isDue = startedMs - this.#uploadedMs >= context.settings.intervalMs - tickMs / 2;
    if (backlog <= 0 || !(isDue || this.#hasBacklog || backlog >= backlogEntriesMax)) return;
    const { rankMs, takeoverMs, isAlone } = waitsOf(context);
    // A standby takes over when it sees such a lag.
    const mayHaveRival = startedMs - this.#tookOverMs < newTimelineMs || lag.backlogMs > takeoverMs - rankMs;
    const periodMs = mayHaveRival && !isAlone ? rivalCheckMs.afterTakeover : rivalCheckMs.usual;
    // While this member was away, another may have uploaded the same entries with their true times.
    const isSuspect = failures.isFailing || (!isAlone && lag.journal.hasLateMark);
    if (startedMs - this.#listedMs >= periodMs || isSuspect) await this.#yieldToRival();
    if (this.#isClosed || !this.isUploader) return;
    this.#uploadedMs = startedMs;
    await this.#writeSegment();
  }

  /** @returns whether a segment was written. */
  async #writeSegment(): Promise<boolean> {
    const { lag, writer, leave } = this.#parts;
    const newest = lag.journal.newest?.index ?? 0;
    const result = await writer.writeAfter(this.state, this.head);
    this.#hasBacklog = typeof result !== "string" && result.index < newest;
    if (result === "gap") leave("the next entry is no longer in this member's WAL");
    if (typeof result === "string") return false;
    this.bases.noteUpload(result);
    this.#advance(result);
    return true;
  }

  #advance(head: Segment): void {
    if (head.index <= this.head.index) return;
    this.head = head;
    this.#parts.lag.advance(head.index);
    this.#parts.failures.succeeded();
  }

  /**
   * If two members upload, the lower ID keeps the role. An uploader that was overtaken while it failed or idled yields
   * too.
   */
  async #yieldToRival(): Promise<void> {
    const { context, failures } = this.#parts;
    const before = this.head;
    const wasSteady = this.#clock.monotonic() - this.#uploadedMs < waitsOf(context).takeoverMs && !failures.isFailing;
    const rival = await this.#listNewSegments();
    if (this.#isClosed) return;
    if (this.head !== before && !(await this.#continues(this.head))) return;
    if (rival !== undefined && !(wasSteady && isLower(this.#ownId, rival.member))) this.#yield(rival.member);
  }

  /** Advances the head. @returns the last segment of another member, if one overlaps or follows the old head. */
  async #listNewSegments(): Promise<Segment | undefined> {
    const { store, member, signal } = this.#parts.context;
    let { head } = this;
    let rival: Segment | undefined;
    const from = head.member === this.#ownId ? head.first : head.index + 1;
    for await (const segment of listSegments(store, this.state.timeline.id, from, signal)) {
      if (segment.member !== this.#ownId) rival = segment;
      if (segment.index > head.index) head = segment;
    }
    this.#listedMs = this.#clock.monotonic();
    if (head.index > member.raft.appliedIndex && !(await this.#continues(head))) return undefined;
    if (head !== this.head && !(await this.#hasSameRevision(head))) return undefined;
    this.#advance(head);
    return rival;
  }

  /** Leaves the timeline if `segment` belongs to another history. */
  async #continues(segment: Segment): Promise<boolean> {
    if ((await this.#parts.finder.compare(this.state.timeline.id, segment)) !== "different")
      return this.#hasSameRevision(segment);
    this.#parts.leave(sharedTimeline);
    return false;
  }

  /** Leaves the timeline otherwise: a restore could not replay the revisions of both members. */
  async #hasSameRevision(segment: Segment): Promise<boolean> {
    if (!(await this.#parts.revisions.differs(this.state.timeline.id, segment))) return true;
    this.#parts.leave("the same entry gave another revision at this member");
    return false;
  }
}
