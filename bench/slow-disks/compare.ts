/** `slow-disks`: latency and throughput when the disks are the limit. */
import { spawnSync } from "node:child_process";
import { slowFilesMissing } from "../../test/support/slow-file.ts";
import type { Sample } from "../samples.ts";
import type { OptionsOf } from "../scenarios.ts";
import { UsageError } from "../usage-error.ts";
import { compareLatency } from "./latency.ts";
import { compareThroughput } from "./throughput.ts";

export async function slowDisks(options: OptionsOf<"slow-disks">): Promise<Sample[]> {
  const [hasLatency, hasThroughput] = [options.only !== "throughput", options.only !== "latency"];
  if (hasLatency && spawnSync("strace", ["--version"]).status !== 0) throw new UsageError("slow-disks needs strace");
  if (hasThroughput && slowFilesMissing !== undefined)
    throw new UsageError(`slow-disks ${slowFilesMissing}, except with --only latency`);
  return [
    ...(hasLatency ? await compareLatency(options) : []),
    ...(hasThroughput ? await compareThroughput(options) : []),
  ];
}
