/** What has happened to a member since its start, for the timeline of an incident. In memory, with a fixed size. */
import { printableText } from "../../base/printable-text.ts";
import type { Clock } from "../../platform/clock.ts";

/** `compaction` includes defragmentation. `member`: a start, or lost contact. */
export const eventKinds = ["election", "membership", "alarm", "compaction", "repair", "backup", "member"] as const;
export const eventLevels = ["routine", "notable", "problem"] as const;
export type EventKind = (typeof eventKinds)[number];
export type EventLevel = (typeof eventLevels)[number];

export interface EventDraft {
  readonly kind: EventKind;
  readonly level: EventLevel;
  /** One line. It need not name the member that records it. */
  readonly summary: string;
  /** Set for an event of the whole cluster, and equal on every member that records it. */
  readonly key?: string;
}

export interface LoggedEvent extends Required<EventDraft> {
  /** From 1. */
  readonly sequence: number;
  readonly at: number;
}

/** For each kind and level, so that frequent events never replace rare ones. */
export const eventsMax = 32;
const summaryLengthMax = 300;
const repeatIntervalMs = 300_000;

export class EventLog {
  /** The sequence number of the newest event. */
  count = 0;
  readonly #clock: Pick<Clock, "now">;
  readonly #groups = new Map<string, LoggedEvent[]>();

  constructor(clock: Pick<Clock, "now">) {
    this.#clock = clock;
  }

  /** A problem that persists is recorded once in five minutes. */
  record({ kind, level, summary: text, key = "" }: EventDraft): void {
    const at = this.#clock.now();
    const summary = printableText(text.slice(0, summaryLengthMax));
    const group = this.#groups.get(`${kind} ${level}`) ?? [];
    const isRepeated = (old: LoggedEvent): boolean =>
      old.summary === summary && old.key === key && Math.abs(at - old.at) < repeatIntervalMs;
    if (level === "problem" && group.some(isRepeated)) return;
    if (group.push({ sequence: ++this.count, at, kind, level, summary, key }) > eventsMax) group.shift();
    this.#groups.set(`${kind} ${level}`, group);
  }

  /** Oldest first. */
  after(sequence: number): LoggedEvent[] {
    const events = [...this.#groups.values()].flat().filter((event) => event.sequence > sequence);
    return events.sort((one, other) => one.sequence - other.sequence);
  }
}
