/** Takes scheduled backups, one at a time, and keeps their counters. A failed backup does not affect the member. */
import { asError } from "../base/errors.ts";
import { InvariantError } from "../base/assert.ts";
import type { ScheduledBackupCounters } from "../server/contract/backup-counters.ts";
import { formatId } from "../membership/member.ts";
import type { Timer } from "../platform/clock.ts";
import type { Logger } from "../platform/logger.ts";
import type { Member } from "../server/contract/member.ts";
import { tryRemoveAsync } from "../platform/try-remove.ts";
import { type Backup, listBackups } from "./catalog.ts";
import { readUserText } from "../platform/node/user-file.ts";
import { formatDuration } from "../base/duration.ts";
import { type BackupSettings, resolveRecipients } from "./backup-settings.ts";
import type { BackupTool } from "./backup-tool.ts";
import { listSnapshots, uploadSnapshot } from "./repository/snapshots.ts";
import type { ObjectStore } from "./store/object-store.ts";
import { type BackupJob, scratchDirOf, takeBackup, type TakenBackup } from "./take-backup.ts";

/** The wall clock may jump, so the remaining time is recomputed at this interval. */
const clockRecheckMs = 60_000;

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
  nextAt = 0;
  lastSuccessAt = 0;
  lastDurationMs = 0;
  lastSize = 0;
  successes = 0;
  failures = 0;
  skipped = 0;
  drillLastSuccessAt = 0;

  constructor(settings: BackupSettings, member: Member, tool: BackupTool, bucket?: ObjectStore) {
    this.#bucket = bucket;
    this.#settings = settings;
    this.#member = member;
    this.#tool = tool;
    this.#log = member.platform.log.withCaller("backup/backup-scheduler.ts");
  }

  get isRunning(): boolean {
    return this.#running !== undefined;
  }

  start(): void {
    void this.#loadLastBackup();
    const { directory, recipientSources } = this.#settings;
    this.#scheduleNext();
    const next = this.nextAt === 0 ? "never" : new Date(this.nextAt).toISOString();
    this.#log.info("backups are scheduled", { directory, encrypted: recipientSources.length > 0, next });
  }

  /** Aborts a backup in progress and removes its partial files. */
  async stop(): Promise<void> {
    this.#timer?.cancel();
    this.#stopping.abort(new Error("the member is shutting down"));
    await this.#running;
    this.#bucket?.close();
  }

  /** Initializes the counters from the newest backup, so that alerts on its age do not fire after a restart. */
  async #loadLastBackup(): Promise<void> {
    const { platform, clusterId } = this.#member;
    try {
      const all: Backup[] =
        this.#bucket === undefined
          ? listBackups(platform.disk, this.#settings.directory)
          : await listSnapshots(this.#bucket, this.#stopping.signal);
      const own = all.filter((backup) => backup.clusterId === formatId(clusterId) && backup.facts !== undefined);
      const facts = own.at(-1)?.facts;
      if (facts === undefined || this.successes > 0) return;
      this.lastSuccessAt = Date.parse(facts.createdAt);
      this.drillLastSuccessAt = Date.parse(facts.verifiedAt);
      this.lastSize = facts.size;
    } catch (error) {
      this.#log.warn("failed to list the existing backups", { error: asError(error) });
    }
  }

  /** Sets the timer for the next scheduled time. */
  #scheduleNext(): void {
    const { clock } = this.#member.platform;
    this.nextAt = this.#settings.schedule.next(clock.now()) ?? 0;
    if (this.nextAt !== 0) this.#armTimer();
  }

  #armTimer(): void {
    const { clock } = this.#member.platform;
    const remainingMs = this.nextAt - clock.now();
    this.#timer = clock.setTimer(
      () => {
        if (clock.now() < this.nextAt) return this.#armTimer();
        this.#begin();
        this.#scheduleNext();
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
    this.#running = this.#runBackup().finally(() => (this.#running = undefined));
  }

  async #save(job: BackupJob): Promise<TakenBackup> {
    if (this.#bucket === undefined) return takeBackup(job);
    const { disk } = this.#member.platform;
    const directory = scratchDirOf(this.#member, "scheduled");
    try {
      await disk.removeAsync(directory, { recursive: true });
      const taken = await takeBackup({ ...job, directory });
      return { ...taken, removed: await uploadSnapshot(this.#bucket, { ...job, ...taken, disk, directory }) };
    } finally {
      await tryRemoveAsync(disk, directory, this.#log, { recursive: true });
    }
  }

  /** Rejects only with an `InvariantError`, which ends the process. */
  async #runBackup(): Promise<void> {
    const { clock } = this.#member.platform;
    const { directory, retention, recipientSources } = this.#settings;
    const startedMs = clock.monotonic();
    try {
      const { name, facts, removed } = await this.#save({
        member: this.#member,
        tool: this.#tool,
        directory,
        retention,
        // Read each time, so that recipients can be changed without a restart.
        recipients: resolveRecipients(recipientSources, readUserText),
        signal: this.#stopping.signal,
        onVerified: () => (this.drillLastSuccessAt = clock.now()),
      });
      this.successes++;
      this.lastSuccessAt = clock.now();
      this.lastDurationMs = clock.monotonic() - startedMs;
      this.lastSize = facts.size;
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
