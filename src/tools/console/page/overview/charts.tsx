/** Traffic, latency and size over the last hour, with one line per member. */
import { useContext, useEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import type { HistoryPoint, MemberHistory } from "../../../diagnosis/types.ts";
import { Card, Legend } from "../components/controls.tsx";
import { Loaded } from "../components/states.tsx";
import { useWidth } from "../components/width.ts";
import { clockTime, latency, rate, size } from "../format.ts";
import { ThemeContext } from "../theme.ts";
import { useMetricHistory } from "./metric-history.ts";

const height = 132;
const colours = 7;
const intervalMinSeconds = 3;

interface Metric {
  readonly title: string;
  readonly value: (point: HistoryPoint) => number | undefined;
  readonly format: (value: number) => string;
}

const metrics: readonly Metric[] = [
  { title: "Reads per second", value: (point) => point.reads / point.seconds, format: rate },
  { title: "Writes per second", value: (point) => point.writes / point.seconds, format: rate },
  { title: "Sent per second", value: (point) => point.sentBytes / point.seconds, format: size },
  { title: "Request latency, p99", value: (point) => point.latencyP99Ms, format: latency },
  { title: "WAL fsync, p99", value: (point) => point.fsyncP99Ms, format: latency },
  { title: "Database size", value: (point) => point.dbBytes, format: size },
  { title: "Memory, resident", value: (point) => point.residentBytes, format: size },
  { title: "CPU, share of one core", value: cpuShare, format: (share) => `${rate(share * 100)}%` },
  { title: "Errors per second", value: (point) => point.errors / point.seconds, format: rate },
];

function cpuShare({ cpuMs, seconds }: HistoryPoint): number | undefined {
  return cpuMs === undefined ? undefined : cpuMs / 1000 / seconds;
}

export function Charts() {
  const query = useMetricHistory();
  const members = query.data?.members ?? [];
  const isSampled = members.some(({ source }) => source === "sampled");
  return (
    <Card
      title="Activity"
      hint={isSampled ? "Sampled while this screen is open" : "Up to the last hour"}
      actions={<Legend items={members.map(({ name }, index) => [colourOf(index), name])} />}
    >
      <Loaded query={query}>
        {({ limitations }) =>
          members.some(({ points }) => points.length > 0) ? (
            <div class="charts">
              {metrics.map((metric) =>
                members.some(({ points }) => points.some((point) => metric.value(point) !== undefined)) ? (
                  <Chart key={metric.title} metric={metric} members={members} />
                ) : (
                  <div key={metric.title} class="chart">
                    <h3>{metric.title}</h3>
                    <p class="plot unmeasured">Not measured</p>
                  </div>
                ),
              )}
            </div>
          ) : (
            <p class="empty">
              {members.length === 0
                ? limitations.join(" ") || "No member reports metrics."
                : "Waiting for the first sample."}
            </p>
          )
        }
      </Loaded>
    </Card>
  );
}

function colourOf(index: number): string {
  return `series-${(index % colours) + 1}`;
}

function Chart({ metric, members }: { metric: Metric; members: readonly MemberHistory[] }) {
  const [element, width] = useWidth();
  const readout = useRef<HTMLSpanElement>(null);
  const theme = useContext(ThemeContext);
  const names = members.map(({ name }) => name);
  const plot = useRef<uPlot>(null);
  useEffect(() => {
    if (element.current === null || width === 0) return;
    const show = (text: string): void => readout.current?.replaceChildren(text);
    const created = new uPlot(optionsOf(metric, names, width, show), dataOf(metric, members), element.current);
    plot.current = created;
    return () => created.destroy();
  }, [theme, width, JSON.stringify(names)]);
  useEffect(() => plot.current?.setData(dataOf(metric, members)), [members]);
  const latest = members.flatMap(({ name, points }) => {
    const value = points.length === 0 ? undefined : metric.value(points[points.length - 1]);
    return value === undefined ? [] : [`${name} ${metric.format(value)}`];
  });
  return (
    <div class="chart">
      <h3>{metric.title}</h3>
      <span class="readout" ref={readout} aria-hidden="true" />
      <div
        ref={element}
        class="plot"
        role="img"
        aria-label={`${metric.title}, latest: ${latest.join(", ") || "none"}`}
      />
    </div>
  );
}

/** Members sample at different instants. uPlot draws across `undefined` and leaves a gap at `null`. */
function dataOf(metric: Metric, members: readonly MemberHistory[]): uPlot.AlignedData {
  return uPlot.join(
    members.map(({ points }) => {
      const times: number[] = [];
      const values: (number | null)[] = [];
      for (const point of points) {
        // The newest interval may have just begun, which makes its rates erratic.
        if (point.seconds < intervalMinSeconds && times.length > 0) continue;
        const start = point.at / 1000 - point.seconds;
        if (start - (times.at(-1) ?? start) > point.seconds) {
          times.push(start);
          values.push(null);
        }
        times.push(point.at / 1000);
        values.push(metric.value(point) ?? null);
      }
      return [times, values];
    }),
  );
}

/** The indexes of the samples between two gaps, which no line reaches. */
function isolatedSamples({ data }: uPlot, series: number): number[] {
  const own = [...data[series]].map((value, index) => ({ value, index })).filter(({ value }) => value !== undefined);
  const hasValue = (at: number): boolean => typeof own[at]?.value === "number";
  return own.filter((_, at) => hasValue(at) && !hasValue(at - 1) && !hasValue(at + 1)).map(({ index }) => index);
}

function optionsOf(
  metric: Metric,
  names: readonly string[],
  width: number,
  show: (text: string) => void,
): uPlot.Options {
  const style = getComputedStyle(document.documentElement);
  const colour = (name: string): string => style.getPropertyValue(`--${name}`);
  const axis = { stroke: colour("muted"), font: `11px ${style.fontFamily}`, ticks: { show: false } };
  const describeCursor = ({ cursor, data: [times, ...lines] }: uPlot): void => {
    const at = cursor.idx;
    if (typeof at !== "number") return show("");
    const values = lines.map((line, index) => {
      const value = [...line].slice(0, at + 1).findLast((each) => each !== undefined);
      return `${names[index]} ${typeof value === "number" ? metric.format(value) : "–"}`;
    });
    show([clockTime(times[at] * 1000), ...values].join(" · "));
  };
  return {
    width,
    height,
    padding: [8, 18, 0, 0],
    legend: { show: false },
    cursor: { y: false, points: { show: false }, drag: { x: false, y: false } },
    hooks: { setCursor: [describeCursor] },
    scales: {
      x: { range: (_, min, max) => [Math.min(min, max - 120), max] },
      y: { range: (_, __, max) => [0, max > 0 ? max * 1.15 : 1] },
    },
    axes: [
      {
        ...axis,
        size: 24,
        space: 60,
        incrs: [60, 120, 300, 600, 900, 1_800, 3_600],
        grid: { show: false },
        values: (_, times) => times.map((time) => clockTime(time * 1000, "short")),
      },
      {
        ...axis,
        size: 58,
        space: 28,
        grid: { stroke: colour("border"), width: 1 },
        values: (_, ticks) => ticks.map((tick) => (tick === 0 ? "0" : metric.format(tick))),
      },
    ],
    series: [
      {},
      ...names.map((_, index) => {
        const stroke = colour(colourOf(index));
        return { stroke, width: 1.5, points: { size: 4, fill: stroke, show: false, filter: isolatedSamples } };
      }),
    ],
  };
}
