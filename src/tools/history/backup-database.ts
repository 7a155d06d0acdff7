/** Rebuilds a backup into a database file that keeps all its revisions. One such file exists at a time. */
import { refusalOf } from "../../backup/judgement/refusal.ts";
import type { Base } from "../../backup/repository/keys.ts";
import { describePoint } from "../../backup/repository/repository.ts";
import type { SortSpace } from "../../offline/inspect/key-sorter.ts";
import { withUnlinkedPath } from "../../offline/inspect/temporary-files.ts";
import { materialize, type MaterializeOptions } from "../../offline/restore/materialize.ts";
import { fetchSnapshot, openBase } from "../../offline/restore/open-base.ts";
import { type Backups, planRestore, type RestorePlan } from "../../offline/restore/restore-plan.ts";
import { isSelected } from "../../offline/restore/select-base.ts";
import { unrecorded } from "../../offline/restore/select-file.ts";
import { judgeSnapshot, listSavedSnapshots } from "../../offline/restore/select-snapshot.ts";
import { isVolumeFull } from "../../platform/file-error.ts";
import type { Platform } from "../../platform/platform.ts";
import { BoltDb } from "../../storage/bbolt/db.ts";
import type { Tx } from "../../storage/bbolt/tx.ts";
import type { Span } from "./spans.ts";

export interface BackupDatabaseOptions extends Pick<MaterializeOptions, "onProgress"> {
  readonly platform: Platform;
  readonly repository: Backups;
  /** A file that does not exist yet. It is unlinked before anything is written. */
  readonly path: string;
  /** Progress and warnings. */
  readonly report: (message: string) => void;
}

const reading = (revision: number | undefined): string => `Reading the backup up to revision ${revision}`;

/** A transaction that a method returns is valid until the next call. */
export class BackupDatabase {
  readonly #options: BackupDatabaseOptions;
  readonly #space: SortSpace;
  #loaded: { readonly db: BoltDb; readonly tx: Tx; readonly source: string | undefined } | undefined;

  /** @param space - its users move to memory if the database does not fit. */
  constructor(options: BackupDatabaseOptions, space: SortSpace) {
    const { platform, path } = options;
    this.#options = { ...options, platform: { ...platform, disk: withUnlinkedPath(platform.disk, path) } };
    this.#space = space;
  }

  /** @param revision - one of the span. @param since - the first revision that must stay readable. */
  async openSpan({ name, snapshot, summary }: Span, revision: number, since = 0): Promise<Tx> {
    const source = `${name}@${since}-${revision}`;
    if (this.#loaded?.source === source) return this.#loaded.tx;
    const { platform, repository, path, report } = this.#options;
    if (summary !== undefined) {
      const target = { kind: "revision", revision } as const;
      const plan = await planRestore(
        { ...repository, files: undefined, timeline: summary.timeline.id },
        target,
        "nearest",
      );
      if (plan.judgement.verdict === "bad") report(`Warning: ${plan.judgement.reason}`);
      // A base that was uploaded after the caller's listing may have compacted the revisions that it expects.
      const isListed = (base: Base): boolean => summary.bases.some(({ key }) => key === base.key);
      const [base, ...otherBases] = [plan.base, ...plan.otherBases].filter(isListed);
      const isOvertaken = !isListed(plan.base) && plan.otherBases.some(isListed);
      return this.openPlan(isOvertaken ? { ...plan, base, otherBases } : plan, since, source);
    }
    const { store } = repository;
    const judgement =
      snapshot.isUnrecorded === true
        ? unrecorded
        : (await judgeSnapshot(store, await listSavedSnapshots(store), snapshot)).judgement;
    // The caller compares a backup with the cluster, which shows on which side of a restore it lies.
    if (judgement.cause === "disputed" || judgement.cause === "mismatch") {
      const choice = { description: "this snapshot anyway", flags: { base: snapshot.key } };
      if (!isSelected(repository, snapshot)) throw refusalOf(`revision ${revision}`, judgement, [choice]);
      report(`Warning: ${judgement.reason}`);
    }
    // A plan for the revision might select another backup that has the same number.
    return this.#load(source, reading(revision), async () => {
      const options = { timeline: undefined, path, keepHistoryFrom: 0 };
      const { replay, recordProblem } = await openBase(platform, repository, snapshot, options);
      try {
        if (recordProblem !== undefined) report(`${recordProblem}; the snapshot's own SHA-256 is correct`);
        await replay.finish();
      } finally {
        await replay.close();
      }
    });
  }

  /** The database as the member had it, with its compactions. */
  async openCompacted(plan: RestorePlan): Promise<BoltDb> {
    const { platform, repository, path, report, onProgress } = this.#options;
    const options = { path, onWarning: report, onProgress };
    await this.#load(undefined, reading(plan.revision), () => materialize(platform, repository, plan, options));
    return this.#loaded!.db;
  }

  /** Unchecked, and without the changes after it. */
  openBase(base: Base): Promise<Tx> {
    const { platform, repository, path } = this.#options;
    const options = { path, timeline: undefined };
    const activity = `Searching the backup of ${describePoint(base)}`;
    return this.#load(undefined, activity, () => fetchSnapshot(platform.disk, repository, base, options));
  }

  openPlan(plan: RestorePlan, since: number, source?: string): Promise<Tx> {
    const { platform, repository, path, report, onProgress } = this.#options;
    const options = { path, keepHistoryFrom: since, onWarning: report, onProgress };
    return this.#load(source, reading(plan.revision), () => materialize(platform, repository, plan, options));
  }

  close(): void {
    this.#loaded?.tx.rollback();
    this.#loaded?.db.close();
    this.#loaded = undefined;
    this.#options.platform.disk.remove(this.#options.path);
  }

  async #load(source: string | undefined, activity: string, build: () => Promise<unknown>): Promise<Tx> {
    const { platform, path, report } = this.#options;
    this.close();
    report(activity);
    try {
      await build();
    } catch (error) {
      const sorters = [...(this.#space.users ?? [])];
      if (!isVolumeFull(error) || sorters.length === 0) throw error;
      report("The temporary directory is full, so the sorted keys move to memory");
      for (const sorter of sorters) sorter.moveToMemory();
      return this.#load(source, activity, build);
    }
    const db = BoltDb.open(platform.disk, path, { readOnly: true });
    this.#loaded = { db, tx: db.begin(false), source };
    return this.#loaded.tx;
  }
}
