/**
 * Runs packages of Kubernetes' `test/integration`, unchanged, on quorate, and repeats each failed test on upstream etcd. That
 * shows whether quorate or the setup is the cause; both fail the run. scripts/fetch-kubernetes.ts builds the packages.
 *
 * Usage: node test/kubernetes/integration/main.ts [--run PATTERN] [PACKAGE...]
 */
import { mkdirSync, readdirSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { messageOf } from "../../../src/base/errors.ts";
import { type GoResults, withoutSubtests } from "../../support/go-results.ts";
import { checkIsolation } from "../../support/namespaces.ts";
import { currentPartOf } from "../../support/parts.ts";
import { runPackage } from "./package-run.ts";

const packages = resolve(process.env["QUORATE_KUBERNETES"] ?? "node_modules/.cache/kubernetes", "test/integration");
const logs = resolve(".cache/kubernetes");
const servers = {
  quorate: resolve("bin/etcd"),
  upstream: resolve(process.env["QUORATE_PEERS"] ?? "node_modules/.cache/peers", "etcd37"),
};

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({
    options: { run: { type: "string", default: "" } },
    allowPositionals: true,
  });
  const names = readdirSync(packages).sort();
  const unknown = positionals.find((name) => !names.includes(name));
  if (unknown !== undefined) throw new Error(`unknown package ${unknown}; choose from ${names.join(", ")}`);
  checkIsolation();
  mkdirSync(logs, { recursive: true });
  let status = 0;
  for (const name of currentPartOf(positionals.length > 0 ? positionals : names)) {
    if (!(await passes(name, values.run))) status = 1;
  }
  return status;
}

async function passes(name: string, pattern: string): Promise<boolean> {
  const { failed, isComplete } = await run(name, "quorate", pattern);
  if (failed.length === 0) return isComplete;
  const upstream = await run(name, "upstream", `^(${withoutSubtests(failed).join("|")})$`);
  for (const test of failed)
    console.log(`  ${test} failed ${upstream.failed.includes(test) ? "on upstream too" : "ONLY on quorate"}`);
  return false;
}

async function run(name: string, server: keyof typeof servers, pattern: string): Promise<GoResults> {
  const logFile = join(logs, `${name}.${server}.log`);
  const results = await runPackage({ directory: join(packages, name), etcd: servers[server], pattern, logFile });
  const counts = (["passed", "failed", "skipped"] as const).map(
    (outcome) => `${withoutSubtests(results[outcome]).length} ${outcome} (${results[outcome].length} with subtests)`,
  );
  console.log(`${name} on ${server}: ${counts.join(", ")}${results.isComplete ? "" : ", INCOMPLETE"}: ${logFile}`);
  return results;
}

process.exitCode = await main().catch((error: unknown) => {
  console.error(messageOf(error));
  return 2;
});
