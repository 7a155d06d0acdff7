/**
 * Finds the timeline that a member's history continues. The cluster ID cannot decide it: a restore, a forced new cluster
 * and a new bootstrap may all keep the ID. A timeline matches if its last entry is in this member's log.
 */
import { formatId } from "../../membership/member.ts";
import { listBasesFolder } from "../repository/bases.ts";
import type { Segment } from "../repository/keys.ts";
import { familyOf } from "../repository/lineage.ts";
import type { Origin } from "../repository/origin.ts";
import { formatTime } from "../repository/repository.ts";
import { findHead, listSegments } from "../repository/segment-listing.ts";
import { fingerprintOf, isRequest } from "../repository/segment.ts";
import { getMetadata } from "../repository/snapshots.ts";
import { summarizeReadable } from "../repository/timeline-summary.ts";
import {
  listTimelineIds,
  ManifestError,
  readTimeline,
  type Timeline,
  type TimelineParent,
  unknownCluster,
  writeTimeline,
} from "../repository/timeline.ts";
import { unlessPermanent } from "../store/object-store.ts";
import type { BackupContext } from "./context.ts";
import type { RevisionCheck } from "./revision-check.ts";

export interface TimelineHead {
  readonly timeline: Timeline;
  readonly head: Segment;
}

export interface Search {
  readonly match: TimelineHead | undefined;
  /** The newest timeline of this cluster that can be neither confirmed nor ruled out. Another member may be about to write to it. */
  readonly uncertain: string | undefined;
  /** The end of the newest timeline that this member lacks the entries to continue. Another member may have them. */
  readonly unreachable: Segment | undefined;
}

export class TimelineFinder {
  readonly #context: BackupContext;
  readonly #revisions: RevisionCheck;
  /** Null for a manifest that this release cannot read. */
  readonly #manifests = new Map<string, Timeline | null>();
  readonly #different = new Set<string>();
  #ids: readonly string[] = [];
  /** The newest timeline that this member lacks the entries to continue. */
  #unreachable: TimelineHead | undefined;

  constructor(context: BackupContext, revisions: RevisionCheck) {
    this.#revisions = revisions;
    this.#context = context;
  }

  /** The IDs of all folders as of the last search, including those without a readable manifest. */
  get ids(): readonly string[] {
    return this.#ids;
  }

  hasOtherHistory(timeline: string): boolean {
    return this.#different.has(timeline);
  }

  /** Finds the newest matching timeline with an ID above `after`. */
  async search(after: string): Promise<Search> {
    const { store, member, signal } = this.#context;
    this.#ids = await listTimelineIds(store, signal);
    for (const id of this.#ids) if (!this.#manifests.has(id) && id > after) await this.#readManifest(id);
    let unreachable: TimelineHead | undefined;
    let uncertain: string | undefined;
    const clusterId = formatId(member.clusterId);
    for (const listed of this.#timelines.reverse()) {
      const { id } = listed;
      if (id <= after || ![clusterId, unknownCluster].includes(listed.clusterId) || this.#different.has(id)) continue;
      const timeline = { ...listed, clusterId };
      const head = await findHead(store, id, { signal });
      let verdict = head && (await this.compare(id, head));
      if (head !== undefined && verdict === "same" && (await this.#hasForeignBaseAfter(id, head)))
        verdict = "different";
      if (head !== undefined && verdict === "same" && !(await this.#canContinue(head))) verdict = "unknown";
      if (head !== undefined && verdict === "same" && (await this.#revisions.differs(id, head))) verdict = "unknown";
      if (head !== undefined && verdict === "same")
        return { match: { timeline, head }, uncertain, unreachable: undefined };
      if (head !== undefined && verdict === "unknown" && listed.clusterId === clusterId)
        unreachable ??= { timeline, head };
      if (verdict !== "different") uncertain ??= id;
    }
    this.#unreachable = unreachable;
    return { match: undefined, uncertain, unreachable: unreachable?.head };
  }

  /** Compares the last entry of a segment or a base with this member's log. @throws {EtcdError} if that needs a quorum and there is none. */
  async compare(
    timeline: string,
    {
      index,
      revision,
      fingerprint,
    }: Pick<Segment, "index" | "revision"> & { readonly fingerprint?: string | undefined },
  ): Promise<"same" | "different" | "unknown"> {
    const { member } = this.#context;
    // After a linearizable read this member has applied everything that any member of its cluster has uploaded.
    if (index > member.raft.appliedIndex) await member.catchUp();
    if (index <= member.raft.appliedIndex) {
      if (fingerprint === undefined) return "unknown";
      const entry = (await this.#context.readLog(index, 1))?.[0];
      if (entry === undefined && (revision <= member.store.currentRevision || !member.committedLog.isSettled))
        return "unknown";
      if (entry !== undefined && fingerprintOf(entry) === fingerprint) return "same";
    }
    this.#different.add(timeline);
    return "different";
  }

  /** Writes the manifest of a new timeline. Call it after a search without a match. */
  async create(): Promise<Timeline> {
    const { store, member, signal } = this.#context;
    const { clock, random } = member.platform;
    const number = this.#ids.reduce((highest, id) => Math.max(highest, Number.parseInt(id)), 0) + 1;
    const origin = await member.peers.origin();
    const parent = this.#parent(origin.parent);
    const timeline = {
      id: `${String(number).padStart(6, "0")}-${Buffer.from(random.bytes(4)).toString("hex")}`,
      clusterId: formatId(member.clusterId),
      createdAt: formatTime(clock.now()),
      parent,
      ...(await this.#predecessors(parent, origin)),
      peerUrls: member.membership.members().flatMap(({ peerUrls }) => peerUrls),
    };
    await writeTimeline(store, timeline, signal);
    this.#manifests.set(timeline.id, timeline);
    this.#ids = [...this.#ids, timeline.id];
    return timeline;
  }

  /** As of the last search, oldest first. */
  get #timelines(): Timeline[] {
    return this.#ids.flatMap((id) => this.#manifests.get(id) ?? []);
  }

  /** A base may be ahead of the segments, with entries that `--force-new-cluster` on a lagging member has discarded. */
  async #hasForeignBaseAfter(timeline: string, head: Segment): Promise<boolean> {
    const { store, signal } = this.#context;
    const base = (await listBasesFolder(store, timeline, signal)).bases.at(-1);
    if (base === undefined || base.index <= head.index) return false;
    const record = await getMetadata(store, base.key, signal).catch(unlessPermanent);
    return (await this.compare(timeline, { ...base, fingerprint: record?.fingerprint })) === "different";
  }

  /** False if a received snapshot replaced the entries between `head` and the next request. */
  async #canContinue(head: Segment): Promise<boolean> {
    const { raft, firstUploadableIndex } = this.#context.member;
    if (head.index + 1 < firstUploadableIndex) return false;
    for (let index = head.index + 1; index <= raft.appliedIndex; index++) {
      const entries = await this.#context.readLog(index, 1);
      if (entries === undefined) return false;
      if (entries.length === 0 || isRequest(entries[0])) break;
    }
    return true;
  }

  #parent(origin: TimelineParent | undefined): TimelineParent | null {
    if (this.#unreachable === undefined) return origin ?? null;
    const { timeline, head } = this.#unreachable;
    // After a restore that kept the cluster ID, the old timeline's last entry is unknown as well.
    if (origin !== undefined && this.#precedes(timeline.id, origin)) return origin;
    return { timeline: timeline.id, index: head.index, revision: head.revision, reason: "gap" };
  }

  /** Whether a timeline existed before this member was restored. The IDs of two repositories are not comparable. */
  #precedes(id: string, origin: TimelineParent | undefined): boolean {
    return origin !== undefined && id <= origin.timeline && this.#ids.includes(origin.timeline);
  }

  /** What the new timeline replaces, by position, so that a restore need not compare the clocks of two clusters. */
  async #predecessors(
    parent: TimelineParent | null,
    origin: Origin,
  ): Promise<Pick<Timeline, "supersedes" | "otherHistories">> {
    const { store, member, signal } = this.#context;
    const summaries = this.#ids.length === 0 ? [] : await summarizeReadable(store, signal);
    const timelines = summaries.map(({ timeline }) => timeline);
    const sameId = timelines.filter(({ clusterId }) => clusterId === formatId(member.clusterId)).map(({ id }) => id);
    const continued = timelines.find(({ id }) => parent?.reason === "gap" && id === parent.timeline);
    const isOther = (id: string): boolean =>
      this.#different.has(id) || continued?.otherHistories?.includes(id) === true || this.#precedes(id, origin.parent);
    const otherHistories = sameId.filter(isOther);
    if (continued !== undefined) return { supersedes: continued.supersedes ?? {}, otherHistories };
    const ancestors = timelines.filter(({ clusterId }) => clusterId === origin.clusterId).map(({ id }) => id);
    if (parent !== null) ancestors.push(parent.timeline);
    for (const id of otherHistories) if (await this.#sharesEarlierEntry(id)) ancestors.push(id);
    const family = familyOf(ancestors, timelines);
    const replaced = summaries.filter(
      ({ timeline: { id } }) => family.has(id) && (!sameId.includes(id) || isOther(id)),
    );
    return {
      supersedes: Object.fromEntries(replaced.map(({ timeline, last }) => [timeline.id, last.index])),
      otherHistories,
    };
  }

  /** Recognizes the cluster that `--force-new-cluster` replaced, if this member was behind its backup. */
  async #sharesEarlierEntry(timeline: string): Promise<boolean> {
    const { store, member, readLog, signal } = this.#context;
    for await (const segment of listSegments(store, timeline, member.firstRecentIndex, signal)) {
      const entry = segment.index <= member.raft.appliedIndex ? (await readLog(segment.index, 1))?.[0] : undefined;
      return entry !== undefined && fingerprintOf(entry) === segment.fingerprint;
    }
    return false;
  }

  async #readManifest(id: string): Promise<void> {
    const { store, signal, log } = this.#context;
    try {
      const timeline = await readTimeline(store, id, signal);
      if (timeline !== undefined) this.#manifests.set(id, timeline);
    } catch (error) {
      if (!(error instanceof ManifestError)) throw error;
      this.#manifests.set(id, null);
      log.warn("ignoring an unreadable backup timeline", { error });
    }
  }
}
