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
import { buildEtcdGenerator, runEtcdGenerator } from "./etcd-generator.ts";
import { type LoadJob, type LoadResult, loads } from "./loads.ts";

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

function generatorOf({ generator, root }: OptionsOf<"production">): Generator {
  const drive: Generator = (job) => runGenerator("production/load.ts", job);
  if (generator === "quorate") return drive;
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
  const cluster = await RunningCluster.start(contender, folder, 3, { tls, isMutual: true, isSplit: false });
  try {
    await sleep(settleMs);
    const idleFrom = cluster.cpuSeconds();
    await sleep(idleSeconds * 1000);
    const idle = { "CPU % of a core": ((cluster.cpuSeconds() - idleFrom) / idleSeconds) * 100 };
    yield { load: "idle", server, values: { ...idle, "resident MB": cluster.memory().now / 2 ** 20 } };
    for (const load of loads.filter(({ name }) => only?.includes(name) ?? true)) {
      const total = Math.ceil(load.total * (quick ? 0.25 : 1));
      const cpuBefore = cluster.cpuSeconds();
      const { perSecond, p50, p99 } = await generate({ ...load, total, ports: cluster.ports, tls });
      const values = {
        "requests/s": perSecond,
        "p50 ms": p50,
        "p99 ms": p99,
        "CPU µs/request": ((cluster.cpuSeconds() - cpuBefore) * 1e6) / total,
        "resident MB": cluster.memory().now / 2 ** 20,
      };
      yield { load: load.name, server, values };
    }
  } finally {
    await cluster.stop("SIGKILL");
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
