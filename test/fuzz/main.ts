/**
 * npm run test:fuzz -- [SECONDS] [TARGET|all] [SEED]
 *
 * Fuzzes each target for an equal share of the time. It runs in a worker thread with a small heap and a watchdog, so
 * that inputs that hang or exhaust memory are found too. A failing input is minimized and saved in
 * test/fixtures/fuzz/TARGET/, where it becomes a regression test. The same seed generates the same inputs.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { isMainThread, parentPort, Worker, workerData } from "node:worker_threads";
import { fuzz, FuzzFailure, inputMsMax, inputName, cpuTimeMs } from "./fuzz.ts";
import { fuzzTargets } from "./targets.ts";

/** The worker's heap limit, far more than any target needs for an input of a few kilobytes. */
const heapMegabytesMax = 256;
const inputBytesMax = 1 << 17;
/** After this many watchdog checks, an input that neither finishes nor uses CPU time counts as hung. */
const idleChecksMax = 60;

interface Job {
  readonly target: string;
  readonly seed: number;
  readonly milliseconds: number;
  /** Shared with the watchdog: the input count, then the current input's seed, length and bytes. */
  readonly watched: SharedArrayBuffer;
}

type Report = { inputs: number; accepted: number } | { failure: string; input: Uint8Array };

async function work({ target: name, seed, milliseconds, watched }: Job): Promise<void> {
  const words = new Uint32Array(watched, 0, 3);
  const bytes = new Uint8Array(watched, 12);
  const target = fuzzTargets.find((candidate) => candidate.name === name);
  if (target === undefined) throw new Error(`no target ${name}`);
  const until = performance.now() + milliseconds;
  try {
    const outcome = await fuzz(target, {
      seed,
      shouldStop: () => performance.now() >= until,
      onInput(inputSeed, input) {
        words[1] = inputSeed;
        words[2] = Math.min(input.length, inputBytesMax);
        bytes.set(input.subarray(0, inputBytesMax));
        words[0]++;
      },
    });
    parentPort?.postMessage(outcome);
  } catch (error) {
    if (!(error instanceof FuzzFailure)) throw error;
    parentPort?.postMessage({ failure: error.message, input: error.input });
  }
}

/** Runs a target in a worker thread. @returns false if an input failed. */
function runWithWatchdog(job: Job): Promise<boolean> {
  const words = new Uint32Array(job.watched, 0, 3);
  const currentInput = (): Uint8Array => new Uint8Array(new Uint8Array(job.watched, 12, words[2]));
  return new Promise((resolve) => {
    const worker = new Worker(new URL(import.meta.url), {
      workerData: job,
      // Each worker would strip the types of all targets again.
      env: { ...process.env, NODE_COMPILE_CACHE: join("node_modules", ".cache", "fuzz") },
      resourceLimits: { maxOldGenerationSizeMb: heapMegabytesMax },
    });
    let count = -1;
    let before = 0;
    let idleChecks = 0;
    const watchdog = setInterval(() => {
      if (words[0] !== count) {
        count = words[0];
        before = cpuTimeMs();
        idleChecks = 0;
      } else if (cpuTimeMs() - before > inputMsMax * 2 || ++idleChecks > idleChecksMax) {
        fail(`${job.target}, seed ${words[1]}: the input hangs`, currentInput());
      }
    }, inputMsMax);
    const end = (passed: boolean): void => {
      clearInterval(watchdog);
      void worker.terminate().then(() => resolve(passed));
    };
    const fail = (text: string, input: Uint8Array): void => {
      console.log(text);
      const directory = join("test", "fixtures", "fuzz", job.target);
      mkdirSync(directory, { recursive: true });
      writeFileSync(join(directory, inputName(input)), input);
      console.log(`the input is in ${join(directory, inputName(input))}`);
      end(false);
    };
    worker.once("message", (report: Report) => {
      if ("failure" in report) return fail(report.failure, report.input);
      console.log(`${job.target}: ${report.inputs} inputs, ${report.accepted} accepted, from seed ${job.seed}`);
      end(true);
    });
    worker.once("error", (error: Error) =>
      fail(`${job.target}, seed ${words[1]}: ${error.stack ?? error.message}`, currentInput()),
    );
  });
}

async function main(): Promise<void> {
  const [seconds = "60", name = "all", first = String(Date.now() % 0x7fff_ffff)] = process.argv.slice(2);
  const chosen = fuzzTargets.filter((target) => name === "all" || target.name === name);
  if (chosen.length === 0) {
    console.log(`no target ${name}; available targets: ${fuzzTargets.map((target) => target.name).join(", ")}`);
    process.exit(2);
  }
  const milliseconds = (Number(seconds) * 1000) / chosen.length;
  console.log(`seed ${first}, ${Math.round(milliseconds)} ms per target`);
  let failed = 0;
  for (const target of chosen) {
    const watched = new SharedArrayBuffer(12 + inputBytesMax);
    if (!(await runWithWatchdog({ target: target.name, seed: Number(first), milliseconds, watched }))) failed++;
  }
  console.log(
    failed === 0 ? "no failures" : `${failed} of ${chosen.length} targets failed; reproduce with seed ${first}`,
  );
  process.exit(failed === 0 ? 0 : 1);
}

if (isMainThread) await main();
else await work(workerData as Job);
