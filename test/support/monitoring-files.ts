/** The alert rules and the dashboard in deploy/. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { root } from "./process.ts";

export interface Alert {
  readonly alert: string;
  readonly expr: string;
  readonly labels: { readonly severity: string };
  readonly annotations: { readonly summary: string; readonly runbook_url: string };
}

export interface Dashboard {
  readonly templating: { readonly list: readonly { readonly name: string; readonly query: string }[] };
  readonly panels: readonly {
    readonly id: number;
    readonly title: string;
    readonly gridPos: { readonly x: number; readonly y: number; readonly w: number; readonly h: number };
    readonly targets?: readonly Target[];
    readonly fieldConfig?: {
      readonly defaults: {
        readonly thresholds?: { readonly steps: readonly { readonly color: string; readonly value: number | null }[] };
      };
    };
  }[];
}

interface Target {
  readonly expr: string;
  readonly legendFormat: string;
  /** Grafana's "Min step". */
  readonly interval?: string;
}

export const rulesPath = join(root, "deploy/prometheus-rules.yaml");

export function readRules(): (Alert | { readonly record: string; readonly expr: string })[] {
  const { groups } = parse(readFileSync(rulesPath, "utf8")) as { groups: { rules: Alert[] }[] };
  return groups.flatMap(({ rules }) => rules);
}

export function readAlerts(): Alert[] {
  return readRules().filter((rule) => "alert" in rule);
}

export function readDashboard(): Dashboard {
  return JSON.parse(readFileSync(join(root, "deploy/grafana-dashboard.json"), "utf8")) as Dashboard;
}
