/** Starts the processes of a soak run: the members, on old data directories, and a gRPC proxy. */
import { execFileSync } from "node:child_process";
import { mkdirSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { buildSync } from "esbuild";
import { createOldDataDir } from "../../sim/age/old-data-dir.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import { freePorts, memberFlags } from "../../test/support/process.ts";
import type { OptionsOf } from "../scenarios.ts";
import { mutualTlsFlags } from "../servers.ts";
import { age } from "./age.ts";
import type { Chain } from "./certificates.ts";
import { SoakProcess } from "./process.ts";

export interface Deployment {
  readonly members: readonly SoakProcess[];
  readonly proxy: SoakProcess;
}

/** Resolves when all processes are healthy. */
export async function deploy(options: OptionsOf<"soak">, tls: Chain | undefined): Promise<Deployment> {
  const { root, work, logs = work } = options;
  mkdirSync(logs, { recursive: true });
  const addon = join(work, "malloc-in-use.node");
  execFileSync("cc", ["-std=gnu23", "-shared", "-fPIC", "-o", addon, resolve("bench", "soak", "malloc-in-use.c")]);
  // Stripping its types would add 20 MiB to each measured process.
  const probe = join(work, "probe.mjs");
  buildSync({
    entryPoints: [join(import.meta.dirname, "probe.ts")],
    outfile: probe,
    bundle: true,
    platform: "node",
    format: "esm",
  });
  const start = async (name: string, url: string, args: readonly string[], dataDir?: string): Promise<SoakProcess> => {
    const logFile = join(logs, `${name}.log`);
    rmSync(logFile, { force: true });
    const limitMiB = options["memory-limit"];
    const started = new SoakProcess({ root, addon, probe, name, url, args, dataDir, logFile, tls, limitMiB });
    await started.waitUntilHealthy();
    return started;
  };
  const names = Array.from({ length: options.members }, (_, number) => `m${number}`);
  const ports = await freePorts(2 * names.length + 1);
  const [proxyUrl, ...urls] = ports.map((port) => `${tls === undefined ? "http" : "https"}://127.0.0.1:${port}`);
  const peerUrls = urls.splice(names.length);
  const initialCluster = names.map((name, number) => `${name}=${peerUrls[number]}`).join(",");
  const platform = createNodePlatform({ log: createStderrLogger("fatal") });
  const members = await Promise.all(
    names.map(async (name, number) => {
      const dataDir = join(work, name);
      await createOldDataDir(platform, dataDir, { name, initialCluster, initialClusterToken: "soak" }, age);
      const own = memberFlags({ name, dataDir, clientUrl: urls[number], peerUrl: peerUrls[number], initialCluster });
      return start(name, urls[number], [...own, ...commonFlags(options, tls)], dataDir);
    }),
  );
  return { members, proxy: await start("proxy", proxyUrl, proxyArguments(proxyUrl, urls, tls)) };
}

function commonFlags({ backup, work }: OptionsOf<"soak">, tls: Chain | undefined): string[] {
  const flags = ["--bcrypt-cost=4", "--snapshot-count=5000", "--auth-token-ttl=60"];
  if (tls !== undefined) flags.push(`--cert-file=${tls.cert}`, `--key-file=${tls.key}`, ...mutualTlsFlags(tls));
  if (backup) {
    flags.push(
      `--quorate-backup-url=${join(work, "backup")}`,
      "--quorate-backup-base-interval=10m",
      "--quorate-backup-retention=3",
    );
  }
  return flags;
}

function proxyArguments(url: string, endpoints: readonly string[], tls: Chain | undefined): string[] {
  const { host } = new URL(url);
  const args = ["grpc-proxy", "start", `--listen-addr=${host}`, `--advertise-client-url=${host}`];
  args.push(`--endpoints=${endpoints.join(",")}`);
  if (tls === undefined) return args;
  const listener = [`--cert-file=${tls.cert}`, `--key-file=${tls.key}`, `--trusted-ca-file=${tls.ca}`];
  return [...args, ...listener, `--cert=${tls.cert}`, `--key=${tls.key}`, `--cacert=${tls.ca}`];
}
