/** The chart's alert rules cover its own cluster and no other. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { parse } from "yaml";
import { rulesPath } from "../support/monitoring-files.ts";
import { removeFolder, root, runAsync, temporaryFolder } from "../support/process.ts";
import { chart, ofKind, setFlags, template } from "./helm.ts";

interface RuleFile {
  readonly groups: readonly { readonly rules: readonly { expr: string }[] }[];
}

const home = temporaryFolder();
afterAll(() => removeFolder(home));

function render(...values: string[]): ReturnType<typeof template> {
  const flags = setFlags(["image=x", "tls.mode=disabled", "monitoring.rules=true", ...values]);
  return template(home, ["db", chart, "--namespace=a", ...flags]);
}

test("carries the rules of deploy/prometheus-rules.yaml; copy that file to the chart's files/ after a change", async () => {
  const objects = await render("monitoring.podMonitor=true", "monitoring.labels.team=a");
  const [monitor] = ofKind(objects, "PodMonitor");
  expect(monitor.metadata.labels).toMatchObject({ team: "a" });
  expect(monitor).toHaveProperty("spec.podMetricsEndpoints.0.relabelings.1.replacement", "a/db");

  const matchers = 'namespace="a", job="a/db"';
  const file = ofKind(objects, "PrometheusRule")[0].spec as unknown as RuleFile;
  for (const rule of file.groups.flatMap(({ rules }) => rules)) {
    const unscoped = rule.expr
      .replaceAll(new RegExp(String.raw`[\w:]+\{${matchers}[^}]*\}`, "g"), "")
      .replaceAll(/"[^"]*"|\b(by|without|on|ignoring|group_left|group_right) \([^)]*\)/g, "")
      .replaceAll(/\b(and|or|unless|offset|bool)\b/g, "+")
      .replaceAll(/\w+\s*\(/g, "")
      .match(/\b[a-z_][\w:]*/gi);
    expect(unscoped, "metrics that the pattern in _rules.tpl omits").toBeNull();
    rule.expr = rule.expr.replaceAll(`{${matchers}}`, "").replaceAll(`${matchers},`, "");
  }
  expect(file).toEqual(parse(readFileSync(rulesPath, "utf8")));
});

const targets = {
  own: 'namespace="a", job="a/db"',
  sibling: 'namespace="a", job="a/db-2"',
  custom: 'namespace="a", job="etcd"',
  otherNamespace: 'namespace="b", job="etcd"',
  noNamespace: 'job="etcd"',
};

test.each([
  ["monitoring.podMonitor=true", ["own"]],
  ["monitoring.podMonitor=true,monitoring.job=etcd", ["custom"]],
  ["monitoring.job=etcd", ["custom", "noNamespace"]],
  ["monitoring.podMonitor=false", ["own", "sibling", "custom", "noNamespace"]],
])("with %s, Prometheus reports quorum loss for %j", async (value, expected) => {
  const [rules, tests] = [join(home, "rules.json"), join(home, "tests.json")];
  writeFileSync(rules, JSON.stringify(ofKind(await render(value), "PrometheusRule")[0].spec));
  const input_series = Object.entries(targets).flatMap(([cluster, labels]) =>
    Object.entries({ up: 1, etcd_server_id: 1, etcd_server_has_leader: 0 }).map(([name, sample]) => ({
      series: `${name}{${labels}, cluster="${cluster}", instance="m"}`,
      values: `${sample}+0x10`,
    })),
  );
  const check = {
    expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})',
    eval_time: "10m",
    exp_samples: expected.map((cluster) => ({
      labels: `{alertname="QuorateNoQuorum", cluster="${cluster}"}`,
      value: 1,
    })),
  };
  writeFileSync(
    tests,
    JSON.stringify({ rule_files: [rules], tests: [{ interval: "1m", input_series, promql_expr_test: [check] }] }),
  );
  const promtool = join(root, "node_modules/.cache/tools/promtool/bin/promtool");
  const { code, stdout, stderr } = await runAsync(promtool, ["test", "rules", tests]);
  expect(code, stdout + stderr).toBe(0);
});
