/** Records the metric definitions of a new member. */
import { readFileSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { shapesOf, type Shape } from "../gateway-transcripts/metric-shapes.ts";
import { withNewMember } from "./new-member.ts";
import type { Recorder } from "./recorder.ts";

/** Records the metrics that the fixture names. To add a metric, add its name with an empty object first. */
export const recordMetrics: Recorder = async (path, upstream) => {
  const recorded = JSON.parse(readFileSync(path, "utf8")) as Record<string, Shape>;
  const shapes = await withNewMember(upstream, ["--metrics=extensive"], async ({ endpoint }) =>
    shapesOf(await (await fetch(`${endpoint}/metrics`)).text()),
  );
  const metrics = Object.keys(recorded).map((name) => ({ name, actual: shapes.get(name), recorded: recorded[name] }));
  return {
    contents: `${JSON.stringify(Object.fromEntries(metrics.map(({ name, actual }) => [name, actual])), undefined, 1)}\n`,
    differences: metrics.filter((metric) => !isDeepStrictEqual(metric.actual, metric.recorded)),
  };
};
