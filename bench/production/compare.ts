/** A small database: three members with mutual TLS on the client and peer ports, and 2 KiB values. */
import { setTimeout as sleep } from "node:timers/promises";
import { RunningCluster } from "../cluster.ts";
import { serversOf } from "../contenders.ts";
import { runGenerator } from "../drive.ts";
import { selectNames } from "../options.ts";
import { median } from "../quantiles.ts";
import { format, print } from "../report.ts";
import { alternate, type Sample, type Server, summary, valuesOf } from "../samples.ts";
import type { OptionsOf } from "../scenarios.ts";
import { makeCertificate } from "../servers.ts";
import { UsageError } from "../usage-error.ts";
import { buildEtcdGenerator, runEtcdGenerator } from "./etcd-generator.ts";
import { type LoadJob, type LoadResult, loads } from "./loads.ts";
import { TailTrace } from "./tail.ts";

const settleMs = 2_000;
const idleSeconds = 5;

type Generator = (job: LoadJob) => Promise<LoadResult>;

const figures = ["requests/s", "p50 ms", "p99 ms", "CPU µs/request", "CPU % of a core", "resident MB"] as const;

export async function production(options: OptionsOf<"production">): Promise<Sample[]> {
  selectNames(
    options.only,
    loads.map(({ name }) => name),
  );
  const generate = generatorOf(options);
  const samples = await alternate(serversOf(options), options.rounds, (server) => runRound(options, server, generate));
  printMedians(samples);
  return samples;
}

function generatorOf({ generator, tail, root }: OptionsOf<"production">): Generator {
  const drive: Generator = (job) => runGenerator("production-load.mjs", job);
  if (generator === "quorate") return drive;
  if (tail) throw new UsageError("--tail needs the times of single requests, which only --generator quorate reports");
  const executable = buildEtcdGenerator(root);
  return (job) =>
    job.operation === "put" || job.operation === "range" ? runEtcdGenerator(executable, job) : drive(job);
}

async function* runRound(
  options: OptionsOf<"production">,
  [server, contender]: Server,
  generate: Generator,
): AsyncGenerator<Sample> {
  const { work: folder, only, quick } = options;
  const tls = makeCertificate(folder);
  const trace = options.tail && contender.name === "quorate" ? new TailTrace(folder) : undefined;
  const started = trace?.traced(contender) ?? contender;
  const cluster = await RunningCluster.start(started, folder, 3, { tls, isMutual: true, isSplit: false });
  try {
    await sleep(settleMs);
    const idleFrom = cluster.cpuSeconds();
    await sleep(idleSeconds * 1000);
    const idle = { "CPU % of a core": ((cluster.cpuSeconds() - idleFrom) / idleSeconds) * 100 };
    yield { load: "idle", server, values: { ...idle, "resident MB": cluster.memory().now / 2 ** 20 } };
    for (const load of loads.filter(({ name }) => only?.includes(name) ?? true)) {
      const total = Math.ceil(load.total * (quick ? 0.25 : 1));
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
