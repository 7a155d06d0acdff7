/** The member's backup repositories, as the reason not to bootstrap an empty cluster and as the source of a restore. */
import { relate } from "../backup/repository/lineage.ts";
import { describePoint } from "../backup/repository/repository.ts";
import { summarizeTimelines } from "../backup/repository/timeline-summary.ts";
import type { ObjectStore } from "../backup/store/object-store.ts";
import { messageOf } from "../base/errors.ts";
import { formatId } from "../membership/member.ts";
import { planRestore, type RestorePlan } from "../offline/restore/restore-plan.ts";
import { defaultBump, type MemberOptions, restorePoint } from "../offline/restore/restore-point.ts";
import { listSavedSnapshots } from "../offline/restore/select-snapshot.ts";
import type { Platform } from "../platform/platform.ts";
import type { PinnedRestore } from "./bootstrap-plan.ts";
import { Wait } from "./wait.ts";

export interface BackupSourceOptions {
  /** Each opens a repository, which the caller closes. The continuous one comes first. */
  readonly repositories: readonly (() => Promise<ObjectStore>)[];
  /** Opens `--quorate-auto-join-restore-url`, which is then the only repository that is restored. */
  readonly source: (() => Promise<ObjectStore>) | undefined;
  /** `--quorate-auto-join-timeline`. */
  readonly timeline: string | undefined;
  /** Reads `--quorate-auto-join-identity-file`. */
  readonly identities: () => Promise<readonly string[]>;
}

export class BackupSource {
  readonly #options: BackupSourceOptions;
  readonly #platform: Platform;
  /** Logged once, although a waiting member selects the state repeatedly. */
  readonly #warnings = new Set<string>();

  constructor(options: BackupSourceOptions, platform: Platform) {
    this.#options = options;
    this.#platform = platform;
  }

  /** @returns the URLs of the repositories that hold data. Rejects if one cannot be read. */
  async findData(): Promise<string[]> {
    const { repositories, source } = this.#options;
    const own = await urlsWithData(repositories);
    if (source === undefined) return own;
    // The flag may be left from the restore with which this deployment began.
    if (own.length > 0) {
      throw new Wait(
        `--quorate-auto-join-restore-url is set, but this cluster's own repository ${own[0]} holds data`,
        "to restore that data, remove the flag and any --quorate-auto-join-timeline; otherwise give the members an empty backup repository",
      );
    }
    const urls = await urlsWithData([source]);
    if (urls.length > 0) return urls;
    throw new Wait("--quorate-auto-join-restore-url holds no backup", "correct the URL, or mount the directory");
  }

  /** Call if a restore was requested and no repository holds data. @throws {Wait} if a timeline was named. */
  noteNothingToRestore(): void {
    const { timeline } = this.#options;
    if (timeline === undefined) return this.#warn("no repository holds a backup, so nothing is restored");
    throw new Wait(
      `--quorate-auto-join-timeline selects ${timeline}, but no repository holds a backup`,
      "correct the backup repository; for an empty cluster, remove the flag",
    );
  }

  /** Selects the latest state in the repositories. The description is equal on members that would restore the same. */
  async pin(urls: readonly string[]): Promise<{ readonly pinned: PinnedRestore; readonly description: string }> {
    const plans = [];
    for (const url of this.#options.timeline === undefined ? urls : urls.slice(0, 1)) {
      plans.push({ url, ...(await this.#withStore(url, (store) => this.#planLatest(store))) });
    }
    const latest = plans.reduce((best, plan) => (plan.end.revision > best.end.revision ? plan : best));
    const { url, end, timeline, clusterId, base } = latest;
    const rival = plans.find((plan) => plan.end.timeMs > end.timeMs && plan.clusterId !== clusterId);
    if (rival !== undefined) {
      throw new Wait(
        `${url} has the highest revision, but ${rival.url} has a later backup of another cluster`,
        "configure only the repository that is to be restored",
      );
    }
    const highestRevision = Math.max(...plans.map((plan) => plan.highestRevision));
    const position = timeline === undefined ? end.revision : end.index;
    const bumpRevision = defaultBump(end.revision, highestRevision);
    // Another cluster's repository may grow, so that no two members find the same end. All restore the first member's.
    const extent = this.#options.source === undefined ? ` up to index ${position}` : "";
    return {
      pinned: { url, sourceClusterId: clusterId, timeline: timeline?.id, position, bumpRevision },
      description: `${url}/${timeline === undefined ? base.key : `timelines/${timeline.id}${extent}`}`,
    };
  }

  async #planLatest(store: ObjectStore): Promise<RestorePlan> {
    const { timeline, identities } = this.#options;
    const repository = { store, identities: await identities(), timeline };
    const plan = await planRestore(repository, { kind: "latest" }).catch((error: unknown) => {
      const advice = "here `--timeline` is --quorate-auto-join-timeline; or run `quorate restore` on each member";
      throw new Wait(`cannot select the latest state: ${messageOf(error)}`, advice);
    });
    if (timeline !== undefined) await rejectObsolete(store, plan.timeline?.id);
    for (const warning of plan.warnings) this.#warn(warning);
    return plan;
  }

  /** @returns the ID of the restored cluster in hex. */
  restore(pinned: PinnedRestore, member: MemberOptions): Promise<string> {
    const { url, timeline, position, bumpRevision } = pinned;
    const log = this.#platform.log.withCaller("auto-join/backup-source.ts");
    return this.#withStore(url, async (store) => {
      const identities = await this.#options.identities();
      const repository = { store, identities, timeline, clusterId: pinned.sourceClusterId };
      const plan = await planRestore(
        repository,
        timeline === undefined ? { kind: "revision", revision: position } : { kind: "index", index: position },
      );
      log.info("restoring the backup", { url, timeline });
      const onWarning = (warning: string): void => this.#warn(warning);
      const restored = await restorePoint(this.#platform, repository, plan, { ...member, bumpRevision, onWarning });
      const point = describePoint(restored.point);
      log.warn("restored the backup", { url, timeline, point, "start-revision": restored.startRevision });
      return formatId(restored.clusterId);
    });
  }

  #warn(warning: string): void {
    if (this.#warnings.has(warning)) return;
    this.#warnings.add(warning);
    this.#platform.log.withCaller("auto-join/backup-source.ts").warn("the restore has a warning", { warning });
  }

  async #withStore<T>(url: string, use: (store: ObjectStore) => Promise<T>): Promise<T> {
    const { source, repositories } = this.#options;
    for (const open of source === undefined ? repositories : [source]) {
      const store = await open();
      try {
        if (store.url === url) return await use(store);
      } finally {
        store.close();
      }
    }
    throw new Wait(`the cluster is restored from ${url}, which is not a backup repository of this member`);
  }
}

async function urlsWithData(repositories: BackupSourceOptions["repositories"]): Promise<string[]> {
  const urls = new Set<string>();
  for (const open of repositories) {
    const store = await open();
    try {
      const { summaries } = await summarizeTimelines(store);
      if (summaries.length > 0 || (await listSavedSnapshots(store)).length > 0) urls.add(store.url);
    } finally {
      store.close();
    }
  }
  return [...urls];
}

/** A flag that was left in place after one restore must not discard everything written since at the next. */
async function rejectObsolete(store: ObjectStore, id: string | undefined): Promise<void> {
  const { summaries } = await summarizeTimelines(store);
  const selected = summaries.find(({ timeline }) => timeline.id === id);
  if (selected === undefined) return;
  // A timeline that was written to after the restore has later writes of its own.
  const successor = summaries.find(
    ({ timeline }) => timeline.parent?.timeline === id && relate(timeline, selected, summaries) !== "concurrent",
  );
  if (successor === undefined) return;
  throw new Wait(
    `--quorate-auto-join-timeline selects ${id}, which timeline ${successor.timeline.id} continues`,
    "remove the flag or select the later timeline; to discard the later writes, run `quorate restore` on each member",
  );
}
