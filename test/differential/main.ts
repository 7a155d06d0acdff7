/** `npm run test:differential`: compares quorate with live upstream members. See README.md. */
import { randomInt } from "node:crypto";
import { mkdirSync, readdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { type Release, releases, requireUpstreamEtcd } from "../interop/upstream-etcd.ts";
import { Coverage } from "./coverage.ts";
import { generatePlan, type PlanOptions } from "./generator/generate.ts";
import { type Difference, type Mode, type Plan, readPlan, writePlan } from "./plan.ts";
import { runPlan, smallCache } from "./run.ts";
import { shrink } from "./shrink.ts";
import { runTransitions } from "./transitions/run.ts";
import { ciSettings, selectedSettings } from "./transitions/schedule.ts";

const usage = `Usage: npm run test:differential -- [OPTIONS]
  --ci                  run the stored replays and fixed seeds in every mode and version, and a sample of the transitions
  --shrink FILE         run a replay file and shrink it further
  --replay FILE         run a replay file; may be repeated
  --mode MODE           pair, mixed or transition; default: pair and mixed
  --state NAME          transition only: the state of the probed member; may be repeated; default: all
  --control             transition only: compare upstream with upstream
  --version VERSION     3.5 (mixed only), 3.6 or 3.7; default: all
  --seed N              the first seed; default: a random seed for each run
  --seconds N           start runs for this long; default: one run per mode and version
  --steps N             steps per run; default 1500
  --tls                 use mutual TLS in every run; default: the seed decides
  --small-cache         use a page cache that is a fraction of the database; a run without misses fails
  --coverage            report the code of the apply path that the runs did not reach
  --shrink-seconds N    time limit for shrinking each kind of failure; default 120
  --out DIRECTORY       where replay files, observations and server logs are written; default: in the temporary directory`;

const { values: options } = parseArgs({
  options: {
    help: { type: "boolean" },
    ci: { type: "boolean" },
    replay: { type: "string", multiple: true },
    shrink: { type: "string" },
    mode: { type: "string" },
    state: { type: "string", multiple: true },
    control: { type: "boolean", default: false },
    version: { type: "string" },
    seed: { type: "string" },
    seconds: { type: "string" },
    steps: { type: "string", default: "1500" },
    tls: { type: "boolean" },
    "small-cache": { type: "boolean", default: false },
    coverage: { type: "boolean" },
    "shrink-seconds": { type: "string", default: "120" },
    out: { type: "string", default: join(tmpdir(), "quorate-differential") },
  },
});

interface Job {
  /** The options that repeat the job. */
  readonly title: string;
  readonly plan: Plan;
  /** The name of the replay file of a generated plan. */
  readonly fileName?: string;
}

const replayFolder = "test/differential/replays";

/** Between them, these seeds draw JWTs, Raft snapshots and a small quota, which a small cache excludes. */
const ciRuns = (version: Release): Omit<PlanOptions, "mode" | "version">[] => [
  { seed: 5, steps: 400, tls: true },
  version === "3.6" ? { seed: 6, steps: 600 } : { seed: 6, steps: 450, smallCache: true },
];

const targets: readonly { mode: Mode; version: Release }[] = [
  ...releases.filter((version) => version !== "3.5").map((version) => ({ mode: "pair" as const, version })),
  ...releases.map((version) => ({ mode: "mixed" as const, version })),
].filter(({ mode, version }) => (options.mode ?? mode) === mode && (options.version ?? version) === version);

function wholeNumber(text: string): number {
  if (!/^\d+$/.test(text)) throw new Error(`${text} is not a whole number`);
  return Number(text);
}

function replayJob(path: string): Job {
  return { title: `--replay ${path}`, plan: readPlan(path) };
}

function generatedJob(plan: PlanOptions): Job {
  const { mode, version, seed, steps, tls } = plan;
  const switches = `${tls === true ? " --tls" : ""}${plan.smallCache === true ? " --small-cache" : ""}`;
  const title = `--mode ${mode} --version ${version} --seed ${seed} --steps ${steps}${switches}`;
  return { title, plan: generatePlan(plan), fileName: `${mode}-${version}-${seed}` };
}

function* jobs(): Generator<Job> {
  const steps = wholeNumber(options.steps);
  if (options.replay !== undefined) return yield* options.replay.map(replayJob);
  if (options.shrink !== undefined) {
    return yield { ...replayJob(options.shrink), fileName: basename(options.shrink, ".json") };
  }
  if (options.ci === true) {
    const files = readdirSync(replayFolder, { recursive: true, encoding: "utf8" }).filter((name) =>
      name.endsWith(".json"),
    );
    yield* files.sort().map((name) => replayJob(join(replayFolder, name)));
    for (const target of targets) yield* ciRuns(target.version).map((run) => generatedJob({ ...target, ...run }));
    return;
  }
  const deadline = performance.now() + wholeNumber(options.seconds ?? "0") * 1000;
  for (let round = 0; ; round++) {
    for (const target of targets) {
      if (options.seconds === undefined ? round > 0 : performance.now() > deadline) return;
      const seed = options.seed === undefined ? randomInt(2 ** 32) : wholeNumber(options.seed) + round;
      yield generatedJob({ ...target, seed, steps, tls: options.tls, smallCache: options["small-cache"] });
    }
  }
}

/** A plan that demonstrates an upstream defect fails if the defect is gone, because the test need not avoid it then. */
function failuresOf({ demonstrates }: Plan, differences: Difference[]): Difference[] {
  if (demonstrates === undefined) return differences;
  const shown = differences.find(({ kind }) => /^members differ|^upstream crashed/.test(kind));
  if (shown === undefined) return [...differences, { kind: `${demonstrates} did not occur`, step: 0, detail: "" }];
  if (options.replay !== undefined) console.log(`expected: ${shown.kind} ${shown.detail}`);
  return [];
}

/** Whether the last run, which had this plan, should have missed the cache and did not. A shrunk plan may be too short to miss. */
function lacksMisses({ setup, description }: Plan): boolean {
  return setup.smallCache === true && description === undefined && !smallCache().misses().hasBothKinds;
}

/** Returns the path of the replay file. */
async function saveReplay(
  { title, plan }: Job,
  name: string,
  difference: Difference,
  seconds: number,
): Promise<string> {
  mkdirSync(options.out, { recursive: true });
  const path = resolve(options.out, `${name}.json`);
  const small = await shrink({ plan, difference }, seconds);
  writePlan(path, { description: `${difference.kind} (${title})`, ...small.plan });
  if (seconds > 0) console.log(`  shrunk to ${small.plan.steps.length} steps: ${small.difference.detail}`);
  return path;
}

async function compareTransitions(): Promise<number> {
  const versions = releases.filter((version) => version !== "3.5" && (options.version ?? version) === version);
  const seed = options.seed === undefined ? undefined : wholeNumber(options.seed);
  const settings =
    options.ci === true
      ? ciSettings.filter(({ version }) => versions.includes(version))
      : selectedSettings({ states: options.state, versions, seed, tls: options.tls });
  if (settings.length === 0 && options.mode === "transition") throw new Error(`no such mode and version\n${usage}`);
  for (const { version } of settings) requireUpstreamEtcd(version);
  const failed = await runTransitions(settings, { isControl: options.control, out: options.out });
  console.log(`\n${settings.length} transitions, ${failed} failed`);
  return failed === 0 ? 0 : 1;
}

async function comparePlans(): Promise<number> {
  if (targets.length === 0) throw new Error(`no such mode and version\n${usage}`);
  if (options.coverage === true && options["small-cache"]) throw new Error("--coverage excludes --small-cache");
  if (options.replay === undefined) for (const { version } of targets) requireUpstreamEtcd(version);
  const replaysByKind = new Map<string, string[]>();
  const total = { runs: 0, steps: 0, failed: 0 };
  const coverage = options.coverage === true ? new Coverage() : undefined;
  for (const job of jobs()) {
    const start = performance.now();
    let failures = failuresOf(job.plan, await runPlan(job.plan, coverage?.instrumented));
    // A mixed run can have too few misses, and have enough when it is repeated. The probable cause is a request to
    // disarm NOSPACE that is lost in a restart. Such a run is repeated once; a run with a difference never is.
    if (failures.length === 0 && job.plan.setup.mode === "mixed" && lacksMisses(job.plan)) {
      console.log(`     ${job.title} is repeated after ${smallCache().misses().summary}`);
      failures = failuresOf(job.plan, await runPlan(job.plan, coverage?.instrumented));
    }
    coverage?.collect();
    const seconds = ((performance.now() - start) / 1000).toFixed(1);
    const misses = job.plan.setup.smallCache === true ? smallCache().misses() : undefined;
    const hasFailed = failures.length > 0 || lacksMisses(job.plan);
    console.log(`${hasFailed ? "FAIL" : "ok  "} ${job.title} (${seconds} s${misses ? `, ${misses.summary}` : ""})`);
    total.runs++;
    total.steps += job.plan.steps.length;
    if (hasFailed) total.failed++;
    for (const [at, failure] of failures.entries()) {
      console.log(`  step ${failure.step}: ${failure.kind}\n  ${failure.detail}`);
      const kind = `${job.plan.setup.mode} ${job.plan.setup.version}: ${failure.kind}`;
      const earlier = replaysByKind.get(kind) ?? [];
      const shrinkSeconds = earlier.length === 0 ? wholeNumber(options["shrink-seconds"]) : 0;
      const repeat =
        job.fileName === undefined
          ? job.title
          : `--replay ${await saveReplay(job, `${job.fileName}-${at}`, failure, shrinkSeconds)}`;
      replaysByKind.set(kind, [...earlier, repeat]);
    }
  }
  const gaps = coverage?.report() ?? 0;
  coverage?.close();
  console.log(`\n${total.runs} runs, ${total.steps} steps, ${total.failed} failed`);
  for (const [kind, replays] of replaysByKind) console.log(`${replays.length} x ${kind}\n    ${replays[0]}`);
  return total.runs > 0 && total.failed + gaps === 0 ? 0 : 1;
}

async function main(): Promise<number> {
  if (options.mode === "transition") return compareTransitions();
  const status = await comparePlans();
  return options.ci === true && options.mode === undefined ? Math.max(status, await compareTransitions()) : status;
}

if (options.help === true) console.log(usage);
else process.exitCode = await main();
