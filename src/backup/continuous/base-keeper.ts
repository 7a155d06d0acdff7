/** The uploader's background work on one timeline: checks it, takes bases, and applies the retention. */
import { join } from "node:path";
import { InvariantError } from "../../base/assert.ts";
import { Backoff } from "../../base/backoff.ts";
import { formatId } from "../../membership/member.ts";
import { sleep } from "../../platform/sleep.ts";
import { tryRemoveAsync } from "../../platform/try-remove.ts";
import type { BackupProblem, TakenBase } from "../../server/contract/backup-counters.ts";
import { checksKey } from "../catalog.ts";
import { MemoryLimitError } from "../child-memory.ts";
import { judge } from "../judgement/judge.ts";
import { isBaseIntact } from "../repository/bases.ts";
import { type Base, baseKey, type Segment } from "../repository/keys.ts";
import { rivalsOf } from "../repository/lineage.ts";
import { overlapMsMax, prune } from "../repository/retention.ts";
import { fingerprintOf } from "../repository/segment.ts";
import { summarizeReadable, type TimelineSummary } from "../repository/timeline-summary.ts";
import { manifestOf } from "../repository/timeline.ts";
import { unlessPermanent } from "../store/object-store.ts";
import { putFile, putJson } from "../store/transfer.ts";
import { compareWithPrevious, previousBase } from "./base-difference.ts";
import { type BackupContext, reportProblem, tickMs } from "./context.ts";
import { TimelineChecker } from "./timeline-checker.ts";
import type { TimelineFinder } from "./timeline-finder.ts";
import type { TimelineState } from "./timeline-state.ts";

/** A new base is due when a restore would replay this much. The byte limit grows with the database. */
const replayMax = { entries: 2_000_000, segments: 25_000, bytes: 256 << 20 };
const checkIntervalMs = 600_000;
const retryMs = { first: 2_000, max: 600_000 };
/** After each part of this size, the upload of a base waits for a backlog of changes, at most twice as long as the part took. */
const yieldBytes = 8 << 20;

export class BaseKeeper {
  /** The IDs of the timelines because of which a restore would ask for `--timeline`. */
  rivals: readonly string[] = [];
  readonly #context: BackupContext;
  readonly #state: TimelineState;
  readonly #checker: TimelineChecker;
  readonly #finder: TimelineFinder;
  readonly #hasBacklog: () => boolean;
  readonly #sinceMs: number;
  #sinceBase = { segments: 0, bytes: 0 };
  #isBaseWanted = false;
  /** The keys of the last base that this member took, and of the last one whose verification had a result. */
  #takenKey = "";
  #verifiedKey = "";
  /** The last base whose replay did not fit the memory limit, and the time of the verification before that. */
  #postponed: { readonly key: string; readonly attemptedMs: number } | undefined;
  /** The time of the last failed verification that led to a full check. */
  #examinedFailureMs = 0;
  #running: Promise<unknown> | undefined;
  #checkDueMs = 0;
  #notBeforeMs = 0;
  readonly #backoff = new Backoff(retryMs);

  /** @param hasBacklog - whether this member is uploading changes, and a pause of the base may help them. */
  constructor(context: BackupContext, state: TimelineState, finder: TimelineFinder, hasBacklog: () => boolean) {
    this.#hasBacklog = hasBacklog;
    this.#context = context;
    this.#state = state;
    this.#checker = new TimelineChecker(context, state, finder);
    this.#finder = finder;
    this.#sinceMs = context.member.platform.clock.monotonic();
  }

  /** The base that the current recipients can restore the present from, or why there is none. */
  get anchor(): Base | BackupProblem {
    return this.#state.anchor(this.#context.recipients.last?.digest);
  }

  /** Whether the store denies this member a read that a restore of the present needs. */
  get isUnreadable(): boolean {
    const { anchor } = this;
    return typeof anchor !== "string" && anchor.key === this.#checker.unreadableKey;
  }

  /** A verification from another machine ends this too. */
  get isVerificationPostponed(): boolean {
    return this.#postponed?.attemptedMs === this.#state.verification.attemptedMs;
  }

  /** This member has become the uploader, or the set of timelines has changed. */
  checkSoon(): void {
    this.#checkDueMs = 0;
  }

  noteUpload({ size }: Segment): void {
    this.#sinceBase.segments++;
    this.#sinceBase.bytes += size;
  }

  /** Starts whatever is due, and does not wait for it. */
  tick(head: Segment): void {
    const nowMs = this.#context.member.platform.clock.monotonic();
    if (this.#running !== undefined || nowMs < this.#notBeforeMs) return;
    const { anchor } = this;
    const isUnread = typeof anchor !== "string" && this.#checker.isUnread(anchor);
    if (nowMs < this.#checkDueMs && !isUnread && !this.#hasNewFailure && !this.#isBaseDue(head)) return;
    this.#running = this.#maintain(head).finally(() => (this.#running = undefined));
  }

  /** Takes a base after the work in progress, with the recipients that their file has now. */
  async takeNow(head: () => Segment): Promise<TakenBase> {
    while (this.#running !== undefined) await this.#running;
    const taking = this.#context.recipients.reread().then(() => this.#takeBase(head()));
    this.#running = taking
      .catch((error: unknown) => this.#failed("base", error))
      .finally(() => (this.#running = undefined));
    const base = await taking;
    this.#notBeforeMs = this.#checkDueMs = 0;
    return base;
  }

  async settled(): Promise<void> {
    await this.#running;
  }

  get #hasNewFailure(): boolean {
    const { attemptedMs, succeededMs } = this.#state.verification;
    return attemptedMs > succeededMs && attemptedMs !== this.#examinedFailureMs;
  }

  #isBaseDue(head: Segment): boolean {
    const { member, settings } = this.#context;
    const state = this.#state;
    // A member that lags behind the repository cannot take a base that would become the newest.
    if (member.raft.appliedIndex < Math.max(state.newest?.index ?? 0, state.notes.at(-1)?.index ?? 0)) return false;
    const base = this.anchor;
    if (this.#isBaseWanted || typeof base === "string" || state.recordOf(base) === undefined) return true;
    if (state.bases.some(({ key, index }) => index >= base.index && state.damaged.has(key) && key > base.key))
      return true;
    if (state.notes.some((note) => note.kind === "unconfirmed" && note.laterIndex > base.index)) return true;
    // If this member cannot read its own base either, another one would not help.
    if (this.isUnreadable && base.key !== this.#takenKey) return true;
    if (head.index <= base.index) return false;
    return (
      state.ages.estimate(base) >= settings.baseIntervalMs ||
      head.index - base.index >= replayMax.entries ||
      this.#sinceBase.segments >= replayMax.segments ||
      this.#sinceBase.bytes >= Math.max(replayMax.bytes, member.backend.size)
    );
  }

  async #maintain(head: Segment): Promise<void> {
    const { store, member, recipients } = this.#context;
    const state = this.#state;
    let operation: "base" | "retention" = "base";
    try {
      await recipients.current();
      await state.maintainManifest();
      await state.refresh();
      if (this.#hasNewFailure) this.#checker.distrust();
      this.#examinedFailureMs = state.verification.attemptedMs;
      const anchor = (): Base | undefined => (typeof this.anchor === "string" ? undefined : this.anchor);
      const { hasNewGap, ...sinceBase } = await this.#checker.check(anchor, head);
      this.#sinceBase = sinceBase;
      this.#isBaseWanted ||= hasNewGap;
      await this.#noteRivals(await summarizeReadable(store, state.signal));
      this.#checkDueMs = member.platform.clock.monotonic() + checkIntervalMs;
      // A full repository has space for a base only after the retention has run.
      const taking = this.#isBaseDue(head) ? this.#takeBase(head) : undefined;
      const hasFailed = await taking?.then(
        () => false,
        () => true,
      );
      const isVerified = await this.#verifyNewest();
      if (isVerified) this.#postponed = undefined;
      operation = "retention";
      if (anchor() !== undefined) await this.#prune(isVerified);
      operation = "base";
      if (hasFailed === true) await taking;
      this.#backoff.reset();
    } catch (error) {
      this.#checkDueMs = 0;
      this.#failed(operation, error);
    }
  }

  #failed(operation: "base" | "retention", error: unknown): void {
    if (error instanceof InvariantError) throw error;
    if (this.#state.signal.aborted) return;
    this.#context.counters.failures[operation]++;
    const message = operation === "base" ? "failed to take a base backup" : "failed to delete expired backups";
    reportProblem(this.#context, message, { error });
    this.#notBeforeMs = this.#context.member.platform.clock.monotonic() + this.#backoff.nextMs();
  }

  async #noteRivals(timelines: readonly TimelineSummary[]): Promise<void> {
    const { timeline } = this.#state;
    const rivals = await rivalsOf(this.#context.store, timeline, timelines, (id) => this.#finder.hasOtherHistory(id));
    for (const { id, clusterId } of rivals.filter((each) => !this.rivals.includes(each.id))) {
      reportProblem(this.#context, "the backup repository holds another cluster, so a restore needs --timeline", {
        timeline: timeline.id,
        "other-timeline": id,
        "other-cluster-id": clusterId,
        advice: "give each cluster its own repository; if this cluster replaced the other, run quorate backup adopt",
      });
    }
    this.rivals = rivals.map(({ id }) => id);
  }

  async #takeBase(head: Segment): Promise<TakenBase> {
    const { store, member, counters, log } = this.#context;
    const { disk } = member.platform;
    const { signal, timeline } = this.#state;
    const directory = member.scratchDir;
    const { list: recipients } = await this.#context.recipients.current();
    try {
      await disk.removeAsync(directory, { recursive: true });
      const sinceBase = { ...this.#sinceBase };
      const retention = { count: 0, ageMs: 0 };
      const followsDispute = previousBase(this.#state, () => true)?.base.isDisputed === true;
      const taken = await member.takeSnapshot({ directory, recipients, retention, followsDispute, signal });
      const { name, facts, index, isDisputed } = taken;
      const { revision, size } = facts;
      await this.#state.refresh();
      // Retention has then deleted the changes between the two, and this base would be followed by a gap.
      if (index < (this.#state.bases.at(0)?.index ?? 0)) throw new Error("another member has stored a later base");
      // A base must not look older than the writes that it holds, and must sort after another base of the same index.
      const twins = this.#state.bases.filter((base) => base.index === index).map((base) => base.timeMs + 1);
      const timeMs = Math.max(taken.timeMs, head.timeMs, ...twins);
      const isEncrypted = recipients.length > 0;
      const key = baseKey(timeline.id, { index, timeMs, revision, member: formatId(member.memberId), isEncrypted });
      const entry = (await this.#context.readLog(index, 1))?.[0];
      const position = { timeline: timeline.id, index, fingerprint: entry && fingerprintOf(entry) };
      const rowChecks = { disk, path: join(directory, checksKey(name, "rows")) };
      // The notes come first, because a base counts without its record.
      if (isDisputed) await this.#state.addNote({ kind: "disputed", index, timeMs });
      else await compareWithPrevious(this.#context, this.#state, { index, facts, rowChecks });
      await putFile(store, key, { disk, path: join(directory, name), beforeRead: this.#yieldToChanges() }, signal);
      counters.uploadedBytes += size;
      await putFile(store, checksKey(key, "rows"), rowChecks, signal);
      await putJson(store, `${key}.json`, { ...facts, ...position, manifest: manifestOf(timeline) }, signal);
      // The next check reports a denied read.
      const isIntact = await isBaseIntact(store, key, facts, signal).catch(unlessPermanent);
      if (isIntact === false) await this.#discard(key);
      if (isIntact === true) this.#checker.markIntact({ key, size });
      this.#isBaseWanted = false;
      this.#takenKey = key;
      this.#sinceBase.segments -= sinceBase.segments;
      this.#sinceBase.bytes -= sinceBase.bytes;
      await this.#state.refresh();
      log.info("uploaded a base backup", { key, revision, size, hash: facts.hash });
      member.events?.record({ kind: "backup", level: "routine", summary: `Uploaded a base at revision ${revision}` });
      if (isDisputed) reportProblem(this.#context, "the base is disputed, and may hold corrupt data", { key });
      const base = { key, size, index, revision, timeMs, isEncrypted, isDisputed, record: facts };
      const isBad = judge({ timeline: this.#state.evidence, base, end: base }).verdict === "bad";
      return { url: `${store.url}/${key}`, timeline: timeline.id, revision, size, recipients, isDisputed: isBad };
    } finally {
      await tryRemoveAsync(disk, directory, log, { recursive: true });
    }
  }

  /** Changes that get too little bandwidth leave the WAL before they are uploaded, which ends the timeline and this base. */
  #yieldToChanges(): (position: number) => Promise<void> {
    const { clock } = this.#context.member.platform;
    let resumed = { position: 0, atMs: clock.monotonic() };
    return async (position) => {
      if (position - resumed.position < yieldBytes) return;
      const untilMs = clock.monotonic() + 2 * (clock.monotonic() - resumed.atMs);
      while (this.#hasBacklog() && !this.#state.signal.aborted && clock.monotonic() + tickMs <= untilMs)
        await sleep(clock, tickMs);
      resumed = { position, atMs: clock.monotonic() };
    };
  }

  /** Removes a base that the store corrupted, so that repeated attempts do not fill it. @throws {Error} always. */
  async #discard(key: string): Promise<never> {
    const { store } = this.#context;
    const error = new Error(`${store.url}/${key} differs from what was uploaded`);
    this.#state.damaged.add(key);
    reportProblem(this.#context, "failed to verify the backup repository", { error });
    // The member may lack the permission to delete. A restore then skips the base.
    for (const each of [`${key}.json`, key, checksKey(key, "rows")])
      await store.remove(each, this.#state.signal).catch(() => undefined);
    throw error;
  }

  /**
   * Replays the changes between the last two bases, once. A member has no age identity, so it skips encrypted ones.
   *
   * @returns false if the replay could not run.
   */
  async #verifyNewest(): Promise<boolean> {
    const { verifyNewest, member, counters, log } = this.#context;
    const { disk } = member.platform;
    const state = this.#state;
    const bases = state.bases.slice(-2);
    const from = state.windowStart?.index ?? Infinity;
    const isReplayable = ({ key, index, isEncrypted }: Base): boolean =>
      index >= from && !isEncrypted && !state.damaged.has(key);
    const hasKeyChange = state.notes.some(
      ({ kind, index }) => kind === "recipients" && index > (bases.at(0)?.index ?? 0),
    );
    if (bases.length < 2 || !bases.every(isReplayable) || hasKeyChange) return true;
    const { key, timeMs } = bases[1];
    const { attemptedMs } = state.verification;
    if (key === this.#verifiedKey || (key !== this.#takenKey && attemptedMs > timeMs)) return true;
    const scratch = member.scratchDir;
    try {
      await disk.makeDirectoryAsync(scratch);
      await verifyNewest(state.timeline.id, scratch, state.signal);
      this.#verifiedKey = key;
    } catch (error) {
      state.signal.throwIfAborted();
      if (error instanceof MemoryLimitError) {
        this.#reportPostponed(key, error);
        return false;
      }
      counters.failures.base++;
      reportProblem(this.#context, "failed to verify the backup repository", { error });
    } finally {
      await tryRemoveAsync(disk, scratch, log, { recursive: true });
    }
    await state.refresh();
    if (state.verification.attemptedMs !== attemptedMs) this.#verifiedKey = key;
    return key === this.#verifiedKey;
  }

  #reportPostponed(key: string, error: MemoryLimitError): void {
    if (key === this.#postponed?.key) return;
    this.#postponed = { key, attemptedMs: this.#state.verification.attemptedMs };
    const { log, member } = this.#context;
    const advice = "raise the memory limit, or run `quorate backup verify` regularly on another machine";
    log.warn("postponed the replay of the backup until it fits the memory limit", { error, advice });
    member.events?.record({
      kind: "backup",
      level: "problem",
      summary: `The backup was not replayed: ${error.message}`,
    });
  }

  async #prune(isVerified: boolean): Promise<void> {
    const { store, member, settings, log } = this.#context;
    const state = this.#state;
    if (settings.retention.count === 0 && settings.retention.ageMs === 0) return;
    await state.refresh();
    const objects = await prune({
      store,
      timelines: await summarizeReadable(store, state.signal),
      isUnverified: !isVerified,
      current: state.timeline.id,
      retention: settings.retention,
      agesMs: (bases) => state.ages.lowerBounds(bases),
      includesEarlier: member.platform.clock.monotonic() - this.#sinceMs >= 2 * overlapMsMax,
      onDamaged: ({ key }) => this.#checker.reportDamaged(key),
      signal: state.signal,
    });
    if (objects === 0) return;
    await state.refresh();
    log.info("deleted expired backups", { objects, "oldest-revision": state.windowStart?.revision });
  }
}
