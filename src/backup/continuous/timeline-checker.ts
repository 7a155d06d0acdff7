/**
 * The uploader's check that a restore would work: it reads back the newest base and each segment after it once, and looks
 * for missing entries in the listing. It needs no age identity.
 */
import { isBaseIntact } from "../repository/bases.ts";
import type { Base, Segment } from "../repository/keys.ts";
import { isSegmentIntact } from "../repository/read-segment.ts";
import { listSegments } from "../repository/segment-listing.ts";
import { addToRuns, reachOf, type Run } from "../repository/windows.ts";
import { isPermanent, type StoreError } from "../store/object-store.ts";
import { type BackupContext, reportProblem } from "./context.ts";
import type { TimelineFinder } from "./timeline-finder.ts";
import type { TimelineState } from "./timeline-state.ts";

/** A full check lists the whole window, and reads the newest base and its segments again. */
const fullCheckIntervalMs = 86_400_000;
const firstFullCheckMs = 600_000;
/** Segments read in one check, so that a new uploader's first check ends soon. Later checks continue. */
const readsMax = 3_000;

export interface Checked {
  /** The segments after the newest base. */
  readonly segments: number;
  readonly bytes: number;
  /** Whether entries were found missing or corrupt. */
  readonly hasNewGap: boolean;
}

export class TimelineChecker {
  /** The key of the base from which the last check could not read everything, for lack of a permission or a key. */
  unreadableKey: string | undefined;
  readonly #context: BackupContext;
  readonly #state: TimelineState;
  readonly #finder: TimelineFinder;
  /** The key and size of the base that was last found intact. */
  #intactBase = "";
  /** The segments that end up to here were read. */
  #readIndex = 0;
  #fullCheckDueMs: number;
  /** The first permanent failure of a read in this check. */
  #denied: StoreError | undefined;

  constructor(context: BackupContext, state: TimelineState, finder: TimelineFinder) {
    this.#finder = finder;
    this.#context = context;
    this.#state = state;
    this.#fullCheckDueMs = context.member.platform.clock.monotonic() + firstFullCheckMs;
  }

  /** Whether the base is new to this checker, or its size has changed. */
  isUnread(base: Base): boolean {
    const isKnown = this.#intactBase === `${base.key} ${base.size}` || this.unreadableKey === base.key;
    return this.#state.recordOf(base) !== undefined && !isKnown;
  }

  markIntact({ key, size }: Pick<Base, "key" | "size">): void {
    this.#intactBase = `${key} ${size}`;
  }

  /** Makes the next check a full one. */
  distrust(): void {
    this.#intactBase = "";
    this.#readIndex = this.#fullCheckDueMs = 0;
  }

  reportDamaged(key: string): void {
    if (this.#state.damaged.has(key)) return;
    this.#state.damaged.add(key);
    this.#context.counters.failures.base++;
    reportProblem(this.#context, "a base in the backup repository is corrupt", { key });
  }

  /** @param anchor - the base from which a restore would start. @param head - known to have been uploaded. */
  async check(anchor: () => Base | undefined, head: Segment): Promise<Checked> {
    const { clock } = this.#context.member.platform;
    const isFull = clock.monotonic() >= this.#fullCheckDueMs;
    if (isFull) this.distrust();
    this.#denied = undefined;
    const base = await this.#findIntact(anchor);
    if (base === undefined) return { segments: 0, bytes: 0, hasNewGap: false };
    const start = isFull ? (this.#state.windowStart ?? base) : base;
    const { runs, segments, bytes } = await this.#scan(start, base);
    this.#noteDenial(base);
    const hasNewGap = await this.#recordGaps(start, runs, head);
    if (isFull) this.#fullCheckDueMs = clock.monotonic() + fullCheckIntervalMs;
    return { segments, bytes, hasNewGap };
  }

  async #findIntact(anchor: () => Base | undefined): Promise<Base | undefined> {
    const state = this.#state;
    for (let base = anchor(); base !== undefined; base = anchor()) {
      const record = state.recordOf(base);
      if (record === undefined || this.#intactBase === `${base.key} ${base.size}`) return base;
      const isIntact = await this.#unlessDenied(isBaseIntact(this.#context.store, base.key, record, state.signal));
      if (isIntact === undefined) return base;
      if (isIntact) this.markIntact(base);
      else {
        this.reportDamaged(base.key);
        await state.refresh();
      }
    }
    return undefined;
  }

  /** A denied read says nothing about the object, and must not stop the bases. */
  async #unlessDenied(reading: Promise<boolean>): Promise<boolean | undefined> {
    try {
      return await reading;
    } catch (error) {
      if (!isPermanent(error)) throw error;
      this.#denied ??= error;
      return undefined;
    }
  }

  #noteDenial({ key }: Base): void {
    this.unreadableKey = this.#denied && key;
    if (this.#denied === undefined) return;
    this.#context.counters.failures.base++;
    reportProblem(this.#context, "cannot read the backup back", { error: this.#denied });
  }

  /** A copy of a member's disk writes to the same timeline. @throws {Error} if one of the segments has another history. */
  async #requireOwn(...segments: readonly Segment[]): Promise<void> {
    for (const segment of segments) {
      if ((await this.#finder.compare(this.#state.timeline.id, segment)) === "different")
        throw new Error(`${this.#context.store.url}/${segment.key} belongs to another cluster with the same ID`);
    }
  }

  /** A corrupt segment counts as missing. */
  async #scan(start: Base, base: Base): Promise<{ runs: Run[]; segments: number; bytes: number }> {
    const { store } = this.#context;
    const { timeline, signal } = this.#state;
    const result = { runs: [] as Run[], segments: 0, bytes: 0 };
    const readUpTo = Math.max(this.#readIndex, base.index);
    let [reads, readIndex, isIntact] = [0, readUpTo, true];
    let previous: Segment | undefined;
    for await (const segment of listSegments(store, timeline.id, start.index + 1, signal)) {
      if (segment.first <= (previous?.index ?? start.index - 1)) await this.#requireOwn(previous ?? segment, segment);
      previous = segment;
      if (segment.index > base.index) {
        result.segments++;
        result.bytes += segment.size;
      }
      if (segment.index > readUpTo && this.#denied === undefined && reads++ < readsMax) {
        const isReadable = await this.#unlessDenied(isSegmentIntact(store, segment, signal));
        isIntact &&= isReadable === true;
        if (isIntact) readIndex = segment.index;
        if (isReadable === false) continue;
      }
      addToRuns(result.runs, segment);
    }
    if (previous !== undefined) await this.#requireOwn(previous);
    this.#readIndex = readIndex;
    return result;
  }

  async #recordGaps(start: Base, runs: readonly Run[], head: Segment): Promise<boolean> {
    const state = this.#state;
    let reach = reachOf(start, runs);
    if (reach.index >= head.index) return false;
    // Another member may have deleted the base and its segments as expired.
    await state.refresh();
    if (!state.bases.some(({ key }) => key === start.key)) return false;
    let hasNewGap = false;
    while (reach.index < head.index) {
      const { index, revision } = reach;
      const next = runs.find(({ first }) => first > index);
      const gap = { kind: "gap", first: index + 1, index: next === undefined ? head.index : next.first - 1 } as const;
      reach = next?.end ?? head;
      if (state.notes.some((note) => note.kind === "gap" && note.first <= gap.first && note.index >= gap.index))
        continue;
      await state.addNote(gap);
      hasNewGap = true;
      this.#context.counters.gaps++;
      reportProblem(this.#context, "changes are missing from the backup repository", {
        timeline: state.timeline.id,
        "last-restorable-revision": revision,
        "first-missing-index": gap.first,
        "last-missing-index": gap.index,
      });
    }
    return hasNewGap;
  }
}
