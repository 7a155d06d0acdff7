/** Measures how far the watch streams lag behind the store, and groups them by client and prefix. */
import type { Steps, WorkMeter } from "../../base/steps.ts";
import type { StreamCall } from "../../grpc/calls.ts";
import type { WatchStream } from "../../mvcc/watch/watch-stream.ts";
import { slicerOf } from "../../platform/slicer.ts";
import type { WatcherGroup } from "../../wire/gen/quoratepb/statistics.ts";
import type { Member } from "../contract/member.ts";
import { identityOf } from "./clients.ts";
import { type Label, noLabel } from "./label.ts";
import type { CallProfile, RequestStatistics } from "./request-statistics.ts";

/** The limit on groups. Lagging groups may add as many again. */
const groupsMax = 1000;

interface Tracked {
  readonly call: StreamCall;
  readonly stream: WatchStream;
  /** Monotonic time of the first of consecutive samples that found a slow watcher. */
  slowSinceMs: number | undefined;
}

interface Lag {
  readonly slowWatchers: number;
  readonly lagRevisions: number;
  readonly prefix: Label | undefined;
}

const noLag: Lag = { slowWatchers: 0, lagRevisions: 0, prefix: undefined };

export class WatchLag {
  readonly #member: Member;
  readonly #requests: RequestStatistics;
  readonly #meter: WorkMeter;
  readonly #streams = new Set<Tracked>();

  constructor(member: Member, requests: RequestStatistics) {
    this.#member = member;
    this.#requests = requests;
    this.#meter = slicerOf(member.platform.clock).meter;
  }

  track(call: StreamCall, stream: WatchStream): void {
    const tracked = { call, stream, slowSinceMs: undefined };
    this.#streams.add(tracked);
    call.onClose(() => this.#streams.delete(tracked));
  }

  /** Records since when each stream has been slow. */
  *sample(): Steps<void> {
    for (const tracked of this.#streams) {
      if (isSynced(tracked.stream)) tracked.slowSinceMs = undefined;
      else yield* this.#measure(tracked);
      if (this.#meter.spend()) yield;
    }
  }

  /** Most lag first, then most watchers. */
  *groups(limit: number): Steps<WatcherGroup[]> {
    const groups = new Map<string, WatcherGroup>();
    for (const tracked of this.#streams) {
      if (this.#meter.spend(2)) yield;
      const { call, stream } = tracked;
      if (stream.watchers.size === 0) continue;
      const lag = yield* this.#measure(tracked);
      const client = this.#requests.clientOf(call);
      const prefix = lag.prefix ?? (call.profile as CallProfile | undefined)?.prefix ?? noLabel;
      const key = `${client.key}\0${prefix.key}`;
      let group = groups.get(key);
      if (group === undefined) {
        if (groups.size >= (lag.slowWatchers > 0 ? 2 : 1) * groupsMax) continue;
        groups.set(key, (group = emptyGroup(client, prefix)));
      }
      const nowMs = this.#member.platform.clock.monotonic();
      group.streams++;
      group.watchers += stream.watchers.size;
      group.slowWatchers += lag.slowWatchers;
      group.lagRevisions = Math.max(group.lagRevisions, lag.lagRevisions);
      group.lagSeconds = Math.max(group.lagSeconds, (nowMs - (tracked.slowSinceMs ?? nowMs)) / 1000);
      group.bufferedBytes += call.bufferedBytes;
    }
    return [...groups.values()]
      .sort((a, b) => b.lagRevisions - a.lagRevisions || b.watchers - a.watchers)
      .slice(0, limit);
  }

  *#measure(tracked: Tracked): Steps<Lag> {
    const { store, platform } = this.#member;
    let lag = noLag;
    for (const { state, nextRevision, key } of isSynced(tracked.stream) ? [] : tracked.stream.watchers.values()) {
      if (this.#meter.spend()) yield;
      const revisions = store.currentRevision + 1 - nextRevision;
      if (state !== "unsynced" || revisions <= 0) continue;
      const worst = { lagRevisions: revisions, prefix: this.#requests.prefixes.of(Buffer.from(key, "latin1")) };
      lag = { ...(revisions > lag.lagRevisions ? worst : lag), slowWatchers: lag.slowWatchers + 1 };
    }
    tracked.slowSinceMs = lag === noLag ? undefined : (tracked.slowSinceMs ?? platform.clock.monotonic());
    return lag;
  }
}

function isSynced({ syncedCount, watchers }: WatchStream): boolean {
  return syncedCount === watchers.size;
}

function emptyGroup(client: Label, prefix: Label): WatcherGroup {
  const zeros = { streams: 0, watchers: 0, slowWatchers: 0, lagRevisions: 0, lagSeconds: 0, bufferedBytes: 0 };
  return { client: identityOf(client), prefix: Buffer.from(prefix.key, "latin1"), ...zeros };
}
