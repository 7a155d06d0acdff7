/** The benchmark runner: `npm run bench -- [SCENARIO] [OPTIONS]`. `--help` lists both. */
import { existsSync, mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, resolve } from "node:path";
import { removeFolder } from "../test/support/process.ts";
import { audit } from "./audit.ts";
import { autoJoin } from "./auto-join.ts";
import { bursts } from "./bursts/compare.ts";
import { client } from "./client.ts";
import { help, parseCommandLine } from "./command-line.ts";
import { faults } from "./faults/compare.ts";
import { features } from "./features/compare.ts";
import { follower } from "./follower.ts";
import { history } from "./history/compare.ts";
import { kubernetes } from "./kubernetes/compare.ts";
import { leases } from "./leases.ts";
import { limits } from "./limits.ts";
import { maintenance } from "./maintenance/compare.ts";
import { matrix } from "./matrix.ts";
import { migration } from "./migration/compare.ts";
import { operations } from "./operations.ts";
import { production } from "./production/compare.ts";
import type { OptionsOf, ScenarioName } from "./scenarios.ts";
import { size } from "./size/compare.ts";
import { large } from "./size/large.ts";
import { slowDisks } from "./slow-disks/compare.ts";
import { soak } from "./soak/run.ts";
import { stalls } from "./stalls/run.ts";
import { start } from "./start.ts";
import { tenants } from "./tenants.ts";
import { UsageError } from "./usage-error.ts";

/** A scenario returns what `--json` writes. It fails by throwing, or by setting `process.exitCode`. */
const implementations: { [Name in ScenarioName]: (options: OptionsOf<Name>) => Promise<unknown> } = {
  kubernetes,
  production,
  matrix,
  stalls,
  bursts,
  faults,
  "slow-disks": slowDisks,
  operations,
  follower,
  history,
  features,
  large,
  size,
  maintenance,
  leases,
  tenants,
  audit,
  "auto-join": autoJoin,
  client,
  start,
  limits,
  soak,
  migration,
};

async function run(args: string[]): Promise<void> {
  if (args.includes("--help") || args.includes("-h")) return console.log(help(args));
  const { name, options } = parseCommandLine(args);
  const { root, folder = tmpdir(), json } = options as { root: string; folder?: string; json?: string };
  if (json !== undefined && !existsSync(dirname(json))) throw new UsageError(`--json: ${dirname(json)} does not exist`);
  mkdirSync(folder, { recursive: true });
  const work = mkdtempSync(resolve(folder, `quorate-${name}-`));
  // An earlier listener kills the servers.
  process.once("exit", () => removeFolder(work));
  for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => process.exit(1));
  const results = await implementations[name]({ ...options, root: resolve(root), work } as never);
  if (json !== undefined) writeFileSync(json, JSON.stringify(results, null, 1));
}

try {
  await run(process.argv.slice(2));
} catch (error) {
  console.error(error instanceof UsageError ? error.message : error);
  process.exitCode = 1;
}
process.exit();
