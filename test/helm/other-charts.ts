/** The chart of an earlier release, and charts that depend on this one. */
import { execFileSync } from "node:child_process";
import { cpSync, mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../support/process.ts";
import { releases } from "../upgrade/previous-release.ts";

/** Newest first. */
export const chartReleases = releases.filter(({ hasChart }) => hasChart);

/** Extracts a release's chart below `folder`. @throws in a shallow clone that lacks the commit. */
export function releasedChart(folder: string, commit: string): string {
  const cwd = mkdtempSync(join(folder, "released-"));
  const input = execFileSync("git", ["archive", `${commit}:deploy/helm`], { cwd: root });
  execFileSync("tar", ["-x"], { cwd, input });
  return join(cwd, "quorate");
}

/** Creates a chart below `folder` that has globals, and contains `child` once for each alias, with its values. */
export function parentChart(folder: string, child: string, valuesByAlias: Readonly<Record<string, object>>): string {
  const path = mkdtempSync(join(folder, "parent-"));
  const dependencies = Object.keys(valuesByAlias).map((alias) => ({
    name: "quorate",
    version: "*",
    alias,
    condition: `${alias}.enabled,global.storage`,
  }));
  const global = { storage: true, imageRegistry: "mirror.example.com", fullnameOverride: "global" };
  writeFileSync(
    join(path, "Chart.yaml"),
    JSON.stringify({ apiVersion: "v2", name: "shop", version: "1.0.0", dependencies }),
  );
  writeFileSync(join(path, "values.yaml"), JSON.stringify({ global, ...valuesByAlias }));
  cpSync(child, join(path, "charts/quorate"), { recursive: true });
  return path;
}
