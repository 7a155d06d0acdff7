/** Runs `promtool test rules` on the alert rules in deploy/. Each case has its own jobs, so that one evaluation serves them all. */
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { readAlerts, rulesPath } from "../support/monitoring-files.ts";
import { externalProgram, removeFolder, temporaryFolder } from "../support/process.ts";
import { type AlertCase, alertCases, type Series } from "./alert-cases.ts";
import { type Scenario, scenarios } from "./alert-scenarios.ts";

const promtool = externalProgram("promtool");
const alerts = new Map(readAlerts().map((rule) => [rule.alert, rule]));

interface Check {
  readonly input: readonly object[];
  readonly expr: string;
  /** The labels of each sample of `expr`. */
  readonly expected: readonly Readonly<Record<string, string>>[];
}

function inputOf(all: Series, job: string, cluster: string): object[] {
  return Object.entries(all).map(([selector, values]) => {
    const [name, own = ""] = selector.split(/[{}]/);
    const instance = own.includes("instance=") ? "" : 'instance="a", ';
    return { series: `${name}{job="${job}", cluster="${cluster}", ${instance}${own}}`, values };
  });
}

/** The firing cluster shares the Prometheus with two quiet ones, which each differ from it in one label. */
function checkOfCase({ alert, firing, quiet, labels, otherLabels }: AlertCase, index: number): Check {
  const [job, other] = [`main${index}`, `other${index}`];
  return {
    input: [...inputOf(firing, job, "east"), ...inputOf(quiet, job, "west"), ...inputOf(quiet, other, "east")],
    expr: `group without (alertname, alertstate) (ALERTS{alertname="${alert}", alertstate="firing", job=~"${job}|${other}"})`,
    expected: (otherLabels ? [labels, otherLabels] : [labels]).map((one) => ({
      ...one,
      ...alerts.get(alert)!.labels,
      job,
      cluster: "east",
    })),
  };
}

function checkOfScenario({ name, series, alerts: expected }: Scenario): Check {
  return {
    input: inputOf(series, name, "east"),
    expr: `group by (alertname) (max_over_time(ALERTS{alertstate="firing", job="${name}"}[1h]))`,
    expected: expected.map((alert) => ({ alertname: `Quorate${alert}` })),
  };
}

function run(...args: string[]): void {
  const { status, stdout, stderr } = spawnSync(promtool!, args, { encoding: "utf8" });
  expect(status, stdout + stderr).toBe(0);
}

function expectPass(checks: readonly Check[]): void {
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const path = join(folder, "tests.json");
  const promql_expr_test = checks.map(({ expr, expected }) => ({
    expr,
    eval_time: "40m",
    exp_samples: expected.map((labels) => {
      const pairs = Object.entries(labels).map(([name, value]) => `${name}="${value}"`);
      return { labels: `{${pairs.join()}}`, value: 1 };
    }),
  }));
  const tests = [{ interval: "1m", input_series: checks.flatMap(({ input }) => input), promql_expr_test }];
  writeFileSync(path, JSON.stringify({ rule_files: [rulesPath], evaluation_interval: "1m", tests }));
  run("test", "rules", path);
}

test("every alert has a case, and the labels that its summary names", () => {
  expect(new Set(alertCases.map(({ alert }) => alert))).toEqual(new Set(alerts.keys()));
  for (const { alert, labels } of alertCases) {
    const named = [...alerts.get(alert)!.annotations.summary.matchAll(/\$labels\.(\w+)/g)].map(([, name]) => name);
    expect(["job", ...Object.keys(labels)], alert).toEqual(expect.arrayContaining(named));
  }
});

test.skipIf(promtool === undefined)("each alert fires for its condition, and only in that cluster", () => {
  run("check", "rules", rulesPath);
  expectPass(alertCases.map(checkOfCase));
});

test.skipIf(promtool === undefined)("incidents raise exactly their alerts, and planned operations raise none", () => {
  expectPass(scenarios.map(checkOfScenario));
});
