/** A small database: three members with mutual TLS on the client and peer ports, and 2 KiB values. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { RunningCluster } from "../cluster.ts";
import { median } from "../quantiles.ts";
import { format, print } from "../report.ts";
import { alternate, type Sample, type Server, summary, valuesOf } from "../samples.ts";
import { atEqualPriority, type Contender, makeCertificate } from "../servers.ts";
import { buildEtcdGenerator, runEtcdGenerator } from "./etcd-generator.ts";
import { type LoadJob, type LoadResult, loads } from "./loads.ts";
import { TailTrace } from "./tail.ts";

const settleMs = 2_000;
const idleSeconds = 5;

type Generator = (job: LoadJob) => Promise<LoadResult>;

interface ProductionOptions {
  readonly contenders: readonly Contender[];
  /** Another Node.js executable, on which quorate is measured as a third contender. */
  readonly otherNode: string | undefined;
  readonly root: string;
  readonly folder: string;
  readonly rounds: number;
  /** Names of loads; undefined runs all. */
  readonly only: readonly string[] | undefined;
  /** Multiplies the number of requests. */
  readonly scale: number;
  readonly generator: string;
  readonly tracesTail: boolean;
  readonly drive: Generator;
}

const figures = ["requests/s", "p50 ms", "p99 ms", "CPU µs/request", "CPU % of a core", "resident MB"] as const;

export async function compareProduction(options: ProductionOptions): Promise<Sample[]> {
  const names = loads.map(({ name }) => name);
  const unknown = options.only?.find((name) => !names.includes(name));
  if (unknown !== undefined) throw new Error(`unknown load "${unknown}"; choose from ${names.join(",")}`);
  const generate = generatorOf(options);
  const samples = await alternate(serversOf(options), options.rounds, (server) => runRound(options, server, generate));
  printMedians(samples);
  return samples;
}

function serversOf({ contenders, otherNode, root }: ProductionOptions): Server[] {
  const servers = contenders.map((contender): Server => [contender.name, contender]);
  if (otherNode === undefined) return servers;
  const version = execFileSync(otherNode, ["--version"], { encoding: "utf8" }).trim();
  const contender = atEqualPriority({ name: "quorate", command: otherNode, args: [join(root, "bin", "etcd")] });
  return [...servers, [`quorate on ${version}`, contender]];
}

function generatorOf({ generator, tracesTail, root, drive }: ProductionOptions): Generator {
  if (generator === "quorate") return drive;
  if (generator !== "etcd") throw new Error(`--generator must be quorate or etcd, not "${generator}"`);
  if (tracesTail) throw new Error("--tail needs the times of single requests, which only --generator quorate reports");
  const executable = buildEtcdGenerator(root);
  return (job) =>
    job.operation === "put" || job.operation === "range" ? runEtcdGenerator(executable, job) : drive(job);
}

async function* runRound(
  options: ProductionOptions,
  [server, contender]: Server,
  generate: Generator,
): AsyncGenerator<Sample> {
  const { folder, only, scale } = options;
  const tls = makeCertificate(folder);
  const trace = options.tracesTail && contender.name === "quorate" ? new TailTrace(folder) : undefined;
  const started = trace?.traced(contender) ?? contender;
  const cluster = await RunningCluster.start(started, folder, 3, { tls, isMutual: true, isSplit: false });
  try {
    await sleep(settleMs);
    const idleFrom = cluster.cpuSeconds();
    await sleep(idleSeconds * 1000);
    const idle = { "CPU % of a core": ((cluster.cpuSeconds() - idleFrom) / idleSeconds) * 100 };
    yield { load: "idle", server, values: { ...idle, "resident MB": cluster.memory().now / 2 ** 20 } };
    for (const load of loads.filter(({ name }) => only?.includes(name) ?? true)) {
      const total = Math.ceil(load.total * scale);
      trace?.begin(cluster.pids);
      const cpuBefore = cluster.cpuSeconds();
      const { perSecond, p50, p99, slowest = [] } = await generate({ ...load, total, ports: cluster.ports, tls });
      const values = {
        "requests/s": perSecond,
        "p50 ms": p50,
        "p99 ms": p99,
        "CPU µs/request": ((cluster.cpuSeconds() - cpuBefore) * 1e6) / total,
        "resident MB": cluster.memory().now / 2 ** 20,
      };
      yield { load: load.name, server, values };
      await trace?.explain(slowest, cluster.pids);
    }
  } finally {
    await cluster.stop("SIGKILL");
    trace?.remove();
  }
}

function printMedians(samples: readonly Sample[]): void {
  const others = [...new Set(samples.map(({ server }) => server))].filter(
    (name) => !["quorate", "etcd"].includes(name),
  );
  const rows = [...new Set(samples.map(({ load }) => load))].flatMap((load) =>
    figures.flatMap((figure) => {
      const values = (server: string): number[] => valuesOf(samples, server, load, figure);
      const [quorate, upstream] = [values("quorate"), values("etcd")];
      if (quorate.length + upstream.length === 0) return [];
      const ratio = format(median(quorate) / median(upstream));
      return [[`${load}, ${figure}`, summary(quorate), summary(upstream), ratio, ...others.map(values).map(summary)]];
    }),
  );
  print([["median (range)", "quorate", "etcd", "quorate/etcd", ...others], ...rows]);
}
