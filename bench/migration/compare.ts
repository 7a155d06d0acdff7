/**
 * `migration`: five members under Kubernetes migrate from upstream etcd to quorate, go through faults, and migrate back.
 * A second run takes the same steps on upstream alone. `run.ts` has the steps. A failed step or safety check fails the
 * scenario; failed requests are only reported.
 */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { removeFolder } from "../../test/support/process.ts";
import { peerPath, quorateOf, requireFile } from "../contenders.ts";
import { programPath } from "../drive.ts";
import { markdownTable } from "../report.ts";
import type { OptionsOf } from "../scenarios.ts";
import { UsageError } from "../usage-error.ts";
import type { Job, Program, Result, StepResult } from "./job.ts";

const runTimeoutMs = 60 * 60_000;
const violationsShown = 20;
const columns: Record<keyof StepResult, string> = {
  name: "Step",
  seconds: "Seconds",
  requests: "Requests",
  failed: "Failed",
  serverErrors: "5xx to any client",
  outageMs: "Write outage, ms",
  slowestMs: "Slowest request, ms",
  elections: "Elections",
  lostLeases: "Lost leases",
  relists: "Relists",
};

export async function migration(options: OptionsOf<"migration">): Promise<Partial<Record<Program, Result>>> {
  const { root, megabytes, rate, contender } = options;
  const kubernetes = resolve(process.env["QUORATE_KUBERNETES"] ?? join(root, "node_modules", ".cache", "kubernetes"));
  checkPrerequisites(kubernetes);
  const upstream = (name: string) => requireFile(peerPath(root, name), '; run "node scripts/fetch-peers.ts"');
  const servers = { quorate: quorateOf(root).command, etcd: upstream("etcd37") };
  const tools = { quorate: join(root, "bin", "quorate"), etcdctl: upstream("etcdctl37") };
  if (options.logs !== undefined) mkdirSync(options.logs, { recursive: true });
  const results: Partial<Record<Program, Result>> = {};
  for (const target of contender === undefined ? (["quorate", "etcd"] as const) : [contender]) {
    console.log(target === "quorate" ? "From etcd to quorate and back" : "etcd alone");
    const work = mkdtempSync(join(options.work, `${target}-`));
    const logs = options.logs === undefined ? work : mkdtempSync(resolve(options.logs, `${target}-`));
    const result = await runIsolated({ target, servers, tools, megabytes, rate, work, logs }, kubernetes);
    removeFolder(work);
    printResult(result);
    if (result.violations.length > 0) process.exitCode = 1;
    results[target] = result;
  }
  return results;
}

function checkPrerequisites(kubernetes: string): void {
  if (process.getuid?.() !== 0) throw new UsageError("migration needs root, to create network namespaces");
  for (const name of ["unshare", "ip", "sysctl", "hostname", "socat", "ping"]) {
    if (spawnSync(name, ["-V"]).error !== undefined) throw new UsageError(`migration needs the program ${name}`);
  }
  for (const name of ["kube-apiserver", "kube-controller-manager", "kwok", "kwok-stages.yaml"]) {
    requireFile(join(kubernetes, name), '; run "node scripts/fetch-kubernetes.ts"');
  }
}

async function runIsolated(job: Job, kubernetes: string): Promise<Result> {
  const namespaces = ["--net", "--uts", "--pid", "--mount-proc", "--kill-child"];
  const child = spawn(
    "unshare",
    [...namespaces, process.execPath, programPath("migration/run.ts"), JSON.stringify(job)],
    {
      stdio: ["ignore", "inherit", "inherit"],
      env: { PATH: process.env["PATH"], QUORATE_KUBERNETES: kubernetes },
      timeout: runTimeoutMs,
      killSignal: "SIGKILL",
    },
  );
  process.prependOnceListener("exit", () => child.kill("SIGKILL"));
  await once(child, "exit");
  if (child.exitCode !== 0)
    throw new Error(`the run ended with ${child.exitCode ?? child.signalCode}; --logs keeps its logs`);
  return JSON.parse(readFileSync(join(job.logs, "result.json"), "utf8")) as Result;
}

function printResult({ steps, totals, violations }: Result): void {
  const keys = Object.keys(columns) as (keyof StepResult)[];
  console.log(markdownTable([Object.values(columns), ...steps.map((step) => keys.map((key) => String(step[key])))]));
  for (const [name, value] of Object.entries(totals)) console.log(`${name}: ${Number(value.toFixed(1))}`);
  console.log([`Safety violations: ${violations.length}`, ...violations.slice(0, violationsShown), ""].join("\n"));
}
