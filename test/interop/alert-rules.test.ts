/** Runs `promtool test rules` on the alert rules in deploy/. */
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { readAlerts, rulesPath } from "../support/monitoring-files.ts";
import { externalProgram, removeFolder, temporaryFolder } from "../support/process.ts";
import { type AlertCase, alertCases } from "./alert-cases.ts";

const promtool = externalProgram("promtool");
const alerts = new Map(readAlerts().map((rule) => [rule.alert, rule]));

/** The firing cluster shares the Prometheus with two quiet ones, which each differ from it in one label. */
function testOf({ alert, firing, quiet, labels }: AlertCase): object {
  const series = (all: AlertCase["firing"], job: string, cluster: string): object[] =>
    Object.entries(all).map(([selector, values]) => {
      const [name, own = ""] = selector.split(/[{}]/);
      const instance = own.includes("instance=") ? "" : 'instance="a", ';
      return { series: `${name}{job="${job}", cluster="${cluster}", ${instance}${own}}`, values };
    });
  const rule = alerts.get(alert)!;
  const expected: Record<string, string> = { ...labels, ...rule.labels, job: "main", cluster: "east" };
  // A label that the alert lacks renders as empty in Prometheus, and so differs from this.
  const summary = rule.annotations.summary.replace(/\{\{ \$labels\.(\w+) \}\}/g, (_, name: string) => expected[name]);
  const exp_alerts = [{ exp_labels: expected, exp_annotations: { ...rule.annotations, summary } }];
  return {
    interval: "1m",
    input_series: [
      ...series(firing, "main", "east"),
      ...series(quiet, "main", "west"),
      ...series(quiet, "other", "east"),
    ],
    alert_rule_test: [{ eval_time: "40m", alertname: alert, exp_alerts }],
  };
}

test("every alert has a case", () => {
  expect(new Set(alertCases.map(({ alert }) => alert))).toEqual(new Set(alerts.keys()));
});

test.skipIf(promtool === undefined)("each alert fires for its condition, and only in that cluster", () => {
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const path = join(folder, "tests.json");
  const tests = alertCases.map(testOf);
  writeFileSync(path, JSON.stringify({ rule_files: [rulesPath], evaluation_interval: "1m", tests }));
  for (const args of [
    ["check", "rules", rulesPath],
    ["test", "rules", path],
  ]) {
    const { status, stdout, stderr } = spawnSync(promtool!, args, { encoding: "utf8" });
    expect(status, stdout + stderr).toBe(0);
  }
});
