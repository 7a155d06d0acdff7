/**
 * `npm run bench:tenants -- [--seconds N] [--rounds N] [--members N] [--greedy both|lists|writes] [ETCD...]`: the latency of a
 * light tenant, alone and next to a greedy one, on three members with mutual TLS. Measures this tree, and each given etcd
 * binary or else upstream's.
 *
 * Each tenant has its own certificate and process, and uses all members. The light tenant sends on a schedule, whether or
 * not earlier requests have been answered. On a machine with few cores its process would wait for the CPU, so the members
 * run at a lower priority, and the greedy tenant at the lowest. The members still compete with each other.
 */
import { type ChildProcess, fork } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { setPriority, tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { RunningCluster } from "./cluster.ts";
import { median } from "./quantiles.ts";
import { print } from "./report.ts";
import { type TlsFiles, makeCertificate } from "./servers.ts";
import { type TenantJob, type TenantResult, lightOperations, runTenant } from "./tenant-load.ts";

const memberNiceness = 5;
const greedyNiceness = 19;
const warmUpMs = 3000;

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seconds: { type: "string", default: "15" },
    rounds: { type: "string", default: "3" },
    members: { type: "string", default: "3" },
    greedy: { type: "string", default: "both" },
    job: { type: "string" },
  },
});

/** A load process. It counts from `start` to `stop`. */
class Load {
  readonly #child: ChildProcess;

  constructor(job: TenantJob) {
    this.#child = fork(process.argv[1], ["--job", JSON.stringify(job)]);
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

async function measure(loads: readonly Load[]): Promise<TenantResult[]> {
  // The first answer follows the setup.
  await Promise.all(loads.map((load) => load.ask("start")));
  await sleep(warmUpMs);
  await Promise.all(loads.map((load) => load.ask("start")));
  await sleep(Number(options.seconds) * 1000);
  return Promise.all(loads.map((load) => load.ask("stop")));
}

async function run(
  command: string,
  folder: string,
  tls: Record<"member" | "light" | "greedy", TlsFiles>,
): Promise<Run> {
  const contender = { name: "etcd", command: "nice", args: ["-n", String(memberNiceness), command] } as const;
  const cluster = await RunningCluster.start(contender, folder, Number(options.members), {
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
    const [alone] = await measure([light]);
    const heavy = start("greedy");
    const [contended, greedy] = await measure([light, heavy]);
    await light.end();
    const [greedyAlone] = await measure([heavy]);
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
}

async function compare(): Promise<void> {
  if (!["both", "lists", "writes"].includes(options.greedy)) throw new Error("--greedy is both, lists or writes");
  if (!(Number(options.seconds) > 0 && Number(options.rounds) >= 1))
    throw new Error("--seconds and --rounds are positive");
  if (!["1", "3", "5"].includes(options.members)) throw new Error("--members is 1, 3 or 5");
  const upstream = join(process.env["QUORATE_PEERS"] ?? "node_modules/.cache/peers", "etcd36");
  const commands = ["bin/etcd", ...(positionals.length > 0 ? positionals : [upstream])].map((path) => resolve(path));
  const missing = commands.find((command) => !existsSync(command));
  if (missing !== undefined) throw new Error(`${missing} does not exist; "node scripts/fetch-peers.mjs" fetches etcd`);
  const folder = mkdtempSync(join(tmpdir(), "bench-tenants-"));
  try {
    const tls = certificates(folder);
    const runs = commands.map((): Run[] => []);
    for (let round = 0; round < Number(options.rounds); round++) {
      for (const [index, command] of commands.entries()) runs[index].push(await run(command, folder, tls));
    }
    for (const [index, command] of commands.entries()) report(command, runs[index]);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

await (options.job === undefined ? compare() : runTenant(JSON.parse(options.job) as TenantJob));
