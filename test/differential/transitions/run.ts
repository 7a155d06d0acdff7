/** Runs transitions on an upstream cluster and a quorate cluster concurrently, and prints the differences. */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { getPriority } from "node:os";
import { join } from "node:path";
import { trySetPriority } from "../../../src/platform/node/priority.ts";
import { reasonOf } from "../run.ts";
import { probes } from "./calls.ts";
import { Certificates, Cluster, type ClusterOptions } from "./cluster.ts";
import { compare } from "./compare.ts";
import type { Observation } from "./observation.ts";
import { states } from "./states.ts";
import type { Setting } from "./tolerated.ts";
import { SetupError, Trial } from "./trial.ts";

export interface TransitionOptions {
  /** Compares upstream with upstream. */
  readonly isControl: boolean;
  /** Receives the observations and the server logs of each run. */
  readonly out: string;
}

const setupAttemptsMax = 5;
const manual = "docs/reference/compatibility.md";

/** @param path - of the files for the observations and the server logs, without an extension. */
async function observe(state: string, options: ClusterOptions, path: string): Promise<Observation[]> {
  for (let attempt = 1; ; attempt++) {
    const cluster = new Cluster(options);
    const trial = new Trial(cluster, states[state], probes);
    const failure = await trial.run().catch((error: unknown) => error);
    await cluster.close();
    writeFileSync(`${path}.log`, cluster.log);
    writeFileSync(
      `${path}.jsonl`,
      trial.observations.map((observation) => `${JSON.stringify(observation)}\n`).join(""),
    );
    if (cluster.crashes.length > 0) throw new Error(`${options.program} crashed: ${cluster.crashes[0]}`);
    if (failure === undefined) return trial.observations;
    if (!(failure instanceof SetupError) || attempt === setupAttemptsMax) {
      throw new Error(options.program, { cause: failure });
    }
    console.log(`     repeating ${state} on ${options.program}: ${reasonOf(failure).split("\n")[0]}`);
  }
}

function undocumented(rows: Iterable<string>): string[] {
  const page = readFileSync(manual, "utf8");
  return [...rows].filter((row) => !page.includes(`\n| ${row} |`)).map((row) => `  ${manual} has no row "${row}"`);
}

/** A pause of this process interrupts the traffic of all members, and causes elections. */
function keepRelaysResponsive(): void {
  // quorate raises its priority to this value where it may. Upstream's members inherit it from here.
  if (process.platform === "linux" && getPriority() === 0)
    for (const thread of readdirSync("/proc/self/task")) trySetPriority(Number(thread), -10);
}

/** Returns the number of failed runs. */
export async function runTransitions(
  settings: Iterable<Setting>,
  { isControl, out }: TransitionOptions,
): Promise<number> {
  mkdirSync(out, { recursive: true });
  keepRelaysResponsive();
  const certificates = new Certificates();
  let failed = 0;
  try {
    for (const setting of settings) {
      const { state, version, tls } = setting;
      const start = performance.now();
      const path = join(out, `${state}-${version}-${tls ? "tls" : "plaintext"}`);
      const sides = await Promise.allSettled(
        (["upstream", isControl ? "control" : "quorate"] as const).map((side) => {
          const program = side === "quorate" ? side : "upstream";
          return observe(state, { program, version, tls, certificates }, `${path}-${side}`);
        }),
      );
      const errors = sides.flatMap((side) => (side.status === "rejected" ? [`  ${reasonOf(side.reason)}`] : []));
      const observations = sides.map((side) => (side.status === "fulfilled" && errors.length === 0 ? side.value : []));
      const { differences, applied } = compare(setting, observations, isControl);
      const failures = [...errors, ...differences, ...undocumented(applied.keys())];
      const title = `--mode transition --version ${version} --state ${state} --seed ${tls ? 1 : 0}`;
      const seconds = ((performance.now() - start) / 1000).toFixed(1);
      const intendedCount = [...applied.values()].reduce((sum, count) => sum + count, 0);
      const summary = `${seconds} s, ${observations[0].length} calls, ${intendedCount} intended differences`;
      console.log(`${failures.length > 0 ? "FAIL" : "ok  "} ${title}${isControl ? " --control" : ""} (${summary})`);
      if (failures.length === 0) continue;
      console.log(`${failures.join("\n")}\n  observations and server logs: ${path}-*`);
      failed++;
    }
  } finally {
    certificates.remove();
  }
  return failed;
}
