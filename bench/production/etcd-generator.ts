/** Drives a load with etcd's own `tools/benchmark`, built from its Go module. */
import { execFile } from "node:child_process";
import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { formatVersion, newestVersion } from "../../src/membership/version.ts";
import { downloadGoModule, runGo } from "../../test/support/go-module.ts";
import { connectionsMax, keyBytes, keyCount, type LoadJob, type LoadResult, valueBytes } from "./loads.ts";

const etcdModule = "go.etcd.io/etcd/v3";

/** @returns the path of the executable, which is built on first use. */
export function buildEtcdGenerator(root: string): string {
  const directory = join(root, "node_modules", ".cache", "etcd-benchmark");
  const executable = join(directory, "benchmark");
  if (existsSync(executable)) return executable;
  const { version } = downloadGoModule(etcdModule, `<=v${formatVersion(newestVersion)}`);
  console.log(`building ${etcdModule}/tools/benchmark ${version}`);
  mkdirSync(directory, { recursive: true });
  writeFileSync(join(directory, "go.mod"), `module generator\n\ngo 1.24\n\nrequire ${etcdModule} ${version}\n`);
  runGo(["build", "-trimpath", "-o", executable, `${etcdModule}/tools/benchmark`], directory);
  return executable;
}

/** @param job - puts or ranges. */
export async function runEtcdGenerator(executable: string, job: LoadJob): Promise<LoadResult> {
  const { ports, tls, clients, total, rate } = job;
  const operation =
    job.operation === "put"
      ? ["put", `--key-size=${keyBytes}`, `--val-size=${valueBytes}`, `--key-space-size=${keyCount}`]
      : ["range", "foo", "--consistency=l"];
  const args = [
    `--endpoints=${ports.map((port) => `https://127.0.0.1:${port}`).join(",")}`,
    `--cacert=${tls.cert}`,
    `--cert=${tls.cert}`,
    `--key=${tls.key}`,
    `--conns=${Math.min(clients, connectionsMax)}`,
    `--clients=${clients}`,
    "--precise",
    ...operation,
    `--total=${total}`,
    ...(rate === undefined ? [] : [`--rate=${rate}`]),
  ];
  const { stdout } = await promisify(execFile)("nice", ["-n", "1", executable, ...args], { maxBuffer: 64 << 20 });
  const figure = (pattern: RegExp): number => {
    const text = pattern.exec(stdout)?.[1];
    if (text === undefined || stdout.includes("Error distribution")) throw new Error(`${job.name} failed:\n${stdout}`);
    return Number(text);
  };
  return {
    perSecond: figure(/Requests\/sec:\s+(\S+)/),
    p50: figure(/ 50% in (\S+)/) * 1000,
    p99: figure(/ 99% in (\S+)/) * 1000,
  };
}
