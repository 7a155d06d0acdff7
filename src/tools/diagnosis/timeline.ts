/** Merges the members' event logs and the changes between observations. It keeps the events of a member that has restarted. */
import { printableText } from "../../base/printable-text.ts";
import { type EventDraft, eventKinds, eventLevels, eventsMax } from "../../server/contract/event-log.ts";
import { type ClusterState, electionBetween } from "../../server/statistics/cluster-changes.ts";
import { isLeader, type Observation, type ObservedMember, startedAtOf } from "./observation.ts";
import { clusterChanges, clusterStateOf, datedEvents, hasEventLog, memberChanges } from "./observed-events.ts";
import type { TimelineEvent } from "./types.ts";

/** A smaller offset is not corrected, because measuring it is less exact than NTP. */
const clockOffsetMinMs = 1_000;

/** By how much the corrected clocks of two members may differ. */
const clockErrorMs = 2 * clockOffsetMinMs;

interface Entry {
  readonly event: TimelineEvent;
  /** When the process that reported the event started. The event is not older. */
  readonly since: number;
}

interface Baseline {
  readonly state: ClusterState;
  readonly at: number;
  /** When the term of `state` was first observed. */
  readonly termSeenAt: number;
  readonly hadEventLog: boolean;
}

export class Timeline {
  /** By an identity that is equal on all members. Terms, indexes and revisions recur after a restore, and so do identities. */
  readonly #entries = new Map<string, Entry[]>();
  #last: Observation | undefined;
  #cluster: Baseline | undefined;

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
    return this.#newestFirst().map(({ event }) => event);
  }

  #noteReported(member: ObservedMember, before: ObservedMember | undefined): void {
    const { id, name, health } = member;
    const offsetMs = offsetOf(member);
    for (const { key, sequence, at, summary, ...reported } of health?.events ?? []) {
      const kind = eventKinds.find((known) => known === reported.kind);
      const level = eventLevels.find((known) => known === reported.level);
      if (kind === undefined || level === undefined) continue;
      const source = { at: at - offsetMs, member: key === "" ? name : undefined };
      if (key === "") this.#add(`${id} ${health?.cursor?.run} ${sequence}`, { kind, level, summary }, source);
      else this.#add(key, { kind, level, summary }, source, startOf(member));
    }
    for (const { at, ...event } of datedEvents(member, before)) {
      if (event.kind === "member") this.#add(event.key ?? "", event, { at: at - offsetMs, member: name });
      else this.#add(event.key ?? "", event, { at: at - offsetMs, member: undefined }, startOf(member));
    }
  }

  #noteCluster(observation: Observation): void {
    const { at, members } = observation;
    const before = this.#cluster;
    const isRestored = before !== undefined && members.some((member) => leadsAnotherHistory(member, before));
    const state = clusterStateOf(observation, isRestored ? undefined : before?.state);
    if (state === undefined) return;
    const hadEventLog = members.some(hasEventLog);
    const isSameTerm = before !== undefined && !isRestored && before.state.leader?.term === state.leader?.term;
    this.#cluster = { state, at, termSeenAt: isSameTerm ? before.termSeenAt : at, hadEventLog };
    if (before === undefined) return;
    const since = Math.min(...members.filter(({ status }) => status !== undefined).map(startOf));
    const events = isRestored
      ? electionBetween({ ...state, leader: undefined }, state)
      : clusterChanges(before.state, state);
    for (const event of events) {
      // The keys of the other kinds depend on the exact index, so they would not match those of an event log.
      if (event.kind !== "election" && (hadEventLog || before.hadEventLog)) continue;
      this.#add(event.key ?? "", event, { at, notBefore: before.at, member: undefined }, since);
    }
  }

  /** A member's record replaces an observation. Of several records the earliest wins: the other members were lagging. */
  #add(
    identity: string,
    { kind, level, summary }: EventDraft,
    source: Pick<TimelineEvent, "at" | "notBefore" | "member">,
    startedAt = -Infinity,
  ): void {
    // The clock may have been set back since the start.
    const since = Math.min(startedAt, source.at);
    const entries = this.#entries.get(identity) ?? [];
    const known = entries.find((one) => Math.max(one.since, since) <= Math.min(one.event.at, source.at) + clockErrorMs);
    if (known !== undefined && known.event.at <= source.at) return;
    const event = { kind, level, summary: printableText(summary), ...source };
    this.#entries.set(identity, [...entries.filter((one) => one !== known), { event, since }]);
  }

  #trim(): void {
    const counts = new Map<string, number>();
    const dropped = new Set<Entry>();
    for (const entry of this.#newestFirst()) {
      const { kind, level } = entry.event;
      const count = (counts.get(`${kind} ${level}`) ?? 0) + 1;
      counts.set(`${kind} ${level}`, count);
      if (count > eventsMax) dropped.add(entry);
    }
    for (const [identity, entries] of this.#entries) {
      const kept = entries.filter((entry) => !dropped.has(entry));
      if (kept.length === 0) this.#entries.delete(identity);
      else this.#entries.set(identity, kept);
    }
  }

  #newestFirst(): Entry[] {
    return [...this.#entries.values()]
      .flat()
      .reverse()
      .sort((one, other) => other.event.at - one.event.at);
  }
}

function offsetOf({ clockOffset = { ms: 0, errorMs: 0 } }: ObservedMember): number {
  return Math.abs(clockOffset.ms) > clockOffset.errorMs + clockOffsetMinMs ? clockOffset.ms : 0;
}

/** On the local clock; -Infinity if it is unknown. */
function startOf(member: ObservedMember): number {
  return (startedAtOf(member) ?? -Infinity) - offsetOf(member);
}

/** Within one history, a member that has restarted can lead only in a later term, and with all committed entries. */
function leadsAnotherHistory(member: ObservedMember, { state, termSeenAt }: Baseline): boolean {
  const { status } = member;
  if (status === undefined || !isLeader(member) || startOf(member) <= termSeenAt + clockErrorMs) return false;
  return status.raftTerm <= (state.leader?.term ?? 0) || status.raftIndex < state.index;
}
