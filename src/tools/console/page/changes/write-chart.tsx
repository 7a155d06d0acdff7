/** Bars of writes by time or revision. Dragging selects a range; the fields of the form do the same without a pointer. */
import { useState } from "preact/hooks";
import { counted } from "../../../../base/counted.ts";
import type { WriteChart as Chart } from "../../api.ts";
import { clockTime, count } from "../format.ts";

const labelsMax = 6;
const hourMs = 3_600_000;

interface Props {
  chart: Chart;
  /** On the chart's axis; the end is exclusive. */
  selected: readonly [start: number, end: number] | undefined;
  onSelect: (start: number, end: number) => void;
}

export function WriteChart({ chart: { axis, buckets }, selected, onSelect }: Props) {
  const [anchor, setAnchor] = useState<number>();
  const [pointed, setPointed] = useState<number>();
  const indexAt = ({ clientX, currentTarget }: PointerEvent): number => {
    const { left, width } = (currentTarget as HTMLElement).getBoundingClientRect();
    return Math.max(0, Math.min(buckets.length - 1, Math.floor(((clientX - left) / width) * buckets.length)));
  };
  const rangeOf = (one: number, other: number) =>
    [buckets[Math.min(one, other)].start, buckets[Math.max(one, other)].end] as const;
  const hovered = pointed !== undefined && pointed < buckets.length ? rangeOf(anchor ?? pointed, pointed) : undefined;
  const marked = anchor === undefined ? selected : hovered;
  const within = (range: typeof selected) =>
    buckets.filter(({ start, end }) => range !== undefined && start < range[1] && end > range[0]);
  const inside = new Set(within(marked));
  const peak = Math.max(1, ...buckets.map(({ writes }) => writes ?? 0));
  const [first, last] = rangeOf(0, buckets.length - 1);
  const label = (at: number): string => {
    if (axis === "revision") return String(at);
    const day =
      last - first > 12 * hourMs
        ? `${new Date(at).toLocaleDateString("en-GB", { day: "numeric", month: "short" })} `
        : "";
    return day + clockTime(at, last - first > hourMs ? "short" : "medium");
  };
  const describe = (range: readonly [number, number]): string => {
    const known = within(range).flatMap(({ writes }) => writes ?? []);
    const span =
      axis === "time" ? `${label(range[0])} to ${label(range[1])}` : `Revisions ${range[0]} to ${range[1] - 1}`;
    return `${span} · ${
      known.length === 0
        ? "not in the backup"
        : counted(
            known.reduce((sum, each) => sum + each),
            "write",
          )
    }`;
  };
  const step = Math.ceil(buckets.length / labelsMax);
  return (
    <div class="write-chart">
      <div class="chart-line muted" aria-hidden="true">
        <span>
          Highest bar: {count(peak)}
          {buckets.some(({ writes }) => writes === null) && " · striped: not in the backup"}
        </span>
        <span>{hovered === undefined ? "Drag to select a range" : describe(hovered)}</span>
      </div>
      <div
        class="bars"
        role="img"
        aria-label={describe([first, last])}
        onPointerDown={(event) => {
          if (event.button !== 0) return;
          event.currentTarget.setPointerCapture(event.pointerId);
          setAnchor(indexAt(event));
          setPointed(indexAt(event));
        }}
        onPointerMove={(event) => setPointed(indexAt(event))}
        onPointerLeave={() => setPointed(undefined)}
        onPointerCancel={() => setAnchor(undefined)}
        onPointerUp={(event) => {
          if (anchor !== undefined) onSelect(...rangeOf(anchor, indexAt(event)));
          setAnchor(undefined);
        }}
      >
        {buckets.map((bucket) => (
          <div
            key={bucket.start}
            class={`${bucket.writes === null ? "gap" : ""} ${inside.has(bucket) ? "selected" : marked === undefined ? "" : "outside"}`}
          >
            {Boolean(bucket.writes) && <span style={{ height: `${(100 * (bucket.writes ?? 0)) / peak}%` }} />}
          </div>
        ))}
      </div>
      <div class="chart-axis muted" aria-hidden="true">
        {buckets.map(
          ({ start }, at) =>
            at % step === 0 && (
              <span key={start} style={{ left: `${(100 * at) / buckets.length}%` }}>
                {label(start)}
              </span>
            ),
        )}
      </div>
    </div>
  );
}
