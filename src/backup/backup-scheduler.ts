/** Takes scheduled backups, one at a time, and keeps their counters. A failed backup does not affect the member. */
import { asError } from "../base/errors.ts";
import { InvariantError } from "../base/assert.ts";
import { promised } from "../base/promised.ts";
import type { ScheduledBackupCounters } from "../server/contract/backup-counters.ts";
import { formatId } from "../membership/member.ts";
import type { Timer } from "../platform/clock.ts";
import type { Logger } from "../platform/logger.ts";
import type { Member } from "../server/contract/member.ts";
import { tryRemoveAsync } from "../platform/try-remove.ts";
import { listBackups } from "./catalog.ts";
import { readUserText } from "../platform/node/user-file.ts";
import { formatDuration } from "../base/duration.ts";
import { type BackupSettings, resolveRecipients } from "./backup-settings.ts";
import type { BackupTool } from "./backup-tool.ts";
import { clockToleranceMs, LastBackup, PastTime } from "./last-backup.ts";
import { PlainDataError, refusalMessage } from "./repository/encryption.ts";
import { requireEncryptionKept } from "./snapshot-pipeline.ts";
import type { ObjectStore } from "./store/object-store.ts";
import { type BackupJob, scratchDirOf, takeBackup, type TakenBackup } from "./take-backup.ts";

/** The wall clock may jump, so the remaining time is recomputed at this interval. */
const clockRecheckMs = 60_000;
/** How often the last backup is checked for being present and unchanged. In a bucket, each check is a request. */
const checkIntervalMs = { directory: 30_000, bucket: 600_000 };
/** That check lists the end of each timeline in the destination. */
const encryptionCheckMs = 600_000;

export class BackupScheduler implements ScheduledBackupCounters {
  readonly #settings: BackupSettings;
  readonly #member: Member;
  readonly #tool: BackupTool;
  /** Undefined for a directory. */
  readonly #bucket: ObjectStore | undefined;
  readonly #log: Logger;
  readonly #stopping = new AbortController();
  #timer: Timer | undefined;
  #running: Promise<void> | undefined;
  readonly #last: LastBackup;
  #checking: Promise<void> | undefined;
  /** Monotonic. */
  #checkDueMs = 0;
  #encryptionDueMs = 0;
  /** The time from which {@link nextAt} was computed. */
  #plannedAt = 0;
  #drilledAt: PastTime | undefined;
  nextAt = 0;
  lastDurationMs = 0;
  successes = 0;
  failures = 0;
  skipped = 0;
  isUnencryptedRefused = false;

  constructor(settings: BackupSettings, member: Member, tool: BackupTool, bucket?: ObjectStore) {
    this.#bucket = bucket;
    this.#settings = settings;
    this.#member = member;
    this.#tool = tool;
    this.#log = member.platform.log.withCaller("backup/backup-scheduler.ts");
    this.#last = new LastBackup(member.platform, formatId(member.clusterId), bucket ?? settings.directory);
  }

  get lastSuccessAt(): number {
    return this.#last.current?.takenAt.ms ?? 0;
  }

  get judged(): ScheduledBackupCounters["judged"] {
    return this.#last.judged;
  }

  get lastSize(): number {
    return this.#last.current?.facts.size ?? 0;
  }

  get drillLastSuccessAt(): number {
    return this.#drilledAt?.ms ?? this.lastSuccessAt;
  }

  get isRunning(): boolean {
    return this.#running !== undefined;
  }

  start(): void {
    this.#loadLastBackup();
    const { directory, recipientSources } = this.#settings;
    this.#scheduleNext();
    const next = this.nextAt === 0 ? "never" : new Date(this.nextAt).toISOString();
    this.#log.info("backups are scheduled", { directory, encrypted: recipientSources.length > 0, next });
  }

  /** Aborts a backup in progress and removes its partial files. */
  async stop(): Promise<void> {
    this.#timer?.cancel();
    this.#stopping.abort(new Error("the member is shutting down"));
    await Promise.all([this.#running, this.#checking]);
    this.#bucket?.close();
  }

  /** Initializes the counters from the newest backup, so that alerts on its age do not fire after a restart. */
  #loadLastBackup(): void {
    try {
      if (this.#bucket === undefined)
        this.#last.assume(listBackups(this.#member.platform.disk, this.#settings.directory));
    } catch (error) {
      this.#log.warn("failed to list the existing backups", { error: asError(error) });
    }
    this.#checkLastBackup();
  }

  /** The counters must not describe a backup that has been lost since. Does nothing if a check is not due. */
  #checkLastBackup(): void {
    const { signal } = this.#stopping;
    const nowMs = this.#member.platform.clock.monotonic();
    if (this.isRunning || this.#checking !== undefined || signal.aborted || nowMs < this.#checkDueMs) return;
    this.#checkDueMs = nowMs + checkIntervalMs[this.#bucket === undefined ? "directory" : "bucket"];
    const report = (problems: readonly string[]): void => {
      if (problems.length === 0) return;
      const summary = `The newest scheduled backup cannot be restored: ${problems[0]}`;
      this.#member.events.record({ kind: "backup", level: "problem", summary });
      this.#log.error("the newest backup is corrupt or missing", { directory: this.#settings.directory, problems });
    };
    const fail = (error: unknown): void => {
      if (error instanceof InvariantError) throw error;
      if (!signal.aborted) this.#log.warn("failed to list the existing backups", { error: asError(error) });
    };
    const checks = [this.#last.check(signal).then(report, fail), this.#checkEncryption().catch(fail)];
    this.#checking = Promise.all(checks).then(() => (this.#checking = undefined));
  }

  /** Reports a refusal before the next backup is due. */
  async #checkEncryption(): Promise<void> {
    const nowMs = this.#member.platform.clock.monotonic();
    if (nowMs < this.#encryptionDueMs && !this.isUnencryptedRefused) return;
    this.#encryptionDueMs = nowMs + encryptionCheckMs;
    const { recipientSources: recipients } = this.#settings;
    const job = { ...this.#settings, recipients, bucket: this.#bucket, signal: this.#stopping.signal };
    try {
      await requireEncryptionKept(this.#member.platform, job);
      this.isUnencryptedRefused = false;
    } catch (error) {
      if (!(error instanceof PlainDataError)) throw error;
      this.#noteRefusal(error);
    }
  }

  #noteRefusal(error: PlainDataError): void {
    if (this.isUnencryptedRefused) return;
    this.isUnencryptedRefused = true;
    this.#member.events.record({
      kind: "backup",
      level: "problem",
      summary: `No scheduled backup is taken: ${error.message}`,
    });
    this.#log.error(refusalMessage, { error });
  }

  /** Sets the timer for the next scheduled time. */
  #scheduleNext(): void {
    const { clock } = this.#member.platform;
    this.#plannedAt = clock.now();
    this.nextAt = this.#settings.schedule.next(this.#plannedAt) ?? 0;
    if (this.nextAt !== 0) this.#armTimer();
  }

  #armTimer(): void {
    const { clock } = this.#member.platform;
    const remainingMs = this.nextAt - clock.now();
    this.#timer = clock.setTimer(
      () => {
        const isDue = clock.now() >= this.nextAt;
        if (isDue) this.#begin();
        else this.#checkLastBackup();
        // After the clock is set back, the planned time may be days away.
        if (isDue || clock.now() < this.#plannedAt - clockToleranceMs) this.#scheduleNext();
        else this.#armTimer();
      },
      Math.min(Math.max(remainingMs, 0), clockRecheckMs),
    );
  }

  #begin(): void {
    if (this.#running !== undefined) {
      this.skipped++;
      this.#log.warn("skipping a scheduled backup; the previous one is still in progress");
      return;
    }
    this.#running = this.#runBackup().finally(() => {
      this.#running = undefined;
      this.#checkLastBackup();
    });
  }

  /** Whether the member has applied everything that is committed. A shutdown does not wait for the ReadIndex. */
  #confirm(): Promise<boolean> {
    const { signal } = this.#stopping;
    return new Promise((resolve) => {
      const onAbort = (): void => resolve(false);
      signal.addEventListener("abort", onAbort, { once: true });
      void promised((done) => this.#member.readIndex(done))
        .then(() => resolve(true), onAbort)
        .finally(() => signal.removeEventListener("abort", onAbort));
    });
  }

  async #save(job: BackupJob): Promise<TakenBackup> {
    const bucket = this.#bucket;
    if (bucket === undefined && job.recipients.length === 0) return takeBackup(job);
    const { disk } = this.#member.platform;
    const directory = scratchDirOf(this.#member, "scheduled");
    try {
      await disk.removeAsync(directory, { recursive: true });
      return await takeBackup({
        ...job,
        ...(bucket === undefined ? { plainDirectory: directory } : { directory, bucket }),
      });
    } finally {
      await tryRemoveAsync(disk, directory, this.#log, { recursive: true });
    }
  }

  /** Rejects only with an `InvariantError`, which ends the process. */
  async #runBackup(): Promise<void> {
    const { clock } = this.#member.platform;
    const { directory, retention, schedule, recipientSources, allowsUnencrypted } = this.#settings;
    const startedMs = clock.monotonic();
    try {
      const isUnconfirmed = !(await this.#confirm());
      this.#stopping.signal.throwIfAborted();
      const { name, facts, removed, judgement } = await this.#save({
        isUnconfirmed,
        member: this.#member,
        tool: this.#tool,
        directory,
        retention,
        schedule,
        allowsUnencrypted,
        // Read each time, so that recipients can be changed without a restart.
        recipients: resolveRecipients(recipientSources, readUserText),
        signal: this.#stopping.signal,
        onVerified: () => (this.#drilledAt = new PastTime(clock)),
      });
      this.isUnencryptedRefused = false;
      await this.#checking;
      await this.#last.set(name, facts, judgement, this.#stopping.signal);
      if (isUnconfirmed) {
        this.failures++;
        const summary = `The scheduled backup ${name} may be stale: no quorum confirmed it`;
        this.#member.events.record({ kind: "backup", level: "problem", summary });
        this.#log.error("saved a backup that may be stale; no quorum confirmed it", { name, directory, removed });
        return;
      }
      if (judgement.verdict === "bad") {
        const { cause, reason } = judgement;
        this.failures++;
        this.#member.events.record({ kind: "backup", level: "problem", summary: reason });
        const message =
          cause === "disputed" ? "saved a disputed backup, which may hold corrupt data" : "saved a bad backup";
        this.#log.error(message, { name, directory, removed, reason });
        return;
      }
      this.successes++;
      this.lastDurationMs = clock.monotonic() - startedMs;
      const summary = `Saved the scheduled backup ${name} at revision ${facts.revision}`;
      this.#member.events.record({ kind: "backup", level: "routine", summary });
      this.#log.info("saved a backup; a restored copy of it has the member's HashKV", {
        name,
        directory,
        size: facts.size,
        revision: facts.revision,
        hash: facts.hash,
        encrypted: facts.recipients.length > 0,
        took: formatDuration(this.lastDurationMs),
        removed,
      });
    } catch (error) {
      if (error instanceof InvariantError) throw error;
      if (this.#stopping.signal.aborted) return;
      if (error instanceof PlainDataError) this.#noteRefusal(error);
      this.failures++;
      const summary = `The scheduled backup failed: ${asError(error).message}`;
      this.#member.events.record({ kind: "backup", level: "problem", summary });
      this.#log.error("failed to take the scheduled backup; earlier backups are untouched", {
        directory,
        error: asError(error),
      });
    }
  }
}
