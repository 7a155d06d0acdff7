/** The member's backup repositories, as the reason not to bootstrap an empty cluster and as the source of a restore. */
import { describePoint } from "../backup/repository/repository.ts";
import { summarizeTimelines } from "../backup/repository/timeline-summary.ts";
import type { ObjectStore } from "../backup/store/object-store.ts";
import { formatId } from "../membership/member.ts";
import { planRestore } from "../offline/restore/restore-plan.ts";
import { defaultBump, type MemberOptions, restorePoint } from "../offline/restore/restore-point.ts";
import { listSavedSnapshots } from "../offline/restore/select-snapshot.ts";
import type { Platform } from "../platform/platform.ts";
import type { PinnedRestore } from "./bootstrap-plan.ts";
import { Wait } from "./wait.ts";

export interface BackupSourceOptions {
  /** Each opens a repository, which the caller closes. The continuous one comes first. */
  readonly repositories: readonly (() => Promise<ObjectStore>)[];
  /** `--quorate-auto-join-timeline`. */
  readonly timeline: string | undefined;
  /** Reads `--quorate-auto-join-identity-file`. */
  readonly identities: () => Promise<readonly string[]>;
}

export class BackupSource {
  readonly #options: BackupSourceOptions;
  readonly #platform: Platform;

  constructor(options: BackupSourceOptions, platform: Platform) {
    this.#options = options;
    this.#platform = platform;
  }

  /** @returns the URL of the first repository that holds data. Rejects if one cannot be read. */
  async findData(): Promise<string | undefined> {
    for (const open of this.#options.repositories) {
      const store = await open();
      try {
        const { summaries } = await summarizeTimelines(store);
        if (summaries.length > 0 || (await listSavedSnapshots(store)).length > 0) return store.url;
      } finally {
        store.close();
      }
    }
    return undefined;
  }

  /** Selects the latest state. */
  pin(url: string): Promise<PinnedRestore> {
    const { timeline, identities } = this.#options;
    return this.#withStore(url, async (store) => {
      const plan = await planRestore({ store, identities: await identities(), timeline }, { kind: "latest" });
      if (timeline !== undefined) await rejectObsolete(store, plan.timeline?.id);
      for (const warning of plan.warnings) this.#warn(warning);
      const { end, highestRevision } = plan;
      return {
        url,
        sourceClusterId: plan.clusterId,
        timeline: plan.timeline?.id,
        position: plan.timeline === undefined ? end.revision : end.index,
        bumpRevision: defaultBump(end.revision, highestRevision),
      };
    });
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
    this.#platform.log.withCaller("auto-join/backup-source.ts").warn("the restore has a warning", { warning });
  }

  async #withStore<T>(url: string, use: (store: ObjectStore) => Promise<T>): Promise<T> {
    for (const open of this.#options.repositories) {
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

/** A flag that was left in place after one restore must not discard everything written since at the next. */
async function rejectObsolete(store: ObjectStore, id: string | undefined): Promise<void> {
  const { summaries } = await summarizeTimelines(store);
  const successor = summaries.find(({ timeline }) => id !== undefined && timeline.parent?.timeline === id);
  if (successor === undefined) return;
  throw new Wait(
    `--quorate-auto-join-timeline selects ${id}, which timeline ${successor.timeline.id} continues`,
    "remove the flag or select the later timeline; to discard the later writes, run `quorate restore` on each member",
  );
}
