/** The member's backup repositories, as the reason not to bootstrap an empty cluster and as the source of a restore. */
import { type Refusal, refusalIn } from "../backup/judgement/refusal.ts";
import { describePoint } from "../backup/repository/repository.ts";
import { summarizeTimelines, type TimelineSummary } from "../backup/repository/timeline-summary.ts";
import { type ObjectStore, StoreError } from "../backup/store/object-store.ts";
import { messageOf } from "../base/errors.ts";
import { formatId } from "../membership/member.ts";
import { planRestore, type RestorePlan } from "../offline/restore/restore-plan.ts";
import { defaultBump, type MemberOptions, restorePoint } from "../offline/restore/restore-point.ts";
import { listSavedSnapshots } from "../offline/restore/select-snapshot.ts";
import type { Platform } from "../platform/platform.ts";
import type { PinnedRestore } from "./bootstrap-plan.ts";
import { readContents, RestoreChoice } from "./restore-choice.ts";
import { RetryBackoff } from "./retry-backoff.ts";
import { JoinBlockedError } from "./join-blocked.ts";

/** After a failure, which plans the restore of each advised timeline. */
const selectionRetryMs = { first: 2_000, max: 30_000 };
const advisedTimelinesMax = 8;

/** A waiting member may have left a record in its data directory, and `quorate restore` needs an empty one. */
export const manualRestoreAdvice =
  "stop the members, empty their data directories, and run `quorate restore` on each; any other flags named here are that command's";

interface Selection {
  readonly pinned: PinnedRestore;
  /** Equal on members that would restore the same. */
  readonly description: string;
}

export interface BackupSourceOptions {
  /** Each opens a repository, which the caller closes. The continuous one comes first. */
  readonly repositories: readonly (() => Promise<ObjectStore>)[];
  /** The path of a repository that is a directory. */
  readonly directory: string | undefined;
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
  readonly #localUrls: readonly string[];
  readonly #selections: RetryBackoff;
  /** Logged once, although a waiting member selects the state repeatedly. */
  readonly #warnings = new Set<string>();

  /** @param localUrls - the peer URLs in `--initial-cluster`. */
  constructor(options: BackupSourceOptions, platform: Platform, localUrls: readonly string[]) {
    this.#localUrls = localUrls;
    this.#selections = new RetryBackoff(platform.clock, selectionRetryMs);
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
      throw new JoinBlockedError(
        `--quorate-auto-join-restore-url is set, but this cluster's own repository ${own[0]} holds data`,
        "to restore that data, remove the flag and any --quorate-auto-join-timeline; otherwise give the members an empty backup repository",
      );
    }
    const urls = await urlsWithData([source]);
    if (urls.length > 0) return urls;
    throw new JoinBlockedError(
      "--quorate-auto-join-restore-url holds no backup",
      "correct the URL, or mount the directory",
    );
  }

  /** Call if a restore was requested and no repository holds data. @throws {JoinBlockedError} if one should. */
  noteNothingToRestore(): void {
    const { timeline, directory } = this.#options;
    // A mount point without its volume looks like an empty repository.
    if (directory !== undefined) {
      throw new JoinBlockedError(
        `all members are empty, and the backup directory ${directory} holds no backup`,
        "mount its volume, which may hold the only copy of the data; for an empty cluster, restart the members without " +
          "--quorate-auto-join-restore, or without restore.enabled in the Helm chart",
      );
    }
    if (timeline === undefined) return this.#warn("no repository holds a backup, so nothing is restored");
    throw new JoinBlockedError(
      `--quorate-auto-join-timeline selects ${timeline}, but no repository holds a backup`,
      "correct the backup repository; for an empty cluster, remove the flag and any --initial-cluster-state=existing",
    );
  }

  /** Selects the latest state in the repositories. @throws {JoinBlockedError} */
  pin(urls: readonly string[]): Promise<Selection> {
    return this.#selections.attempt(async () => {
      const contents = [];
      for (const url of urls) contents.push(await this.#withStore(url, readContents));
      const choice = new RestoreChoice(contents, this.#localUrls);
      // An unreadable file fails before the download.
      await this.#options.identities();
      return this.#select(urls, choice).catch(async (error: unknown) => {
        if (error instanceof JoinBlockedError || error instanceof StoreError) throw error;
        throw new JoinBlockedError(
          `cannot select the latest state: ${messageOf(error)}`,
          `${await this.#advise(urls[0], choice)}${choicesOf(refusalIn(error))}`,
        );
      });
    });
  }

  async #select(urls: readonly string[], choice: RestoreChoice): Promise<Selection> {
    const selected = this.#options.timeline;
    if (selected === undefined) choice.requireOneDeployment();
    const plans = [];
    for (const url of selected === undefined ? urls : urls.slice(0, 1)) {
      plans.push({ url, ...(await this.#planLatest(url, selected, choice)) });
    }
    const latest = plans.reduce((best, plan) => (plan.end.revision > best.end.revision ? plan : best));
    const { url, end, timeline, clusterId, base } = latest;
    if (selected === undefined && this.#options.source === undefined)
      choice.requireNoUnknownPredecessor(clusterId, timeline?.id);
    const rival = plans.find((plan) => plan.end.timeMs > end.timeMs && plan.clusterId !== clusterId);
    if (rival !== undefined) {
      throw new JoinBlockedError(
        `${url} has the highest revision, but ${rival.url} has a later backup of another cluster`,
        "configure only the repository that is to be restored",
      );
    }
    for (const warning of [...plans.flatMap((plan) => plan.warnings), ...this.#warningsFor(latest, choice)])
      this.#warn(warning);
    const highestRevision = Math.max(...plans.map((plan) => plan.highestRevision));
    const position = timeline === undefined ? end.revision : end.index;
    const bumpRevision = defaultBump(end.revision, highestRevision, this.#platform.clock.now());
    // Another cluster's repository may grow, so that no two members find the same end. All restore the first member's.
    const extent = this.#options.source === undefined ? ` up to index ${position}` : "";
    return {
      pinned: { url, sourceClusterId: clusterId, timeline: timeline?.id, position, bumpRevision },
      description: `${url}/${timeline === undefined ? base.key : `timelines/${timeline.id}${extent}`}`,
    };
  }

  async #planLatest(url: string, timeline: string | undefined, choice: RestoreChoice): Promise<RestorePlan> {
    const identities = await this.#options.identities();
    const plan = await this.#withStore(url, (store) =>
      planRestore({ store, identities, timeline }, { kind: "latest" }),
    );
    const successor = timeline === undefined ? undefined : choice.successorOf(plan.timeline?.id);
    if (successor === undefined) return plan;
    throw new Error(
      `--quorate-auto-join-timeline selects ${plan.timeline?.id}, which timeline ${successor.id} continues`,
    );
  }

  /** Names only timelines that {@link #planLatest} accepts. */
  async #advise(url: string, choice: RestoreChoice): Promise<string> {
    const isLocal = ({ timeline }: TimelineSummary): number => Number(choice.isLocal(timeline.clusterId));
    const likelyFirst = choice.timelines.toReversed().sort((a, b) => isLocal(b) - isLocal(a));
    const flags = [];
    for (const summary of likelyFirst.slice(0, advisedTimelinesMax)) {
      const { id } = summary.timeline;
      const plan = await this.#planLatest(url, id, choice).catch(() => undefined);
      if (plan !== undefined) flags.push(`--quorate-auto-join-timeline=${id} (${choice.describeTimeline(summary)})`);
    }
    const restart = flags.length === 0 ? "" : `restart the members with ${flags.join(" or ")}; or `;
    return `${restart}move the unwanted timelines and snapshots out of the repository; or ${manualRestoreAdvice}`;
  }

  *#warningsFor({ clusterId, timeline }: RestorePlan, choice: RestoreChoice): Iterable<string> {
    const { source, timeline: selected } = this.#options;
    const cluster = choice.describeCluster(clusterId);
    const newest = choice.timelines.at(-1)?.timeline.id;
    if (source === undefined && choice.isForeign(clusterId))
      yield `this deployment will write to the repository of ${cluster}; a rehearsal must use --quorate-auto-join-restore-url instead`;
    if (selected === undefined && choice.mayBeCopy(clusterId))
      yield `the latest state is of ${cluster}; check that it was not a rehearsal`;
    if (selected !== undefined && newest !== timeline?.id)
      yield `--quorate-auto-join-timeline selects ${timeline?.id}, so the writes of the later timeline ${newest} are not included`;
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
    throw new JoinBlockedError(`the cluster is restored from ${url}, which is not a backup repository of this member`);
  }
}

function choicesOf(refusal: Refusal | undefined): string {
  const texts = (refusal?.judgement === undefined ? [] : refusal.choices).map(({ description, flags }) => {
    const words = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
    return `${words.join(" ")} restores ${description}`;
  });
  return texts.map((text) => `; ${text}`).join("");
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
