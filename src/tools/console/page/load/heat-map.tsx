/** Traffic by prefix and minute. A row opens its keys. */
import { useState } from "preact/hooks";
import { counted } from "../../../../base/counted.ts";
import type { PrefixHeatMap } from "../../../diagnosis/types.ts";
import { call } from "../client.ts";
import { Card, Choice } from "../components/controls.tsx";
import { Loaded } from "../components/states.tsx";
import { clockTime, size } from "../format.ts";
import { useQuery } from "../query.ts";
import { prefixLink } from "../route.ts";
import { linkOf } from "./cells.tsx";

const refreshMs = 10_000;
const minuteMs = 60_000;
const columnsMin = 30;
const rowsMax = 12;
const levels = 6;
const measures = [
  ["requests", "Requests"],
  ["bytes", "Bytes"],
] as const;

type Measure = (typeof measures)[number][0];

export function HeatMap() {
  const query = useQuery("heat", (signal) => call("heat", {}, signal), { refresh: refreshMs });
  const [measure, setMeasure] = useState<Measure>("requests");
  return (
    <Card
      title="Prefixes over time"
      hint="One column per minute"
      actions={<Choice label="Heat map measure" options={measures} value={measure} onChange={setMeasure} />}
    >
      <Loaded query={query}>
        {(heatMap) =>
          heatMap.rows.length === 0 ? (
            <p class="empty">No requests recorded yet.</p>
          ) : (
            <Grid {...heatMap} measure={measure} />
          )
        }
      </Loaded>
    </Card>
  );
}

function Grid({ minutes, rows: allRows, measure }: PrefixHeatMap & { measure: Measure }) {
  const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);
  const format = (value: number): string => (measure === "bytes" ? size(value) : counted(value, "request"));
  const busiest = allRows
    .filter(({ prefix }) => prefix !== undefined)
    .sort((a, b) => sum(b[measure]) - sum(a[measure]))
    .slice(0, rowsMax);
  const rest = allRows.filter((row) => !busiest.includes(row));
  const rows = busiest.map((row) => ({ prefix: row.prefix, values: row[measure] }));
  if (rest.length > 0) {
    rows.push({ prefix: undefined, values: minutes.map((_, at) => sum(rest.map((row) => row[measure][at]))) });
  }
  const peak = Math.max(1, ...rows.map((row) => Math.max(...row.values)));
  const padding = Math.max(0, columnsMin - minutes.length);
  // The square root keeps quiet prefixes visible next to a busy one.
  const levelOf = (value: number): number => Math.ceil(Math.sqrt(value / peak) * levels);
  return (
    <div class="heat-map">
      {rows.map((row) => {
        const name = row.prefix === undefined ? "Other" : row.prefix.base64 === "" ? "All keys" : row.prefix.text;
        return (
          <a key={row.prefix?.base64 ?? null} class="heat-row" href={row.prefix ? linkOf(row.prefix) : prefixLink("")}>
            <span class={row.prefix ? "mono" : "muted"} title={name}>
              {name}
            </span>
            <span class="cells" aria-hidden="true">
              {Array.from({ length: padding }, (_, index) => (
                <span key={`padding ${index}`} />
              ))}
              {row.values.map((value, at) => (
                <span
                  key={at}
                  class={`heat-${levelOf(value)}`}
                  title={`${clockTime(minutes[at], "short")}: ${format(value)}`}
                />
              ))}
            </span>
            <span class="muted">{format(sum(row.values))}</span>
          </a>
        );
      })}
      <div class="heat-row muted">
        <span />
        <span class="axis">
          <span>{clockTime(minutes[0] - padding * minuteMs, "short")}</span>
          <span class="scale">
            0
            {Array.from({ length: levels + 1 }, (_, level) => (
              <span key={level} class={`swatch heat-${level}`} />
            ))}
            {format(peak)} per minute
          </span>
          <span>{clockTime(minutes[minutes.length - 1], "short")}</span>
        </span>
      </div>
    </div>
  );
}
