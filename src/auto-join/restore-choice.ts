/**
 * What members may restore without an operator, who would read the plan of `quorate restore`:
 *
 *     no timeline is selected    the latest state, if all backups are of one deployment
 *     a timeline is selected     that timeline, unless a restorable timeline of the same deployment continues it
 */
import { otherDeployments, recordedPeerUrls, type Writer, writersOf } from "../backup/repository/deployment.ts";
import { mayHaveRestartedEmpty, relate } from "../backup/repository/lineage.ts";
import { getMetadata } from "../backup/repository/snapshots.ts";
import { describeLastWrite, summarizeTimelines, type TimelineSummary } from "../backup/repository/timeline-summary.ts";
import type { Timeline } from "../backup/repository/timeline.ts";
import { type ObjectStore, unlessPermanent } from "../backup/store/object-store.ts";
import { listSavedSnapshots } from "../offline/restore/select-snapshot.ts";
import { JoinBlockedError } from "./join-blocked.ts";

/** In place of the ID of the cluster that the waiting members will form. */
const localCluster = "local";

export interface RepositoryContents {
  readonly summaries: readonly TimelineSummary[];
  readonly writers: readonly Writer[];
}

/** Of the saved snapshots, it reads the record of each cluster's newest. */
export async function readContents(store: ObjectStore): Promise<RepositoryContents> {
  const { summaries } = await summarizeTimelines(store);
  const writers = writersOf(summaries.map(({ timeline }) => timeline));
  const newest = new Map((await listSavedSnapshots(store)).map(({ clusterId, key }) => [clusterId, key]));
  for (const [clusterId, key] of newest) {
    const record = await getMetadata(store, key).catch(unlessPermanent);
    writers.push({ clusterId, peerUrls: recordedPeerUrls(record?.peerUrls) });
  }
  return { summaries, writers };
}

export class RestoreChoice {
  /** Those of the first repository, to which `--quorate-auto-join-timeline` refers. */
  readonly timelines: readonly TimelineSummary[];
  readonly #writers: readonly Writer[];
  readonly #localUrls: readonly string[];

  /** @param localUrls - the peer URLs in `--initial-cluster`. */
  constructor(repositories: readonly RepositoryContents[], localUrls: readonly string[]) {
    this.timelines = repositories[0].summaries;
    this.#writers = repositories.flatMap(({ writers }) => writers);
    this.#localUrls = localUrls;
  }

  /** @throws {Error} that names two of them. */
  requireOneDeployment(): void {
    const first = this.#writers.find(({ peerUrls }) => peerUrls !== undefined)?.clusterId ?? localCluster;
    const other = this.#othersThan(first).findLast((id) => id !== localCluster);
    if (other === undefined) return;
    throw new Error(
      `the backups are of several deployments: ${this.describeCluster(first)}, and ${this.describeCluster(other)}`,
    );
  }

  /**
   * A restore from a snapshot of release 0.3 does not record where that cluster ran, so it may have been this deployment.
   *
   * @throws {JoinBlockedError} if another deployment's cluster would be restored instead of such a one.
   */
  requireNoUnknownPredecessor(latestId: string, latestTimeline: string | undefined): void {
    const hasTimeline = (id: string): boolean => this.timelines.some(({ timeline }) => timeline.clusterId === id);
    const unknown = this.#writers.find(({ clusterId: id }) => this.#urlsOf(id) === undefined && !hasTimeline(id));
    if (unknown === undefined || !this.isForeign(latestId)) return;
    const restoreLatest =
      latestTimeline === undefined
        ? `move the snapshots of cluster ${unknown.clusterId} out of the repository`
        : `restart the members with --quorate-auto-join-timeline=${latestTimeline}`;
    throw new JoinBlockedError(
      `${this.describeCluster(latestId)} may be a rehearsal of ${this.describeCluster(unknown.clusterId)}`,
      `if cluster ${latestId} was a rehearsal, move its timelines and snapshots out of the repository; if it was production, ${restoreLatest}`,
    );
  }

  /** The newest timeline whose writes would be discarded by a flag that was left in place after an earlier restore. */
  successorOf(id: string | undefined): Timeline | undefined {
    const selected = this.timelines.find(({ timeline }) => timeline.id === id);
    if (selected === undefined) return undefined;
    const others = this.#othersThan(selected.timeline.clusterId);
    return this.timelines.findLast((later) => {
      const { clusterId } = later.timeline;
      const isSameDeployment = !others.includes(clusterId) || this.isLocal(clusterId);
      return later.bases.length > 0 && isSameDeployment && this.#continues(later, selected);
    })?.timeline;
  }

  /** A cluster with unknown peer URLs is neither local nor foreign. */
  isLocal(clusterId: string): boolean {
    return this.#urlsOf(clusterId) !== undefined && !this.isForeign(clusterId);
  }

  isForeign(clusterId: string): boolean {
    return this.#othersThan(localCluster).includes(clusterId);
  }

  /** Whether the cluster shares the repository, and nothing shows where it ran. */
  mayBeCopy(clusterId: string): boolean {
    return this.#urlsOf(clusterId) === undefined && this.#writers.some((other) => other.clusterId !== clusterId);
  }

  describeCluster(clusterId: string): string {
    const urls = this.#urlsOf(clusterId);
    if (urls === undefined) return `cluster ${clusterId} with unrecorded peer URLs`;
    return `cluster ${clusterId} ${this.isLocal(clusterId) ? "of this deployment" : `at ${urls.join(",")}`}`;
  }

  describeTimeline(summary: TimelineSummary): string {
    return `${this.describeCluster(summary.timeline.clusterId)}, last write ${describeLastWrite(summary)}`;
  }

  #urlsOf(id: string): readonly string[] | undefined {
    return this.#writers.findLast(({ clusterId, peerUrls }) => clusterId === id && peerUrls !== undefined)?.peerUrls;
  }

  #othersThan(clusterId: string): string[] {
    return otherDeployments(clusterId, [...this.#writers, { clusterId: localCluster, peerUrls: this.#localUrls }]);
  }

  #continues(later: TimelineSummary, selected: TimelineSummary): boolean {
    if (later.timeline.id <= selected.timeline.id) return false;
    const relation = relate(later.timeline, selected, this.timelines);
    if (relation === "same-log")
      return later.last.index > selected.last.index && !mayHaveRestartedEmpty(later, selected);
    return relation === "superseded" && !this.#branchesBefore(later.timeline, selected.timeline);
  }

  /** Whether `later` was restored from an earlier cluster, and so has none of the writes of `selected`. */
  #branchesBefore(later: Timeline, selected: Timeline): boolean {
    const parent = this.timelines.find(({ timeline }) => timeline.id === later.parent?.timeline)?.timeline;
    if (parent === undefined || parent.id >= later.id || parent.id === selected.id) return false;
    return parent.id < selected.id || this.#branchesBefore(parent, selected);
  }
}
