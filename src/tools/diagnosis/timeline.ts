/** Merges the members' event logs and the changes between observations. It keeps the events of a member that has restarted. */
import { printableText } from "../../base/printable-text.ts";
import { type EventDraft, eventKinds, eventLevels, eventsMax } from "../../server/contract/event-log.ts";
import type { ClusterState } from "../../server/statistics/cluster-changes.ts";
import type { Observation, ObservedMember } from "./observation.ts";
import { clusterChanges, clusterStateOf, datedEvents, hasEventLog, memberChanges } from "./observed-events.ts";
import type { TimelineEvent } from "./types.ts";

/** A smaller offset is not corrected, because measuring it is less exact than NTP. */
const clockOffsetMinMs = 1_000;

export class Timeline {
  /** By an identity that is equal on all members. */
  readonly #events = new Map<string, TimelineEvent>();
  #last: Observation | undefined;
  #cluster: { readonly state: ClusterState; readonly at: number; readonly hadEventLog: boolean } | undefined;

  note(observation: Observation): void {
    const { at, members } = observation;
    for (const member of members) {
      const before = this.#last?.members.find(({ id }) => id !== "" && id === member.id);
      this.#noteReported(member, before);
      for (const event of before === undefined ? [] : memberChanges(before, member)) {
        this.#add(`${member.id} ${at} ${event.summary}`, event, { at, notBefore: this.#last?.at, member: member.name });
      }
    }
    this.#noteCluster(observation);
    this.#last = observation;
    this.#trim();
  }

  /** Newest first. */
  events(): TimelineEvent[] {
    return this.#newestFirst().map(([, event]) => event);
  }

  #noteReported(member: ObservedMember, before: ObservedMember | undefined): void {
    const { id, name, health, clockOffset = { ms: 0, errorMs: 0 } } = member;
    const offsetMs = Math.abs(clockOffset.ms) > clockOffset.errorMs + clockOffsetMinMs ? clockOffset.ms : 0;
    for (const { key, sequence, at, summary, ...reported } of health?.events ?? []) {
      const kind = eventKinds.find((known) => known === reported.kind);
      const level = eventLevels.find((known) => known === reported.level);
      if (kind === undefined || level === undefined) continue;
      const source = { at: at - offsetMs, member: key === "" ? name : undefined };
      this.#add(key || `${id} ${health?.cursor?.run} ${sequence}`, { kind, level, summary }, source);
    }
    for (const { at, ...event } of datedEvents(member, before)) {
      this.#add(event.key ?? "", event, { at: at - offsetMs, member: event.kind === "member" ? name : undefined });
    }
  }

  #noteCluster(observation: Observation): void {
    const { at, members } = observation;
    const before = this.#cluster;
    const state = clusterStateOf(observation, before?.state);
    if (state === undefined) return;
    const hadEventLog = members.some(hasEventLog);
    this.#cluster = { state, at, hadEventLog };
    if (before === undefined) return;
    for (const event of clusterChanges(before.state, state)) {
      // The keys of the other kinds depend on the exact index, so they would not match those of an event log.
      if (event.kind !== "election" && (hadEventLog || before.hadEventLog)) continue;
      this.#add(event.key ?? "", event, { at, notBefore: before.at, member: undefined });
    }
  }

  /** A member's record replaces an observation. Of several records the earliest wins: the other members were lagging. */
  #add(
    identity: string,
    { kind, level, summary }: EventDraft,
    source: Pick<TimelineEvent, "at" | "notBefore" | "member">,
  ): void {
    const known = this.#events.get(identity);
    if (known !== undefined && known.at <= source.at) return;
    this.#events.set(identity, { kind, level, summary: printableText(summary), ...source });
  }

  #trim(): void {
    const counts = new Map<string, number>();
    for (const [identity, { kind, level }] of this.#newestFirst()) {
      const count = (counts.get(`${kind} ${level}`) ?? 0) + 1;
      counts.set(`${kind} ${level}`, count);
      if (count > eventsMax) this.#events.delete(identity);
    }
  }

  #newestFirst(): [string, TimelineEvent][] {
    return [...this.#events].reverse().sort(([, one], [, other]) => other.at - one.at);
  }
}
