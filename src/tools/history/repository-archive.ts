/**
 * Compacted history from a backup repository. A base and the changes after it are rebuilt into a database file that keeps all its
 * revisions. A saved snapshot contributes the revisions that it holds. One such file exists at a time.
 */
import type { Repository } from "../../backup/repository/repository.ts";
import { summarizeTimelines } from "../../backup/repository/timeline-summary.ts";
import { type RestorableWindow, sampleWindows } from "../../backup/repository/windows.ts";
import type { Platform } from "../../platform/platform.ts";
import { tryRemoveAsync } from "../../platform/try-remove.ts";
import { materialize } from "../../offline/restore/materialize.ts";
import { planRestore } from "../../offline/restore/restore-plan.ts";
import { listSavedSnapshots } from "../../offline/restore/select-snapshot.ts";
import { BoltDb } from "../../storage/bbolt/db.ts";
import type { Tx } from "../../storage/bbolt/tx.ts";
import { FileHistory } from "./file-history.ts";
import type { Archive, History } from "./history.ts";

export interface RepositoryArchiveOptions {
  readonly platform: Platform;
  readonly repository: Repository;
  /** Backups of other clusters are ignored, unless the repository is restricted to a timeline. */
  readonly clusterId: bigint;
  /** A file that does not exist yet. The caller removes it. */
  readonly path: string;
  /** Progress and warnings. */
  readonly report: (message: string) => void;
}

/** A restorable window, or a saved snapshot, which has no timeline. */
interface Span {
  readonly timeline: string | undefined;
  readonly from: number;
  readonly to: number;
}

export class RepositoryArchive implements Archive {
  readonly #options: RepositoryArchiveOptions;
  #spans: Promise<Span[]> | undefined;
  #loaded: { readonly db: BoltDb; readonly tx: Tx } | undefined;

  constructor(options: RepositoryArchiveOptions) {
    this.#options = options;
  }

  async historyUpTo(revision: bigint): Promise<History | undefined> {
    const loaded = this.#loadedUpTo(revision);
    if (loaded?.newest === revision) return loaded;
    const wanted = Number(revision);
    const spans = await (this.#spans ??= this.#listSpans());
    const covering = spans.findLast(({ from, to }) => from <= wanted && wanted <= to);
    // The first database after a gap holds the revisions since its own compaction.
    const next = covering ?? spans.filter(({ from }) => from > wanted).sort((a, b) => a.from - b.from)[0];
    if (next !== undefined) {
      await this.#load(next, Math.max(wanted, next.from));
      const history = this.#loadedUpTo(revision);
      if (history !== undefined) return history;
    }
    const previous = spans.filter(({ to }) => to < wanted).sort((a, b) => b.to - a.to)[0];
    if (previous === undefined) return undefined;
    await this.#load(previous, previous.to);
    return this.#loadedUpTo(revision);
  }

  /** The last revision at or before a time. @throws {Error} if the repository does not cover it. */
  async revisionAt(timeMs: number): Promise<bigint> {
    const { repository } = this.#options;
    const plan = await planRestore(repository, { kind: "time", timeMs });
    if (!this.#isOwn(plan)) throw this.#foreignClusterError();
    const { revision, warnings } = plan;
    for (const warning of warnings) this.#options.report(`Warning: ${warning}`);
    if (revision === undefined) throw new Error("the repository is encrypted; pass --identity-file");
    return BigInt(revision);
  }

  close(): void {
    this.#loaded?.tx.rollback();
    this.#loaded?.db.close();
    this.#loaded = undefined;
  }

  #loadedUpTo(revision: bigint): History | undefined {
    const history = this.#loaded && new FileHistory(this.#loaded.tx, revision);
    return history !== undefined && history.oldest <= revision ? history : undefined;
  }

  async #load({ timeline }: Span, revision: number): Promise<void> {
    const { platform, path, report } = this.#options;
    const repository = { ...this.#options.repository, timeline };
    this.close();
    await tryRemoveAsync(platform.disk, path);
    const plan = await planRestore(repository, { kind: "revision", revision });
    if (!this.#isOwn(plan)) throw this.#foreignClusterError();
    report(`Reading the backup up to revision ${revision}`);
    await materialize(platform, repository, plan, { path, keepHistory: true, onWarning: report });
    const db = BoltDb.open(platform.disk, path, { readOnly: true });
    this.#loaded = { db, tx: db.begin(false) };
  }

  /** Later entries are preferred: windows follow snapshots, and a timeline follows the one it was restored from. */
  async #listSpans(): Promise<Span[]> {
    const { store, timeline } = this.#options.repository;
    const snapshots = timeline === undefined ? await listSavedSnapshots(store) : [];
    const windows: RestorableWindow[] = [];
    for (const summary of (await summarizeTimelines(store, timeline)).summaries)
      windows.push(...(await sampleWindows(store, summary)).windows);
    const all = [
      ...snapshots.map(({ clusterId, revision }) => ({ clusterId, timeline: undefined, from: revision, to: revision })),
      ...windows.map((each) => ({
        ...each,
        from: each.from.revision,
        to: each.to.revision,
      })),
    ];
    if (all.length === 0) throw new Error(`${store.url} holds no backup`);
    const own = all.filter((span) => this.#isOwn(span));
    if (own.length === 0) throw this.#foreignClusterError();
    return own;
  }

  #isOwn({ clusterId }: { readonly clusterId: string }): boolean {
    return this.#options.repository.timeline !== undefined || BigInt(`0x${clusterId}`) === this.#options.clusterId;
  }

  #foreignClusterError(): Error {
    const { repository, clusterId } = this.#options;
    return new Error(
      `the backup in ${repository.store.url} is not of this cluster (${clusterId.toString(16)}); ` +
        `to use it, select a timeline of "quorate backup list" with --timeline`,
    );
  }
}
