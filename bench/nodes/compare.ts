/**
 * `--nodes N`: the writes of a Kubernetes cluster of N nodes, at their real rate, to three members with mutual TLS.
 * `--beside 0,2,10` repeats the measurement with that many other processes that each use a whole core.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { readFileSync, statSync } from "node:fs";
import { RunningCluster } from "../cluster.ts";
import { contendersOf } from "../contenders.ts";
import { runGenerator } from "../drive.ts";
import { median } from "../quantiles.ts";
import { print } from "../report.ts";
import type { OptionsOf } from "../scenarios.ts";
import { type Contender, makeCertificate, type TlsFiles } from "../servers.ts";
import type { NodesJob, NodesResult } from "./load.ts";

const drive = (job: NodesJob, atEdge?: () => void): Promise<NodesResult> => runGenerator("nodes-load.mjs", job, atEdge);
const busySecondsMax = 600;

interface Run extends NodesResult {
  readonly contender: string;
  readonly busyProcesses: number;
  readonly cpuSeconds: number;
  readonly residentBytes: number;
  readonly writtenBytes: number;
}

export async function nodes(options: OptionsOf<"nodes">): Promise<void> {
  const { work: folder, members, nodes } = options;
  const contenders = contendersOf(options);
  const tls = makeCertificate(folder);
  const runs: Run[] = [];
  for (let round = 0; round < options.rounds; round++) {
    for (const contender of round % 2 === 0 ? contenders : contenders.toReversed()) {
      const cluster = await RunningCluster.start(contender, folder, members, { tls, isMutual: true, isSplit: false });
      await drive({ operation: "fill", ports: cluster.ports, tls, nodes, seconds: 0 });
      for (const busyProcesses of options.beside) {
        const run = await measure(options, contender, { cluster, tls }, busyProcesses);
        runs.push(run);
        console.log(
          `round ${round + 1}/${options.rounds}, ${contender.name}, ${busyProcesses} busy processes: ` +
            `p50 ${run.p50.toFixed(2)} p99 ${run.p99.toFixed(2)} ms, CPU ${run.cpuSeconds.toFixed(1)} s, ${run.failed} failed`,
        );
      }
      await cluster.stop("SIGKILL");
    }
  }
  console.log(`${nodes} nodes: ${Math.round(runs[0].count / runs[0].seconds)} writes per second`);
  printRuns(runs, options.beside);
}

async function measure(
  { work: folder, nodes, seconds }: OptionsOf<"nodes">,
  contender: Contender,
  { cluster, tls }: { cluster: RunningCluster; tls: TlsFiles },
  busyProcesses: number,
): Promise<Run> {
  const children = Array.from({ length: busyProcesses }, spawnBusyProcess);
  const edges: { cpu: number; written: number }[] = [];
  try {
    const result = await drive({ operation: "run", ports: cluster.ports, tls, nodes, seconds }, () =>
      edges.push({ cpu: cluster.cpuSeconds(), written: writtenBytes(folder) }),
    );
    const [begin, end] = edges;
    return {
      ...result,
      contender: contender.name,
      busyProcesses,
      cpuSeconds: end.cpu - begin.cpu,
      writtenBytes: end.written - begin.written,
      residentBytes: cluster.memory().now,
    };
  } finally {
    for (const child of children) child.kill("SIGKILL");
  }
}

/** The process exits after `busySecondsMax` if it is not killed. */
function spawnBusyProcess(): ChildProcess {
  const program = `const until = Date.now() + ${busySecondsMax * 1_000}; while (Date.now() < until);`;
  return spawn(process.execPath, ["-e", program], { stdio: "ignore" });
}

/**
 * The bytes written so far to the folder's block device, by all processes. Linux's per-process counter is unsuitable:
 * it counts dirtied memory, in units that grow with the file.
 */
function writtenBytes(folder: string): number {
  const { dev } = statSync(folder);
  const [major, minor] = [(dev >> 8) & 0xfff, (dev & 0xff) | ((dev >> 12) & 0xfff00)];
  const line = new RegExp(`^ *${major} +${minor} +\\S+ (.*)$`, "m").exec(readFileSync("/proc/diskstats", "latin1"));
  const sectors = line?.[1].split(" ")[6];
  return sectors === undefined ? NaN : Number(sectors) * 512;
}

function printRuns(runs: readonly Run[], busyProcessCounts: readonly number[]): void {
  const figures: [string, (run: Run) => number, number][] = [
    ["p50 ms", (run) => run.p50, 2],
    ["p90 ms", (run) => run.p90, 2],
    ["p99 ms", (run) => run.p99, 1],
    ["p99.9 ms", (run) => run.p999, 1],
    ["CPU µs per write", (run) => (run.cpuSeconds * 1e6) / run.count, 0],
    ["resident MB", (run) => run.residentBytes / 2 ** 20, 0],
    ["written MB/s", (run) => run.writtenBytes / 2 ** 20 / run.seconds, 1],
  ];
  const rows = busyProcessCounts.flatMap((busyProcesses) =>
    figures.map(([name, figure, digits]) => {
      const medianOf = (contender: string): number =>
        median(runs.filter((run) => run.contender === contender && run.busyProcesses === busyProcesses).map(figure));
      const [quorate, etcd] = [medianOf("quorate"), medianOf("etcd")];
      return [
        `${busyProcesses} busy processes, ${name}`,
        quorate.toFixed(digits),
        etcd.toFixed(digits),
        `${(etcd / quorate).toFixed(2)}x`,
      ];
    }),
  );
  print([["medians", "quorate", "etcd", "ratio"], ...rows]);
}
