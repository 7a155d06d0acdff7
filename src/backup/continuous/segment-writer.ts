/** Reads applied entries and uploads them as one segment. Memory holds one segment, however far the repository lags. */
import { createHash } from "node:crypto";
import { formatId } from "../../membership/member.ts";
import type { Entry } from "../../wire/raft/types.ts";
import { encryptBytes } from "../encrypt.ts";
import { type Segment, segmentKey } from "../repository/keys.ts";
import { encodeSegment, fingerprintOf, isRequest } from "../repository/segment.ts";
import { bytesBody } from "../store/transfer.ts";
import type { ApplyJournal } from "./apply-journal.ts";
import type { BackupContext } from "./context.ts";
import { HashSampler } from "./hash-sampler.ts";

const segmentBytes = 4 << 20;
const segmentEntriesMax = 10_000;
/** Hashed in one event loop iteration. */
const sliceBytes = 512 << 10;
const recipientsRereadMs = 30_000;

export class SegmentWriter {
  readonly hashes: HashSampler;
  readonly #context: BackupContext;
  readonly #journal: ApplyJournal;
  #recipients: { readonly list: readonly string[]; readonly readMs: number } | undefined;

  constructor(context: BackupContext, journal: ApplyJournal) {
    this.#context = context;
    this.#journal = journal;
    this.hashes = new HashSampler(context);
  }

  /** Uploads entries after `head`. `gap`: this member no longer has the next one. `none`: no request follows yet. */
  async writeAfter(timeline: string, head: Segment): Promise<Segment | "gap" | "none"> {
    const sampled = this.hashes.sample();
    const last = this.#journal.newest?.index ?? head.index;
    const entries = await this.#read(head.index + 1, last);
    await sampled;
    if (entries === undefined) return "gap";
    const end = entries.at(-1)?.index ?? head.index;
    // The entries after the last request do not change the revision.
    const revision = Math.max(this.#journal.atOrBefore(end)?.revision ?? 0, head.revision);
    entries.length = entries.findLastIndex(isRequest) + 1;
    if (entries.length > 0) return this.#upload(timeline, head.fingerprint, entries, revision);
    if (end === last) this.#journal.release(last);
    return "none";
  }

  /** The newest request that this member still has, with the revision after it. It becomes a timeline's first segment. */
  async newestRequest(): Promise<{ readonly entry: Entry; readonly revision: number } | undefined> {
    const { committedLog, raft, store } = this.#context.member;
    if (!committedLog.isSettled) return undefined;
    const revision = store.currentRevision;
    for (let index = raft.appliedIndex; index > 0; index--) {
      const entry = (await committedLog.read(index, 1))?.[0];
      if (entry === undefined) break;
      if (isRequest(entry)) return { entry, revision };
    }
    return undefined;
  }

  writeFirst(
    timeline: string,
    { entry, revision }: { readonly entry: Entry; readonly revision: number },
  ): Promise<Segment> {
    return this.#upload(timeline, "", [entry], revision);
  }

  /** Reads until the entries include a request, or end at `last`. */
  async #read(first: number, last: number): Promise<Entry[] | undefined> {
    let entries: Entry[] = [];
    while (first + entries.length <= last && !entries.some(isRequest)) {
      const from = first + entries.length;
      const more = await this.#context.member.committedLog.read(from, segmentBytes);
      if (more === undefined) return undefined;
      if (more.length === 0) break;
      entries = entries.concat(more.slice(0, Math.min(last + 1 - from, segmentEntriesMax)));
    }
    return entries;
  }

  async #upload(timeline: string, previous: string, entries: readonly Entry[], revision: number): Promise<Segment> {
    const { member, store, compress, counters, signal } = this.#context;
    const { clock } = member.platform;
    const [first, last] = [entries[0].index, entries[entries.length - 1]];
    const marks = this.#journal.between(first, last.index);
    const timeMs = this.#journal.atOrAfter(last.index)?.timeMs ?? clock.now();
    const recipients = this.#currentRecipients();
    const nextIteration = (): Promise<void> => new Promise((resolve) => clock.nextIteration(resolve));
    const compressed = await compress(
      encodeSegment({ timeline, previous, marks, hash: this.hashes.take(revision), entries }),
    );
    const stored = recipients.length === 0 ? compressed : await encryptBytes(recipients, compressed, nextIteration);
    const digest = createHash("sha256");
    for (let position = 0; position < stored.length; position += sliceBytes) {
      if (position > 0) await nextIteration();
      digest.update(stored.subarray(position, position + sliceBytes));
    }
    const segment = {
      first,
      index: last.index,
      term: last.term,
      revision,
      timeMs,
      fingerprint: fingerprintOf(last),
      member: formatId(member.memberId),
      digest: digest.digest("hex").slice(0, 32),
      isEncrypted: recipients.length > 0,
    };
    const key = segmentKey(timeline, segment);
    await store.put(key, bytesBody(stored), signal);
    counters.uploadedBytes += stored.length;
    return { ...segment, key, size: stored.length };
  }

  #currentRecipients(): readonly string[] {
    const readMs = this.#context.member.platform.clock.monotonic();
    if (this.#recipients === undefined || readMs - this.#recipients.readMs > recipientsRereadMs)
      this.#recipients = { list: this.#context.recipients(), readMs };
    return this.#recipients.list;
  }
}
