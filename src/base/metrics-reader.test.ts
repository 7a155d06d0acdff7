import { expect, test } from "vitest";
import { countAbove, meanOf, quantileOf } from "./distribution.ts";
import { Metrics } from "./metrics-reader.ts";

test("samples are read with escaped labels, exponents and timestamps, and other lines are ignored", () => {
  const lines = [
    "# HELP a text",
    'a{x="} \\"\\\\\\n",y="1"} 1.5e+3',
    'a{y="2"} 2 1700000000000',
    "b NaN",
    "<html>",
    "c 0",
  ];
  const metrics = new Metrics(lines.join("\n"));
  expect(metrics.samples("a", { y: "1" })).toEqual([{ labels: { x: '} "\\\n', y: "1" }, value: 1500 }]);
  expect(["a", "b", "c"].map((name) => metrics.value(name))).toEqual([1502, undefined, 0]);
});

test("a histogram gives its mean, quantiles and tail", () => {
  const buckets = Object.entries({ "0.1": 80, "0.5": 96, "+Inf": 100 }).map(
    ([le, count]) => `h_bucket{le="${le}"} ${count}`,
  );
  const distribution = new Metrics([...buckets, "h_sum 20", "h_count 100"].join("\n")).distribution("h");
  expect([meanOf(distribution, 1000), countAbove(distribution, 0.5)]).toEqual([200, 4]);
  expect(quantileOf(distribution, 0.88)).toBeCloseTo(0.3);
  expect(quantileOf(distribution, 0.99)).toBe(0.5);
});
