/** Runs the rows that `--only` names, or the groups `operations` and `triggers`. */
import { mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { contendersOf } from "../contenders.ts";
import { selectNames } from "../options.ts";
import type { OptionsOf } from "../scenarios.ts";
import { compareStalls } from "./compare.ts";
import { compareTriggers } from "./compare-triggers.ts";
import { operations } from "./operations.ts";
import { triggers } from "./triggers.ts";

export async function stalls(options: OptionsOf<"stalls">): Promise<object[]> {
  const { root, sizes, seconds } = options;
  const groups = { operations: Object.keys(operations), triggers: Object.keys(triggers) };
  const names = selectNames(options.only ?? Object.keys(groups), Object.entries(groups).flat(2)).flatMap((name) =>
    name === "operations" || name === "triggers" ? groups[name] : name,
  );
  // Later runs reuse the generated databases.
  const folder = join(dirname(options.work), "quorate-bench");
  mkdirSync(folder, { recursive: true });
  const common = { contenders: contendersOf(options), root, folder };
  const [large, stalled] = [operations, triggers].map((table) => names.filter((name) => name in table));
  const rows = [
    ...(large.length > 0 ? await compareStalls({ ...common, only: large, sizes, seconds: seconds ?? 20 }) : []),
    ...(stalled.length > 0 ? await compareTriggers({ ...common, only: stalled, seconds: seconds ?? 6 }) : []),
  ];
  const hasFailed = rows.some(({ outcome }) => outcome !== "ok" && !outcome.startsWith("skipped: "));
  if (options.strict && hasFailed) process.exitCode = 1;
  return rows;
}
