/** Runs quorate or upstream etcd with the same flags for a benchmark, and reads its CPU time and memory. */
import { execFileSync, spawn } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { freePorts, inheritedEnv, memberFlags, ServerProcess } from "../test/support/process.ts";
import { noUsage, usageOf } from "./usage.ts";

export interface Contender {
  readonly name: "quorate" | "etcd";
  readonly command: string;
  readonly args: readonly string[];
  /** `--quota-backend-bytes`; the default is large enough for any benchmark. */
  readonly quotaBytes?: number;
  /** Receives the whole server log. Otherwise only errors are kept, in memory. `{member}` stands for its name. */
  readonly logFile?: string;
  readonly readyTimeoutMs?: number;
  /** Overrides the inherited environment. */
  readonly env?: Readonly<NodeJS.ProcessEnv>;
  /** Called for each process before it is ready. */
  readonly onSpawned?: (server: RunningServer) => void;
}

const defaultReadyTimeoutMs = 120_000;

/** The listeners that the load generator connects to. */
export interface ListenerOptions {
  /** Serves clients over TLS with this self-signed certificate. */
  readonly tls?: TlsFiles | undefined;
  /** Clients and peers must present the certificate too. */
  readonly isMutual?: boolean;
  /** Serves HTTP on a separate listener, so that upstream serves gRPC with grpc-go's HTTP/2 instead of net/http's. */
  readonly isSplit: boolean;
}

export interface TlsFiles {
  readonly cert: string;
  readonly key: string;
  /** The trusted certificates; `cert` by default. */
  readonly ca?: string;
}

/** A member's addresses and initial cluster. */
export interface MemberAddresses {
  readonly name: string;
  readonly port: number;
  readonly peerUrl: string;
  readonly initialCluster: string;
  /** Any free port when undefined. */
  readonly metricsPort?: number;
}

export class RunningServer {
  readonly port: number;
  readonly #process: ServerProcess;
  readonly #folder: string;
  readonly #metricsPort: number;

  private constructor(process: ServerProcess, metricsPort: number, folder: string) {
    this.#process = process;
    this.port = process.port;
    this.#metricsPort = metricsPort;
    this.#folder = folder;
  }

  /** Starts a single-member cluster in a new folder below `base`, or in the existing folder `keep`. */
  static async start(
    contender: Contender,
    base: string,
    keep?: string,
    listeners: ListenerOptions = { isSplit: false },
  ): Promise<RunningServer & { startMs: number }> {
    const folder = keep ?? mkdtempSync(join(base, `bench-${contender.name}-`));
    const [port, peer] = await freePorts(2);
    const peerUrl = `http://127.0.0.1:${peer}`;
    const addresses = { name: "default", port, peerUrl, initialCluster: `default=${peerUrl}` };
    const started = performance.now();
    const server = await RunningServer.startAt(contender, folder, addresses, listeners);
    return Object.assign(server, { startMs: performance.now() - started });
  }

  /** Starts a member with its data in `folder`, and resolves when it is healthy. */
  static async startAt(
    contender: Contender,
    folder: string,
    addresses: MemberAddresses & { readonly listenPeerUrl?: string },
    { tls, isSplit, isMutual = false }: ListenerOptions,
    onSpawned?: (server: RunningServer) => void,
  ): Promise<RunningServer> {
    const [http, spare] = await freePorts(2);
    const metrics = addresses.metricsPort ?? spare;
    const scheme = tls === undefined ? "http" : "https";
    const { port, peerUrl } = addresses;
    const { command } = contender;
    const logFile = contender.logFile?.replace("{member}", addresses.name);
    const flags = [
      ...contender.args,
      ...memberFlags({ ...addresses, dataDir: join(folder, "data"), clientUrl: `${scheme}://127.0.0.1:${port}` }),
      `--quota-backend-bytes=${contender.quotaBytes ?? 16 * 1024 ** 3}`,
      `--log-level=${logFile === undefined ? "error" : "info"}`,
      `--listen-metrics-urls=http://127.0.0.1:${metrics}`,
      ...(isSplit ? [`--listen-client-http-urls=${scheme}://127.0.0.1:${http}`] : []),
      ...(tls === undefined ? [] : [`--cert-file=${tls.cert}`, `--key-file=${tls.key}`]),
      ...(tls !== undefined && isMutual ? mutualTlsFlags(tls) : []),
    ];
    const child = ServerProcess.spawn({
      command,
      flags,
      env: { ...inheritedEnv, ...contender.env },
      port,
      peerUrl,
      ...(logFile !== undefined && { logFile }),
    });
    const server = new RunningServer(child, metrics, folder);
    onSpawned?.(server);
    contender.onSpawned?.(server);
    await server.#ready(logFile, contender.readyTimeoutMs);
    return server;
  }

  get ports(): readonly number[] {
    return [this.port];
  }

  get folder(): string {
    return this.#folder;
  }

  get pid(): number {
    return this.#process.pid;
  }

  get hasExited(): boolean {
    return this.#process.hasExited;
  }

  /** The process exited without being stopped. */
  get hasCrashed(): boolean {
    return this.#process.hasExited && !this.#process.child.killed;
  }

  /** User and system CPU time since the start. */
  cpuSeconds(): number {
    return usageOf(this.pid).cpuSeconds;
  }

  /** Resident bytes: current, peak, and current without file mappings. */
  memory(): { now: number; peak: number; anonymous: number } {
    const usage = this.hasExited ? noUsage : usageOf(this.pid);
    return { now: usage.residentBytes, peak: usage.residentPeakBytes, anonymous: usage.anonymousBytes };
  }

  async stop({ keep = false, signal = "SIGTERM" }: { keep?: boolean; signal?: NodeJS.Signals } = {}): Promise<void> {
    this.#process.signal(signal);
    await this.#process.exit();
    if (!keep) rmSync(this.#folder, { recursive: true, force: true });
  }

  async #ready(logFile: string | undefined, readyTimeoutMs = defaultReadyTimeoutMs): Promise<void> {
    const started = performance.now();
    while (performance.now() < started + readyTimeoutMs) {
      if (this.#process.hasExited)
        throw new Error(
          `the server exited:\n${logFile === undefined ? this.#process.lines.join("\n") : readFileSync(logFile, "utf8").slice(-4000)}`,
        );
      const response = await fetch(`http://127.0.0.1:${this.#metricsPort}/health`).catch(() => undefined);
      await response?.body?.cancel();
      if (response?.ok) return;
      // Polling must not load a member that takes minutes.
      await new Promise((resolve) => setTimeout(resolve, Math.max(10, (performance.now() - started) / 200)));
    }
    throw new Error("the server did not become ready");
  }
}

/** `--tls` implies `--split`. */
export function listenersOf({ tls, split, work }: { tls: boolean; split: boolean; work: string }): ListenerOptions {
  return { tls: tls ? makeCertificate(work) : undefined, isSplit: split || tls };
}

export function mutualTlsFlags({ cert, key, ca = cert }: TlsFiles): string[] {
  const peer = [`--peer-cert-file=${cert}`, `--peer-key-file=${key}`, `--peer-trusted-ca-file=${ca}`];
  return [`--trusted-ca-file=${ca}`, "--client-cert-auth", ...peer, "--peer-client-cert-auth"];
}

/** quorate raises its own priority when it may, unless it was started with `nice`. This gives both servers the same. */
export function atEqualPriority(contender: Contender): Contender {
  return { ...contender, command: "nice", args: ["-n", "1", contender.command, ...contender.args] };
}

/** Creates a self-signed ECDSA P-256 certificate for 127.0.0.1. */
export function makeCertificate(folder: string, name = "bench"): TlsFiles {
  const files = { cert: join(folder, "cert.pem"), key: join(folder, "key.pem") };
  const kind = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"];
  const subject = ["-subj", `/CN=${name}`, "-addext", "subjectAltName=IP:127.0.0.1", "-days", "30"];
  execFileSync("openssl", ["req", "-x509", ...kind, ...subject, "-keyout", files.key, "-out", files.cert], {
    stdio: "ignore",
  });
  return files;
}

/** Delays every fsync and fdatasync of a process. Returns undefined if strace is missing or cannot attach. */
export async function delaySyncs(pid: number, ms: number): Promise<{ stop(): Promise<void> } | undefined> {
  if (!["/usr/bin/strace", "/bin/strace"].some((path) => existsSync(path))) return undefined;
  const calls = "fsync,fdatasync";
  const tracer = spawn(
    "strace",
    [
      "-f",
      "-qq",
      "-o",
      "/dev/null",
      "-e",
      `trace=${calls}`,
      "-e",
      `inject=${calls}:delay_exit=${ms * 1000}`,
      "-p",
      String(pid),
    ],
    { stdio: "ignore" },
  );
  const exited = new Promise<boolean>((resolve) => tracer.once("exit", () => resolve(true)));
  const failed = await Promise.race([
    exited,
    new Promise<boolean>((resolve) => setTimeout(() => resolve(false), 1000)),
  ]);
  // A signal that the process receives while strace detaches can be lost.
  const stop = async (): Promise<void> => {
    tracer.kill("SIGINT");
    await exited;
  };
  return failed ? undefined : { stop };
}
