/** The default benchmark: three members with mutual TLS, and the objects and requests of a Kubernetes cluster. */
import { availableParallelism } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import { RunningCluster } from "../cluster.ts";
import { serversOf } from "../contenders.ts";
import { median, percentile } from "../quantiles.ts";
import { alternate, type Sample, type Server } from "../samples.ts";
import type { OptionsOf } from "../scenarios.ts";
import { makeCertificate } from "../servers.ts";
import { mainThreadSecondsOf, usageOf } from "../usage.ts";
import { buildGenerator, Generator } from "./generator.ts";
import { loadsFor, objectCounts } from "./loads.ts";
import { ceilingTable, comparisonTable } from "./table.ts";

const compactionPollMs = 250;
const compactionTimeoutMs = 1_800_000;

export async function kubernetes(options: OptionsOf<"kubernetes">): Promise<Sample[]> {
  const { rounds, megabytes } = options;
  const servers = serversOf(options);
  const executable = buildGenerator();
  const samples = await alternate(servers, rounds, (server) => runRound(options, executable, server));
  console.log(`\n${comparisonTable(samples)}\n`);
  console.log(
    `Three members with mutual TLS, ${megabytes} MB of objects, ${availableParallelism()} cores, Node.js ${process.versions.node}. ` +
      `${rounds === 1 ? "One round" : `Median and range of ${rounds} rounds`}. A bold ratio is better than etcd.`,
  );
  for (const { server, load, values } of samples) {
    if ("retries" in values) console.log(`${server}, ${load}: ${values["retries"]} requests failed and were retried.`);
  }
  if (samples.some(({ server }) => server === "quorate")) {
    console.log(
      `\n${ceilingTable(samples)}\n\nCPU time per request at the busiest member. The estimates are not measured.`,
    );
  }
  return samples;
}

async function* runRound(
  { work, megabytes }: OptionsOf<"kubernetes">,
  executable: string,
  [server, contender]: Server,
): AsyncGenerator<Sample> {
  const tls = makeCertificate(work);
  const cluster = await RunningCluster.start(contender, work, 3, { tls, isMutual: true, isSplit: false });
  const generator = new Generator(executable, cluster.ports, tls, objectCounts(megabytes));
  try {
    for (const load of loadsFor(megabytes)) {
      const cpuBefore = cluster.cpuSeconds();
      const memberSeconds = meterBusiest(cluster.pids, (pid) => usageOf(pid).cpuSeconds);
      const loopSeconds = meterBusiest(cluster.pids, mainThreadSecondsOf);
      const { seconds, latenciesMs, retries } = await generator.run(load);
      if (load.operation === "compact") await Promise.all(cluster.metricsPorts.map(waitForCompaction));
      const cpuSeconds = cluster.cpuSeconds() - cpuBefore;
      const memory = cluster.memory();
      const values = {
        "requests/s": load.total / seconds,
        "p50 ms": median(latenciesMs),
        "p99 ms": percentile(latenciesMs, 0.99),
        "CPU s": cpuSeconds,
        "CPU µs/request": (cpuSeconds * 1e6) / load.total,
        "member µs/request": (memberSeconds() * 1e6) / load.total,
        ...(contender.name === "quorate" && { "event loop µs/request": (loopSeconds() * 1e6) / load.total }),
        "resident MiB": memory.now / 2 ** 20,
        "anonymous MiB": memory.anonymous / 2 ** 20,
        ...(retries > 0 && { retries }),
      };
      yield { load: load.name, server, values };
    }
  } finally {
    generator.stop();
    await cluster.stop("SIGKILL");
  }
}

/** @returns a function that returns the largest increase among the processes. */
function meterBusiest(pids: readonly number[], secondsOf: (pid: number) => number): () => number {
  const before = pids.map(secondsOf);
  return () => Math.max(...pids.map((pid, index) => secondsOf(pid) - before[index]));
}

/** The response to a physical compaction waits only for the member that received the request. */
async function waitForCompaction(metricsPort: number): Promise<void> {
  const finished = /^etcd_debugging_mvcc_db_compaction_total_duration_milliseconds_count [1-9]/m;
  const deadline = performance.now() + compactionTimeoutMs;
  while (performance.now() < deadline) {
    await sleep(compactionPollMs);
    if (finished.test(await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text())) return;
  }
  throw new Error("a member did not finish its compaction");
}
