/**
 * What changed in a window of history, or between two snapshots. The values and the summaries are in temporary files, which hold
 * nothing that `--encryption-config` has decrypted. Memory grows by some 200 bytes for each written key, whatever its values.
 */
import type { TemporaryFiles } from "../../offline/inspect/temporary-files.ts";
import type { Clock } from "../../platform/clock.ts";
import { slicerOf } from "../../platform/slicer.ts";
import type { History } from "../history/history.ts";
import type { Past } from "../history/past.ts";
import type { Scope } from "../history/scope.ts";
import type { Decryptor } from "../kubernetes/encryption-config.ts";
import { placeOf } from "../kubernetes/layout.ts";
import {
  type Collected,
  collectDifferences,
  type Collector,
  collectWindow,
  type ChangeGap,
} from "./collect-versions.ts";
import { type Change, KeySummarizer, type KeySummary } from "./key-change.ts";
import { type Write, writesOf } from "./key-writes.ts";
import { groupByOwner, type GroupIndex } from "./owner-groups.ts";
import { RecordFile } from "./record-file.ts";
import { VersionLog } from "./version-log.ts";
import type { Window } from "./window.ts";
import { countWrites, RevisionTimes, type WriteCounts } from "./write-counts.ts";

export interface ChangeOptions {
  readonly scope: Scope;
  readonly clock: Clock;
  /** Selects the keys that this field manager has written, or may have, from its first write on; and their dependents. */
  readonly manager?: string | undefined;
  /** Hides no write. */
  readonly showsAll?: boolean;
  readonly decryptor?: Decryptor | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Called for each step of a phase: looking up the times of the writes, then comparing the keys. */
  readonly onProgress?: (done: number, total: number) => void;
}

/** Numbers of writes. `unchanged`: writes that left both the content and the status as they were. */
export type Hidden = Record<"leases" | "events" | "status" | "unchanged", number>;

export interface ChangeGroup {
  /** Either the topmost key is listed, or `owner` names it. */
  readonly change: Change | undefined;
  readonly owner: { readonly kind: string; readonly namespace: string; readonly name: string } | undefined;
  /** At any depth, oldest first. */
  readonly dependents: readonly Change[];
}

interface Stored extends KeySummary {
  readonly revisions: readonly number[];
}

const hiddenResources = new Map<string | undefined, keyof Hidden>([
  ["events", "events"],
  ["leases", "leases"],
  ["masterleases", "leases"],
  ["peerserverleases", "leases"],
]);

export class ChangeSet implements Disposable {
  readonly hidden: Hidden = { leases: 0, events: 0, status: 0, unchanged: 0 };
  /** The number of listed keys of each type. */
  readonly counts: Partial<Record<Change["type"], number>> = {};
  /** Keys that the selected manager does not manage, but that had a write of an unknown manager. They are not listed. */
  unattributedKeys = 0;
  gaps: readonly ChangeGap[] = [];
  readonly #options: ChangeOptions;
  readonly #log: VersionLog;
  readonly #summaries: RecordFile;
  readonly #listedRevisions: number[] = [];
  #times = new RevisionTimes([]);
  #groups: readonly GroupIndex[] = [];

  private constructor(options: ChangeOptions, createFile: TemporaryFiles) {
    this.#options = options;
    this.#log = new VersionLog(createFile);
    this.#summaries = new RecordFile(createFile);
  }

  /** The result does not depend on `past` any more. The caller disposes of it. */
  static read(past: Past, window: Window, options: ChangeOptions): Promise<ChangeSet> {
    const collect = (collector: Collector): Promise<Collected> => collectWindow(past, window, collector);
    return new ChangeSet(options, past.space.createFile).#fill(collect, (revision) => past.timeOf(BigInt(revision)));
  }

  /** Compares the newest states of two histories, which may be those of different clusters. */
  static compare(
    [earlier, later]: readonly [History, History],
    createFile: TemporaryFiles,
    options: ChangeOptions,
  ): Promise<ChangeSet> {
    const { range, filter } = options.scope;
    const [before, after] = [earlier, later].map((history) => history.read(range, history.newest, { filter }));
    const collect = async (collector: Collector): Promise<Collected> => {
      await collectDifferences(before, after, [0, 1], collector);
      return { revisions: [], gaps: [] };
    };
    return new ChangeSet(options, createFile).#fill(collect, async () => undefined);
  }

  get groupCount(): number {
    return this.#groups.length;
  }

  /** Oldest first. @param start - the index of the first group. */
  *groups(start = 0): Generator<ChangeGroup> {
    const changeAt = (offset: number): Change => this.#summaryAt(offset).change!;
    for (let at = start; at < this.#groups.length; at++) {
      const { top, dependents = [] } = this.#groups[at];
      yield {
        change: typeof top === "number" ? changeAt(top) : undefined,
        owner: typeof top === "number" ? undefined : { kind: top.kind, namespace: top.namespace, name: top.name },
        dependents: dependents.map(changeAt).sort((a, b) => (a.revision ?? Infinity) - (b.revision ?? Infinity) || 0),
      };
    }
  }

  /** The writes that a change consists of, oldest first. Their versions are not masked: show them with `diffValues`. */
  writes(change: Pick<Change, "head" | "skippedWrites">): IteratorObject<Write> {
    return this.allWrites(change).filter((write) => this.#isListed(write));
  }

  /** As {@link writes}, with the hidden writes that follow the first one. */
  allWrites({ head, skippedWrites }: Pick<Change, "head" | "skippedWrites">): IteratorObject<Write> {
    const { etcdPrefix, foreignPrefixes } = this.#options.scope;
    const context = {
      reading: { etcdPrefix, foreignPrefixes, decryptor: this.#options.decryptor },
      timeOf: this.#times.timeOf,
    };
    return writesOf(this.#log.states(head), context).drop(skippedWrites);
  }

  /** Counts the listed writes. */
  writeCounts(bucketsMax: number): WriteCounts {
    return countWrites(this.#listedRevisions, this.#times, bucketsMax);
  }

  [Symbol.dispose](): void {
    this.#log.close();
    this.#summaries.close();
  }

  async #fill(
    collect: (collector: Collector) => Promise<Collected>,
    timeOf: (revision: number) => Promise<number | undefined>,
  ): Promise<this> {
    const { scope, signal, clock, onProgress } = this.#options;
    const slices = slicerOf(clock).pace("changes");
    const pace = { due: () => slices.due(), nextSlice: () => slices.nextSlice().then(() => signal?.throwIfAborted()) };
    try {
      const { revisions, gaps } = await collect({ scope, signal, log: this.#log, admits: (key) => this.#admits(key) });
      this.gaps = gaps;
      this.#times = new RevisionTimes(revisions);
      let done = 0;
      await this.#times.load(async (revision) => {
        if (pace.due()) await pace.nextSlice();
        onProgress?.(++done, revisions.length);
        return timeOf(revision);
      });
      await this.#summarize(pace);
      return this;
    } catch (error) {
      this[Symbol.dispose]();
      throw error;
    }
  }

  #admits(key: string): boolean {
    const { scope, showsAll = false } = this.#options;
    const hidden = showsAll ? undefined : hiddenResources.get(placeOf(key, scope)?.resource);
    if (hidden !== undefined) this.hidden[hidden]++;
    return hidden === undefined;
  }

  #isListed({ routine }: Write): boolean {
    return routine === undefined || this.#options.showsAll === true;
  }

  async #summarize(pace: Parameters<typeof groupByOwner>[1]): Promise<void> {
    const { scope, manager, onProgress } = this.#options;
    const { heads } = this.#log;
    const offsets: number[] = [];
    const ownerIds = new Set<string>();
    let done = 0;
    for (const [key, head] of heads) {
      onProgress?.(++done, heads.size);
      const { admits } = scope;
      if (admits !== undefined && !this.#log.states(head).some(({ kv }) => kv !== undefined && admits(key, kv.value)))
        continue;
      const summarizer = new KeySummarizer(key, head, manager);
      for (const write of this.allWrites({ head, skippedWrites: 0 })) {
        if (pace.due()) await pace.nextSlice();
        const isListed = this.#isListed(write);
        summarizer.add(write, isListed);
        if (!isListed && write.routine !== undefined) this.hidden[write.routine]++;
      }
      const summary: Stored = { ...summarizer.finish(), revisions: summarizer.revisions.filter(Number.isFinite) };
      if (summary.owner !== undefined) ownerIds.add(summary.owner.id);
      offsets.push(this.#summaries.append(Buffer.from(JSON.stringify(summary))));
    }
    heads.clear();
    const read = (offset: number): Stored => this.#summaryAt(offset);
    this.#groups = await groupByOwner({ offsets, ownerIds, read }, pace, ({ change, revisions }, isListed) => {
      if (change === undefined) return;
      if (isListed) {
        this.counts[change.type] = (this.counts[change.type] ?? 0) + 1;
        for (const revision of revisions) this.#listedRevisions.push(revision);
      } else if (change.managers.includes(null) && change.owner === undefined) this.unattributedKeys++;
    });
  }

  #summaryAt(offset: number): Stored {
    return JSON.parse(this.#summaries.read(offset).toString()) as Stored;
  }
}
