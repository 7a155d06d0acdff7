/** The newest stored backup that would restore, which the metrics of scheduled backups describe. */
import { join } from "node:path";
import type { Platform } from "../platform/platform.ts";
import type { Clock } from "../platform/clock.ts";
import type { JudgedBackup } from "../server/contract/backup-counters.ts";
import { inCreationOrder } from "./backup-order.ts";
import type { Backup, BackupMetadata } from "./catalog.ts";
import { judgeBackup } from "./judgement/evidence.ts";
import { isTested, type Judgement } from "./judgement/judge.ts";
import { listSnapshots } from "./repository/snapshots.ts";
import { damageOf } from "./snapshot-retention.ts";
import { DirectoryStore } from "./store/directory-store.ts";
import type { ObjectStore } from "./store/object-store.ts";

/** Clocks of different machines, and one clock before and after a correction, may differ by this much. */
export const clockToleranceMs = 60_000;

/** A past event. Its time follows a clock that is set back, so that an alert on its age still fires. */
export class PastTime {
  readonly #clock: Clock;
  readonly #timeMs: number;
  readonly #monotonicMs: number;

  constructor(clock: Clock, timeMs = clock.now()) {
    this.#clock = clock;
    this.#timeMs = timeMs;
    this.#monotonicMs = clock.monotonic() - (clock.now() - timeMs);
  }

  get ms(): number {
    const byAge = Math.round(this.#clock.now() - (this.#clock.monotonic() - this.#monotonicMs));
    return byAge < this.#timeMs - clockToleranceMs ? byAge : this.#timeMs;
  }
}

interface Known {
  readonly name: string;
  readonly facts: BackupMetadata;
  readonly takenAt: PastTime;
  /** Changes with the stored file; undefined until the file has been found intact. */
  readonly version: string | undefined;
}

export class LastBackup {
  judged: JudgedBackup = { verdict: undefined, good: undefined };
  readonly #platform: Platform;
  readonly #clusterId: string;
  readonly #store: ObjectStore;
  readonly #isDirectory: boolean;
  #known: Known | undefined;
  /** Those that the last check found corrupt or missing. */
  #damaged: readonly string[] = [];

  /** @param location - a directory, or a bucket. */
  constructor(platform: Platform, clusterId: string, location: string | ObjectStore) {
    this.#platform = platform;
    this.#clusterId = clusterId;
    this.#isDirectory = typeof location === "string";
    this.#store = typeof location === "string" ? new DirectoryStore(platform, location) : location;
  }

  /** Undefined if there is none. */
  get current(): Pick<Known, "facts" | "takenAt"> | undefined {
    return this.#known;
  }

  /** Trusts the newest record until the next {@link check}. */
  assume(backups: readonly Backup[]): void {
    this.#known = this.#candidates(backups).at(0);
    this.#judge(backups, []);
  }

  /** A backup was just stored. */
  async set(name: string, facts: BackupMetadata, judgement: Judgement, signal: AbortSignal): Promise<void> {
    const takenAt = new PastTime(this.#platform.clock);
    const { verdict } = judgement;
    this.judged = {
      verdict,
      good: verdict === "good" ? { revision: facts.revision, timeMs: takenAt.ms } : this.judged.good,
    };
    if (!isTested(judgement)) return;
    // If the store cannot be read now, the next check reads the backup back.
    this.#known = { name, facts, takenAt, version: await this.#versionOf(name, signal).catch(() => undefined) };
  }

  /**
   * Reads the backup back if it has changed, and falls back to the newest intact one. Must not overlap with {@link set}.
   *
   * @returns the backups found corrupt or missing. @throws {Error} if the store cannot be read; nothing changes then.
   */
  async check(signal: AbortSignal): Promise<string[]> {
    const known = this.#known;
    const isUnchanged = known?.version !== undefined && known.version === (await this.#versionOf(known.name, signal));
    // The operator ends a difference by deleting a backup.
    if (isUnchanged && this.judged.verdict !== "bad") return [];
    const backups = await listSnapshots(this.#store, signal, this.#clusterId);
    const listed = this.#candidates(backups).map((each) => (each.name === known?.name ? known : each));
    const isLost = known !== undefined && !backups.some(({ name }) => name === known.name);
    const problems: string[] = [];
    const damaged: string[] = [];
    for (const candidate of isLost ? [known, ...listed] : listed) {
      if (isUnchanged && this.#damaged.includes(candidate.name)) {
        damaged.push(candidate.name);
        continue;
      }
      const version = await this.#versionOf(candidate.name, signal);
      const isRead = candidate === known && isUnchanged;
      const damage = isRead ? undefined : await damageOf(this.#store, candidate.name, candidate.facts, signal);
      if (damage === undefined) {
        this.#known = { ...candidate, version };
        this.#judge(backups, damaged);
        // Another member's retention may have replaced the backup with a newer one.
        return known !== undefined && candidate.takenAt.ms >= known.takenAt.ms ? [] : problems;
      }
      problems.push(`${candidate.name}: ${damage}`);
      damaged.push(candidate.name);
    }
    this.#known = undefined;
    this.#judge(backups, damaged);
    return problems;
  }

  #judge(backups: readonly Backup[], damaged: readonly string[]): void {
    const own = inCreationOrder(backups.filter(({ clusterId }) => clusterId === this.#clusterId));
    const verdicts = own.map(
      (backup) => judgeBackup(backup, backups, { isDamaged: damaged.includes(backup.name) }).verdict,
    );
    const good = own.at(verdicts.includes("good") ? verdicts.lastIndexOf("good") : own.length);
    this.judged = { verdict: verdicts.at(-1), good: good && { revision: good.revision, timeMs: good.timeMs } };
    this.#damaged = damaged;
  }

  /** Newest first, without bad backups. The age of a backup from the future or of an unconfirmed one is unknown, so it is left out. */
  #candidates(backups: readonly Backup[]): Known[] {
    const { clock } = this.#platform;
    const own = inCreationOrder(backups.filter(({ clusterId }) => clusterId === this.#clusterId));
    return own.reverse().flatMap((backup) => {
      const { name, facts } = backup;
      const timeMs = Date.parse(facts?.createdAt ?? "");
      return facts !== undefined && isTested(judgeBackup(backup, backups)) && timeMs <= clock.now() + clockToleranceMs
        ? { name, facts, takenAt: new PastTime(clock, timeMs), version: undefined }
        : [];
    });
  }

  /** Undefined if the backup is missing. */
  async #versionOf(name: string, signal: AbortSignal): Promise<string | undefined> {
    if (this.#isDirectory) {
      const status = await this.#platform.disk.statAsync(join(this.#store.url, name));
      return status && `${status.size} ${status.modifiedMs}`;
    }
    for await (const { key, size } of this.#store.list("", { after: name.slice(0, -1), signal })) {
      if (key >= name) return key === name ? String(size) : undefined;
    }
    return undefined;
  }
}
