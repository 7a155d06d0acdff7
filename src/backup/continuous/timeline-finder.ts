/**
 * Finds the timeline that a member's history continues. The cluster ID cannot decide it: a restore, a forced new cluster
 * and a new bootstrap may all keep the ID. A timeline matches if its last entry is in this member's log.
 */
import { join } from "node:path";
import { promised } from "../../base/promised.ts";
import { formatId } from "../../membership/member.ts";
import type { Segment } from "../repository/keys.ts";
import { readOrigin } from "../repository/origin.ts";
import { formatTime } from "../repository/repository.ts";
import { fingerprintOf, isRequest } from "../repository/segment.ts";
import {
  findHead,
  listTimelineIds,
  ManifestError,
  readTimeline,
  type Timeline,
  type TimelineParent,
  writeTimeline,
} from "../repository/timeline.ts";
import type { BackupContext } from "./context.ts";

export interface TimelineHead {
  readonly timeline: Timeline;
  readonly head: Segment;
}

export interface Search {
  readonly match: TimelineHead | undefined;
  /** The newest timeline of this cluster that can be neither confirmed nor ruled out. Another member may be about to write to it. */
  readonly uncertain: string | undefined;
}

export class TimelineFinder {
  readonly #context: BackupContext;
  /** Null for a manifest that this release cannot read. */
  readonly #manifests = new Map<string, Timeline | null>();
  readonly #different = new Set<string>();
  #ids: readonly string[] = [];
  /** The newest timeline that this member lacks the entries to continue. */
  #unreachable: TimelineHead | undefined;

  constructor(context: BackupContext) {
    this.#context = context;
  }

  /** As of the last search, oldest first. */
  get timelines(): Timeline[] {
    return this.#ids.flatMap((id) => this.#manifests.get(id) ?? []);
  }

  /** Finds the newest matching timeline with an ID above `after`. */
  async search(after: string): Promise<Search> {
    const { store, member, signal } = this.#context;
    this.#ids = await listTimelineIds(store, signal);
    for (const id of this.#ids) if (!this.#manifests.has(id)) await this.#readManifest(id);
    this.#unreachable = undefined;
    let uncertain: string | undefined;
    for (const timeline of this.timelines.reverse()) {
      const { id, clusterId } = timeline;
      if (id <= after || clusterId !== formatId(member.clusterId) || this.#different.has(id)) continue;
      const head = await findHead(store, id, signal);
      let verdict = head && (await this.compare(id, head));
      if (head !== undefined && verdict === "same" && !(await this.#canContinue(head))) verdict = "unknown";
      if (head !== undefined && verdict === "same") return { match: { timeline, head }, uncertain };
      if (head !== undefined && verdict === "unknown") this.#unreachable ??= { timeline, head };
      if (verdict !== "different") uncertain ??= id;
    }
    return { match: undefined, uncertain };
  }

  /** Compares a segment's last entry with this member's log. @throws {EtcdError} if that needs a quorum and there is none. */
  async compare(timeline: string, { index, fingerprint }: Segment): Promise<"same" | "different" | "unknown"> {
    const { member } = this.#context;
    // After a linearizable read this member has applied everything that any member of its cluster has uploaded.
    if (index > member.raft.appliedIndex) await promised((done) => member.readIndex(done));
    if (index <= member.raft.appliedIndex) {
      const entry = (await member.committedLog.read(index, 1))?.[0];
      if (entry === undefined) return "unknown";
      if (fingerprintOf(entry) === fingerprint) return "same";
    }
    this.#different.add(timeline);
    return "different";
  }

  /** Writes the manifest of a new timeline. Call it after a search without a match. */
  async create(): Promise<Timeline> {
    const { store, member, signal } = this.#context;
    const { clock, random } = member.platform;
    const number = this.#ids.reduce((highest, id) => Math.max(highest, Number.parseInt(id)), 0) + 1;
    const timeline = {
      id: `${String(number).padStart(6, "0")}-${Buffer.from(random.bytes(4)).toString("hex")}`,
      clusterId: formatId(member.clusterId),
      createdAt: formatTime(clock.now()),
      parent: await this.#parent(),
    };
    await writeTimeline(store, timeline, signal);
    this.#manifests.set(timeline.id, timeline);
    this.#ids = [...this.#ids, timeline.id];
    return timeline;
  }

  /** False if a received snapshot replaced the entries between `head` and the next request. */
  async #canContinue(head: Segment): Promise<boolean> {
    const { committedLog, raft } = this.#context.member;
    for (let index = head.index + 1; index <= raft.appliedIndex; index++) {
      const entries = await committedLog.read(index, 1);
      if (entries === undefined) return false;
      if (entries.length === 0 || isRequest(entries[0])) break;
    }
    return true;
  }

  async #parent(): Promise<TimelineParent | null> {
    const { platform, config } = this.#context.member;
    const { parent: origin } = await readOrigin(platform.disk, join(config.dataDir, "member"));
    if (this.#unreachable === undefined) return origin ?? null;
    const { timeline, head } = this.#unreachable;
    // After a restore that kept the cluster ID, the old timeline's last entry is unknown as well.
    if (origin !== undefined && timeline.id <= origin.timeline) return origin;
    return { timeline: timeline.id, index: head.index, revision: head.revision, reason: "gap" };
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
