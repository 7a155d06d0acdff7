/**
 * Continuous backup in one member: the loop that finds or starts the member's timeline, and follows it to a newer one. The
 * member leaves a timeline when the next entry is gone or the history differs. timeline-role.ts has the work inside one.
 */
import type { Clock, Timer } from "../../platform/clock.ts";
import { orTimeout } from "../../platform/or-timeout.ts";
import { tryRemoveAsync } from "../../platform/try-remove.ts";
import type { BackupProblem, ContinuousBackupCounters, TakenBase } from "../../server/contract/backup-counters.ts";
import type { ContinuousSettings } from "../backup-settings.ts";
import { openMismatches } from "../judgement/judge.ts";
import { removePlainLeftovers } from "../plain-leftovers.ts";
import type { Base } from "../repository/keys.ts";
import type { Point } from "../repository/repository.ts";
import { type BackupContext, createContext, tickMs, type UploadHost, waitsOf } from "./context.ts";
import { LagTracker } from "./lag-tracker.ts";
import { type BackupReport, uploaderIn } from "./peers.ts";
import { RevisionCheck } from "./revision-check.ts";
import { SegmentWriter } from "./segment-writer.ts";
import type { SourceMember } from "./source.ts";
import { TimelineFinder, type TimelineHead } from "./timeline-finder.ts";
import { newTimelineMs, type RoleParts, TimelineRole } from "./timeline-role.ts";
import { TimelineStarter } from "./timeline-starter.ts";
import { TimelineState } from "./timeline-state.ts";
import { UploadFailures } from "./upload-failures.ts";

/**
 * How often a member polls for newer timelines, bases and verifications; more often while a timeline is new or has no
 * base.
 */
const surveyMs = { usual: 30_000, unsettled: 2_000, withoutTimeline: 500 };
/** A standby that agrees with the uploader reads the repository only this often, to notice its own loss of access. */
const standbyReadMs = 600_000;
/** A graceful shutdown waits this long for the last upload. */
const flushMsMax = 3_000;

export class ContinuousBackup implements ContinuousBackupCounters {
  readonly #context: BackupContext;
  readonly #member: SourceMember;
  readonly #clock: Clock;
  readonly #stopping = new AbortController();
  readonly #parts: RoleParts;
  readonly #starter: TimelineStarter;
  /** Undefined while the member has no timeline. */
  #role: TimelineRole | undefined;
  #ticker: Timer | undefined;
  #running: Promise<void> | undefined;
  #closing: Promise<unknown> = Promise.resolve();
  /** Monotonic times. */
  #surveyedMs = -Infinity;
  #refreshedMs = -Infinity;
  #changedMs = -Infinity;

  constructor(settings: ContinuousSettings, member: SourceMember, host: UploadHost) {
    const context = createContext(settings, member, host, this.#stopping.signal);
    const lag = new LagTracker(member);
    const revisions = new RevisionCheck(context, lag);
    this.#context = context;
    this.#member = member;
    this.#clock = member.platform.clock;
    this.#parts = {
      context,
      lag,
      finder: new TimelineFinder(context, revisions),
      revisions,
      writer: new SegmentWriter(context, lag.journal),
      failures: new UploadFailures(context, lag),
      readRepository: () => this.#readRepository(),
      leave: (reason) => this.#leave(reason),
    };
    this.#starter = new TimelineStarter(context, this.#parts.finder, this.#parts.writer, revisions);
  }

  get totals(): BackupContext["counters"] {
    return this.#context.counters;
  }

  get isUploader(): boolean {
    return this.#role?.isUploader === true;
  }

  get lagMs(): number {
    return this.#parts.lag.lagMs;
  }

  get window(): { readonly from: Point; readonly to: Point } | undefined {
    const [role, anchor] = [this.#role, this.#anchor];
    if (role === undefined || typeof anchor === "string") return undefined;
    return { from: role.state.windowStart ?? anchor, to: anchor.index >= role.head.index ? anchor : role.head };
  }

  get problems(): BackupProblem[] {
    if (this.isUnencryptedRefused) return [];
    const anchor = this.#anchor;
    const problems: BackupProblem[] = typeof anchor === "string" ? [anchor] : [];
    if (this.#role?.isUploader === true && this.#role.bases.rivals.length > 0) problems.push("other-cluster");
    if (this.#role?.isUploader === true && this.#role.bases.isUnreadable) problems.push("unreadable");
    const { state, head } = this.#role ?? {};
    const hasNote =
      state !== undefined && [state, ...state.evidence.earlier].some((each) => openMismatches(each).length > 0);
    const isReplayInDoubt = head !== undefined && state?.judge(head).latest?.cause === "mismatch";
    if (hasNote || isReplayInDoubt || this.#parts.revisions.hasDiverged) problems.push("mismatch");
    if (state?.newest?.isDisputed === true || this.#member.suspicion !== undefined) problems.push("disputed");
    return problems;
  }

  get judged(): ContinuousBackupCounters["judged"] {
    const { latest, good } = this.#role?.state.judge(this.#role.head) ?? {};
    return { verdict: this.#anchor === "damaged" ? "bad" : latest?.verdict, good };
  }

  get isUnencryptedRefused(): boolean {
    return this.#context.encryption.refusal !== undefined;
  }

  get lastBaseAt(): number {
    return this.#role?.state.newest?.timeMs ?? 0;
  }

  get verification(): ContinuousBackupCounters["verification"] {
    return this.#role?.state.verification ?? { attemptedMs: 0, succeededMs: 0 };
  }

  get isVerificationPostponed(): boolean {
    return this.#role?.isUploader === true && this.#role.bases.isVerificationPostponed;
  }

  start(): void {
    const { disk } = this.#member.platform;
    this.#parts.lag.start();
    this.#ticker = this.#clock.setTicker(() => this.#tick(), Math.min(tickMs, this.#context.settings.intervalMs));
    this.#context.log.info("continuous backup is enabled", { url: this.#context.store.url });
    // The peer that knows the origin may be gone when the store is first reached. A new timeline asks again.
    this.#member.peers.origin().catch(() => undefined);
    // A member that was killed while it took a base left an unencrypted copy.
    this.#run(async () => {
      await tryRemoveAsync(disk, this.#member.scratchDir, this.#context.log, { recursive: true });
      const { location, recipientSources } = this.#context.settings;
      if (location.kind === "directory" && recipientSources.length > 0)
        await removePlainLeftovers(this.#member.platform, location.path);
      await this.#step();
    });
  }

  /** Undefined without a timeline. */
  report(): BackupReport | undefined {
    if (this.#role === undefined || this.#stopping.signal.aborted) return undefined;
    const { state, head, isUploader } = this.#role;
    return { timeline: state.timeline.id, head, isUploader, version: state.version };
  }

  /** Takes a base now, as the uploader. @throws {Error} */
  async takeBase(): Promise<TakenBase> {
    if (!this.isUploader) this.#requireRole().takeOver();
    // Without a quorum, the local state is still worth saving.
    if (this.#member.receivesCommits) await this.#member.catchUp().catch(() => undefined);
    const role = this.#requireRole();
    return role.bases.takeNow(() => role.head);
  }

  /** Records that the replay or the bases after `revision` may hold a state that the cluster never had. @throws {Error} */
  async recordMismatch(revision: number, doubts: readonly ("replay" | "bases")[]): Promise<void> {
    if (this.#role === undefined) return;
    const { state, head } = this.#role;
    const base = state.bases.findLast((each) => each.revision <= revision) ?? state.bases.at(0);
    if (base === undefined) return;
    for (const kind of doubts.map((doubt) => (doubt === "replay" ? "unconfirmed" : "mismatch")))
      await state.addNote({ kind, index: base.index, laterIndex: head.index });
  }

  /** Uploads the remaining changes, waiting a few seconds at most. */
  async stop(): Promise<void> {
    this.#ticker?.cancel();
    if (!(await this.#within(flushMsMax, this.#flush())))
      this.#context.log.warn("stopping before the last changes are in the backup repository");
    this.abandon();
    this.#closeRole();
    const pending = [this.#running, this.#closing, this.#parts.writer.hashes.settled()];
    // A call to a hung file system cannot be aborted.
    await this.#within(flushMsMax, Promise.all(pending.filter((each) => each !== undefined)));
    this.#context.store.close();
  }

  abandon(): void {
    this.#ticker?.cancel();
    this.#parts.lag.stop();
    this.#member.peers.close?.();
    this.#stopping.abort(new Error("the member is stopping"));
  }

  /** Only the uploader's recipients matter. */
  get #anchor(): Base | BackupProblem {
    if (this.#role === undefined) return "no-base";
    return this.#role.isUploader ? this.#role.bases.anchor : this.#role.state.anchor(undefined);
  }

  #requireRole(): TimelineRole {
    if (this.#context.encryption.refusal !== undefined) throw this.#context.encryption.refusal;
    if (this.#role !== undefined) return this.#role;
    throw new Error(`this member has no timeline in ${this.#context.store.url} yet; its server log has the cause`);
  }

  #tick(): void {
    if (this.#member.lifecycle.isStopping) return this.abandon();
    this.#parts.lag.tick();
    if (this.#running === undefined && !this.#parts.failures.isBackingOff) this.#run(() => this.#step());
  }

  #run(work: () => Promise<void>): void {
    this.#running = work()
      .catch((error: unknown) => this.#parts.failures.failed(error))
      .finally(() => (this.#running = undefined));
  }

  async #step(): Promise<void> {
    this.#leaveIfRefused();
    if (this.#clock.monotonic() - this.#surveyedMs >= this.#surveyPeriodMs) await this.#survey();
    await this.#role?.step();
  }

  /** Without a role, the member neither writes nor keeps another member from taking over. */
  #leaveIfRefused(): void {
    if (this.isUnencryptedRefused && this.#role !== undefined) this.#leave("this member has no age recipients");
  }

  get #surveyPeriodMs(): number {
    if (this.isUnencryptedRefused) return surveyMs.usual;
    if (this.#role === undefined) return surveyMs.withoutTimeline;
    const isNew = !waitsOf(this.#context).isAlone && this.#clock.monotonic() - this.#role.sinceMs < newTimelineMs;
    return isNew || this.window === undefined ? surveyMs.unsettled : surveyMs.usual;
  }

  async #survey(): Promise<void> {
    const role = this.#role;
    if (role === undefined) return this.#readRepository();
    const polled = this.#member.peers.poll();
    if (role.isUploader) {
      // An unreachable member must not delay the uploads.
      void polled.then((reports) => role.yieldToLowerId(reports));
      return this.#readRepository();
    }
    const reports = await polled;
    const { report } = uploaderIn(reports) ?? {};
    const agrees = report?.timeline === role.state.timeline.id && report.version === role.state.version;
    this.#surveyedMs = this.#clock.monotonic();
    if (agrees && this.#surveyedMs - this.#refreshedMs < standbyReadMs) return;
    await this.#readRepository();
    if (report === undefined) await role.fillVacancy(reports);
  }

  async #readRepository(): Promise<void> {
    const { finder, lag, failures } = this.#parts;
    const current = this.#role?.state.timeline.id;
    await this.#context.encryption.refresh(current, this.#role?.head.index);
    if (this.isUnencryptedRefused) {
      this.#surveyedMs = this.#clock.monotonic();
      return this.#leaveIfRefused();
    }
    const known = finder.ids.join();
    const search = await finder.search(current ?? "");
    this.#surveyedMs = this.#clock.monotonic();
    const found = search.match ?? (current === undefined ? await this.#starter.attempt(search) : undefined);
    if (found !== undefined) await this.#enter(found);
    else if (current !== undefined && !finder.ids.includes(current)) this.#leave("the timeline was deleted");
    else if (this.#role !== undefined) await this.#refresh(this.#role, known !== finder.ids.join());
    // Nothing else ends a series of failures while there is nothing to upload.
    if (this.#role !== undefined && lag.journal.newest === undefined) failures.succeeded();
  }

  async #refresh(role: TimelineRole, hasNewTimelines: boolean): Promise<void> {
    const { state, bases } = role;
    await state.refresh();
    this.#refreshedMs = this.#clock.monotonic();
    if (!role.isUploader) return;
    const manifest = JSON.stringify(state.timeline);
    await this.#context.recipients.current();
    await state.maintainManifest();
    if (hasNewTimelines) this.#changedMs = this.#refreshedMs;
    // A new timeline gets its first segment a moment after its manifest.
    const isChanging = this.#refreshedMs - this.#changedMs < 2 * surveyMs.usual;
    if (isChanging || manifest !== JSON.stringify(state.timeline)) bases.checkSoon();
  }

  async #enter({ timeline, head }: TimelineHead): Promise<void> {
    const state = new TimelineState(this.#context, timeline);
    await state.refresh();
    this.#refreshedMs = this.#clock.monotonic();
    this.#closeRole();
    this.#role = new TimelineRole(this.#parts, state, head);
    this.#starter.reset();
    this.#parts.lag.advance(head.index);
    this.#context.log.info("backing up to a timeline", {
      timeline: timeline.id,
      parent: timeline.parent,
      uploader: this.#role.isUploader,
    });
  }

  #leave(reason: string): void {
    const timeline = this.#role?.state.timeline.id;
    this.#context.log.warn("cannot continue the backup timeline", { timeline, reason });
    this.#closeRole();
    this.#role = undefined;
    this.#parts.lag.forgetProgress();
  }

  #closeRole(): void {
    this.#closing = Promise.all([this.#closing, this.#role?.close()]).then(() => undefined);
  }

  async #flush(): Promise<void> {
    await this.#running;
    const last = this.#parts.lag.journal.newest?.index;
    if (last === undefined || this.#stopping.signal.aborted) return;
    await this.#role?.flush(last).catch((error: unknown) => this.#parts.failures.failed(error));
  }

  /** @returns false if `work` takes longer than `limitMs`. */
  async #within(limitMs: number, work: Promise<unknown>): Promise<boolean> {
    const finished = work.then(() => true);
    return orTimeout(this.#clock, finished, limitMs, () => false);
  }
}
