/**
 * `npm run bench:tenants`: the latency of a
 * light tenant, alone and next to a greedy one, on three members with mutual TLS. Measures this tree, and each given etcd
 * binary or else upstream's.
 *
 * Each tenant has its own certificate and process, and uses all members. The light tenant sends on a schedule, whether or
 * not earlier requests have been answered. On a machine with few cores its process would wait for the CPU, so the members
 * run at a lower priority, and the greedy tenant at the lowest. The members still compete with each other.
 */
import { type ChildProcess, fork } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { setPriority } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { RunningCluster } from "./cluster.ts";
import { commandsOf } from "./contenders.ts";
import { programPath } from "./drive.ts";
import { median } from "./quantiles.ts";
import { print } from "./report.ts";
import type { OptionsOf } from "./scenarios.ts";
import { type TlsFiles, makeCertificate } from "./servers.ts";
import { type TenantJob, type TenantResult, lightOperations } from "./tenant-load.ts";

const memberNiceness = 5;
const greedyNiceness = 19;
const warmUpMs = 3000;

/** A load process. It counts from `start` to `stop`. */
class Load {
  readonly #child: ChildProcess;

  constructor(job: TenantJob) {
    this.#child = fork(programPath("tenant-process.ts"), [JSON.stringify(job)]);
    if (job.role === "greedy" && this.#child.pid !== undefined) setPriority(this.#child.pid, greedyNiceness);
  }

  ask(command: "start" | "stop"): Promise<TenantResult> {
    return new Promise((answered, failed) => {
      const exited = (): void => failed(new Error("a load process has exited"));
      this.#child.once("exit", exited).once("message", (result) => {
        this.#child.off("exit", exited);
        answered(result as TenantResult);
      });
      this.#child.send(command, (error) => error !== null && failed(error));
    });
  }

  async end(): Promise<void> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return;
    await new Promise((ended) => this.#child.once("exit", ended).kill("SIGKILL"));
  }
}

interface Run {
  readonly alone: TenantResult;
  readonly contended: TenantResult;
  readonly greedy: TenantResult;
  readonly greedyAlone: TenantResult;
}

async function measure(loads: readonly Load[], seconds: number): Promise<TenantResult[]> {
  // The first answer follows the setup.
  await Promise.all(loads.map((load) => load.ask("start")));
  await sleep(warmUpMs);
  await Promise.all(loads.map((load) => load.ask("start")));
  await sleep(seconds * 1000);
  return Promise.all(loads.map((load) => load.ask("stop")));
}

async function run(
  command: string,
  options: OptionsOf<"tenants">,
  tls: Record<"member" | "light" | "greedy", TlsFiles>,
): Promise<Run> {
  const contender = { name: "etcd", command: "nice", args: ["-n", String(memberNiceness), command] } as const;
  const cluster = await RunningCluster.start(contender, options.work, options.members, {
    tls: tls.member,
    isMutual: true,
    isSplit: true,
  });
  const loads: Load[] = [];
  const start = (role: TenantJob["role"]): Load => {
    const load = new Load({ role, ports: cluster.ports, tls: tls[role], greedy: options.greedy });
    loads.push(load);
    return load;
  };
  try {
    const light = start("light");
    const [alone] = await measure([light], options.seconds);
    const heavy = start("greedy");
    const [contended, greedy] = await measure([light, heavy], options.seconds);
    await light.end();
    const [greedyAlone] = await measure([heavy], options.seconds);
    return { alone, contended, greedy, greedyAlone };
  } finally {
    await Promise.all(loads.map((load) => load.end()));
    await cluster.stop("SIGKILL");
  }
}

/** Self-signed certificates, and one file with all of them that everyone trusts. */
function certificates(folder: string): Record<"member" | "light" | "greedy", TlsFiles> {
  const ca = join(folder, "ca.pem");
  const make = (name: string): TlsFiles => {
    mkdirSync(join(folder, name));
    const files = makeCertificate(join(folder, name), name);
    writeFileSync(ca, readFileSync(files.cert), { flag: "a" });
    return { ...files, ca };
  };
  return { member: make("member"), light: make("light"), greedy: make("greedy") };
}

function report(command: string, runs: readonly Run[]): void {
  const of = (figure: (each: Run) => number, digits: number): string => median(runs.map(figure)).toFixed(digits);
  console.log(`\n${command}`);
  print([
    ["light tenant, ms", "p50 alone", "p99 alone", "p50 contended", "p99 contended", "p99 ratio"],
    ...[...lightOperations, "all"].map((name) => [
      name,
      of(({ alone }) => alone.operations[name].p50, 2),
      of(({ alone }) => alone.operations[name].p99, 2),
      of(({ contended }) => contended.operations[name].p50, 2),
      of(({ contended }) => contended.operations[name].p99, 2),
      of(({ alone, contended }) => contended.operations[name].p99 / alone.operations[name].p99, 1),
    ]),
  ]);
  print([
    ["greedy tenant, per s", "alone", "contended"],
    ...Object.keys(runs[0].greedy.operations).map((name) => [
      name,
      of(({ greedyAlone }) => greedyAlone.operations[name].perSecond, 0),
      of(({ greedy }) => greedy.operations[name].perSecond, 0),
    ]),
  ]);
  const failures = runs.flatMap((each) => Object.values(each) as TenantResult[]).map(({ failed }) => failed);
  console.log(`failed requests: ${failures.reduce((sum, count) => sum + count)}`);
  // Failures under a greedy load are a result.
  if (runs.some(({ alone }) => alone.failed > 0)) process.exitCode = 1;
}

export async function tenants(options: OptionsOf<"tenants">): Promise<void> {
  const commands = commandsOf(options, "etcd36");
  const tls = certificates(options.work);
  const runs = commands.map((): Run[] => []);
  for (let round = 0; round < options.rounds; round++) {
    for (const [index, command] of commands.entries()) runs[index].push(await run(command, options, tls));
  }
  for (const [index, command] of commands.entries()) report(command, runs[index]);
}
