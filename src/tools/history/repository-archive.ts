/**
 * Compacted history from a backup repository. After a restore that kept the cluster ID, the repository also holds an abandoned
 * history with the same revisions. So a backup is used only as far as no later backup supersedes it, and only if it leads to the
 * cluster's keys, or to those of the newer backup that was read before it.
 */
import { isClientError } from "../../client/client-error.ts";
import type { SortSpace } from "../../offline/inspect/key-sorter.ts";
import { unlinkedFiles } from "../../offline/inspect/temporary-files.ts";
import { planRestore } from "../../offline/restore/restore-plan.ts";
import { reasons } from "../../wire/errors.ts";
import { BackupDatabase, type BackupDatabaseOptions } from "./backup-database.ts";
import { type Checkpoint, leadsTo, readCheckpoint } from "./checkpoint.ts";
import { FileHistory } from "./file-history.ts";
import { type Archive, type History, type KeyRange, prefixRange } from "./history.ts";
import { findForks, type Fork, listSpans, type Span, type Spans } from "./spans.ts";

export interface RepositoryArchiveOptions extends BackupDatabaseOptions {
  /** Backups of other clusters and histories are ignored, unless the repository is restricted to a timeline or cluster. */
  readonly cluster: History & { readonly clusterId: bigint };
  /** The keys that are compared with the cluster if the user may not read all keys. */
  readonly range: KeyRange;
}

/** Revisions of the cluster's history, and the database that holds them. */
interface Piece {
  readonly span: Span;
  /** The revision to which the database is rebuilt. */
  readonly target: number;
  readonly oldest: number;
  readonly newest: number;
}

const allKeys = prefixRange(new Uint8Array());

export class RepositoryArchive implements Archive {
  readonly doubts: string[] = [];
  ignored: string | undefined;
  /** Beside the database, which takes precedence if the volume is full. */
  readonly space: SortSpace;
  readonly #options: RepositoryArchiveOptions;
  readonly #database: BackupDatabase;
  #spans: Spans | undefined;
  #forks: ReadonlyMap<Span, Fork> = new Map();
  /** The last usable revision of each span that was examined; 0 if there is none. */
  readonly #limits = new Map<Span, number>();
  /** Spans whose keys differ from the cluster's. */
  readonly #contradicted = new Set<Span>();
  readonly #pieces: Piece[] = [];
  /** The oldest state that was read from a backup of the cluster's history. */
  #checkpoint: Checkpoint | undefined;
  /** The checkpoints that are not closed yet. */
  #checkpoints: Checkpoint[] = [];

  constructor(options: RepositoryArchiveOptions) {
    this.#options = options;
    this.space = { createFile: unlinkedFiles(options.platform.disk, `${options.path}.keys`), users: new Set() };
    this.#database = new BackupDatabase(options, this.space);
  }

  async historyUpTo(revision: bigint): Promise<History | undefined> {
    const wanted = Number(revision);
    const { own } = (this.#spans ??= await this.#listSpans());
    const tooNew = new Set<Span>();
    // Each round returns, or excludes a span or a part of one.
    for (;;) {
      const known = this.#pieces.find(({ oldest, newest }) => oldest <= wanted && wanted <= newest);
      if (known !== undefined) return this.#read(known, wanted);
      const usable = own.filter((span) => this.#limitOf(span) > 0);
      const endOf = (span: Span): number => this.#limitOf(span);
      const covering = usable.findLast((span) => span.oldest <= wanted && wanted <= endOf(span) && !tooNew.has(span));
      // The first database after a gap holds the revisions since its own compaction.
      const later = tooNew.size > 0 ? [] : usable.filter((span) => span.from > wanted && endOf(span) >= wanted);
      const earlier = usable.filter((span) => endOf(span) < wanted && !tooNew.has(span));
      const span =
        covering ??
        later.reverse().sort((a, b) => a.from - b.from)[0] ??
        earlier.sort((a, b) => endOf(a) - endOf(b)).at(-1);
      if (span === undefined) return undefined;
      if (await this.#resolveFork(span)) continue;
      const newest = Math.min(wanted, endOf(span));
      const piece = await this.#examine(span, newest);
      if (piece === "too new") tooNew.add(span);
      else if (piece !== "contradicted") return this.#read(piece, newest);
    }
  }

  /**
   * The history that ends with the last revision at or before a time, even if a restore has abandoned it since.
   *
   * @throws {Error} if the repository does not cover the time.
   */
  async historyAtTime(timeMs: number): Promise<History> {
    const { repository, cluster, report } = this.#options;
    const plan = await planRestore(repository, { kind: "time", timeMs }, "nearest");
    if (!this.#isOwn(plan)) throw this.#foreignClusterError([plan.clusterId]);
    for (const warning of plan.warnings) report(`Warning: ${warning}`);
    if (plan.revision === undefined) throw new Error("the repository is encrypted; pass --identity-file");
    const revision = BigInt(plan.revision);
    const checkpoint = revision > cluster.newest ? undefined : await this.#readCluster(revision);
    const history = new FileHistory(await this.#database.openPlan(plan), this.space, revision);
    const name = plan.timeline === undefined ? plan.base.key : `timeline ${plan.timeline.id}`;
    this.#spans ??= await this.#listSpans();
    const fork = [...this.#forks].find(([span]) => span.name === name)?.[1];
    const isSuperseded = fork !== undefined && (fork.revision ?? 0) < revision;
    if (isSuperseded || checkpoint === undefined || !(await leadsTo(history, checkpoint))) this.#doubtHistory(name);
    return history;
  }

  close(): void {
    for (const { keys } of this.#checkpoints) keys.close();
    this.#database.close();
  }

  /** The result is valid until the next call, or for as long as it is `#checkpoint`. */
  async #readCheckpoint(history: History, range: KeyRange, revision: bigint, writtenBy?: bigint): Promise<Checkpoint> {
    for (const each of this.#checkpoints) if (each !== this.#checkpoint) each.keys.close();
    const checkpoint = await readCheckpoint(history, this.space, range, revision, writtenBy);
    this.#checkpoints = this.#checkpoint === undefined ? [checkpoint] : [this.#checkpoint, checkpoint];
    return checkpoint;
  }

  async #read({ span, target }: Piece, newest: number): Promise<History> {
    return new FileHistory(await this.#database.openSpan(span, target), this.space, BigInt(newest));
  }

  #limitOf(span: Span): number {
    if (this.#contradicted.has(span)) return 0;
    return Math.min(span.to, this.#limits.get(span) ?? Infinity, this.#forks.get(span)?.revision ?? Infinity);
  }

  /**
   * Decides how much of a superseded span the cluster shares, if the restore did not record it: the revisions before its
   * successor's history, provided that both have the same keys there.
   *
   * @returns false if there was nothing to decide.
   */
  async #resolveFork(span: Span): Promise<boolean> {
    const fork = this.#forks.get(span);
    if (fork === undefined || fork.revision !== undefined || this.#limits.has(span)) return false;
    const { successor } = fork;
    const piece = await this.#examine(successor, successor.from);
    if (piece === "contradicted") return true;
    let isShared = false;
    if (piece !== "too new" && piece.oldest > 1 && piece.oldest <= span.to) {
      const joint = BigInt(piece.oldest);
      const checkpoint = await this.#readCheckpoint(await this.#read(piece, piece.newest), allKeys, joint);
      const history = new FileHistory(
        await this.#database.openSpan(span, Math.max(span.from, piece.oldest)),
        this.space,
        joint,
      );
      isShared = history.oldest <= joint && (await leadsTo(history, checkpoint));
    }
    this.#limits.set(span, isShared && piece !== "too new" ? piece.oldest : 0);
    if (!isShared) this.#warn(`Ignoring ${span.name}: the cluster was restored before ${successor.name} was written.`);
    return true;
  }

  /** Rebuilds the database that holds a revision, and compares it with the closest later state of the cluster's history. */
  async #examine(span: Span, revision: number): Promise<Piece | "too new" | "contradicted"> {
    const { cluster, repository } = this.#options;
    const target = Math.max(span.from, revision);
    const limit = this.#limitOf(span);
    const isKnown = this.#pieces.some((piece) => piece.span === span && piece.newest >= revision);
    const previous = this.#checkpoint !== undefined && this.#checkpoint.revision >= revision && this.#checkpoint;
    // The cluster is read first, because it may be compacted while the database is rebuilt.
    const checkpoint = isKnown ? undefined : previous || (await this.#readCluster(BigInt(revision), BigInt(target)));
    const history = new FileHistory(
      await this.#database.openSpan(span, target),
      this.space,
      BigInt(Math.min(target, limit)),
    );
    if (history.oldest > Math.min(revision, limit)) return "too new";
    if (checkpoint !== undefined && history.oldest <= checkpoint.revision && !(await leadsTo(history, checkpoint))) {
      if (repository.timeline === undefined) return this.#reject(span);
      this.#doubtHistory(span.name);
    } else if (span.snapshot !== undefined && span.to > cluster.newest && limit === span.to) {
      this.#doubt(
        `${span.name} is ahead of the cluster, so a restore has abandoned its last revisions. Only those up to ${revision} are used.`,
      );
    } else if (checkpoint !== undefined && history.newest + 1n < checkpoint.revision && this.#mayPrecedeRestore(span)) {
      this.#doubt(
        `${span.name} may belong to an abandoned history: the cluster was restored, and revisions after ${history.newest} are missing.`,
      );
    }
    const piece = { span, target, oldest: Number(history.oldest), newest: Math.min(revision, limit) };
    this.#pieces.push(piece);
    const isOldest = history.oldest < (this.#checkpoint?.revision ?? cluster.oldest);
    if (isOldest && this.#spans?.own.length !== 1)
      this.#checkpoint = await this.#readCheckpoint(history, allKeys, history.oldest);
    return piece;
  }

  /** Whether there was a restore to an unknown revision, and the span is not known to follow it. */
  #mayPrecedeRestore(span: Span): boolean {
    const order = this.#spans?.own ?? [];
    const forked = [...this.#forks].flatMap(([each, { revision }]) => (revision === undefined ? each : []));
    return this.#contradicted.size > 0 || forked.some((each) => order.indexOf(each) > order.indexOf(span));
  }

  #reject(span: Span): "contradicted" {
    this.#contradicted.add(span);
    this.#warn(`Ignoring ${span.name}: its keys differ from the cluster's, so a restore has abandoned its history.`);
    const { own = [], summaries = [] } = this.#spans ?? {};
    const rest = own.filter((each) => !this.#contradicted.has(each));
    this.#forks = findForks(rest, summaries);
    return "contradicted";
  }

  /** The cluster's keys at the revision that is closest to the given one. */
  async #readCluster(revision: bigint, writtenBy = revision): Promise<Checkpoint> {
    const { cluster, range } = this.#options;
    const at = revision < cluster.oldest ? cluster.oldest : revision > cluster.newest ? cluster.newest : revision;
    try {
      return await this.#readCheckpoint(cluster, allKeys, at, writtenBy);
    } catch (error) {
      if (!isClientError(error, reasons.permissionDenied.message)) throw error;
      return this.#readCheckpoint(cluster, range, at, writtenBy);
    }
  }

  #doubtHistory(name: string): void {
    this.#doubt(
      `The values are from ${name}, which the cluster does not continue. It may never have had them, or had later ones.`,
    );
  }

  #doubt(message: string): void {
    if (this.doubts.includes(message)) return;
    this.doubts.push(message);
    this.#warn(message);
  }

  #warn(message: string): void {
    this.#options.report(`Warning: ${message}`);
  }

  async #listSpans(): Promise<Spans> {
    const { repository } = this.#options;
    const others = new Set<string>();
    const spans = await listSpans(repository, (backup) => {
      if (!this.#isOwn(backup)) others.add(backup.clusterId);
      return this.#isOwn(backup);
    });
    if (spans.isEmpty) throw new Error(`${repository.store.url} holds no backup`);
    if (spans.own.length === 0) throw this.#foreignClusterError([...others]);
    if (others.size > 0) {
      this.ignored = `backups of other clusters were ignored; to use them, pass ${clusterFlags([...others])}`;
      if (repository.clusterId === undefined) this.#warn(this.ignored);
    }
    if (repository.timeline === undefined) this.#forks = findForks(spans.own, spans.summaries);
    return spans;
  }

  #isOwn({ clusterId }: { readonly clusterId: string }): boolean {
    const { repository, cluster } = this.#options;
    if (repository.clusterId !== undefined) return clusterId === repository.clusterId;
    return repository.timeline !== undefined || BigInt(`0x${clusterId}`) === cluster.clusterId;
  }

  #foreignClusterError(others: readonly string[]): Error {
    const { repository, cluster } = this.#options;
    const { store, clusterId } = repository;
    const wanted =
      clusterId === undefined ? `this cluster (${cluster.clusterId.toString(16)})` : `cluster ${clusterId}`;
    if (others.length === 0) return new Error(`${store.url} holds no restorable backup of ${wanted}`);
    return new Error(`the backup in ${store.url} is not of ${wanted}; to use it, pass ${clusterFlags(others)}`);
  }
}

function clusterFlags(clusterIds: readonly string[]): string {
  return clusterIds.map((id) => `--cluster-id ${id}`).join(" or ");
}
