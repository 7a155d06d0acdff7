/**
 * Compacted history from a backup repository. After a restore that kept the cluster ID, the repository also holds an abandoned
 * history with the same revisions. So a backup is used only as far as no later backup supersedes it, and only if it leads to the
 * cluster's keys, or to those of the newer backup that was read before it.
 */
import type { Base } from "../../backup/repository/keys.ts";
import { formatTime } from "../../backup/repository/repository.ts";
import type { TimelineSummary } from "../../backup/repository/timeline-summary.ts";
import { InvariantError } from "../../base/assert.ts";
import { messageOf } from "../../base/errors.ts";
import { isClientError } from "../../client/client-error.ts";
import type { SortSpace } from "../../offline/inspect/key-sorter.ts";
import { unlinkedFiles } from "../../offline/inspect/temporary-files.ts";
import { brokenChainIn } from "../../offline/restore/broken-chain.ts";
import { planRestore, type RestorePlan, type RestoreTarget } from "../../offline/restore/restore-plan.ts";
import { noReadableSnapshot } from "../../offline/restore/select-file.ts";
import { sleep } from "../../platform/sleep.ts";
import type { BoltDb } from "../../storage/bbolt/db.ts";
import type { Tx } from "../../storage/bbolt/tx.ts";
import { reasons } from "../../wire/errors.ts";
import { BackupDatabase, type BackupDatabaseOptions } from "./backup-database.ts";
import { type Checkpoint, leadsTo, readCheckpoint } from "./checkpoint.ts";
import { findUncovered } from "./covered-time.ts";
import { FileHistory } from "./file-history.ts";
import { type Absence, type Archive, type History, type KeyRange, type KeySelection, prefixRange } from "./history.ts";
import { coverageOf, findForks, type Fork, listSpans, type Span, type Spans, splitAt } from "./spans.ts";
import { findTrace } from "./trace-search.ts";
import { type ActivityBucket, type ActivityRange, countActivity } from "./write-activity.ts";
import { WriteTimes } from "./write-times.ts";

type Cluster = History & { readonly clusterId: bigint };

export interface RepositoryArchiveOptions extends BackupDatabaseOptions {
  /** Backups of other clusters and histories are ignored, unless the repository is restricted to a timeline or cluster. */
  readonly cluster: Cluster | undefined;
  /** Without `cluster`: opens one that may confirm the end of the backup. */
  readonly openWitness?: (() => Promise<Cluster | undefined>) | undefined;
  /** The keys that are compared with the cluster if the user may not read all keys. */
  readonly range: KeyRange;
  /** Limits the search for keys that the recent backups lack. */
  readonly searchedBytesMax?: number | undefined;
}

/** Revisions of the cluster's history, and the database that holds them. */
interface Piece {
  readonly span: Span;
  /** The revision to which the database is rebuilt. */
  readonly target: number;
  /** The compactions up to this revision were run. */
  readonly since: number;
  readonly oldest: number;
  readonly newest: number;
}

interface TimePlan {
  readonly plan: RestorePlan;
  readonly revision: bigint;
  /** Of its span. */
  readonly name: string;
  readonly isSuperseded: boolean;
}

/** A working backup lags by about a second, so a time after its end is tried again. */
const uploadWaitMs = 1_000;
const uploadWaitsMax = 3;

/** A few seconds of scanning. */
const searchedBytesDefault = 256 << 20;

const allKeys = prefixRange(new Uint8Array());

export class RepositoryArchive implements Archive {
  readonly doubts: string[] = [];
  ignored: string | undefined;
  /** Beside the database, which takes precedence if the volume is full. */
  readonly space: SortSpace;
  readonly #options: RepositoryArchiveOptions;
  readonly #database: BackupDatabase;
  readonly #warned = new Set<string>();
  readonly #times = new Map<TimelineSummary, WriteTimes>();
  /** Hex. Without a cluster or a flag, the first plan decides. */
  #clusterId: string | undefined;
  /** Where {@link findAbsence} has last found the keys. */
  #traceRevision = Infinity;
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
    this.#clusterId = options.repository.clusterId ?? options.cluster?.clusterId.toString(16);
    this.space = { createFile: unlinkedFiles(options.platform.disk, `${options.path}.keys`), users: new Set() };
    this.#database = new BackupDatabase(options, this.space);
  }

  /** Whether the user has named a timeline or another cluster, whose revisions the running cluster may have used again. */
  get selectsOtherHistory(): boolean {
    const { repository, cluster } = this.#options;
    return repository.timeline !== undefined || this.#clusterId !== cluster?.clusterId.toString(16);
  }

  /** @param since - the history need not begin earlier, which makes it smaller. */
  async historyUpTo(revision: bigint, since = 0n): Promise<History | undefined> {
    const wanted = Number(revision);
    const { own } = await this.#listed();
    const tooNew = new Set<Span>();
    // Each round returns, or excludes a span or a part of one.
    for (;;) {
      const known = this.#pieces.find(
        (piece) => piece.oldest <= wanted && wanted <= piece.newest && (piece.since <= since || piece.oldest <= since),
      );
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
      const piece = await this.#examine(span, newest, Math.min(newest, Number(since)));
      if (piece === "too new") tooNew.add(span);
      else if (piece !== "contradicted") return this.#read(piece, newest);
    }
  }

  /**
   * The first history that has a revision after `since` and none after `until`. It ends at the next base at the latest.
   *
   * @param mayBeEmpty - it may also end at `since`.
   */
  async historyFrom(since: bigint, until: bigint, mayBeEmpty: boolean): Promise<History | undefined> {
    try {
      return await this.#firstHistory(since, until, mayBeEmpty);
    } catch (error) {
      // A listing does not show a corrupt segment, and a long one is only sampled.
      const spans = await this.#listed();
      const broken = brokenChainIn(error);
      const own = broken && splitAt(spans.own, broken.timeline, broken.last);
      if (own === undefined) throw error;
      this.#warn(messageOf(broken?.cause ?? broken));
      this.#spans = { ...spans, own };
      if (this.#options.repository.timeline === undefined)
        this.#forks = findForks(
          own.filter((span) => !this.#contradicted.has(span)),
          spans.summaries,
        );
      return this.historyFrom(since, until, mayBeEmpty);
    }
  }

  async #firstHistory(since: bigint, until: bigint, mayBeEmpty: boolean): Promise<History | undefined> {
    const { own } = await this.#listed();
    const first = mayBeEmpty ? since : since + 1n;
    const ends = own.flatMap((span) => {
      const bases = span.summary?.bases.map(({ revision }) => revision) ?? [];
      const limit = this.#limitOf(span);
      return [...bases.filter((revision) => revision > since && revision > span.from && revision < limit), limit];
    });
    const wanted = new Set(ends.filter((end) => end >= first).map((end) => Math.min(end, Number(until))));
    for (const end of [...wanted].sort((a, b) => a - b)) {
      const history = await this.historyUpTo(BigInt(end), since);
      if (history !== undefined && history.newest >= first) return history;
    }
    return undefined;
  }

  /**
   * The history that ends with the last revision at or before a time, even if a restore has abandoned it since.
   *
   * @throws {UncoveredTimeError}
   */
  async historyAtTime(timeMs: number): Promise<History> {
    const { cluster } = this.#options;
    const { plan, revision, name, isSuperseded } = await this.#planTime(timeMs);
    const checkpoint = revision > (cluster?.newest ?? 0n) ? undefined : await this.#readCluster(revision);
    const history = new FileHistory(await this.#database.openPlan(plan, Number(revision)), this.space, revision);
    const isContinued = !isSuperseded && checkpoint !== undefined && (await leadsTo(history, checkpoint));
    if (cluster !== undefined && !isContinued) this.#doubtHistory(name);
    return history;
  }

  /** @throws {UncoveredTimeError} @throws {Error} if a restore has abandoned the revision, so that its number is ambiguous. */
  async revisionAt(timeMs: number): Promise<bigint> {
    const { plan, revision, name, isSuperseded } = await this.#planTime(timeMs);
    if (!isSuperseded) return revision;
    const advice = plan.timeline === undefined ? "" : `; to read it, pass --timeline ${plan.timeline.id}`;
    throw new Error(`${formatTime(timeMs)} lies in ${name}, which a restore has abandoned${advice}`);
  }

  /** Plans a state for {@link rebuild}. It is not compared with the cluster. @throws {UncoveredTimeError} */
  async planState(target: RestoreTarget): Promise<RestorePlan> {
    if (target.kind === "time") return (await this.#planTime(target.timeMs)).plan;
    const plan = await this.#plan(target);
    for (const warning of plan.warnings) this.#warn(warning);
    return plan;
  }

  /** The database as the member had it. It is readable until the archive is used again. */
  rebuild(plan: RestorePlan): Promise<BoltDb> {
    return this.#database.openCompacted(plan);
  }

  async findAbsence(selection: KeySelection, before: bigint): Promise<Absence | undefined> {
    const isRebuilt = (this.#pieces.at(-1)?.oldest ?? Infinity) < before;
    if (isRebuilt || this.#traceRevision < before) return undefined;
    const { repository, searchedBytesMax = searchedBytesDefault } = this.#options;
    const spans = (await this.#listed()).own.filter((span) => this.#limitOf(span) > 0);
    const openBase = (base: Base): Promise<Tx> => this.#database.openBase(base);
    const search = { repository, spans, openBase, bytesMax: searchedBytesMax };
    const { outcome, revision } = await findTrace(search, selection, Number(before)).catch((error: unknown) => {
      if (error instanceof InvariantError) throw error;
      // A replay avoids the object, or reports it.
      return { outcome: "found", revision: 0 };
    });
    if (outcome === "found") {
      this.#traceRevision = revision;
      return undefined;
    }
    const absence = coverageOf(spans, outcome === "stopped" ? revision : 1, Number(before));
    const notes = [
      ...(absence.oldest < before ? [`the backups back to revision ${absence.oldest} have no such key`] : []),
      ...absence.gaps.slice(0, 5).map(({ from, to }) => `they lack revisions ${from} to ${to}`),
    ];
    if (outcome === "stopped") {
      notes.push(`the backups before revision ${revision} were not searched; to search them, pass --search-all`);
      this.#warn(notes[notes.length - 1]);
    }
    if (notes.length > 0) this.ignored = [...notes, this.ignored ?? []].flat().join("; ");
    return absence;
  }

  /** The last revision of the backup. */
  async newest(): Promise<bigint> {
    const plan = await this.planState({ kind: "latest" });
    return BigInt(plan.revision ?? plan.end.revision);
  }

  async timeOf(revision: bigint): Promise<number | undefined> {
    const { own } = await this.#listed();
    const timelines = own.filter((span) => span.summary !== undefined && revision <= this.#limitOf(span));
    // A timeline's first segment may precede its first base.
    const summary = (timelines.findLast((span) => span.from < revision) ?? timelines.at(0))?.summary;
    if (summary === undefined) return undefined;
    const { repository } = this.#options;
    return this.#times.getOrInsertComputed(summary, () => new WriteTimes(repository, summary)).timeOf(Number(revision));
  }

  async activity(range: ActivityRange): Promise<ActivityBucket[]> {
    const usable = (await this.#listed()).own.map((span) => ({ ...span, to: this.#limitOf(span) }));
    const { repository, cluster } = this.#options;
    const isTimed = async (revision: number): Promise<boolean> => (await this.timeOf(BigInt(revision))) !== undefined;
    return countActivity(repository, usable, range, isTimed, cluster && Number(cluster.newest));
  }

  close(): void {
    for (const { keys } of this.#checkpoints) keys.close();
    this.#database.close();
  }

  async #plan(target: RestoreTarget): Promise<RestorePlan> {
    // The listing names the other clusters if the wanted one is missing.
    if (this.#clusterId !== undefined) await this.#listed();
    const plan = await planRestore(this.#options.repository, target, "nearest");
    this.#clusterId ??= plan.clusterId;
    if (!this.#isOwn(plan)) throw this.#foreignClusterError([plan.clusterId]);
    return plan;
  }

  async #planTime(wantedMs: number): Promise<TimePlan> {
    const { platform, cluster, openWitness } = this.#options;
    const timeMs = wantedMs === Infinity ? platform.clock.now() : wantedMs;
    for (let attempt = 1; ; attempt++) {
      const plan = await this.#plan({ kind: "time", timeMs });
      if (plan.revision === undefined) throw new Error("the repository is encrypted; pass --identity-file");
      let current: bigint | undefined;
      const clusterRevision = async (): Promise<bigint | undefined> => {
        const witness = cluster ?? (await openWitness?.());
        return (current = witness?.clusterId.toString(16) === plan.clusterId ? witness.newest : undefined);
      };
      const refusal = await findUncovered(plan, timeMs, { spans: (await this.#listed()).own, clusterRevision });
      if (refusal === undefined) {
        for (const warning of plan.warnings) this.#warn(warning);
        const name = plan.timeline === undefined ? plan.base.key : `timeline ${plan.timeline.id}`;
        const fork = [...this.#forks].find(([span]) => span.name === name)?.[1];
        const isSuperseded = fork !== undefined && (fork.revision ?? 0) < plan.revision;
        return { plan, revision: BigInt(plan.revision), name, isSuperseded };
      }
      if (current === undefined || plan.timeline === undefined || attempt > uploadWaitsMax) throw refusal;
      await sleep(platform.clock, uploadWaitMs);
      if (this.#pieces.length === 0) this.#spans = undefined;
    }
  }

  /** The result is valid until the next call, or for as long as it is `#checkpoint`. */
  async #readCheckpoint(history: History, range: KeyRange, revision: bigint, writtenBy?: bigint): Promise<Checkpoint> {
    for (const each of this.#checkpoints) if (each !== this.#checkpoint) each.keys.close();
    const checkpoint = await readCheckpoint(history, this.space, range, revision, writtenBy);
    this.#checkpoints = this.#checkpoint === undefined ? [checkpoint] : [this.#checkpoint, checkpoint];
    return checkpoint;
  }

  async #read({ span, target, since }: Piece, newest: number): Promise<History> {
    return new FileHistory(await this.#database.openSpan(span, target, since), this.space, BigInt(newest));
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
  async #examine(span: Span, revision: number, since = 0): Promise<Piece | "too new" | "contradicted"> {
    const { cluster, repository } = this.#options;
    const target = Math.max(span.from, revision);
    const limit = this.#limitOf(span);
    const isKnown = this.#pieces.some((piece) => piece.span === span && piece.newest >= revision);
    const previous = this.#checkpoint !== undefined && this.#checkpoint.revision >= revision && this.#checkpoint;
    // The cluster is read first, because it may be compacted while the database is rebuilt.
    const checkpoint = isKnown ? undefined : previous || (await this.#readCluster(BigInt(revision), BigInt(target)));
    const history = new FileHistory(
      await this.#database.openSpan(span, target, since),
      this.space,
      BigInt(Math.min(target, limit)),
    );
    if (history.oldest > Math.min(revision, limit)) return "too new";
    if (checkpoint !== undefined && history.oldest <= checkpoint.revision && !(await leadsTo(history, checkpoint))) {
      if (repository.timeline === undefined) return this.#reject(span);
      this.#doubtHistory(span.name);
    } else if (span.snapshot !== undefined && span.to > (cluster?.newest ?? Infinity) && limit === span.to) {
      this.#doubt(
        `${span.name} is ahead of the cluster, so a restore has abandoned its last revisions. Only those up to ${revision} are used.`,
      );
    } else if (checkpoint !== undefined && history.newest + 1n < checkpoint.revision && this.#mayPrecedeRestore(span)) {
      this.#doubt(
        `${span.name} may belong to an abandoned history: the cluster was restored, and revisions after ${history.newest} are missing.`,
      );
    }
    // A cluster that is bootstrapped again with the same flags has the same members.
    const isCompared = checkpoint === undefined || (checkpoint.firstCreated ?? Infinity) <= history.newest;
    if (span.snapshot?.isUnrecorded === true && !isCompared && checkpoint.revision > history.newest)
      this.#doubt(
        `${span.name} has this cluster's members, but no key confirms that it is not of an earlier installation.`,
      );
    const piece = { span, target, since, oldest: Number(history.oldest), newest: Math.min(revision, limit) };
    this.#pieces.push(piece);
    const isOldest = history.oldest < (this.#checkpoint?.revision ?? cluster?.oldest ?? Infinity);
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
    this.#warn(
      `Ignoring ${span.name}: its keys differ from the cluster's, so it is of another installation, or a restore has abandoned its history.`,
    );
    const { own = [], summaries = [] } = this.#spans ?? {};
    const rest = own.filter((each) => !this.#contradicted.has(each));
    this.#forks = findForks(rest, summaries);
    return "contradicted";
  }

  /** The cluster's keys at the revision that is closest to the given one. */
  async #readCluster(revision: bigint, writtenBy = revision): Promise<Checkpoint | undefined> {
    const { cluster, range } = this.#options;
    if (cluster === undefined) return undefined;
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
    if (!this.#warned.has(message)) this.#options.report(`Warning: ${message}`);
    this.#warned.add(message);
  }

  async #listed(): Promise<Spans> {
    return (this.#spans ??= await this.#listSpans());
  }

  async #listSpans(): Promise<Spans> {
    const { repository } = this.#options;
    if (this.#clusterId === undefined && repository.timeline === undefined) await this.#plan({ kind: "latest" });
    const others = new Set<string>();
    const spans = await listSpans(repository, (backup) => {
      if (!this.#isOwn(backup)) others.add(backup.clusterId);
      return this.#isOwn(backup);
    });
    if (spans.isEmpty) throw new Error(noReadableSnapshot(repository.store.url, repository.files));
    for (const { problem } of repository.files?.unreadable ?? []) this.#warn(problem);
    if (spans.own.length === 0) throw this.#foreignClusterError([...others]);
    if (others.size > 0) {
      this.ignored = `backups of other clusters were ignored; to use them, pass ${clusterFlags([...others])}`;
      if (repository.clusterId === undefined) this.#warn(this.ignored);
    }
    if (repository.timeline === undefined) this.#forks = findForks(spans.own, spans.summaries);
    return spans;
  }

  #isOwn({ clusterId }: { readonly clusterId: string }): boolean {
    const { repository } = this.#options;
    return (repository.timeline !== undefined && repository.clusterId === undefined) || clusterId === this.#clusterId;
  }

  #foreignClusterError(others: readonly string[]): Error {
    const { repository, cluster } = this.#options;
    const { store, clusterId } = repository;
    const isRunning = clusterId === undefined && cluster !== undefined;
    const wanted = isRunning ? `this cluster (${this.#clusterId})` : `cluster ${this.#clusterId}`;
    if (others.length === 0) return new Error(`${store.url} holds no restorable backup of ${wanted}`);
    return new Error(`the backup in ${store.url} is not of ${wanted}; to use it, pass ${clusterFlags(others)}`);
  }
}

function clusterFlags(clusterIds: readonly string[]): string {
  return clusterIds.map((id) => `--cluster-id ${id}`).join(" or ");
}
