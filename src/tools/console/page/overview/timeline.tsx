/** Elections, membership changes, alarms, compactions, repairs, backups and restarts, newest first. */
import { useState } from "preact/hooks";
import type { TimelineEvent } from "../../../diagnosis/types.ts";
import { Badge, Card, type Tone } from "../components/controls.tsx";
import { clockTime, count, dateTime, duration } from "../format.ts";

type Kind = TimelineEvent["kind"];

const rowsShown = 8;
/** An observed event with a longer uncertainty is shown with its range. */
const exactMs = 15_000;
const kinds: Readonly<Record<Kind, readonly [one: string, all: string]>> = {
  election: ["election", "Elections"],
  membership: ["membership", "Membership changes"],
  alarm: ["alarm", "Alarms"],
  compaction: ["compaction", "Compactions"],
  repair: ["repair", "Repairs"],
  backup: ["backup", "Backups"],
  member: ["member", "Starts and outages"],
};
const tones: Readonly<Record<TimelineEvent["level"], Tone>> = {
  routine: "neutral",
  notable: "info",
  problem: "critical",
};

interface Props {
  events: readonly TimelineEvent[];
  now: number;
  hasEventLog: boolean;
}

export function Timeline({ events, now, hasEventLog }: Props) {
  const [kind, setKind] = useState<Kind | "">("");
  const [showsAll, setShowsAll] = useState(false);
  const rows = kind === "" ? withoutOlderRoutine(events) : events.filter((event) => event.kind === kind);
  const filter = (
    <select aria-label="Kind of event" value={kind} onChange={(event) => setKind(event.currentTarget.value as Kind)}>
      <option value="">All events</option>
      {Object.entries(kinds).map(([value, [, label]]) => (
        <option key={value} value={value}>
          {label}
        </option>
      ))}
    </select>
  );
  const hint = hasEventLog ? "Since the members started" : "Changes seen by this console";
  return (
    <Card title="Timeline" hint={hint} actions={filter}>
      {rows.length === 0 ? (
        <p class="empty">No events.</p>
      ) : (
        <ol class="timeline">
          {rows.slice(0, showsAll ? undefined : rowsShown).map((event, index) => (
            <Row key={index} event={event} now={now} older={kind === "" ? olderRoutine(event, events) : 0} />
          ))}
        </ol>
      )}
      {rows.length > rowsShown && (
        <div class="timeline-more">
          <button type="button" onClick={() => setShowsAll(!showsAll)}>
            {showsAll ? "Show fewer" : `Show ${count(rows.length - rowsShown)} more`}
          </button>
        </div>
      )}
    </Card>
  );
}

/** Of the routine events, keeps the newest of each kind. */
function withoutOlderRoutine(events: readonly TimelineEvent[]): TimelineEvent[] {
  return events.filter((event) => event.level !== "routine" || event === routine(event.kind, events)[0]);
}

function olderRoutine({ kind, level }: TimelineEvent, events: readonly TimelineEvent[]): number {
  return level === "routine" ? routine(kind, events).length - 1 : 0;
}

function routine(kind: Kind, events: readonly TimelineEvent[]): TimelineEvent[] {
  return events.filter((event) => event.kind === kind && event.level === "routine");
}

function Row({ event, now, older }: { event: TimelineEvent; now: number; older: number }) {
  const { at, notBefore = at, kind, level, member, summary } = event;
  return (
    <li>
      <span class="when" title={dateTime(at)}>
        {dayAndTime(at, now)}{" "}
        <span class="muted">{now - at < 1000 ? "now" : `${duration((now - at) / 1000)} ago`}</span>
      </span>
      <Badge tone={tones[level]}>{kinds[kind][0]}</Badge>
      <span class="what">
        {member !== undefined && <strong>{member}: </strong>}
        {summary}
        {older > 0 && <span class="muted"> · {count(older)} earlier</span>}
        {at - notBefore > exactMs && <span class="muted"> · at some time after {dayAndTime(notBefore, now)}</span>}
      </span>
    </li>
  );
}

function dayAndTime(at: number, now: number): string {
  const day = (time: number): string => new Date(time).toLocaleDateString("en-GB", { day: "numeric", month: "short" });
  return day(at) === day(now) ? clockTime(at) : `${day(at)} ${clockTime(at)}`;
}
