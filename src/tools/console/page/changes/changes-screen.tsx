/** The Changes screen: a chart of writes, the selection, and what changed in it. Nothing is replayed until the operator asks. */
import type { ComponentChildren } from "preact";
import { useEffect, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import type { ChangeSelection, ChangeSummary, Session, WriteChart as Chart } from "../../api.ts";
import { call } from "../client.ts";
import { Bar, Card, Choice } from "../components/controls.tsx";
import { Loaded, State } from "../components/states.tsx";
import { useQuery } from "../query.ts";
import { link } from "../route.ts";
import { ChangeList } from "./change-list.tsx";
import { SelectionForm } from "./selection-form.tsx";
import { WriteChart } from "./write-chart.tsx";

const progressMs = 500;
const chartRefreshMs = 60_000;
const periods = [
  [900, "15 min"],
  [3_600, "1 hour"],
  [21_600, "6 hours"],
  [86_400, "1 day"],
  [604_800, "7 days"],
] as const;
const fields = ["prefix", "namespace", "kind", "manager", "since", "until"] as const;

function selectionOf(parameters: URLSearchParams): ChangeSelection {
  const [prefix, namespace, kind, manager, since, until] = fields.map((name) => parameters.get(name) ?? "");
  return { prefix, namespace, kind, manager, since, until, showsAll: parameters.has("all") };
}

function linkTo({ showsAll, ...texts }: ChangeSelection, rest: Record<string, string> = { show: "1" }): string {
  return link("changes", { ...texts, all: showsAll ? "1" : "", ...rest });
}

export function ChangesScreen({ session, parameters }: { session: Session; parameters: URLSearchParams }) {
  const { hasBackup = false } = session;
  const selection = selectionOf(parameters);
  const identity = linkTo(selection);
  const isShown = parameters.has("show");
  const [draft, setDraft] = useState(selection);
  useLayoutEffect(() => setDraft(selection), [identity]);
  const [loads, setLoads] = useState(0);
  const show = (next: ChangeSelection): void => {
    if (isShown && linkTo(next) === identity) setLoads(loads + 1);
    else location.hash = linkTo(next);
  };
  const readId = useMemo(() => (isShown ? crypto.randomUUID() : ""), [identity, isShown, loads]);
  const query = useQuery(
    readId,
    async (signal) => (isShown ? call("changes", { readId, ...selection }, signal) : null),
    {
      isCostly: true,
    },
  );
  // If this fails, the result expires.
  useEffect(() => () => void (isShown && call("endChanges", { readId }).catch(() => undefined)), [readId]);
  const summary = query.data ?? undefined;
  return (
    <>
      <Writes {...{ hasBackup, selection, summary, loads }} onSelect={(range) => show({ ...draft, ...range })}>
        <SelectionForm value={draft} hasBackup={hasBackup} onChange={setDraft} onSubmit={show} />
      </Writes>
      {summary !== undefined ? (
        <ChangeList
          key={readId}
          readId={readId}
          summary={summary}
          selected={parameters.get("key") ?? ""}
          linkOf={(key) => linkTo(selection, { show: "1", key })}
        />
      ) : (
        <section class="card" aria-label="Changes">
          {!isShown ? (
            <Introduction hasBackup={hasBackup} />
          ) : query.error === undefined ? (
            <Reading readId={readId} onCancel={() => (location.hash = linkTo(selection, {}))} />
          ) : (
            <Loaded query={query}>{() => null}</Loaded>
          )}
        </section>
      )}
    </>
  );
}

function Introduction({ hasBackup }: { hasBackup: boolean }) {
  return (
    <State icon="clock" title="No range selected">
      {hasBackup
        ? "Drag on the chart, or enter a time or a revision, to see what was created, changed and deleted."
        : "Show changes reads the cluster's history since its last compaction. An upstream etcd member applies no write meanwhile. For times and older changes, start the console with --from."}
    </State>
  );
}

function Reading({ readId, onCancel }: { readId: string; onCancel: () => void }) {
  const { data } = useQuery(readId, (signal) => call("changesProgress", { readId }, signal), { refresh: progressMs });
  return (
    <div class="state" role="status">
      <span class="spinner" />
      <p>{data?.message ?? "Reading the history"}…</p>
      {data?.share !== undefined && <Bar parts={[[data.share, "series-1"]]} />}
      <button onClick={onCancel}>Cancel</button>
    </div>
  );
}

interface WritesProps {
  hasBackup: boolean;
  selection: ChangeSelection;
  summary: ChangeSummary | undefined;
  /** A change reloads the chart. */
  loads: number;
  onSelect: (range: Pick<ChangeSelection, "since" | "until">) => void;
  children: ComponentChildren;
}

/** A continuous backup has the times of all writes. Otherwise the chart shows the writes that were listed. */
function Writes({ hasBackup, selection, summary, loads, onSelect, children }: WritesProps) {
  const [seconds, setSeconds] = useState(3_600);
  const activity = useQuery(seconds, async (signal) => (hasBackup ? call("activity", { seconds }, signal) : null), {
    // A long period takes many requests to the repository.
    refresh: hasBackup && seconds <= 3_600 ? chartRefreshMs : undefined,
    generation: loads,
    isCostly: true,
  });
  const listed = useWidestChart(selection, summary);
  const isTimed = hasBackup && activity.data?.buckets.length !== 0;
  const draw = (chart: Chart) => {
    const end = chart.buckets.at(-1)?.end;
    const select = (start: number, stop: number): void =>
      onSelect(
        chart.axis === "time"
          ? { since: timeText(start), until: isTimed && stop === end ? "" : timeText(stop) }
          : { since: String(start - 1), until: String(Math.min(stop - 1, listed?.until ?? Infinity)) },
      );
    return <WriteChart chart={chart} selected={rangeOn(chart, selection, summary)} onSelect={select} />;
  };
  return (
    <Card
      title="Writes"
      hint={isTimed ? "Revisions in the backup, of all keys" : listed && "Listed writes, by revision"}
      actions={isTimed && <Choice label="Period" options={periods} value={seconds} onChange={setSeconds} />}
    >
      {isTimed ? <Loaded query={activity}>{(chart) => chart && draw(chart)}</Loaded> : listed && draw(listed.chart)}
      {children}
    </Card>
  );
}

/** Keeps the chart of a result while the operator selects parts of it. */
function useWidestChart(selection: ChangeSelection, summary: ChangeSummary | undefined): ChangeSummary | undefined {
  const widest = useRef<{ filter: string; summary: ChangeSummary }>(undefined);
  const filter = linkTo({ ...selection, since: "", until: "" });
  const kept = widest.current?.filter === filter ? widest.current.summary : undefined;
  const isInside =
    kept !== undefined && (summary === undefined || (summary.since >= kept.since && summary.until <= kept.until));
  if (isInside) return kept;
  widest.current = summary !== undefined && summary.chart.buckets.length > 0 ? { filter, summary } : undefined;
  return widest.current?.summary;
}

function rangeOn({ axis }: Chart, { since, until }: ChangeSelection, summary: ChangeSummary | undefined) {
  if (since === "" && until === "") return undefined;
  const read = (text: string): number =>
    axis === "revision"
      ? /^\d+$/.test(text)
        ? Number(text) + 1
        : NaN
      : /^\d{4}-.*[+-]\d\d:\d\d$/.test(text)
        ? Date.parse(text)
        : NaN;
  const known =
    axis === "time" ? [summary?.sinceMs, summary?.untilMs] : [summary?.since, summary?.until].map((it) => it && it + 1);
  const [start, end] = [read(since) || known[0], until === "" ? Infinity : read(until) || known[1]];
  return start === undefined || end === undefined ? undefined : ([start, end] as const);
}

/** With the browser's offset, because the console may run in another time zone. */
function timeText(at: number): string {
  const offset = -new Date(at).getTimezoneOffset();
  const local = new Date(at + offset * 60_000).toISOString().replace(/(\.000)?Z$/, "");
  return `${local}${offset < 0 ? "-" : "+"}${new Date(Math.abs(offset) * 60_000).toISOString().slice(11, 16)}`;
}
