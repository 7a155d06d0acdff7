/**
 * npm run bench -- --lists: large lists, as API servers request at startup: `RangeStream` over many small and over
 * fewer large values, and a keys-only range. One client reads as fast as it can. Memory is the server's peak growth
 * since before the first list; it is also measured for a client that reads 32 MB per second.
 */
import { contendersOf } from "./contenders.ts";
import { drive } from "./drive.ts";
import type { Job, Result } from "./load.ts";
import { median } from "./quantiles.ts";
import { print } from "./report.ts";
import type { OptionsOf } from "./scenarios.ts";
import { type Contender, RunningServer } from "./servers.ts";
import { withMemoryGrowth } from "./usage.ts";

interface Shape {
  readonly operation: "range-stream" | "keys-only";
  readonly keys: number;
  readonly valueBytes: number;
}

const shapes: readonly Shape[] = [
  { operation: "range-stream", keys: 500_000, valueBytes: 100 },
  { operation: "range-stream", keys: 10_000, valueBytes: 100_000 },
  { operation: "keys-only", keys: 100_000, valueBytes: 1000 },
];

interface Run {
  readonly contender: Contender["name"];
  readonly msPerList: number;
  readonly cpuMsPerList: number;
  readonly memoryMb: number;
  /** NaN for lists that are not streamed. */
  readonly slowMemoryMb: number;
}

/** The wait after loading, during which the server is still writing. */
const quietMs = 3000;
const slowSecondsMax = 120;

export async function lists(options: OptionsOf<"lists">): Promise<void> {
  const contenders = contendersOf(options);
  const lines = [
    ["list", "ms", "etcd", "ratio", "CPU ms", "etcd", "memory MB", "etcd", "ratio", "slow reader", "etcd"],
  ];
  for (const fullShape of shapes) {
    const shape = { ...fullShape, keys: Math.round(fullShape.keys * (options.quick ? 0.1 : 1)) };
    const name = `${shape.operation}, ${shape.keys} of ${shape.valueBytes} bytes`;
    const runs: Run[] = [];
    for (let round = 1; round <= options.rounds; round++) {
      const order = round % 2 === 1 ? contenders : contenders.toReversed();
      for (const contender of order) {
        const run = await measure(options, shape, contender);
        runs.push(run);
        const { msPerList, cpuMsPerList, memoryMb, slowMemoryMb } = run;
        const figures = [msPerList, cpuMsPerList, memoryMb, slowMemoryMb].map((figure) => figure.toFixed(0));
        console.log(
          `  ${contender.name.padEnd(7)} ${name}: ${figures[0]} ms, CPU ${figures[1]} ms, ${figures[2]} MB of growth, ${figures[3]} for a slow reader`,
        );
      }
    }
    lines.push([name, ...row(runs)]);
  }
  print(lines);
  console.log("ratio: etcd/quorate; above 1 is better for quorate");
}

function row(runs: readonly Run[]): string[] {
  const both = (figure: Exclude<keyof Run, "contender">): [number, number] => {
    const medianOf = (name: Contender["name"]): number =>
      median(runs.filter(({ contender }) => contender === name).map((run) => run[figure]));
    return [medianOf("quorate"), medianOf("etcd")];
  };
  const [times, cpu, memory] = [both("msPerList"), both("cpuMsPerList"), both("memoryMb")];
  const show = (figures: readonly number[]): string[] => figures.map((figure) => figure.toFixed(0));
  const ratio = ([quorate, etcd]: readonly number[]): string => `${(etcd / quorate).toFixed(1)}x`;
  return [...show(times), ratio(times), ...show(cpu), ...show(memory), ratio(memory), ...show(both("slowMemoryMb"))];
}

async function measure(options: OptionsOf<"lists">, shape: Shape, contender: Contender): Promise<Run> {
  const { work: folder, seconds } = options;
  const server = await RunningServer.start(contender, folder);
  try {
    const { ports } = server;
    const { keys, valueBytes, operation } = shape;
    const streams = valueBytes > 10_000 ? 16 : 200;
    await drive({ operation: "load", ports, streams, connections: 10, seconds: 0, keys, valueBytes });
    await new Promise((resolve) => setTimeout(resolve, quietMs));
    const before = server.memory().now;
    const cpu: number[] = [];
    const job: Job = { operation, ports, streams: 1, connections: 1, seconds, keys, valueBytes };
    const slowJob: Job = { ...job, operation: "slow-range-stream", seconds: slowSecondsMax };
    const isStreamed = operation === "range-stream";
    const slowMemoryMb = isStreamed ? (await growthDuring(server, before, () => drive(slowJob))).memoryMb : NaN;
    const { result, memoryMb } = await growthDuring(server, before, () =>
      drive(job, () => cpu.push(server.cpuSeconds())),
    );
    return {
      contender: contender.name,
      msPerList: result.p50,
      cpuMsPerList: ((cpu[1] - cpu[0]) * 1000) / result.count,
      memoryMb,
      slowMemoryMb,
    };
  } finally {
    await server.stop();
  }
}

/** The peak growth of the server's resident memory above `before` while `work` runs. */
async function growthDuring(
  server: RunningServer,
  before: number,
  work: () => Promise<Result>,
): Promise<{ result: Result; memoryMb: number }> {
  const [result, bytes] = await withMemoryGrowth(server.pid, work, before);
  return { result, memoryMb: bytes / 2 ** 20 };
}
