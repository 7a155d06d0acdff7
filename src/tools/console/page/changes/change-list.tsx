/** The changes that were read: the keys below their owners on the left, and the selected key's diffs on the right. */
import { useState } from "preact/hooks";
import { counted } from "../../../../base/counted.ts";
import type { ByteString, ChangeRow, ChangeSummary, ChangeWrites } from "../../api.ts";
import { call } from "../client.ts";
import { Badge, Command, Toggle, type Tone } from "../components/controls.tsx";
import { Loaded, Notice, State } from "../components/states.tsx";
import { clockTime, count, dateTime } from "../format.ts";
import { DiffView } from "../keys/code.tsx";
import { type Item, List, Pager, usePages } from "../keys/list.tsx";
import { useQuery } from "../query.ts";
import { keyLink } from "../route.ts";

const tones: Readonly<Record<string, Tone>> = {
  created: "good",
  changed: "info",
  recreated: "warning",
  terminating: "warning",
  deleted: "critical",
};

interface Props {
  readId: string;
  summary: ChangeSummary;
  selected: ByteString;
  linkOf: (key: ByteString) => string;
}

export function ChangeList({ readId, summary, selected, linkOf }: Props) {
  const pages = usePages(readId);
  const { from } = pages;
  const query = useQuery(from, (signal) => call("changeRows", { readId, from }, signal));
  const chosen = query.data?.rows.find(({ name }) => name.id === selected);
  const total = Object.values(summary.counts).reduce((sum: number, each = 0) => sum + each, 0);
  return (
    <>
      <Summary {...summary} isEmpty={total === 0} />
      {total > 0 && (
        <div class="browser changes">
          <section class="card pane" aria-label="Changed keys">
            <Loaded query={query}>
              {({ rows, next }) => (
                <>
                  <List
                    label="Changes"
                    items={rows.map((row, at) => itemOf(row, rows[at - 1], linkOf))}
                    selected={selected}
                  />
                  <Pager summary={`${counted(total, "key")}, oldest first`} pages={pages} next={next} />
                </>
              )}
            </Loaded>
          </section>
          <section class="card pane" aria-label="Details">
            {chosen === undefined ? (
              <State icon="file" title="No key selected">
                Select a key to see its writes, and the command that reverts only that key.
              </State>
            ) : (
              <Detail key={selected} readId={readId} row={chosen} />
            )}
          </section>
        </div>
      )}
    </>
  );
}

function Summary({
  since,
  until,
  sinceMs,
  untilMs,
  counts,
  omissions,
  warnings,
  command,
  isEmpty,
}: ChangeSummary & { isEmpty: boolean }) {
  const times =
    sinceMs === undefined ? "" : ` · ${dateTime(sinceMs)} to ${untilMs === undefined ? "now" : dateTime(untilMs)}`;
  return (
    <section class="card" aria-label="Summary">
      <div class="card-head">
        <h2>{isEmpty ? "No changes" : "Changes"}</h2>
        <span class="muted">
          From revision {since} to {until}
          {times}
        </span>
        <div class="actions">
          {Object.entries(counts)
            .sort(([one], [other]) => one.localeCompare(other))
            .map(([type, keys]) => (
              <Badge key={type} tone={tones[type] ?? "neutral"}>
                {count(keys)} {type}
              </Badge>
            ))}
        </div>
      </div>
      {warnings.map((warning) => (
        <Notice key={warning} tone="warning">
          {warning}
        </Notice>
      ))}
      {(!isEmpty || omissions.length > 0) && (
        <div class="summary-body">
          {!isEmpty && <Command text={command} />}
          <p class="muted">
            {[
              ...(isEmpty ? [] : ["The command reverts these changes. It prints its plan, and asks before it writes."]),
              ...omissions,
            ].join(" ")}
          </p>
        </div>
      )}
    </section>
  );
}

function itemOf(row: ChangeRow, previous: ChangeRow | undefined, linkOf: Props["linkOf"]): Item {
  const { name, object, owner, type, revision, timeMs, managers } = row;
  const followsOwner =
    previous !== undefined && (previous.name.id === owner?.key || previous.owner?.text === owner?.text);
  return {
    id: name.id,
    href: linkOf(name.id),
    heading: owner === undefined || followsOwner ? undefined : `Owned by ${owner.text}`,
    content: (
      <>
        <span class={owner === undefined ? "change-type" : "change-type dependent"}>
          <Badge tone={tones[type] ?? "neutral"}>{type}</Badge>
        </span>
        <span class="name" title={name.text}>
          {object ?? name.text}
        </span>
        {object !== undefined && <span class="muted managers">{managers.join(", ")}</span>}
        <span class="count" title={timeMs === undefined ? undefined : `${dateTime(timeMs)}, revision ${revision}`}>
          {timeMs !== undefined ? clockTime(timeMs) : revision === undefined ? "in a gap" : `rev ${revision}`}
        </span>
      </>
    ),
  };
}

function Detail({ readId, row: { name, type, writeCount, object } }: { readId: string; row: ChangeRow }) {
  const [revealSecrets, setRevealSecrets] = useState(false);
  const pages = usePages(name.id);
  const request = { readId, key: name.id, from: Number(pages.from), revealSecrets, showManagedFields: false };
  const query = useQuery(request, (signal) => call("changeWrites", request, signal));
  return (
    <Loaded query={query}>
      {({ writes, next, command }) => (
        <>
          <div class="detail-head">
            <h2 class="mono">
              <a href={keyLink(name.id)}>{name.text}</a>
            </h2>
            {command !== undefined && <Command text={command} />}
          </div>
          {(revealSecrets || writes.some(({ diff }) => diff.isMasked)) && (
            <div class="toolbar">
              <Toggle label="Reveal secrets" isOn={revealSecrets} onChange={setRevealSecrets} />
            </div>
          )}
          <div class="writes">
            {writes.map((write, at) => (
              <WriteView key={at} {...write} hasManager={object !== undefined} />
            ))}
          </div>
          <Pager
            summary={`${type} · ${writeCount === undefined ? "some writes are unknown" : counted(writeCount, "write")}`}
            pages={pages}
            next={next?.toString()}
          />
        </>
      )}
    </Loaded>
  );
}

function WriteView({
  revision,
  timeMs,
  manager,
  note,
  diff,
  hasManager,
}: ChangeWrites["writes"][number] & { hasManager: boolean }) {
  const facts = [
    ...(timeMs === undefined ? [] : [dateTime(timeMs)]),
    ...(hasManager ? [`manager ${manager ?? "unknown"}`] : []),
  ];
  return (
    <>
      <h3>
        {revision === undefined ? "In a gap" : `Revision ${revision}`} <span class="muted">{facts.join(" · ")}</span>
      </h3>
      {note !== undefined && <Notice>{note}</Notice>}
      <DiffView diff={diff} />
    </>
  );
}
