/** Reads applied entries and uploads them as one segment. Memory holds one segment, however far the repository lags. */
import { createHash } from "node:crypto";
import { assert } from "../../base/assert.ts";
import { formatId } from "../../membership/member.ts";
import type { KeyValueHash } from "../../mvcc/hash.ts";
import type { Entry } from "../../wire/raft/types.ts";
import { encryptBytes } from "../encrypt.ts";
import { writeNote } from "../repository/bases.ts";
import { type Note, type Segment, segmentKey } from "../repository/keys.ts";
import type { Point } from "../repository/repository.ts";
import { encodeSegment, fingerprintOf, isRequest } from "../repository/segment.ts";
import { bytesBody } from "../store/transfer.ts";
import { type ApplyJournal, clockStepMsMin } from "./apply-journal.ts";
import type { BackupContext } from "./context.ts";
import { HashSampler } from "./hash-sampler.ts";
import type { TimelineState } from "./timeline-state.ts";

const segmentBytes = 4 << 20;
const segmentEntriesMax = 10_000;
/** Hashed in one event loop iteration. */
const sliceBytes = 512 << 10;

/** The entry that a segment follows. */
export type Predecessor = Pick<Segment, "index" | "fingerprint" | "revision"> & { readonly timeMs?: number };

export interface MissingRange {
  readonly last: number;
  /** A point at or after `last`. */
  readonly later: Point;
  readonly journal: ApplyJournal;
  readonly signal: AbortSignal;
}

interface Upload {
  readonly timeline: string;
  /** Undefined at the start of a timeline. */
  readonly previous: Predecessor | undefined;
  readonly entries: readonly Entry[];
  readonly revision: number;
  readonly journal: ApplyJournal;
  /** The time of entries that the journal does not cover. */
  readonly latestMs: number;
  readonly hash: KeyValueHash | null;
  readonly addNote: (note: Note) => Promise<void>;
  /** The recipients that a reader expects, if it matters. */
  readonly expectedDigest: string | undefined;
  readonly signal: AbortSignal;
}

/**
 * Without a mark at the last request, the segment repeats the revision of its predecessor. Any other revision in a name is exact.
 *
 * @param mark - no request lies between the last of `entries` and a later mark.
 */
function revisionAfter(entries: readonly Entry[], mark: Point | undefined, { revision }: Predecessor): number {
  return mark !== undefined && mark.index >= (entries.at(-1)?.index ?? 0)
    ? Math.max(mark.revision, revision)
    : revision;
}

export class SegmentWriter {
  readonly hashes: HashSampler;
  readonly #context: BackupContext;
  readonly #journal: ApplyJournal;
  /** The recipients of the last segment, and the newest base at that time. */
  #lastDigest: { readonly digest: string; readonly base: string | undefined } | undefined;

  constructor(context: BackupContext, journal: ApplyJournal) {
    this.#context = context;
    this.#journal = journal;
    this.hashes = new HashSampler(context);
  }

  /** Uploads entries after `head`. `gap`: this member no longer has the next one. `none`: no request follows yet. */
  async writeAfter(state: TimelineState, head: Segment): Promise<Segment | "gap" | "none"> {
    const { member, recipients, signal } = this.#context;
    const journal = this.#journal;
    const sampled = this.hashes.sample();
    const last = journal.newest?.index ?? head.index;
    const entries = await this.#read(head.index + 1, last);
    await sampled;
    if (entries === undefined) return "gap";
    const end = entries.at(-1)?.index ?? head.index;
    const mark = journal.atOrBefore(end);
    entries.length = entries.findLastIndex(isRequest) + 1;
    const revision = revisionAfter(entries, mark, head);
    if (entries.length === 0) {
      if (end === last) journal.release(last);
      return "none";
    }
    const { newest } = state;
    const isSameBase = this.#lastDigest !== undefined && this.#lastDigest.base === newest?.key;
    const knownDigest = isSameBase ? this.#lastDigest?.digest : newest && state.recordOf(newest)?.digest;
    // Another member may have changed to other recipients, and taken a base that this one has not seen yet.
    const isHandover = head.member !== formatId(member.memberId) && (await recipients.current()).list.length > 0;
    const expectedDigest = isHandover ? "" : knownDigest;
    const segment = await this.#upload({
      timeline: state.timeline.id,
      previous: head,
      entries,
      revision,
      journal,
      latestMs: member.platform.clock.now(),
      hash: this.hashes.take(revision),
      addNote: (note) => state.addNote(note),
      expectedDigest,
      signal,
    });
    this.#lastDigest = recipients.last && { digest: recipients.last.digest, base: newest?.key };
    return segment;
  }

  /** Like {@link writeAfter}, for a range behind the end of the backup. */
  async writeMissing(timeline: string, previous: Predecessor, range: MissingRange): Promise<Segment | "gap" | "none"> {
    const { last, later, journal, signal } = range;
    const entries = await this.#read(previous.index + 1, last);
    if (entries === undefined) return "gap";
    const end = entries.at(-1)?.index ?? previous.index;
    if (end < last && !entries.some(isRequest)) throw new Error(`entry ${end + 1} cannot be read yet`);
    const known = end === later.index ? later : journal.atOrBefore(end);
    entries.length = entries.findLastIndex(isRequest) + 1;
    if (entries.length === 0) return "none";
    return this.#upload({
      timeline,
      previous,
      entries,
      revision: revisionAfter(entries, known, previous),
      journal,
      latestMs: later.timeMs,
      hash: null,
      addNote: (note) => writeNote(this.#context.store, timeline, note, signal),
      expectedDigest: undefined,
      signal,
    });
  }

  /** The newest request that this member still has, with the revision after it. It becomes a timeline's first segment. */
  async newestRequest(): Promise<{ readonly entry: Entry; readonly revision: number } | undefined> {
    const { committedLog, raft, store } = this.#context.member;
    if (!committedLog.isSettled) return undefined;
    const revision = store.currentRevision;
    for (let index = raft.appliedIndex; index > 0; index--) {
      const entry = (await this.#context.readLog(index, 1))?.[0];
      if (entry === undefined) break;
      if (isRequest(entry)) return { entry, revision };
    }
    return undefined;
  }

  writeFirst(
    timeline: string,
    { entry, revision }: { readonly entry: Entry; readonly revision: number },
  ): Promise<Segment> {
    const { member, store, signal } = this.#context;
    this.#lastDigest = undefined;
    return this.#upload({
      timeline,
      previous: undefined,
      entries: [entry],
      revision,
      journal: this.#journal,
      latestMs: member.platform.clock.now(),
      hash: this.hashes.take(revision),
      addNote: (note) => writeNote(store, timeline, note, signal),
      expectedDigest: undefined,
      signal,
    });
  }

  /** Reads until the entries include a request, or end at `last`. */
  async #read(first: number, last: number): Promise<Entry[] | undefined> {
    if (first < this.#context.member.firstUploadableIndex) return undefined;
    let entries: Entry[] = [];
    while (first + entries.length <= last && !entries.some(isRequest)) {
      const from = first + entries.length;
      const more = await this.#context.readLog(from, segmentBytes);
      if (more === undefined) return undefined;
      if (more.length === 0) break;
      entries = entries.concat(more.slice(0, Math.min(last + 1 - from, segmentEntriesMax)));
    }
    return entries;
  }

  async #upload(upload: Upload): Promise<Segment> {
    const { member, store, counters } = this.#context;
    const { timeline, previous, entries, revision, journal, hash, signal } = upload;
    const [first, last] = [entries[0].index, entries[entries.length - 1]];
    assert(previous === undefined || first === previous.index + 1, "a segment follows its predecessor");
    assert(revision >= (previous?.revision ?? 0), "a segment does not lower the revision");
    const marks = journal.between(first, last.index);
    const closing = journal.atOrAfter(last.index);
    const timeMs = closing?.timeMs ?? upload.latestMs;
    const untimedIndex = closing?.isLate === false ? (marks.findLast(({ isLate }) => isLate)?.index ?? 0) : last.index;
    const recipients = await this.#context.recipients.current();
    const header = { timeline, previous: previous?.fingerprint ?? "", marks, untimedIndex, hash };
    const { stored, digest } = await this.#pack(encodeSegment({ ...header, entries }), recipients.list);
    // The notes come first, so that no reader sees the segment without them.
    const fromMs = marks.reduce((latest, mark) => Math.max(latest, mark.timeMs), previous?.timeMs ?? 0);
    if (fromMs - timeMs > clockStepMsMin)
      await upload.addNote({ kind: "clock", index: last.index, fromMs, toMs: timeMs });
    for (const step of journal.stepsUpTo(last.index)) await upload.addNote(step);
    if (recipients.digest !== (upload.expectedDigest ?? recipients.digest))
      await upload.addNote({ kind: "recipients", index: last.index, digest: recipients.digest });
    const segment = {
      first,
      index: last.index,
      term: last.term,
      revision,
      timeMs,
      fingerprint: fingerprintOf(last),
      member: formatId(member.memberId),
      digest,
      isEncrypted: recipients.list.length > 0,
    };
    const key = segmentKey(timeline, segment);
    await store.put(key, bytesBody(stored), signal);
    counters.uploadedBytes += stored.length;
    return { ...segment, key, size: stored.length };
  }

  /** Compresses, encrypts and hashes in slices. */
  async #pack(bytes: Uint8Array, recipients: readonly string[]): Promise<{ stored: Uint8Array; digest: string }> {
    const { member, compress } = this.#context;
    const nextIteration = (): Promise<void> => new Promise((resolve) => member.platform.clock.nextIteration(resolve));
    const compressed = await compress(bytes);
    const stored = recipients.length === 0 ? compressed : await encryptBytes(recipients, compressed, nextIteration);
    const digest = createHash("sha256");
    for (let position = 0; position < stored.length; position += sliceBytes) {
      if (position > 0) await nextIteration();
      digest.update(stored.subarray(position, position + sliceBytes));
    }
    return { stored, digest: digest.digest("hex").slice(0, 32) };
  }
}
