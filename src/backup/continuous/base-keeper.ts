/** The uploader's background work on one timeline: checks continuity, takes bases, and applies the retention. */
import { join } from "node:path";
import { InvariantError } from "../../base/assert.ts";
import { formatId } from "../../membership/member.ts";
import { tryRemoveAsync } from "../../platform/try-remove.ts";
import { type Base, baseKey, type Segment } from "../repository/keys.ts";
import { prune } from "../repository/retention.ts";
import { listBases, type Timeline } from "../repository/timeline.ts";
import { readVerification, type Verification } from "../repository/verification.ts";
import { reachOf, scanCoverage } from "../repository/windows.ts";
import { putFile, putJson } from "../store/transfer.ts";
import { scratchDirOf, takeBackup } from "../take-backup.ts";
import type { BackupContext } from "./context.ts";

/** A new base is due when a restore would replay this much. The byte limit grows with the database. */
const replayMax = { entries: 2_000_000, segments: 25_000, bytes: 256 << 20 };
/** Each check lists the segments after the newest base; a full check lists the whole timeline. */
const checkIntervalMs = 600_000;
const fullCheckIntervalMs = 86_400_000;
const retryMs = { min: 2_000, max: 600_000 };

export class BaseKeeper {
  verification: Verification = { attemptedMs: 0, succeededMs: 0 };
  readonly #context: BackupContext;
  readonly #timeline: Timeline;
  readonly #timelines: () => readonly Timeline[];
  readonly #closing = new AbortController();
  readonly #signal: AbortSignal;
  #bases: readonly Base[] = [];
  /** The last entry that a check found missing. Earlier bases do not lead to the present. */
  #missingIndex = 0;
  #sinceBase = { segments: 0, bytes: 0 };
  #isNew = true;
  #running: Promise<void> | undefined;
  #checkDueMs = 0;
  #fullCheckDueMs: number;
  #notBeforeMs = 0;
  #retryMs = retryMs.min;

  constructor(context: BackupContext, timeline: Timeline, timelines: () => readonly Timeline[]) {
    this.#context = context;
    this.#timeline = timeline;
    this.#timelines = timelines;
    this.#signal = AbortSignal.any([context.signal, this.#closing.signal]);
    this.#fullCheckDueMs = context.member.platform.clock.monotonic() + checkIntervalMs;
  }

  /** The oldest base from which the present can be reached. */
  get windowStart(): Base | undefined {
    return this.#bases.find(({ index }) => index >= this.#missingIndex);
  }

  get newest(): Base | undefined {
    return this.#bases.at(-1);
  }

  /** Reads what other members and commands have written. */
  async refresh(): Promise<void> {
    const { store, member, log } = this.#context;
    // A member that was killed while it took a base left an unencrypted copy.
    if (this.#isNew) await tryRemoveAsync(member.platform.disk, scratchDirOf(member, "base"), log, { recursive: true });
    this.#isNew = false;
    this.#bases = await listBases(store, this.#timeline.id, this.#signal);
    this.verification = await readVerification(store, this.#timeline.id, this.#signal);
  }

  /** This member has become the uploader. */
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
    if (nowMs < this.#checkDueMs && !this.#isBaseDue(head)) return;
    this.#running = this.#maintain(head).finally(() => (this.#running = undefined));
  }

  async close(): Promise<void> {
    this.#closing.abort(new Error("the timeline has ended"));
    await this.#running;
  }

  #isBaseDue(head: Segment): boolean {
    const { member, settings } = this.#context;
    const base = this.newest;
    if (base === undefined || base.index < this.#missingIndex) return true;
    if (head.index <= base.index) return false;
    return (
      member.platform.clock.now() - base.timeMs >= settings.baseIntervalMs ||
      head.index - base.index >= replayMax.entries ||
      this.#sinceBase.segments >= replayMax.segments ||
      this.#sinceBase.bytes >= Math.max(replayMax.bytes, member.backend.size)
    );
  }

  async #maintain(head: Segment): Promise<void> {
    const { member, counters, log } = this.#context;
    const { clock } = member.platform;
    let operation: "base" | "retention" = "base";
    try {
      await this.#check(head);
      if (this.#isBaseDue(head)) await this.#takeBase();
      operation = "retention";
      await this.#prune();
      this.#checkDueMs = clock.monotonic() + checkIntervalMs;
      this.#retryMs = retryMs.min;
    } catch (error) {
      if (error instanceof InvariantError) throw error;
      if (this.#signal.aborted) return;
      counters.failures[operation]++;
      log.error(operation === "base" ? "failed to take a base backup" : "failed to delete expired backups", { error });
      this.#notBeforeMs = clock.monotonic() + this.#retryMs;
      this.#retryMs = Math.min(2 * this.#retryMs, retryMs.max);
    }
  }

  async #check(head: Segment): Promise<void> {
    const { store, member, counters, log } = this.#context;
    await this.refresh();
    const { newest, windowStart } = this;
    if (newest === undefined || windowStart === undefined) return;
    const { runs, segments, bytes } = await scanCoverage(store, this.#timeline.id, newest.index + 1, this.#signal);
    this.#sinceBase = { segments, bytes };
    let checked = { base: newest, runs };
    if (member.platform.clock.monotonic() >= this.#fullCheckDueMs) {
      const all = await scanCoverage(store, this.#timeline.id, windowStart.index + 1, this.#signal);
      checked = { base: windowStart, runs: all.runs };
      this.#fullCheckDueMs = member.platform.clock.monotonic() + fullCheckIntervalMs;
    }
    const reach = reachOf(checked.base, checked.runs);
    if (reach.index >= head.index) return;
    // Another member may have deleted the base and its segments as expired.
    await this.refresh();
    if (!this.#bases.some(({ key }) => key === checked.base.key)) return;
    const lastRun = checked.runs.at(-1);
    this.#missingIndex = lastRun !== undefined && lastRun.end.index >= head.index ? lastRun.first - 1 : head.index;
    counters.gaps++;
    log.error("changes are missing from the backup repository", {
      timeline: this.#timeline.id,
      "last-restorable-revision": reach.revision,
      "first-missing-index": reach.index + 1,
      "last-missing-index": this.#missingIndex,
    });
  }

  async #takeBase(): Promise<void> {
    const { store, member, tool, counters, log } = this.#context;
    const { disk } = member.platform;
    const signal = this.#signal;
    const directory = scratchDirOf(member, "base");
    const recipients = this.#context.recipients();
    try {
      await disk.removeAsync(directory, { recursive: true });
      const sinceBase = { ...this.#sinceBase };
      const retention = { count: 0, ageMs: 0 };
      const { name, facts, index, timeMs } = await takeBackup({
        member,
        tool,
        directory,
        recipients,
        retention,
        signal,
      });
      const position = { index, timeMs, revision: facts.revision, member: formatId(member.memberId) };
      const key = baseKey(this.#timeline.id, { ...position, isEncrypted: recipients.length > 0 });
      await putFile(store, key, { disk, path: join(directory, name) }, signal);
      await putJson(store, `${key}.json`, { ...facts, timeline: this.#timeline.id, index }, signal);
      await disk.removeAsync(join(directory, name));
      counters.uploadedBytes += facts.size;
      this.#sinceBase.segments -= sinceBase.segments;
      this.#sinceBase.bytes -= sinceBase.bytes;
      await this.refresh();
      log.info("uploaded a base backup", { key, revision: facts.revision, size: facts.size, hash: facts.hash });
      await this.#verifyNewest(directory);
    } finally {
      await tryRemoveAsync(disk, directory, log, { recursive: true });
    }
  }

  /** A member has no age identity, so it can replay only an unencrypted repository. */
  async #verifyNewest(scratch: string): Promise<void> {
    const { verifyNewest, log } = this.#context;
    const bases = this.#bases.filter(({ index }) => index >= this.#missingIndex).slice(-2);
    if (bases.length < 2 || bases.some(({ isEncrypted }) => isEncrypted)) return;
    try {
      await verifyNewest(this.#timeline.id, scratch, this.#signal);
    } catch (error) {
      this.#signal.throwIfAborted();
      log.error("failed to verify the backup repository", { error });
    }
    await this.refresh();
  }

  async #prune(): Promise<void> {
    const { store, member, settings, log } = this.#context;
    const objects = await prune({
      store,
      timelines: this.#timelines(),
      current: this.#timeline,
      retention: settings.retention,
      nowMs: member.platform.clock.now(),
      signal: this.#signal,
    });
    if (objects === 0) return;
    await this.refresh();
    log.info("deleted expired backups", { objects, "oldest-revision": this.windowStart?.revision });
  }
}
