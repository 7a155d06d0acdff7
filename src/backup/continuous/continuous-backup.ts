/**
 * Continuous backup in one member. Neither the Raft leader nor conditional writes elect the uploader:
 *
 *     no timeline ──match or create──► standby ──the repository lags──► uploader
 *          ▲                              ▲───────another member uploads────┤
 *          └────────────the next entry is gone, or the history differs──────┘
 *
 * Two uploaders are harmless: their segments have different keys and hold the same committed entries. A standby asks the
 * uploader for its progress, and lists the repository only if that gives no answer.
 */
import { InvariantError } from "../../base/assert.ts";
import { promised } from "../../base/promised.ts";
import { formatId } from "../../membership/member.ts";
import type { PeerServer } from "../../peer/server.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import { tryRemoveAsync } from "../../platform/try-remove.ts";
import type { BackupProblem, ContinuousBackupCounters, TakenBase } from "../../server/contract/backup-counters.ts";
import type { Member } from "../../server/contract/member.ts";
import type { ContinuousSettings } from "../backup-settings.ts";
import type { Base, Segment } from "../repository/keys.ts";
import type { Point } from "../repository/repository.ts";
import { listSegments } from "../repository/segment-listing.ts";
import { scratchDirOf } from "../take-backup.ts";
import { Backfill } from "./backfill.ts";
import { BackupPeers, type BackupReport, type PeerReport } from "./backup-peers.ts";
import { BaseKeeper } from "./base-keeper.ts";
import { type BackupContext, type BackupHost, createContext, rankOf, reportProblem } from "./context.ts";
import { LagTracker } from "./lag-tracker.ts";
import { SegmentWriter } from "./segment-writer.ts";
import { TimelineFinder, type TimelineHead } from "./timeline-finder.ts";
import { TimelineStarter } from "./timeline-starter.ts";
import { TimelineState } from "./timeline-state.ts";

const tickMs = 100;
/**
 * How often a member polls for newer timelines, bases and verifications; more often while a timeline is new or has no
 * base.
 */
const surveyMs = { usual: 30_000, unsettled: 2_000, withoutTimeline: 500 };
/** For this long after a member enters a timeline, another member may still be starting one. */
const newTimelineMs = 30_000;
/** A standby that agrees with the uploader reads the repository only this often, to notice its own loss of access. */
const standbyReadMs = 600_000;
/** How often the uploader lists the segments to find another uploader that runs an earlier release. */
const rivalCheckMs = { usual: 120_000, afterTakeover: 5_000 };
/** A standby takes over if a timeline has had no base for this long. */
const baselessMsMax = 600_000;
/** A backlog of this size is uploaded before the interval ends, while its entries are still in memory. */
const backlogEntriesMax = 4_000;
const retryMsMax = 5_000;
const repeatedErrorMs = 60_000;
/** A graceful shutdown waits this long for the last upload. */
const flushMsMax = 3_000;

interface Position {
  readonly state: TimelineState;
  readonly bases: BaseKeeper;
  readonly backfill: Backfill;
  readonly sinceMs: number;
  /** The last segment known to be in the repository. */
  head: Segment;
  isUploader: boolean;
  /** Monotonic times. */
  tookOverMs: number;
  refreshedMs: number;
}

export class ContinuousBackup implements ContinuousBackupCounters {
  readonly #context: BackupContext;
  readonly #member: Member;
  readonly #ownId: string;
  readonly #clock: Clock;
  readonly #stopping = new AbortController();
  readonly #lag: LagTracker;
  readonly #peers: BackupPeers;
  readonly #finder: TimelineFinder;
  readonly #writer: SegmentWriter;
  readonly #starter: TimelineStarter;
  #position: Position | undefined;
  #ticker: Timer | undefined;
  #running: Promise<void> | undefined;
  #closing: Promise<unknown> = Promise.resolve();
  /** Monotonic times. */
  #surveyedMs = -Infinity;
  #changedMs = -Infinity;
  #listedMs = -Infinity;
  #uploadedMs = -Infinity;
  #retryAtMs = 0;
  #errorLoggedMs = -Infinity;
  #failuresInARow = 0;
  #hasBacklog = false;

  constructor(settings: ContinuousSettings, member: Member, host: BackupHost) {
    this.#context = createContext(settings, member, host, this.#stopping.signal);
    this.#member = member;
    this.#ownId = formatId(member.memberId);
    this.#clock = member.platform.clock;
    this.#lag = new LagTracker(member);
    this.#peers = new BackupPeers(member);
    this.#finder = new TimelineFinder(this.#context);
    this.#writer = new SegmentWriter(this.#context, this.#lag.journal);
    this.#starter = new TimelineStarter(this.#context, this.#finder, this.#writer);
  }

  get totals(): BackupContext["counters"] {
    return this.#context.counters;
  }

  get isUploader(): boolean {
    return this.#position?.isUploader === true;
  }

  get lagMs(): number {
    return this.#lag.lagMs;
  }

  get window(): { readonly from: Point; readonly to: Point } | undefined {
    const [position, anchor] = [this.#position, this.#anchor];
    if (position === undefined || typeof anchor === "string") return undefined;
    return {
      from: position.state.windowStart ?? anchor,
      to: anchor.index >= position.head.index ? anchor : position.head,
    };
  }

  get problems(): BackupProblem[] {
    const anchor = this.#anchor;
    const hasRivals = this.#position?.isUploader === true && this.#position.bases.rivals.length > 0;
    return [...(typeof anchor === "string" ? [anchor] : []), ...(hasRivals ? (["other-cluster"] as const) : [])];
  }

  get lastBaseAt(): number {
    return this.#position?.state.newest?.timeMs ?? 0;
  }

  get verification(): ContinuousBackupCounters["verification"] {
    return this.#position?.state.verification ?? { attemptedMs: 0, succeededMs: 0 };
  }

  start(): void {
    const { disk } = this.#member.platform;
    this.#lag.start();
    this.#ticker = this.#clock.setTicker(() => this.#tick(), Math.min(tickMs, this.#context.settings.intervalMs));
    this.#context.log.info("continuous backup is enabled", { url: this.#context.store.url });
    // A member that was killed while it took a base left an unencrypted copy.
    this.#run(async () => {
      await tryRemoveAsync(disk, scratchDirOf(this.#member, "base"), this.#context.log, { recursive: true });
      await this.#step();
    });
  }

  registerPeerEndpoint(server: PeerServer): void {
    this.#peers.serve(server, { report: () => this.#report(), takeBase: () => this.#takeOwnBase() });
  }

  /** Has the uploader take a base now, so that it has the recipients of the segments. @throws {Error} */
  async takeBase(): Promise<TakenBase> {
    const position = this.#requirePosition();
    if (!position.isUploader) {
      const uploader = uploaderIn(await this.#peers.poll());
      if (uploader !== undefined) return this.#peers.takeBase(uploader.id);
      this.#takeOver(position);
    }
    return this.#takeOwnBase();
  }

  /** Uploads the remaining changes, waiting a few seconds at most. */
  async stop(): Promise<void> {
    this.#ticker?.cancel();
    if (!(await this.#within(flushMsMax, this.#flush())))
      this.#context.log.warn("stopping before the last changes are in the backup repository");
    this.abandon();
    this.#closePosition();
    // A call to a hung file system cannot be aborted.
    await this.#within(
      flushMsMax,
      Promise.all([this.#running, this.#closing, this.#writer.hashes.settled()].filter((each) => each !== undefined)),
    );
    this.#context.store.close();
  }

  abandon(): void {
    this.#ticker?.cancel();
    this.#lag.stop();
    this.#peers.close();
    this.#stopping.abort(new Error("the member is stopping"));
  }

  /** Only the uploader's recipients matter. */
  get #anchor(): Base | BackupProblem {
    if (this.#position === undefined) return "no-base";
    return this.#position.isUploader ? this.#position.bases.anchor : this.#position.state.anchor(undefined);
  }

  #report(): BackupReport | undefined {
    if (this.#position === undefined || this.#stopping.signal.aborted) return undefined;
    const { state, head, isUploader } = this.#position;
    return { timeline: state.timeline.id, head, isUploader, version: state.version };
  }

  #requirePosition(): Position {
    if (this.#position !== undefined) return this.#position;
    throw new Error(`this member has no timeline in ${this.#context.store.url} yet; its server log has the cause`);
  }

  async #takeOwnBase(): Promise<TakenBase> {
    // Without a quorum, the local state is still worth saving.
    if (this.#member.raft.leaderId !== 0n)
      await promised((done) => this.#member.readIndex(done)).catch(() => undefined);
    const position = this.#requirePosition();
    return position.bases.takeNow(() => position.head);
  }

  #tick(): void {
    if (this.#member.lifecycle.isStopping) return this.abandon();
    this.#lag.tick();
    if (this.#running === undefined && this.#clock.monotonic() >= this.#retryAtMs) this.#run(() => this.#step());
  }

  #run(work: () => Promise<void>): void {
    this.#running = work()
      .catch((error: unknown) => this.#failed(error))
      .finally(() => (this.#running = undefined));
  }

  async #step(): Promise<void> {
    if (this.#clock.monotonic() - this.#surveyedMs >= this.#surveyPeriodMs) await this.#survey();
    if (this.#position?.isUploader === false) await this.#standBy(this.#position);
    if (this.#position?.isUploader === true) await this.#upload(this.#position);
    if (this.#position?.isUploader === true) this.#position.bases.tick(this.#position.head);
    this.#position?.backfill.tick(this.#position.head, this.#position.isUploader);
  }

  get #isSettled(): boolean {
    if (this.#position === undefined || this.window === undefined) return false;
    return this.#isAlone || this.#clock.monotonic() - this.#position.sinceMs >= newTimelineMs;
  }

  get #surveyPeriodMs(): number {
    if (this.#position === undefined) return surveyMs.withoutTimeline;
    return this.#isSettled ? surveyMs.usual : surveyMs.unsettled;
  }

  get #rankMs(): number {
    return rankOf(this.#member) * this.#context.settings.intervalMs;
  }

  get #takeoverMs(): number {
    return 2 * this.#context.settings.intervalMs + 1_000 + this.#rankMs;
  }

  get #isAlone(): boolean {
    return this.#member.membership.voters().every(({ id }) => id === this.#member.memberId);
  }

  async #survey(): Promise<void> {
    const position = this.#position;
    if (position === undefined) return this.#readRepository();
    const polled = this.#peers.poll();
    if (position.isUploader) {
      // An unreachable member must not delay the uploads.
      void polled.then((reports) => this.#yieldToLowerId(position, reports));
      return this.#readRepository();
    }
    const reports = await polled;
    const { report } = uploaderIn(reports) ?? {};
    const agrees = report?.timeline === position.state.timeline.id && report.version === position.state.version;
    this.#surveyedMs = this.#clock.monotonic();
    if (agrees && this.#surveyedMs - position.refreshedMs < standbyReadMs) return;
    await this.#readRepository();
    if (this.#position === position && report === undefined && this.#shouldFillVacancy(position, reports)) {
      await this.#listNewSegments(position);
      if (this.#position === position) this.#takeOver(position);
    }
  }

  /** An idle cluster has no lag that would cause a takeover, but its backup still needs checks and bases. */
  #shouldFillVacancy({ head, sinceMs }: Position, reports: ReadonlyMap<string, PeerReport>): boolean {
    if (this.#member.raft.leaderId === 0n || reports.get(head.member) === "absent") return false;
    if (this.#clock.monotonic() - sinceMs < 2 * this.#takeoverMs) return false;
    return [...reports].every(([id, report]) => typeof report === "string" || !isLower(id, this.#ownId));
  }

  #yieldToLowerId(position: Position, reports: ReadonlyMap<string, PeerReport>): void {
    const { id, report } = uploaderIn(reports) ?? {};
    if (id === undefined || !isLower(id, this.#ownId) || report?.timeline !== position.state.timeline.id) return;
    // A member that cannot reach the store keeps its role, too.
    if (report.head.index >= position.head.index) this.#yield(position, id);
  }

  async #readRepository(): Promise<void> {
    const current = this.#position?.state.timeline.id;
    const known = this.#finder.ids.join();
    const search = await this.#finder.search(current ?? "");
    this.#surveyedMs = this.#clock.monotonic();
    const waits = { rankMs: this.#rankMs, takeoverMs: this.#takeoverMs, isAlone: this.#isAlone };
    const found = search.match ?? (current === undefined ? await this.#starter.attempt(search, waits) : undefined);
    if (found !== undefined) await this.#enter(found);
    else if (current !== undefined && !this.#finder.ids.includes(current)) this.#leave("the timeline was deleted");
    else if (this.#position !== undefined) await this.#refresh(this.#position, known !== this.#finder.ids.join());
    this.#clearIdleFailures();
  }

  async #refresh(position: Position, hasNewTimelines: boolean): Promise<void> {
    const { state, bases } = position;
    await state.refresh();
    position.refreshedMs = this.#clock.monotonic();
    if (!position.isUploader) return;
    const manifest = JSON.stringify(state.timeline);
    await this.#context.recipients.current();
    await state.maintainManifest();
    if (hasNewTimelines) this.#changedMs = position.refreshedMs;
    // A new timeline gets its first segment a moment after its manifest.
    const isChanging = position.refreshedMs - this.#changedMs < 2 * surveyMs.usual;
    if (isChanging || manifest !== JSON.stringify(state.timeline)) bases.checkSoon();
  }

  /** Nothing else ends a series of failures while there is nothing to upload. */
  #clearIdleFailures(): void {
    if (this.#position !== undefined && this.#lag.journal.newest === undefined) this.#succeeded();
  }

  async #enter({ timeline, head }: TimelineHead): Promise<void> {
    const state = new TimelineState(this.#context, timeline);
    await state.refresh();
    this.#closePosition();
    const nowMs = (this.#listedMs = this.#clock.monotonic());
    const isUploader = this.#isAlone || head.member === this.#ownId;
    const bases = new BaseKeeper(this.#context, state, (id) => this.#finder.hasOtherHistory(id));
    const backfill = new Backfill(this.#context, state, this.#writer, this.#lag.journal.copy());
    this.#position = {
      state,
      head,
      bases,
      backfill,
      isUploader,
      sinceMs: nowMs,
      tookOverMs: nowMs,
      refreshedMs: nowMs,
    };
    this.#starter.reset();
    this.#lag.advance(head.index);
    this.#context.log.info("backing up to a timeline", {
      timeline: timeline.id,
      parent: timeline.parent,
      uploader: isUploader,
    });
  }

  #leave(reason: string): void {
    const timeline = this.#position?.state.timeline.id;
    this.#context.log.warn("cannot continue the backup timeline", { timeline, reason });
    this.#closePosition();
    this.#position = undefined;
    this.#lag.forgetProgress();
  }

  #closePosition(): void {
    const { state, bases, backfill } = this.#position ?? {};
    state?.close();
    this.#closing = Promise.all([this.#closing, bases?.settled(), backfill?.settled()]).then(() => undefined);
  }

  async #standBy(position: Position): Promise<void> {
    const nowMs = this.#clock.monotonic();
    const isBaseless = position.state.newest === undefined && nowMs - position.sinceMs > baselessMsMax + this.#rankMs;
    const isLagging = (): boolean => this.#lag.backlogMs > this.#takeoverMs;
    if (!isBaseless && !isLagging()) return;
    const head = position.head;
    const report = await this.#peers.reportOf(head.member);
    if (typeof report !== "string" && report.timeline === position.state.timeline.id)
      this.#advance(position, report.head);
    if (position.head === head) await this.#listNewSegments(position);
    if (this.#position !== position || !(isBaseless || isLagging())) return;
    // An uploader that is catching up after an outage keeps its role as long as it makes progress.
    if (position.head !== head && !isBaseless) {
      this.#retryAtMs = this.#clock.monotonic() + this.#takeoverMs;
      return;
    }
    await this.#readRepository();
    if (this.#position === position && (await this.#continues(position, position.head))) this.#takeOver(position);
  }

  #takeOver(position: Position): void {
    position.isUploader = true;
    position.tookOverMs = this.#clock.monotonic();
    position.bases.checkSoon();
    this.#context.log.info("taking over the continuous backup", { timeline: position.state.timeline.id });
  }

  #yield(position: Position, uploaderId: string): void {
    if (!position.isUploader) return;
    position.isUploader = false;
    this.#context.log.info("another member uploads the continuous backup", { "uploader-id": uploaderId });
  }

  async #upload(position: Position): Promise<void> {
    const startedMs = this.#clock.monotonic();
    const backlog = (this.#lag.journal.newest?.index ?? 0) - position.head.index;
    const isDue = startedMs - this.#uploadedMs >= this.#context.settings.intervalMs - tickMs / 2;
    if (backlog <= 0 || !(isDue || this.#hasBacklog || backlog >= backlogEntriesMax)) return;
    // A standby takes over when it sees such a lag.
    const mayHaveRival =
      startedMs - position.tookOverMs < newTimelineMs || this.#lag.backlogMs > this.#takeoverMs - this.#rankMs;
    const periodMs = mayHaveRival && !this.#isAlone ? rivalCheckMs.afterTakeover : rivalCheckMs.usual;
    if (startedMs - this.#listedMs >= periodMs || this.#failuresInARow > 0) await this.#yieldToRival(position);
    if (this.#position !== position || !position.isUploader) return;
    this.#uploadedMs = startedMs;
    await this.#writeSegment(position);
  }

  /** @returns whether a segment was written. */
  async #writeSegment(position: Position): Promise<boolean> {
    const newest = this.#lag.journal.newest?.index ?? 0;
    const result = await this.#writer.writeAfter(position.state, position.head);
    this.#hasBacklog = typeof result !== "string" && result.index < newest;
    if (result === "gap") this.#leave("the next entry is no longer in this member's WAL");
    if (typeof result === "string") return false;
    position.bases.noteUpload(result);
    this.#advance(position, result);
    return true;
  }

  #advance(position: Position, head: Segment): void {
    if (head.index <= position.head.index) return;
    position.head = head;
    this.#lag.advance(head.index);
    this.#succeeded();
  }

  /**
   * If two members upload, the lower ID keeps the role. An uploader that was overtaken while it failed or idled yields
   * too.
   */
  async #yieldToRival(position: Position): Promise<void> {
    const before = position.head;
    const wasSteady = this.#clock.monotonic() - this.#uploadedMs < this.#takeoverMs && this.#failuresInARow === 0;
    const rival = await this.#listNewSegments(position);
    if (this.#position !== position) return;
    if (position.head !== before && !(await this.#continues(position, position.head))) return;
    if (rival !== undefined && !(wasSteady && isLower(this.#ownId, rival.member))) this.#yield(position, rival.member);
  }

  /** Advances the head. @returns the last segment of another member, if one overlaps or follows the old head. */
  async #listNewSegments(position: Position): Promise<Segment | undefined> {
    const { store, signal } = this.#context;
    let { head } = position;
    let rival: Segment | undefined;
    const from = head.member === this.#ownId ? head.first : head.index + 1;
    for await (const segment of listSegments(store, position.state.timeline.id, from, signal)) {
      if (segment.member !== this.#ownId) rival = segment;
      if (segment.index > head.index) head = segment;
    }
    this.#listedMs = this.#clock.monotonic();
    if (head.index > this.#member.raft.appliedIndex && !(await this.#continues(position, head))) return undefined;
    this.#advance(position, head);
    return rival;
  }

  /** Leaves the timeline if `segment` belongs to another history. */
  async #continues(position: Position, segment: Segment): Promise<boolean> {
    if ((await this.#finder.compare(position.state.timeline.id, segment)) !== "different") return true;
    this.#leave("another cluster with the same ID writes to it");
    return false;
  }

  /** A standby flushes too: the uploader may be stopping at the same time. */
  async #flush(): Promise<void> {
    await this.#running;
    const position = this.#position;
    const last = this.#lag.journal.newest?.index;
    if (position === undefined || last === undefined || this.#stopping.signal.aborted) return;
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
    reportProblem(this.#context, "failed to upload changes to the backup repository; retrying", {
      error,
      "lag-seconds": Math.round(this.lagMs / 1000),
    });
  }
}

function isLower(id: string, other: string): boolean {
  return BigInt(`0x${id}`) < BigInt(`0x${other}`);
}

/** The member with the lowest ID among those that claim the role. */
function uploaderIn(reports: ReadonlyMap<string, PeerReport>): { id: string; report: BackupReport } | undefined {
  const claims = [...reports].flatMap(([id, report]) =>
    typeof report !== "string" && report.isUploader ? { id, report } : [],
  );
  return claims.sort((a, b) => (isLower(a.id, b.id) ? -1 : 1))[0];
}
