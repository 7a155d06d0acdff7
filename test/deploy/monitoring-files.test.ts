/** The links of the alert rules and the layout of the dashboard. test/interop runs their queries. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { readAlerts, readDashboard } from "../support/monitoring-files.ts";
import { root } from "../support/process.ts";

test("each alert links to its own section of the troubleshooting page, and each section has an alert", () => {
  const page = "docs/operations/troubleshooting.md";
  const sections = [...readFileSync(join(root, page), "utf8").matchAll(/^### (Quorate\w+)\n\n\w/gm)];
  expect(readAlerts().map(({ alert, annotations }) => [alert, annotations.runbook_url])).toEqual(
    sections.map(([, title]) => [title, `${page}#${title.toLowerCase()}`]),
  );
});

test.each(["held_bytes", "memory_waiters", "evictions_total"])("a panel shows quorate_client_%s", (name) => {
  const queries = readDashboard().panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr));
  expect(queries.join()).toContain(`quorate_client_${name}{`);
});

/** Grafana gives a panel without data the color of the first step. */
function colorOf(title: string, value: number | undefined): string | undefined {
  const { steps = [] } =
    readDashboard().panels.find((panel) => panel.title === title)?.fieldConfig?.defaults.thresholds ?? {};
  return steps.findLast((step) => step.value === null || (value !== undefined && value >= step.value))?.color;
}

test.each([
  ["Leader", undefined, "red"],
  ["Leader", 1, "green"],
  ["Next certificate expiry", undefined, "text"],
  ["Next certificate expiry", -365 * 86_400, "red"],
  ["Next certificate expiry", 86_400, "red"],
  ["Next certificate expiry", 365 * 86_400, "green"],
  ["Members down", 0, "green"],
  ["Alarms", 0, "green"],
  ["Continuous backup lag", 0, "green"],
])("%s with the value %s has the color %s", (title, value, color) => expect(colorOf(title, value)).toBe(color));

test("no panel is green without data", () => {
  const titles = readDashboard().panels.map(({ title }) => title);
  expect(titles.filter((title) => colorOf(title, undefined) === "green")).toEqual([]);
});

test("every rate covers four scrapes at Prometheus' default interval of one minute", () => {
  for (const { expr, interval } of readDashboard().panels.flatMap(({ targets = [] }) => targets)) {
    for (const [, range] of expr.matchAll(/\[(.+?)]/g)) {
      // `$__rate_interval` is at least four times the query's minimum step, or else the data source's 15 seconds.
      if (range === "$__rate_interval") expect(interval, expr).toBe("1m");
      else expect(Number(/^(\d+)m$/.exec(range)?.[1]), expr).toBeGreaterThanOrEqual(4);
    }
  }
});

test("panels do not overlap, and every selector is limited to the chosen cluster", () => {
  const { panels } = readDashboard();
  expect(new Set(panels.map(({ id }) => id)).size).toBe(panels.length);
  const cells = panels.flatMap(({ gridPos: { x, y, w, h } }) =>
    Array.from({ length: w * h }, (_, at) => `${x + (at % w)} ${y + Math.floor(at / w)}`),
  );
  expect(new Set(cells).size).toBe(cells.length);
  for (const { expr } of panels.flatMap(({ targets = [] }) => targets)) {
    const rest = expr.replace(/\w+\{job="\$job(-backup)?", cluster=~"\$cluster", namespace=~"\$namespace".*?\}/g, "");
    expect(rest).not.toMatch(/\b(up\b|etcd_|quorate_|process_|grpc_server_)/);
  }
});
