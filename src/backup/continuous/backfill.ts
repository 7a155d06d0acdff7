/**
 * Uploads entries that the repository lacks and this member's WAL still has: lost or corrupt segments, and the end of a
 * timeline that a member without those entries has left. Every member tries, because their WALs differ.
 */
import { InvariantError } from "../../base/assert.ts";
import { Backoff } from "../../base/backoff.ts";
import { type Note, noteKey, type Segment } from "../repository/keys.ts";
import { isSegmentIntact } from "../repository/read-segment.ts";
import type { Point } from "../repository/repository.ts";
import { findHead, listSegments } from "../repository/segment-listing.ts";
import { fingerprintOf } from "../repository/segment.ts";
import type { ApplyJournal } from "./apply-journal.ts";
import { type BackupContext, rankOf } from "./context.ts";
import type { Predecessor, SegmentWriter } from "./segment-writer.ts";
import type { TimelineState } from "./timeline-state.ts";

/** How long a member leaves a range to a member of lower rank, or to one that makes progress on it. */
const yieldMs = 10_000;
const retryMs = { first: 5_000, max: 600_000 };

export class Backfill {
  readonly #context: BackupContext;
  readonly #state: TimelineState;
  readonly #writer: SegmentWriter;
  /** The times of the entries from before this member entered the timeline. */
  readonly #journal: ApplyJournal;
  /** The keys of the gap notes that this member has closed, or lacks the entries for. */
  readonly #finished = new Set<string>();
  #isParentFinished: boolean;
  #running: Promise<void> | undefined;
  #dueMs: number | undefined;
  readonly #backoff = new Backoff(retryMs);

  constructor(context: BackupContext, state: TimelineState, writer: SegmentWriter, journal: ApplyJournal) {
    this.#context = context;
    this.#state = state;
    this.#writer = writer;
    this.#journal = journal;
    this.#isParentFinished = state.timeline.parent?.reason !== "gap";
  }

  /** Starts whatever is due, and does not wait for it. */
  tick(head: Segment, isUploader: boolean): void {
    const { member } = this.#context;
    const { timeline, notes, bases } = this.#state;
    const gap = notes.find((note) => note.kind === "gap" && !this.#finished.has(noteKey(timeline.id, note)));
    if (this.#running !== undefined || (gap === undefined && (this.#isParentFinished || bases.length === 0))) return;
    const nowMs = member.platform.clock.monotonic();
    this.#dueMs ??= nowMs + (isUploader ? 0 : (rankOf(member) * yieldMs) / 5);
    if (nowMs < this.#dueMs) return;
    this.#running = this.#run(gap, head).finally(() => (this.#running = undefined));
  }

  async settled(): Promise<void> {
    await this.#running;
  }

  async #run(gap: Note | undefined, head: Segment): Promise<void> {
    const { member, counters, log } = this.#context;
    try {
      const isFinished = gap?.kind === "gap" ? await this.#closeGap(gap, head) : await this.#completeParent();
      this.#dueMs = isFinished ? undefined : member.platform.clock.monotonic() + yieldMs;
      this.#backoff.reset();
    } catch (error) {
      if (error instanceof InvariantError) throw error;
      if (this.#state.signal.aborted) return;
      counters.failures.changes++;
      log.warn("failed to upload missing changes to the backup repository; retrying", { error });
      this.#dueMs = member.platform.clock.monotonic() + this.#backoff.nextMs();
    }
  }

  async #closeGap(gap: Note & { readonly kind: "gap" }, head: Segment): Promise<boolean> {
    const { store, member, readLog } = this.#context;
    const { timeline, bases, signal } = this.#state;
    if (member.raft.appliedIndex < gap.index) return false;
    const entry = (await readLog(gap.first - 1, 1))?.[0];
    const listed = async (index: number): Promise<Segment | undefined> => {
      for await (const segment of listSegments(store, timeline.id, index, signal)) return segment;
      return undefined;
    };
    const nearest = [await listed(gap.first - 1), ...bases].filter((each) => each !== undefined);
    const revision = Math.max(0, ...nearest.filter(({ index }) => index < gap.first).map((each) => each.revision));
    const later = (await listed(gap.index)) ?? head;
    const outcome =
      entry === undefined
        ? "unavailable"
        : await this.#fill(
            timeline.id,
            { index: entry.index, fingerprint: fingerprintOf(entry), revision },
            gap.index,
            later,
          );
    if (outcome === "yielded") return false;
    const key = noteKey(timeline.id, gap);
    if (outcome === "complete") await store.remove(key, signal).catch(() => undefined);
    await this.#state.refresh();
    // The same entries may be lost again.
    if (this.#state.notes.some((note) => noteKey(timeline.id, note) === key)) this.#finished.add(key);
    return true;
  }

  async #completeParent(): Promise<boolean> {
    const { store, member, readLog } = this.#context;
    const { timeline, bases, signal } = this.#state;
    const [base] = bases;
    if (member.raft.appliedIndex < base.index) return false;
    const parent = timeline.parent?.timeline ?? "";
    const head = await findHead(store, parent, { fromIndex: timeline.parent?.index, signal });
    const entry = head !== undefined && head.index < base.index ? (await readLog(head.index, 1))?.[0] : undefined;
    const isOwn = head !== undefined && entry !== undefined && fingerprintOf(entry) === head.fingerprint;
    if (isOwn && (await this.#fill(parent, head, base.index, base)) === "yielded") return false;
    this.#isParentFinished = true;
    this.#journal.release(Infinity);
    return true;
  }

  /** @param later - a point at or after `last`, which bounds the times of the entries. */
  async #fill(
    timeline: string,
    start: Predecessor,
    last: number,
    later: Point,
  ): Promise<"complete" | "yielded" | "unavailable"> {
    const { store, log } = this.#context;
    const { signal } = this.#state;
    const corrupt = new Set<string>();
    let reached = start;
    let uploaded = 0;
    while (reached.index < last) {
      const before = reached;
      reached = await this.#skipUploaded(timeline, reached, last, corrupt);
      if (reached.index >= last) break;
      if (reached !== before && uploaded > 0) return "yielded";
      const segment = await this.#writer.writeMissing(timeline, reached, {
        last,
        later,
        journal: this.#journal,
        signal,
      });
      if (segment === "gap") return "unavailable";
      if (segment === "none") break;
      corrupt.delete(segment.key);
      reached = segment;
      uploaded++;
    }
    // A restore skips them, but every verification would report them.
    if (corrupt.size > 0) await store.removeAll([...corrupt], signal).catch(() => undefined);
    if (uploaded > 0)
      log.info("uploaded missing changes to the backup repository", {
        timeline,
        "first-index": start.index + 1,
        "last-index": reached.index,
      });
    return "complete";
  }

  /** Follows the intact segments after `from`, and collects the keys of the corrupt ones up to `last`. */
  async #skipUploaded(timeline: string, from: Predecessor, last: number, corrupt: Set<string>): Promise<Predecessor> {
    const { store } = this.#context;
    const { signal } = this.#state;
    let reached = from;
    for await (const segment of listSegments(store, timeline, from.index + 1, signal)) {
      if (segment.index > last) break;
      if (corrupt.has(segment.key)) continue;
      if (!(await isSegmentIntact(store, segment, signal))) corrupt.add(segment.key);
      else if (segment.first <= reached.index + 1) reached = segment;
    }
    return reached;
  }
}
