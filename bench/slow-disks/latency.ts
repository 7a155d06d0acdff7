/** Latency when the disks and the network are the limit, at a rate that leaves the cores mostly idle. */
import { serversOf } from "../contenders.ts";
import { buildGenerator, Generator } from "../kubernetes/generator.ts";
import { median, percentile } from "../quantiles.ts";
import { markdownTable } from "../report.ts";
import { alternate, type Sample, type Server, valuesOf } from "../samples.ts";
import type { OptionsOf } from "../scenarios.ts";
import { makeCertificate } from "../servers.ts";
import { startDelayedCluster } from "./cluster.ts";

/** Member 0 has the slow disk, if any. Each row of the table covers the clients of some members. */
const cases: readonly { isSlow: boolean; leader: number; rows: Record<string, number[]> }[] = [
  { isSlow: false, leader: 0, rows: { "Healthy disks, at the leader": [0], "Healthy disks, at a follower": [1, 2] } },
  { isSlow: true, leader: 0, rows: { "Slow leader, at the leader": [0], "Slow leader, at a follower": [1, 2] } },
  {
    isSlow: true,
    leader: 1,
    rows: {
      "Slow follower, at the leader": [1],
      "Slow follower, at the other follower": [2],
      "Slow follower, at that follower": [0],
    },
  },
];
/** Only a member that applies ahead serves meanwhile. */
const hangs = (["syncs", "writes"] as const).flatMap((calls) =>
  ["leader", "follower"].map((role, leader) => ({ calls, leader, row: `All ${calls} of the ${role} hang` })),
);
const appliesAhead = "quorate with apply-ahead";
const objects = { pods: 2_000, nodes: 0 };
/** Lets V8 compile the hot code. */
const warmUp = { name: "warm-up", operation: "interleaved", total: 7_200, rate: 600 } as const;

export async function compareLatency(options: OptionsOf<"slow-disks">): Promise<Sample[]> {
  const servers = serversOf(options).flatMap(([name, contender]): Server[] => {
    if (name !== "quorate") return [[name, contender]];
    const args = [...contender.args, "--quorate-apply-ahead", "--quorate-memory-limit=1GiB"];
    return [
      [name, contender],
      [appliesAhead, { ...contender, args }],
    ];
  });
  const executable = buildGenerator();
  const samples = await alternate(servers, options.rounds, async function* (server) {
    for (const isSlow of [false, true]) yield* runCluster(options, executable, server, isSlow);
  });
  const names = servers.map(([name]) => name);
  const figures = Object.keys(samples[0].values);
  const cell = (row: string, figure: string): string =>
    names.map((name) => median(valuesOf(samples, name, row, figure)).toFixed(0)).join(" / ");
  const lines = cases
    .flatMap(({ rows }) => Object.keys(rows))
    .map((row) => [row, ...figures.map((figure) => cell(row, figure))]);
  console.log(`\n${markdownTable([["Disks and client", ...figures], ...lines])}\n`);
  console.log(
    `Each cell is ${names.join(" / ")} in ms, as the median of the rounds. Node.js ${process.versions.node}.`,
  );
  if (!names.includes(appliesAhead)) return samples;
  const hangFigures = Object.keys(samples.find(({ load }) => load === hangs[0].row)!.values);
  const worst = (row: string, figure: string): string =>
    Math.max(...valuesOf(samples, appliesAhead, row, figure)).toFixed(0);
  const hangLines = hangs.map(({ row }) => [row, ...hangFigures.map((figure) => worst(row, figure))]);
  console.log(`\n${markdownTable([[`For ${options["hang-seconds"]} s`, ...hangFigures], ...hangLines])}\n`);
  console.log(`Each cell is for ${appliesAhead} at that member, as the maximum of the rounds.`);
  return samples;
}

async function* runCluster(
  options: OptionsOf<"slow-disks">,
  executable: string,
  [server, contender]: Server,
  isSlow: boolean,
): AsyncGenerator<Sample> {
  const { work, rate, seconds, "fsync-ms": fsyncMs, "round-trip-ms": roundTripMs } = options;
  const tls = makeCertificate(work);
  const fsyncsMs = [isSlow ? options["slow-fsync-ms"] : fsyncMs, fsyncMs, fsyncMs];
  const canHang = server === appliesAhead && !isSlow;
  const cluster = await startDelayedCluster({ contender, work, tls, executable, fsyncsMs, roundTripMs, canHang });
  const generator = new Generator(executable, cluster.ports, tls, objects);
  const load = { ...warmUp, name: "measurement", total: Math.ceil(rate * seconds), rate, isPoisson: true };
  try {
    await generator.run({ name: "create", operation: "create", total: objects.pods, clients: 100 });
    await cluster.withLeader(0, () => generator.run(warmUp));
    for (const { leader, rows } of cases.filter((each) => each.isSlow === isSlow)) {
      const { latenciesMs, retries } = await cluster.withLeader(leader, () => generator.run(load));
      if (retries > 0) console.log(`${server}: ${retries} requests failed and were retried.`);
      for (const [row, members] of Object.entries(rows))
        yield { load: row, server, values: figuresAt(members, latenciesMs) };
    }
    for (const { calls, leader, row } of canHang ? hangs : []) {
      const longer = { ...load, total: Math.ceil(rate * options["hang-seconds"]) };
      const measure = () => cluster.withHungDisk(calls, 1000 * options["hang-seconds"], () => generator.run(longer));
      const [{ latenciesMs, retries }, peakBytes] = await cluster.withLeader(leader, measure);
      const longestMs = Math.max(...latenciesMs.filter((_, number) => number % 3 === 0));
      const values = { "Longest request": longestMs, "Failed requests": retries, "Peak MiB": peakBytes / 2 ** 20 };
      yield { load: row, server, values: { ...figuresAt([0], latenciesMs), ...values } };
    }
  } finally {
    generator.stop();
    await cluster.stop();
  }
}

/** @param latenciesMs - of an `interleaved` load, by the number of the request. */
function figuresAt(members: readonly number[], latenciesMs: readonly number[]): Sample["values"] {
  const [gets, updates] = [true, false].map((isGet) =>
    latenciesMs.filter((_, number) => members.includes(number % 3) && number % 10 < 3 === isGet),
  );
  return {
    "Update p50": median(updates),
    "Update p99": percentile(updates, 0.99),
    "Get p50": median(gets),
    "Get p99": percentile(gets, 0.99),
  };
}
