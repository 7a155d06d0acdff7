/**
 * Compares members without a scan, by the hashes that their last ten compactions cached in memory. An upstream member that
 * lacks a requested hash responds with "compacted" for an earlier compaction, but scans for the latest one. Only the latest
 * hash names the revision of the one before, so a member's metrics must first show that it has the latest. Failing that,
 * Kubernetes records the revisions of its compactions in a key.
 *
 * Source: etcd server/storage/mvcc/{hash,kvstore,kvstore_compaction}.go.
 */
import type { Metrics } from "../base/metrics-reader.ts";
import type { Clock } from "../platform/clock.ts";
import { sleep } from "../platform/sleep.ts";
import type { ClientTarget } from "./client-target.ts";
import type { HashCollector, HashResponse } from "./collector.ts";
import { Comparison } from "./comparison.ts";

const POLL_MS = 1_000;
const POLLS_MAX = 3;
const KUBERNETES_COMPACTION_KEY = "compact_rev_key";

/** The counts are since the start of the process. */
interface Compactions {
  readonly revision: number;
  /** Includes requests that failed with "compacted", and excludes a compaction that was resumed at startup. */
  readonly applied: number;
  /** Those that have compacted the index, which precedes the rows. */
  readonly indexed: number;
  readonly indexMs: number;
  readonly finished: number;
  readonly finishedAtSeconds: number;
  readonly hasReceivedSnapshot: boolean;
}

/** @returns comparisons for the latest compaction and, if a member lacks its hash, for the previous compaction. */
export async function compareCachedHashes(
  collector: HashCollector,
  members: readonly ClientTarget[],
): Promise<Comparison[]> {
  const kinds = await Promise.all(members.map((member) => member.isUpstream().catch(() => undefined)));
  const upstream = members.filter((_, at) => kinds[at] === true);
  const others = members.filter((_, at) => kinds[at] === false);
  const states = (await Promise.all(upstream.map((member) => observe(collector.clock, member)))).flat();
  const revision = Math.max(0, ...states.map((state) => state.revision));
  const newestSeconds = Math.max(...states.map((state) => state.finishedAtSeconds));
  const withLatest = states.filter(
    (state) =>
      state.revision === revision &&
      state.isIdle &&
      state.applied > 0 &&
      state.finished > 0 &&
      // A snapshot advances the compact revision without a compaction.
      (!state.hasReceivedSnapshot || state.finishedAtSeconds === newestSeconds),
  );
  const latest =
    revision === 0
      ? []
      : await collectCached(collector, [...withLatest.map(({ member }) => member), ...others], revision);
  const found = new Comparison(revision, latest, true);
  if (latest.length === members.length || upstream.length === 0) return [found];
  const previous = latest.at(0)?.hash?.compactRevision ?? (await previousOfKubernetes(upstream[0])) ?? 0;
  if (previous <= 0) return [found];
  const isPast = await Promise.all(members.map((member) => member.isCompacted(previous)));
  const withPrevious = members.filter((_, at) => isPast[at] && kinds[at] !== undefined);
  const earlier = await collectCached(collector, withPrevious, previous);
  return [found, new Comparison(previous, earlier, true)];
}

/** The API server writes the revision to the key before each compaction, so the key has the previous one at that revision. */
async function previousOfKubernetes(member: ClientTarget): Promise<number | undefined> {
  const latest = await member.revisionIn(KUBERNETES_COMPACTION_KEY, 0);
  return latest && member.revisionIn(KUBERNETES_COMPACTION_KEY, latest);
}

/** No metric shows that a compaction overlapped the one before and cached nothing. The first scan then ends the round. */
async function collectCached(
  collector: HashCollector,
  members: readonly ClientTarget[],
  revision: number,
): Promise<HashResponse<ClientTarget>[]> {
  const kinds = await Promise.all(members.map((member) => member.isUpstream()));
  const hasBlocked = ({ target, hash }: HashResponse<ClientTarget>): boolean =>
    kinds[members.indexOf(target)] && hash?.compactRevision === revision;
  const responses = await collector.collect(members, {
    revision,
    mayScan: true,
    isEnough: (received) => received.some(hasBlocked),
  });
  return responses.filter(({ hash }) => hash !== undefined && hash.compactRevision < revision);
}

/** Waits briefly for a running compaction. @returns nothing if the member has no metrics. */
async function observe(
  clock: Clock,
  member: ClientTarget,
): Promise<(Compactions & { readonly member: ClientTarget; readonly isIdle: boolean })[]> {
  let earlier: Compactions | undefined;
  for (let poll = 1; ; poll++) {
    const metrics = await member.scrape();
    if (metrics === undefined) return [];
    const state = compactionsIn(metrics);
    const { applied, indexed, indexMs, finished, revision } = state;
    // While the index is being compacted, the counts look like those after a failed request. Only time separates the two.
    const isIdle = indexed === finished && (applied === finished || earlier?.revision === revision);
    if (isIdle || poll === POLLS_MAX) return [{ ...state, member, isIdle }];
    earlier = state;
    await sleep(clock, POLL_MS + (2 * indexMs) / Math.max(indexed, 1));
  }
}

function compactionsIn(metrics: Metrics): Compactions {
  const mvcc = (name: string): number => metrics.value(`etcd_debugging_mvcc_${name}`) ?? 0;
  return {
    revision: mvcc("compact_revision"),
    applied: metrics.value("etcd_server_apply_duration_seconds_count", { op: "Compaction", success: "true" }) ?? 0,
    indexed: mvcc("index_compaction_pause_duration_milliseconds_count"),
    indexMs: mvcc("index_compaction_pause_duration_milliseconds_sum"),
    finished: mvcc("db_compaction_total_duration_milliseconds_count"),
    finishedAtSeconds: mvcc("db_compaction_last"),
    hasReceivedSnapshot: (metrics.value("etcd_snap_db_save_total_duration_seconds_count") ?? 0) > 0,
  };
}
