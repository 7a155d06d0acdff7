/**
 * Reads a generated, encrypted repository: a restore of all its changes beside the previous release's, `changes` for the ten
 * minutes that lie farthest from a base, and `history` for a mistyped key. A tenth of the data is measured too, for the growth.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateX25519Identity, identityToRecipient } from "age-encryption";
import { formatTime } from "../../src/backup/repository/repository.ts";
import { runAsync } from "../../test/support/process.ts";
import { buildPreviousRelease } from "../../test/upgrade/previous-release.ts";
import { quorateOf } from "../contenders.ts";
import { print } from "../report.ts";
import type { OptionsOf } from "../scenarios.ts";
import { RunningServer } from "../servers.ts";
import { usageOf } from "../usage.ts";
import { clusterId, writeRepository } from "./repository.ts";

interface Figures {
  readonly seconds: number;
  readonly cpuSeconds: number;
  readonly peakBytes: number;
}

export async function history(options: OptionsOf<"history">): Promise<Record<string, Figures>> {
  const { root, work, megabytes, minutes } = options;
  const [bin, baseline] = [join(root, "bin"), options.baseline ?? buildPreviousRelease()];
  const identity = await generateX25519Identity();
  const recipient = await identityToRecipient(identity);
  writeFileSync(join(work, "key"), identity);
  const seed = join(work, "seed.db");
  const empty = await RunningServer.start(quorateOf(root), work);
  await runAsync(join(bin, "etcdctl"), ["snapshot", "save", seed, `--endpoints=127.0.0.1:${empty.port}`]);
  await empty.stop();

  const results: Record<string, Figures> = {};
  for (const share of [0.1, 1]) {
    const folder = join(work, `share-${share}`);
    mkdirSync(folder);
    const size = { megabytes: megabytes * share, minutes: Math.ceil(minutes * share) };
    // A member takes a base after two million entries.
    const minutesPerBase = Math.ceil(size.minutes * (333 / 360));
    const directory = join(folder, "repository");
    const { end, basesMs } = await writeRepository({ directory, seed, recipient, ...size, minutesPerBase });
    const from = [`--from=${directory}`, `--identity-file=${work}/key`];
    const measure = async (name: string, programs: string, args: readonly string[], exitCode = 0): Promise<void> => {
      results[`${size.megabytes} MB, ${size.minutes} min: ${name}`] = await run(programs, [...args, ...from], exitCode);
    };
    const untilMs = (basesMs.at(1) ?? end.timeMs) - 1_000;
    const restore = ["restore", `--to-time=${formatTime(untilMs)}`, `--data-dir=${folder}/data`];
    for (const [name, programs] of Object.entries({ "restore, baseline": baseline, restore: bin })) {
      await measure(name, programs, restore);
      rmSync(join(folder, "data"), { recursive: true });
    }
    await run(bin, ["restore", `--data-dir=${folder}/data`, ...from], 0);
    const member = await RunningServer.start(quorateOf(root), work, folder);
    const cluster = [`--endpoints=127.0.0.1:${member.port}`, `--cluster-id=${clusterId}`, "--command-timeout=1m"];
    const sinceMs = Math.max(basesMs[0], untilMs - 600_000);
    await measure("changes", bin, [
      "changes",
      `--since=${formatTime(sinceMs)}`,
      `--until=${formatTime(untilMs)}`,
      ...cluster,
    ]);
    for (const [name, programs] of Object.entries({ "mistyped key, baseline": baseline, "mistyped key": bin }))
      await measure(name, programs, ["history", "/registry/configmaps/mistyped", ...cluster], 1);
    await member.stop();
    rmSync(folder, { recursive: true, force: true });
  }
  const rows = Object.entries(results).map(([name, { seconds, cpuSeconds, peakBytes }]) => [
    name,
    seconds.toFixed(1),
    cpuSeconds.toFixed(1),
    (peakBytes / 2 ** 20).toFixed(0),
  ]);
  print([["", "seconds", "CPU seconds", "peak MiB"], ...rows]);
  return results;
}

async function run(bin: string, args: readonly string[], exitCode: number): Promise<Figures> {
  const startedMs = performance.now();
  const child = spawn(process.execPath, [join(bin, "quorate"), ...args], { stdio: ["ignore", "ignore", "pipe"] });
  let stderr = "";
  child.stderr.on("data", (chunk: Buffer) => (stderr += chunk.toString()));
  let [peakBytes, cpuSeconds] = [0, 0];
  const sampler = setInterval(() => {
    const usage = usageOf(child.pid ?? 0);
    [peakBytes, cpuSeconds] = [Math.max(peakBytes, usage.residentPeakBytes), usage.cpuSeconds];
  }, 20);
  child.once("exit", () => clearInterval(sampler));
  await once(child, "close");
  if (child.exitCode !== exitCode || (exitCode !== 0 && !stderr.includes("has no versions"))) throw new Error(stderr);
  return { seconds: (performance.now() - startedMs) / 1000, cpuSeconds, peakBytes };
}
