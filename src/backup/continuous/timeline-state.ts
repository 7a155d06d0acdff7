/** What a member knows of its timeline's bases and notes, and from that, whether a restore of the present would work. */
import type { BackupProblem } from "../../server/contract/backup-counters.ts";
import type { BackupMetadata } from "../catalog.ts";
import { earlierOfLog, notesOf } from "../judgement/evidence.ts";
import { type Judgement, openMismatches, type TimelineEvidence } from "../judgement/judge.ts";
import { type JudgedPoint, judgeEnd, recentBases, recentPoints } from "../judgement/timeline-points.ts";
import { type BasesFolder, listBasesFolder, recipientsDigest, writeNote } from "../repository/bases.ts";
import { boundedPeerUrls } from "../repository/deployment.ts";
import { type Base, type Note, noteKey } from "../repository/keys.ts";
import type { Point } from "../repository/repository.ts";
import { getMetadata } from "../repository/snapshots.ts";
import { summarizeReadable, type TimelineSummary } from "../repository/timeline-summary.ts";
import { readManifest, type Timeline, writeTimeline } from "../repository/timeline.ts";
import { readVerification, type Verification } from "../repository/verification.ts";
import { isPermanent, unlessPermanent } from "../store/object-store.ts";
import { BaseAges } from "./base-ages.ts";
import type { BackupContext } from "./context.ts";

export class TimelineState {
  timeline: Timeline;
  verification: Verification = { attemptedMs: 0, succeededMs: 0 };
  /** The timelines of this Raft log that a gap separates from this one. */
  earlier: readonly TimelineSummary[] = [];
  /** The keys of the bases that were read and found corrupt. */
  readonly damaged = new Set<string>();
  readonly ages: BaseAges;
  /** Aborted when the member leaves the timeline or stops. */
  readonly signal: AbortSignal;
  readonly #context: BackupContext;
  readonly #closing = new AbortController();
  #folder: BasesFolder = { bases: [], lostBases: [], notes: [], keys: new Set() };
  /** Of the intact bases with the highest index, and of the other recent ones. */
  #records = new Map<string, BackupMetadata & { readonly digest: string }>();
  #listing: Promise<unknown> = Promise.resolve();
  /** The peer URLs with which the store has denied an overwrite of the manifest. */
  #deniedUrls = "";

  constructor(context: BackupContext, timeline: Timeline) {
    this.#context = context;
    this.timeline = timeline;
    this.signal = AbortSignal.any([context.signal, this.#closing.signal]);
    this.ages = new BaseAges(context.member.platform.clock, context.settings.baseIntervalMs);
  }

  get bases(): readonly Base[] {
    return this.#folder.bases;
  }

  get notes(): readonly Note[] {
    return this.#folder.notes;
  }

  /** Changes with the listing and the verification. Members compare it instead of listing again. */
  get version(): string {
    const { attemptedMs, succeededMs } = this.verification;
    return recipientsDigest([...this.#folder.keys, `${attemptedMs} ${succeededMs}`]);
  }

  /** The newest base that is not known to be corrupt. */
  get newest(): Base | undefined {
    return this.bases.findLast(({ key }) => !this.damaged.has(key));
  }

  /** The oldest base from which all later entries are in the repository. */
  get windowStart(): Base | undefined {
    const missingIndex = this.notes.findLast(({ kind }) => kind === "gap")?.index ?? 0;
    return this.bases.find(({ key, index }) => index >= missingIndex && !this.damaged.has(key));
  }

  get evidence(): TimelineEvidence {
    const bases = this.bases.map((base) => (this.damaged.has(base.key) ? { ...base, isDamaged: true } : base));
    const { timeline, notes, verification } = this;
    return { id: timeline.id, bases, notes, verification, earlier: this.earlier.map(notesOf) };
  }

  /** @param head - the last segment. @returns no judgement without a base. */
  judge(head: Point): { readonly latest: Judgement | undefined; readonly good: JudgedPoint | undefined } {
    const { evidence, newest = head } = this;
    const last = newest.index >= head.index ? newest : head;
    const recordOf = (base: Base): BackupMetadata | undefined => this.recordOf(base);
    return {
      latest: judgeEnd(evidence, last, recordOf)?.judgement,
      good: recentPoints(evidence, last, recordOf).find(({ judgement }) => judgement.verdict === "good"),
    };
  }

  recordOf({ key }: Base): (BackupMetadata & { readonly digest: string }) | undefined {
    return this.#records.get(key);
  }

  /**
   * The base from which a restore of the present starts, or why there is none.
   *
   * @param digest - of the recipients that must be able to decrypt it; undefined: those of the base itself.
   */
  anchor(digest: string | undefined): Base | BackupProblem {
    const { newest, windowStart } = this;
    if (newest === undefined) return this.#folder.keys.size === 0 || this.#hasOnlyNotes ? "no-base" : "damaged";
    if (windowStart === undefined) return "damaged";
    const candidates = this.bases.filter(({ key, index }) => index === newest.index && !this.damaged.has(key));
    const isDecryptable = (base: Base): boolean => {
      const own = this.recordOf(base)?.digest ?? digest;
      const later = this.notes.filter((note) => note.kind === "recipients").filter(({ index }) => index > base.index);
      return (
        (digest === undefined || own === digest) && later.every((note) => own === undefined || note.digest === own)
      );
    };
    const usable = candidates.filter(isDecryptable);
    return usable.findLast((base) => this.recordOf(base) !== undefined) ?? usable.at(-1) ?? "recipients";
  }

  /** Reads what other members and commands have written. */
  refresh(): Promise<void> {
    return this.#inOrder(async () => {
      const { store } = this.#context;
      const { id } = this.timeline;
      const folder = await listBasesFolder(store, id, this.signal);
      for (const key of this.damaged) if (!folder.keys.has(key)) this.damaged.delete(key);
      for (const { key, isDamaged } of folder.bases) if (isDamaged === true) this.damaged.add(key);
      const verification = await readVerification(store, id, this.signal);
      const records = await this.#readRecords(folder, verification);
      // A new base may have contradicted an earlier timeline, and the operator may have resolved that.
      const mayHaveChanged = folder.bases.length === 0 || folder.bases.at(-1)?.key !== this.bases.at(-1)?.key;
      if (
        this.timeline.parent?.reason === "gap" &&
        (mayHaveChanged || this.earlier.some((each) => openMismatches(each).length > 0))
      )
        this.earlier = earlierOfLog(this.timeline, await summarizeReadable(store, this.signal));
      this.verification = verification;
      this.#folder = folder;
      this.#records = records;
      this.ages.observe(folder.bases);
    });
  }

  addNote(note: Note): Promise<void> {
    return this.#inOrder(async () => {
      const { id } = this.timeline;
      const key = noteKey(id, note);
      await writeNote(this.#context.store, id, note, this.signal);
      const { notes, keys } = this.#folder;
      if (keys.has(key)) return;
      const sorted = [...notes, note].sort((a, b) => a.index - b.index);
      this.#folder = { ...this.#folder, notes: sorted, keys: new Set([...keys, key]) };
    });
  }

  /** Picks up `quorate backup adopt`, adds new peer URLs, and replaces a manifest that is missing or corrupt. */
  async maintainManifest(): Promise<void> {
    const { store, log } = this.#context;
    const stored = await readManifest(store, this.timeline.id, this.signal);
    if (stored !== undefined) {
      this.timeline = stored;
      return this.#recordPeerUrls();
    }
    await writeTimeline(store, this.timeline, this.signal);
    log.warn("replaced the missing or corrupt manifest of the backup timeline", { timeline: this.timeline.id });
  }

  close(): void {
    this.#closing.abort(new Error("the timeline has ended"));
  }

  get #hasOnlyNotes(): boolean {
    return this.#folder.keys.size === this.notes.length;
  }

  /** A failure does not stop the backup. The oldest URLs stay, because they connect the cluster with its predecessor. */
  async #recordPeerUrls(): Promise<void> {
    const { store, member, log } = this.#context;
    const { id, peerUrls: recorded = [] } = this.timeline;
    const current = member.membership.members().flatMap(({ peerUrls }) => peerUrls);
    if (current.every((url) => recorded.includes(url)) || current.join() === this.#deniedUrls) return;
    const timeline = { ...this.timeline, peerUrls: [...new Set([...boundedPeerUrls(recorded), ...current])] };
    try {
      await writeTimeline(store, timeline, this.signal);
      this.timeline = timeline;
    } catch (error) {
      this.signal.throwIfAborted();
      if (isPermanent(error)) this.#deniedUrls = current.join();
      log.warn("failed to record the peer URLs in the backup timeline", { timeline: id, error });
    }
  }

  /** Keeps a slow listing from replacing newer knowledge. */
  #inOrder(work: () => Promise<void>): Promise<void> {
    const result = this.#listing.then(work);
    this.#listing = result.catch(() => undefined);
    return result;
  }

  async #readRecords(
    { bases, keys }: BasesFolder,
    verification: Verification,
  ): Promise<Map<string, BackupMetadata & { digest: string }>> {
    const records = new Map<string, BackupMetadata & { digest: string }>();
    const intact = bases.filter(({ key }) => !this.damaged.has(key));
    const recent = recentBases({ bases, verification });
    for (const base of intact) {
      const { key, index } = base;
      const isNewest = index === intact[intact.length - 1].index;
      if (!(isNewest || recent.includes(base)) || !keys.has(`${key}.json`)) continue;
      const read = (): Promise<BackupMetadata | undefined> => getMetadata(this.#context.store, key, this.signal);
      const record = this.#records.get(key) ?? (await (isNewest ? read() : read().catch(unlessPermanent)));
      if (record !== undefined) records.set(key, { ...record, digest: recipientsDigest(record.recipients) });
    }
    return records;
  }
}
