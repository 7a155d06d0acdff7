/**
 * The one reader of history: a cluster's MVCC history, a backup, or the backup continued by the cluster.
 *
 * Only one database is rebuilt at a time. A history from the backup is therefore readable until the next one is requested, and
 * calls must not be concurrent. {@link Past.timeOf} and {@link Past.revisionAt} rebuild nothing, and may be called at any time.
 */
import type { SortSpace } from "../../offline/inspect/key-sorter.ts";
import type { ClusterHistory } from "./cluster-history.ts";
import { type History, narrowed } from "./history.ts";
import type { RepositoryArchive } from "./repository-archive.ts";

/** No source has the changes with `after < revision <= until`. */
export interface Gap {
  readonly isGap: true;
  readonly after: bigint;
  readonly until: bigint;
}

export function isGap(part: History | Gap): part is Gap {
  return "isGap" in part;
}

export interface PastSources {
  /** At least one of the two is given. */
  readonly cluster: ClusterHistory | undefined;
  readonly archive: RepositoryArchive | undefined;
  readonly space: SortSpace;
  /** A moment before the cluster's revision was read. */
  readonly nowMs: number;
}

export class Past {
  readonly cluster: ClusterHistory | undefined;
  readonly archive: RepositoryArchive | undefined;
  /** For sorting keys in fixed memory. */
  readonly space: SortSpace;
  readonly #nowMs: number;
  /** Undefined if the user has selected another history, whose revisions are not the cluster's. */
  readonly #live: ClusterHistory | undefined;

  constructor({ cluster, archive, space, nowMs }: PastSources) {
    this.cluster = cluster;
    this.archive = archive;
    this.space = space;
    this.#nowMs = nowMs;
    this.#live = archive?.selectsOtherHistory === true ? undefined : cluster;
  }

  /** Why the histories that were returned so far may be incomplete, or not those of the cluster. */
  get doubts(): readonly string[] {
    return this.archive?.doubts ?? [];
  }

  /** The cluster's revision or, without a cluster, the backup's last one. */
  async newest(): Promise<bigint> {
    return this.#live?.newest ?? this.#needArchive().newest();
  }

  /**
   * The last revision at or before a time. The present and the future give the cluster's revision.
   *
   * @throws {UncoveredTimeError} if the backup does not show which revision that was.
   */
  async revisionAt(timeMs: number): Promise<bigint> {
    if (this.#live !== undefined && timeMs >= this.#nowMs) return this.#live.newest;
    return this.#needArchive().revisionAt(timeMs);
  }

  /** The history whose `newest` is the state at a time, even if a restore has abandoned it since. @throws {UncoveredTimeError} */
  async atTime(timeMs: number): Promise<History> {
    if (this.#live !== undefined && timeMs >= this.#nowMs) return this.#live;
    return this.#needArchive().historyAtTime(timeMs);
  }

  /** A history that can read the revision. @throws {Error} with advice. */
  async at(revision: bigint): Promise<History> {
    const live = this.#live;
    if (live !== undefined && revision > live.newest)
      throw new Error(`revision ${revision} is in the future; the cluster is at ${live.newest}`);
    if (live !== undefined && revision >= live.oldest) return live;
    if (this.archive === undefined) {
      throw new Error(
        `revision ${revision} is compacted (history begins at ${live?.oldest}); name a backup repository with --from`,
      );
    }
    const history = await this.archive.historyUpTo(revision, revision);
    if (history?.newest === revision) return history;
    const closest = history === undefined ? "" : `; the closest earlier one is ${history.newest}`;
    throw new Error(`the repository does not contain revision ${revision}${closest}`);
  }

  /**
   * The revisions from `since` to `until`, oldest first. Each part begins where the previous one ends: a history has the state at
   * its `oldest` revision and the changes up to its `newest`, which may be the same.
   */
  async *between(since: bigint, until: bigint): AsyncIterable<History | Gap> {
    const live = this.#live;
    if (live !== undefined && until > live.newest)
      throw new Error(`revision ${until} is in the future; the cluster is at ${live.newest}`);
    const gap = (after: bigint, end: bigint): Gap[] => (after < end ? [{ isGap: true, after, until: end }] : []);
    let reached = since;
    let isStarted = false;
    // The backup is read as far as it goes, because the cluster may be compacted meanwhile.
    while (this.archive !== undefined && (live === undefined || reached < live.oldest)) {
      const history = await this.archive.historyFrom(reached, until, !isStarted);
      if (history === undefined || (live !== undefined && history.oldest >= live.oldest)) break;
      yield* gap(reached, history.oldest);
      yield narrowed(history, reached, until);
      [reached, isStarted] = [history.newest, true];
      if (reached >= until) return;
    }
    if (live === undefined || until < live.oldest) return yield* gap(reached, until);
    yield* gap(reached, live.oldest);
    yield narrowed(live, reached, until);
  }

  /** When a revision was written, in milliseconds since 1970. Undefined unless a continuous backup has recorded it. */
  async timeOf(revision: bigint): Promise<number | undefined> {
    return this.archive?.timeOf(revision);
  }

  #needArchive(): RepositoryArchive {
    if (this.archive === undefined) throw new Error("a time needs --from, because only a backup records times");
    return this.archive;
  }
}
