/**
 * Continuous backup in one member. The members coordinate only through the repository, so neither the Raft leader nor
 * conditional writes matter:
 *
 *     no timeline ──match or create──► standby ──the repository lags──► uploader
 *          ▲                              ▲───────another member uploads────┤
 *          └────────────the next entry is gone, or the history differs──────┘
 *
 * Two uploaders are harmless: their segments have different keys and hold the same committed entries.
 */
import { InvariantError } from "../../base/assert.ts";
import { formatId } from "../../membership/member.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import type { ContinuousBackupCounters } from "../../server/contract/backup-counters.ts";
import type { Member } from "../../server/contract/member.ts";
import type { ContinuousSettings } from "../backup-settings.ts";
import type { Segment } from "../repository/keys.ts";
import type { Point } from "../repository/repository.ts";
import { isRequest } from "../repository/segment.ts";
import { listSegments, type Timeline } from "../repository/timeline.ts";
import { ApplyJournal } from "./apply-journal.ts";
import { BaseKeeper } from "./base-keeper.ts";
import type { BackupContext, BackupHost } from "./context.ts";
import { SegmentWriter } from "./segment-writer.ts";
import { TimelineFinder, type TimelineHead } from "./timeline-finder.ts";

const tickMs = 100;
/**
 * How often a member polls for newer timelines, bases and verifications; more often while a timeline is new or has no
 * base.
 */
const surveyMs = { usual: 30_000, unsettled: 2_000, withoutTimeline: 500 };
/** For this long after a member enters a timeline, another member may still be starting one. */
const newTimelineMs = 30_000;
/** How often the uploader checks for another uploader. */
const rivalCheckMs = 10_000;
/** A standby takes over if a timeline has had no base for this long. */
const baselessMsMax = 600_000;
/** A backlog of this size is uploaded before the interval ends, while its entries are still in memory. */
const backlogEntriesMax = 4_000;
const retryMsMax = 5_000;
const repeatedErrorMs = 60_000;
/** A graceful shutdown waits this long for the last upload. */
const flushMsMax = 3_000;

interface Position {
  readonly timeline: Timeline;
  readonly bases: BaseKeeper;
  readonly sinceMs: number;
  /** The last segment known to be in the repository. */
  head: Segment;
  isUploader: boolean;
}

export class ContinuousBackup implements ContinuousBackupCounters {
  readonly #context: BackupContext;
  readonly #member: Member;
  readonly #clock: Clock;
  readonly #stopping = new AbortController();
  readonly #journal = new ApplyJournal();
  readonly #finder: TimelineFinder;
  readonly #writer: SegmentWriter;
  #position: Position | undefined;
  /** A timeline whose manifest is written, and whose first segment is not. */
  #created: Timeline | undefined;
  #seenIndex = 0;
  #ticker: Timer | undefined;
  #running: Promise<void> | undefined;
  #closingBases: Promise<unknown> = Promise.resolve();
  /** Monotonic times. */
  #searchingSinceMs: number | undefined;
  #surveyedMs = -Infinity;
  #listedMs = -Infinity;
  #uploadedMs = -Infinity;
  #retryAtMs = 0;
  #errorLoggedMs = -Infinity;
  #failuresInARow = 0;
  #hasBacklog = false;

  constructor(settings: ContinuousSettings, member: Member, host: BackupHost) {
    const log = member.platform.log.withCaller("backup/continuous/continuous-backup.ts");
    const counters = { failures: { changes: 0, base: 0, retention: 0 }, gaps: 0, uploadedBytes: 0 };
    this.#context = { ...host, member, settings, log, counters, signal: this.#stopping.signal };
    this.#member = member;
    this.#clock = member.platform.clock;
    this.#finder = new TimelineFinder(this.#context);
    this.#writer = new SegmentWriter(this.#context, this.#journal);
  }

  get totals(): BackupContext["counters"] {
    return this.#context.counters;
  }

  get isUploader(): boolean {
    return this.#position?.isUploader === true;
  }

  get lagMs(): number {
    const oldest = this.#journal.oldest;
    return oldest === undefined ? 0 : Math.max(0, this.#clock.now() - oldest.timeMs);
  }

  get window(): { readonly from: Point; readonly to: Point } | undefined {
    if (this.#position === undefined) return undefined;
    const { head, bases } = this.#position;
    const { windowStart: from, newest = head } = bases;
    return from && { from, to: newest.index >= head.index ? newest : head };
  }

  get lastBaseAt(): number {
    return this.#position?.bases.newest?.timeMs ?? 0;
  }

  get verification(): ContinuousBackupCounters["verification"] {
    return this.#position?.bases.verification ?? { attemptedMs: 0, succeededMs: 0 };
  }

  start(): void {
    this.#member.committedLog.onApplied = (entry) => {
      this.#seenIndex = entry.index;
      if (isRequest(entry)) this.#mark(entry.index);
    };
    this.#markUnseen();
    this.#ticker = this.#clock.setTicker(() => this.#tick(), Math.min(tickMs, this.#context.settings.intervalMs));
    this.#context.log.info("continuous backup is enabled", { url: this.#context.store.url });
    this.#tick();
  }

  /** Uploads the remaining changes, waiting a few seconds at most. */
  async stop(): Promise<void> {
    this.#ticker?.cancel();
    if (!(await this.#within(flushMsMax, this.#flush())))
      this.#context.log.warn("stopping before the last changes are in the backup repository");
    this.abandon();
    const settled = [this.#running, this.#position?.bases.close(), this.#closingBases, this.#writer.hashes.settled()];
    // A call to a hung file system cannot be aborted.
    await this.#within(flushMsMax, Promise.all(settled.filter((each) => each !== undefined)));
    this.#context.store.close();
  }

  abandon(): void {
    this.#ticker?.cancel();
    this.#member.committedLog.onApplied = undefined;
    this.#stopping.abort(new Error("the member is stopping"));
  }

  #mark(index: number): void {
    if (index <= (this.#position?.head.index ?? 0)) return;
    this.#journal.record({ index, revision: this.#member.store.currentRevision, timeMs: this.#clock.now() });
  }

  /** Covers the entries from before the start, and those that a received snapshot replaced. */
  #markUnseen(): void {
    const { appliedIndex } = this.#member.raft;
    if (appliedIndex <= this.#seenIndex || !this.#member.committedLog.isSettled) return;
    this.#seenIndex = appliedIndex;
    this.#mark(appliedIndex);
  }

  #tick(): void {
    if (this.#member.lifecycle.isStopping) return this.abandon();
    this.#markUnseen();
    if (this.#running !== undefined || this.#clock.monotonic() < this.#retryAtMs) return;
    this.#running = this.#step()
      .catch((error: unknown) => this.#failed(error))
      .finally(() => (this.#running = undefined));
  }

  async #step(): Promise<void> {
    if (this.#clock.monotonic() - this.#surveyedMs >= this.#surveyPeriodMs) await this.#survey();
    if (this.#position?.isUploader === false) await this.#standBy(this.#position);
    if (this.#position?.isUploader === true) await this.#upload(this.#position);
    if (this.#position?.isUploader === true) this.#position.bases.tick(this.#position.head);
  }

  get #surveyPeriodMs(): number {
    if (this.#position === undefined) return surveyMs.withoutTimeline;
    const isNew = !this.#isAlone && this.#clock.monotonic() - this.#position.sinceMs < newTimelineMs;
    return isNew || this.window === undefined ? surveyMs.unsettled : surveyMs.usual;
  }

  /** Members wait in the order of their IDs, so that usually only one of them acts. */
  get #rankMs(): number {
    const { membership, memberId } = this.#member;
    return membership.voters().filter(({ id }) => id < memberId).length * this.#context.settings.intervalMs;
  }

  get #takeoverMs(): number {
    return 2 * this.#context.settings.intervalMs + 1_000 + this.#rankMs;
  }

  get #isAlone(): boolean {
    return this.#member.membership.voters().every(({ id }) => id === this.#member.memberId);
  }

  async #survey(): Promise<void> {
    const current = this.#position?.timeline.id;
    const { match, uncertain } = await this.#finder.search(current ?? "");
    this.#surveyedMs = this.#clock.monotonic();
    if (match !== undefined) this.#enter(match);
    else if (current === undefined) await this.#startTimeline(uncertain);
    else if (!this.#finder.timelines.some(({ id }) => id === current)) this.#leave("the timeline was deleted");
    await this.#position?.bases.refresh();
  }

  /** Writes the manifest, and after one more search the first segment, unless another member has begun a newer timeline. */
  async #startTimeline(uncertain: string | undefined): Promise<void> {
    const { log, counters } = this.#context;
    const request = await this.#writer.newestRequest();
    if (request === undefined) return;
    this.#searchingSinceMs ??= this.#surveyedMs;
    const waitedMs = this.#surveyedMs - this.#searchingSinceMs;
    const rivalMs = uncertain !== undefined && uncertain > (this.#created?.id ?? "") ? 2 * this.#takeoverMs : 0;
    if (!this.#isAlone && waitedMs < rivalMs + (this.#created === undefined ? this.#rankMs : 0)) return;
    if (this.#created === undefined) {
      this.#created = await this.#finder.create();
      this.#searchingSinceMs = undefined;
      if (!this.#isAlone) return this.#survey();
    }
    const timeline = this.#created;
    this.#enter({ timeline, head: await this.#writer.writeFirst(timeline.id, request) });
    if (timeline.parent?.reason !== "gap") return;
    counters.gaps++;
    log.error("changes left the WAL before they were uploaded; the backup continues on a new timeline", {
      timeline: timeline.id,
      "last-restorable-revision": timeline.parent.revision,
      "next-restorable-revision": request.revision,
    });
  }

  #enter({ timeline, head }: TimelineHead): void {
    this.#closeBases();
    const bases = new BaseKeeper(this.#context, timeline, () => this.#finder.timelines);
    const sinceMs = (this.#listedMs = this.#clock.monotonic());
    const isUploader = this.#isAlone || head.member === formatId(this.#member.memberId);
    this.#position = { timeline, head, bases, sinceMs, isUploader };
    this.#created = this.#searchingSinceMs = undefined;
    this.#journal.release(head.index);
    this.#context.log.info("backing up to a timeline", {
      timeline: timeline.id,
      parent: timeline.parent,
      uploader: isUploader,
    });
  }

  #leave(reason: string): void {
    this.#context.log.warn("cannot continue the backup timeline", { timeline: this.#position?.timeline.id, reason });
    this.#closeBases();
    this.#position = undefined;
    // Without a mark, the lag would be 0 although nothing is backed up.
    if (this.#journal.newest === undefined) this.#seenIndex = 0;
  }

  #closeBases(): void {
    this.#closingBases = Promise.all([this.#closingBases, this.#position?.bases.close()]).then(() => undefined);
  }

  async #standBy(position: Position): Promise<void> {
    const nowMs = this.#clock.monotonic();
    const isBaseless = position.bases.newest === undefined && nowMs - position.sinceMs > baselessMsMax + this.#rankMs;
    const isLagging = (): boolean => {
      const oldest = this.#journal.oldest;
      // The absolute value keeps a clock that was set back from delaying the takeover.
      return oldest !== undefined && Math.abs(this.#clock.now() - oldest.timeMs) > this.#takeoverMs;
    };
    if (!isBaseless && !isLagging()) return;
    const head = position.head;
    await this.#listNewSegments(position);
    if (this.#position !== position || !(isBaseless || isLagging())) return;
    // An uploader that is catching up after an outage keeps its role as long as it makes progress.
    if (position.head !== head && !isBaseless) {
      this.#retryAtMs = this.#clock.monotonic() + this.#takeoverMs;
      return;
    }
    await this.#survey();
    if (this.#position !== position || !(await this.#continues(position, position.head))) return;
    position.isUploader = true;
    position.bases.checkSoon();
    this.#context.log.info("taking over the continuous backup", { timeline: position.timeline.id });
  }

  async #upload(position: Position): Promise<void> {
    const startedMs = this.#clock.monotonic();
    const backlog = (this.#journal.newest?.index ?? 0) - position.head.index;
    const isDue = startedMs - this.#uploadedMs >= this.#context.settings.intervalMs - tickMs / 2;
    if (backlog <= 0 || !(isDue || this.#hasBacklog || backlog >= backlogEntriesMax)) return;
    if (startedMs - this.#listedMs >= rivalCheckMs || this.#failuresInARow > 0) await this.#yieldToRival(position);
    if (this.#position !== position || !position.isUploader) return;
    this.#uploadedMs = startedMs;
    await this.#writeSegment(position);
  }

  /** @returns whether a segment was written. */
  async #writeSegment(position: Position): Promise<boolean> {
    const newest = this.#journal.newest?.index ?? 0;
    const result = await this.#writer.writeAfter(position.timeline.id, position.head);
    this.#hasBacklog = typeof result !== "string" && result.index < newest;
    if (result === "gap") this.#leave("the next entry is no longer in this member's WAL");
    if (typeof result === "string") return false;
    position.head = result;
    position.bases.noteUpload(result);
    this.#journal.release(result.index);
    this.#succeeded();
    return true;
  }

  /**
   * If two members upload, the lower ID keeps the role. An uploader that was overtaken while it failed or idled yields
   * too.
   */
  async #yieldToRival(position: Position): Promise<void> {
    const own = formatId(this.#member.memberId);
    const before = position.head;
    const wasSteady = this.#clock.monotonic() - this.#uploadedMs < this.#takeoverMs && this.#failuresInARow === 0;
    const rival = await this.#listNewSegments(position);
    if (this.#position !== position) return;
    if (position.head !== before && !(await this.#continues(position, position.head))) return;
    if (rival === undefined || (wasSteady && BigInt(`0x${rival.member}`) > BigInt(`0x${own}`))) return;
    position.isUploader = false;
    this.#context.log.info("another member uploads the continuous backup", { "uploader-id": rival.member });
  }

  /** Advances the head. @returns the last segment of another member, if one overlaps or follows the old head. */
  async #listNewSegments(position: Position): Promise<Segment | undefined> {
    const { store, signal } = this.#context;
    let { head } = position;
    let rival: Segment | undefined;
    const from = head.member === formatId(this.#member.memberId) ? head.first : head.index + 1;
    for await (const segment of listSegments(store, position.timeline.id, from, signal)) {
      if (segment.member !== formatId(this.#member.memberId)) rival = segment;
      if (segment.index > head.index) head = segment;
    }
    this.#listedMs = this.#clock.monotonic();
    if (head !== position.head) this.#succeeded();
    if (head.index > this.#member.raft.appliedIndex && !(await this.#continues(position, head))) return undefined;
    position.head = head;
    this.#journal.release(head.index);
    return rival;
  }

  /** Leaves the timeline if `segment` belongs to another history. */
  async #continues(position: Position, segment: Segment): Promise<boolean> {
    if ((await this.#finder.compare(position.timeline.id, segment)) !== "different") return true;
    this.#leave("another cluster with the same ID writes to it");
    return false;
  }

  /** A standby flushes too: the uploader may be stopping at the same time. */
  async #flush(): Promise<void> {
    await this.#running;
    const position = this.#position;
    if (position === undefined || this.#journal.newest === undefined || this.#stopping.signal.aborted) return;
    const last = this.#journal.newest.index;
    try {
      if (!position.isUploader) await this.#listNewSegments(position);
      while (this.#position === position && position.head.index < last)
        if (!(await this.#writeSegment(position))) break;
    } catch (error) {
      this.#failed(error);
    }
  }

  /** @returns false if `work` takes longer than `limitMs`. */
  async #within(limitMs: number, work: Promise<unknown>): Promise<boolean> {
    let timer: Timer | undefined;
    const late = new Promise<boolean>((resolve) => (timer = this.#clock.setTimer(() => resolve(false), limitMs)));
    return Promise.race([work.then(() => true), late]).finally(() => timer?.cancel());
  }

  #succeeded(): void {
    if (this.#failuresInARow === 0) return;
    this.#failuresInARow = 0;
    this.#errorLoggedMs = -Infinity;
    this.#context.log.info("changes reach the backup repository again");
  }

  #failed(error: unknown): void {
    if (error instanceof InvariantError) throw error;
    if (this.#stopping.signal.aborted) return;
    const nowMs = this.#clock.monotonic();
    this.#context.counters.failures.changes++;
    this.#retryAtMs = nowMs + Math.min(tickMs * 2 ** ++this.#failuresInARow, retryMsMax);
    if (nowMs - this.#errorLoggedMs < repeatedErrorMs) return;
    this.#errorLoggedMs = nowMs;
    this.#context.log.error("failed to upload changes to the backup repository; retrying", {
      error,
      "lag-seconds": Math.round(this.lagMs / 1000),
    });
  }
}
