/**
 * `faults`: what each fault of `faults.ts` costs a client of three members with mutual TLS and the default timing. A write
 * that is lost or applied twice fails the scenario, as does a member that does not recover. The other figures are only reported.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync } from "node:fs";
import { join, resolve } from "node:path";
import { text } from "node:stream/consumers";
import { checkIsolation, unshareArguments } from "../../test/support/namespaces.ts";
import { removeFolder } from "../../test/support/process.ts";
import { serversOf } from "../contenders.ts";
import { programPath } from "../drive.ts";
import { median } from "../quantiles.ts";
import { markdownTable } from "../report.ts";
import { alternate, type Sample, valuesOf } from "../samples.ts";
import type { OptionsOf } from "../scenarios.ts";
import { UsageError } from "../usage-error.ts";
import { faultsByName } from "./faults.ts";
import type { Figures } from "./figures.ts";
import type { Trial } from "./trial.ts";

export async function faults(options: OptionsOf<"faults">): Promise<Sample[]> {
  const { only: names = Object.keys(faultsByName), rounds } = options;
  if (names.length === 0) throw new UsageError("--only must name a fault");
  if (process.getuid?.() !== 0) throw new UsageError("faults needs root, to create network namespaces");
  checkIsolation();
  if (options.logs !== undefined) mkdirSync(options.logs, { recursive: true });
  const servers = serversOf(options);
  const samples = await alternate(servers, rounds, async function* ([server, contender]) {
    for (const fault of names) {
      const work = mkdtempSync(join(options.work, "trial-"));
      const logs = options.logs === undefined ? work : mkdtempSync(resolve(options.logs, `${fault}-${server}-`));
      const values = await runIsolated({ fault, contender, work, logs });
      removeFolder(work);
      if (values === undefined || values["writes lost"] + values["applied twice"] > 0) {
        console.error(
          `${server}, ${fault}: ${values === undefined ? "the trial failed" : "writes were lost or applied twice"}`,
        );
        process.exitCode = 1;
      }
      if (values !== undefined) yield { load: fault, server, values };
    }
  });
  const columns = Object.keys(samples.at(0)?.values ?? {});
  const rows = names.flatMap((fault) =>
    servers.map(([server]) => [
      fault,
      server,
      ...columns.map((column) => cell(valuesOf(samples, server, fault, column))),
    ]),
  );
  console.log(
    `\nMedian of the rounds (and the worst round, if it differs):\n${markdownTable([["fault", "server", ...columns], ...rows])}`,
  );
  return samples;
}

/** @returns undefined if the trial failed, which prints the reason. */
async function runIsolated(trial: Trial): Promise<Figures | undefined> {
  const args = [...unshareArguments(), process.execPath, programPath("faults/trial.ts"), JSON.stringify(trial)];
  // A proxy from the environment would be unreachable.
  const child = spawn("unshare", args, { stdio: ["ignore", "pipe", "inherit"], env: { PATH: process.env["PATH"] } });
  const kill = (): void => void child.kill("SIGKILL");
  process.prependListener("exit", kill);
  const [output] = await Promise.all([text(child.stdout), once(child, "exit")]);
  process.off("exit", kill);
  return child.exitCode === 0 ? (JSON.parse(output) as Figures) : undefined;
}

function cell(values: readonly number[]): string {
  if (values.length === 0) return "-";
  const [typical, worst] = [median(values), Math.max(...values)].map((value) => value.toFixed(0));
  return typical === worst ? typical : `${typical} (${worst})`;
}
