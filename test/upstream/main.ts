/** `npm run test:upstream`: runs etcd's own e2e and robustness suites against quorate's programs. */
import { mkdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { messageOf } from "../../src/base/errors.ts";
import { checkIsolation } from "../support/namespaces.ts";
import { currentPartOf } from "../support/parts.ts";
import { ciSelection } from "./ci-selection.ts";
import { exclusions, expectedFailures, withUpstreamEtcdctl } from "./expected-failures.ts";
import { runIsolated } from "./isolated-run.ts";
import { buildE2e, buildRobustness, type Suite } from "./suites.ts";
import { type Verdict, verdictOf, wasSkippedByRace } from "./verdict.ts";

const usage = `usage: npm run test:upstream -- [OPTIONS] [TEST[/SUBTEST]...]    (default: all tests)
  --ci           run the selection for CI
  --list         print the names of the tests
  --repeat N     run each test N times
  --jobs N       run N tests concurrently, except those that assert throughput or latency (default 1)
  --apply-ahead  run the members of the robustness scenarios with --quorate-apply-ahead
  --bin-dir DIR  where etcd, etcdctl and etcdutl are (default bin)
  --logs DIR     where the output of each run is kept, with the server logs (default .cache/upstream)`;

const flags = {
  ci: { type: "boolean" },
  list: { type: "boolean" },
  help: { type: "boolean" },
  "apply-ahead": { type: "boolean" },
  repeat: { type: "string", default: "1" },
  jobs: { type: "string", default: "1" },
  "bin-dir": { type: "string", default: "bin" },
  logs: { type: "string", default: ".cache/upstream" },
} as const;

const defaultTimeoutSeconds = 600;
const attemptsMax = 5;
const peers = resolve(process.env["QUORATE_PEERS"] ?? "node_modules/.cache/peers");

interface Run {
  readonly suite: Suite;
  readonly test: string;
  readonly logFile: string;
  readonly appliesAhead: boolean;
}

async function main(): Promise<number> {
  const { values, positionals } = parseArgs({ options: flags, allowPositionals: true });
  if (values.help === true) return print(usage);
  const repeat = positiveInteger("--repeat", values.repeat);
  const jobs = positiveInteger("--jobs", values.jobs);
  checkIsolation();
  const suites = [buildE2e(join(peers, "etcd35")), buildRobustness()];
  const named = [...positionals, ...(values.ci === true ? ciSelection : [])];
  const selected = (named.length > 0 ? named : suites.flatMap(({ tests }) => tests)).flatMap((name) =>
    find(suites, name),
  );
  if (values.list === true) return print(selected.map(({ test }) => test).join("\n"));
  mkdirSync(values.logs, { recursive: true });
  const runs = currentPartOf(selected).flatMap(({ suite, test }) => {
    const prefix = join(resolve(values.logs), test.replace(/\W/g, "_"));
    const appliesAhead = values["apply-ahead"] === true && test.startsWith("TestRobustness");
    return Array.from({ length: repeat }, (_, round) => ({
      suite,
      test,
      appliesAhead,
      logFile: `${prefix}.${round + 1}.log`,
    }));
  });
  return runAll(runs, jobs, resolve(values["bin-dir"]));
}

function print(text: string): number {
  console.log(text);
  return 0;
}

function positiveInteger(flag: string, text: string): number {
  if (!/^[1-9]\d{0,4}$/.test(text)) throw new Error(`${flag} must be an integer from 1 to 99999`);
  return Number(text);
}

/** @param name - a test, one of its subtests, or the parent of several scenarios. */
function find(suites: readonly Suite[], name: string): { suite: Suite; test: string }[] {
  for (const suite of suites) {
    if (suite.tests.some((test) => `${name}/`.startsWith(`${test}/`))) return [{ suite, test: name }];
    const scenarios = suite.tests.filter((test) => test.startsWith(`${name}/`));
    if (scenarios.length > 0) return scenarios.map((test) => ({ suite, test }));
  }
  throw new Error(`unknown test ${name}; --list prints the names`);
}

async function runAll(runs: readonly Run[], jobs: number, binDir: string): Promise<number> {
  const counts = { passed: 0, "failed as expected": 0, excluded: 0, failed: 0 };
  const failures: string[] = [];
  const work = async (queue: Iterable<Run>): Promise<void> => {
    for (const run of queue) {
      const exclusion = exclusions.find(({ test }) => `${run.test}/`.startsWith(`${test}/`));
      if (exclusion !== undefined) {
        console.log(`${"excluded".padEnd(18)} ${run.test}: ${exclusion.reason}`);
        counts.excluded++;
        continue;
      }
      const { outcome, problems } = await runOne(run, binDir);
      counts[outcome]++;
      failures.push(...problems.map((problem) => `${problem}: ${run.logFile}`));
    }
  };
  const shared = runs.filter((run) => !isTimed(run)).values();
  await Promise.all(Array.from({ length: jobs }, () => work(shared)));
  await work(runs.filter(isTimed));
  const totals = Object.entries(counts).map(([outcome, count]) => `${count} ${outcome}`);
  console.log([...failures, totals.join(", ")].join("\n"));
  return counts.failed === 0 ? 0 : 1;
}

/** Whether the test requires a minimum throughput or a maximum latency. These run last, one at a time. */
function isTimed({ test }: Run): boolean {
  return /^Test(?:Robustness|WatchDelay)/.test(test) || withUpstreamEtcdctl.includes(test);
}

async function runOne(run: Run, binDir: string, attempt = 1): Promise<Verdict> {
  const { suite, test, logFile, appliesAhead } = run;
  const { timeoutSeconds = defaultTimeoutSeconds } = expectedFailures.find(({ tests }) => tests.includes(test)) ?? {};
  const etcdctl = withUpstreamEtcdctl.includes(test) ? join(peers, "etcdctl35") : undefined;
  const env = appliesAhead ? { ETCD_QUORATE_APPLY_AHEAD: "true" } : {};
  const startedMs = performance.now();
  const exitedCleanly = await runIsolated(suite, test, { binDir, etcdctl, timeoutSeconds, env, logFile });
  const output = readFileSync(logFile, "latin1");
  if (attempt < attemptsMax && wasSkippedByRace(output)) return runOne(run, binDir, attempt + 1);
  const verdict = verdictOf({ test, output, exitedCleanly }, expectedFailures);
  const seconds = Math.round((performance.now() - startedMs) / 1000);
  const note = etcdctl === undefined ? (appliesAhead ? ", applying ahead" : "") : ", with upstream's etcdctl";
  console.log(`${verdict.outcome.padEnd(18)} ${test} (${seconds} s${note})`);
  // CI keeps only what is printed.
  if (verdict.outcome === "failed") console.log(messagesOfTest(output).slice(-20).join("\n"));
  return verdict;
}

/** Go indents what a test logs; the framework's routine lines come from logger.go. */
function messagesOfTest(output: string): string[] {
  return (output.match(/^(?: {4}(?!logger\.go)|panic: ).*/gm) ?? []).map((line) => line.slice(0, 300));
}

process.exitCode = await main().catch((error: unknown) => {
  console.error(messageOf(error));
  return 2;
});
