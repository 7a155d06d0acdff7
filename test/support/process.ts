/** Runs the built programs and upstream etcd's as child processes. Tests and benchmarks start servers with {@link ServerProcess}. */
import { spawn, spawnSync, type ChildProcess } from "node:child_process";
import { createWriteStream, existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { freePorts } from "./free-ports.ts";

export { freePorts };

export const root: string = dirname(dirname(dirname(fileURLToPath(import.meta.url))));

/** The default timeout for anything that a test waits for, generous enough for a slow machine. */
export const defaultTimeoutMs = 60_000;

/** The environment of every program, with runtime verification enabled. */
const base = { PATH: process.env["PATH"] ?? "", ETCD_VERIFY: process.env["ETCD_VERIFY"] ?? "all" };

/** Number of server log lines included in an error. */
const lastLines = 30;

/** The last output may arrive after the exit. The wait is bounded, because a child process may keep the pipe open. */
const drainMs = 500;

/** Path of a quorate program. `QUORATE_BIN` selects another directory than this checkout's `bin/`. */
export function program(name: "etcd" | "etcdctl" | "etcdutl" | "quorate"): string {
  const override = process.env["QUORATE_BIN"];
  if (override !== undefined) return join(override, name);
  if (!existsSync(join(root, "dist", ".built")))
    throw new Error("the programs are not built: run npm test, or npm run build");
  return join(root, "bin", name);
}

export interface RunResult {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs a program synchronously. Its environment contains only `PATH`, `ETCD_VERIFY` and `env`. */
export function runSync(
  command: string,
  args: readonly string[],
  { env = {}, input, cwd }: { env?: Record<string, string>; input?: string; cwd?: string } = {},
): RunResult {
  const result = spawnSync(command, args, {
    encoding: "utf8",
    env: { ...base, ...env },
    timeout: defaultTimeoutMs,
    maxBuffer: 256 << 20,
    ...(input === undefined ? {} : { input }),
    ...(cwd === undefined ? {} : { cwd }),
  });
  if (result.error !== undefined) throw result.error;
  if (result.signal !== null) console.warn(`${command} was killed by ${result.signal}; its output: ${result.stdout}`);
  return { code: result.status, stdout: result.stdout, stderr: result.stderr };
}

/** Like {@link runSync}, but does not block the event loop, so the test can serve the program's requests. */
export function runAsync(
  command: string,
  args: readonly string[],
  env: Record<string, string> = {},
  cwd?: string,
  timeoutMs: number = defaultTimeoutMs,
): Promise<RunResult> {
  const child = spawn(command, args, {
    cwd,
    stdio: ["ignore", "pipe", "pipe"],
    env: { ...base, ...env },
    timeout: timeoutMs,
  });
  let [stdout, stderr] = ["", ""];
  child.stdout.on("data", (chunk: Buffer) => (stdout += chunk.toString()));
  child.stderr.on("data", (chunk: Buffer) => (stderr += chunk.toString()));
  return new Promise((resolve, reject) => {
    child.once("error", reject);
    child.once("close", (code) => resolve({ code, stdout, stderr }));
  });
}

export function temporaryFolder(): string {
  return mkdtempSync(join(tmpdir(), "quorate-test-"));
}

/** A killed member's backup tool may create files until it notices the member's exit. */
export function removeFolder(folder: string): void {
  for (let attempt = 1; ; attempt++) {
    try {
      return rmSync(folder, { recursive: true, force: true });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "ENOTEMPTY" || attempt === 20) throw error;
    }
  }
}

export interface ServerOptions {
  /** Default: quorate's `etcd`. */
  readonly command?: string;
  readonly dataDir: string;
  readonly args?: readonly string[];
  readonly env?: Record<string, string>;
  /** Default: free ports. */
  readonly ports?: Ports;
  /** Bootstrap flags. Default: a new single-member cluster. */
  readonly bootstrapFlags?: readonly string[];
}

export interface SpawnOptions {
  readonly command: string;
  readonly flags: readonly string[];
  /** Added to `PATH` and `ETCD_VERIFY`. */
  readonly env: Readonly<NodeJS.ProcessEnv>;
  /** The client port that `flags` or `env` configure. */
  readonly port: number;
  /** Default: 127.0.0.1. */
  readonly host?: string;
  readonly peerUrl: string;
  readonly cwd?: string | undefined;
  /** Appends the server log to this file instead of collecting it in {@link ServerProcess.lines}. */
  readonly logFile?: string;
  /** Opens a Node.js IPC channel to the process. */
  readonly ipc?: boolean;
}

/** For measurements and torture runs: this process's environment, without the cost of runtime verification. */
export const inheritedEnv: Readonly<NodeJS.ProcessEnv> = { ETCD_VERIFY: "", ...process.env };

export interface MemberConfig {
  readonly name: string;
  readonly dataDir: string;
  readonly clientUrl: string;
  readonly peerUrl: string;
  /** Default: `peerUrl`. */
  readonly listenPeerUrl?: string;
  readonly initialCluster: string;
}

/** The flags that identify a member of a static cluster. */
export function memberFlags(member: MemberConfig): string[] {
  return [`--name=${member.name}`, ...locationFlags(member), `--initial-cluster=${member.initialCluster}`];
}

function locationFlags(member: Omit<MemberConfig, "name" | "initialCluster">): string[] {
  return [
    `--data-dir=${member.dataDir}`,
    `--listen-client-urls=${member.clientUrl}`,
    `--advertise-client-urls=${member.clientUrl}`,
    `--listen-peer-urls=${member.listenPeerUrl ?? member.peerUrl}`,
    `--initial-advertise-peer-urls=${member.peerUrl}`,
  ];
}

export interface Ports {
  readonly client: number;
  readonly peer: number;
}

/** Servers that are killed if this process exits before them. */
const running = new Set<ChildProcess>();
process.once("exit", () => {
  for (const child of running) child.kill("SIGKILL");
});

/** A server process, quorate's or upstream's. */
export class ServerProcess {
  readonly command: string;
  readonly endpoint: string;
  readonly port: number;
  readonly peerUrl: string;
  /** The server log so far. */
  readonly lines: string[] = [];
  readonly child: ChildProcess;
  readonly #exited: Promise<number | null>;

  private constructor({ command, flags, env, port, peerUrl, host = "127.0.0.1", cwd, logFile, ipc }: SpawnOptions) {
    this.command = command;
    this.port = port;
    this.endpoint = `http://${host}:${port}`;
    this.peerUrl = peerUrl;
    const child = spawn(command, flags, {
      stdio: ["ignore", "ignore", "pipe", ipc === true ? "ipc" : "ignore"],
      env: { ...base, ...env },
      cwd,
    });
    this.child = child;
    running.add(child);
    child.once("exit", () => running.delete(child));
    this.#exited = new Promise((resolve) => child.once("exit", (code) => resolve(code)));
    if (logFile === undefined) this.#collectLines();
    else child.stderr?.pipe(createWriteStream(logFile, { flags: "a" }));
  }

  #collectLines(): void {
    let partialLine = "";
    this.child.stderr?.setEncoding("utf8").on("data", (chunk: string) => {
      const lines = (partialLine + chunk).split("\n");
      partialLine = lines.pop() ?? "";
      this.lines.push(...lines);
    });
    this.child.stderr?.once("end", () => partialLine !== "" && this.lines.push(partialLine));
  }

  /**
   * Starts a server and waits until it is ready. Retries while one of its ports is in use.
   *
   * @throws if the server exits for another reason.
   */
  static async start(options: ServerOptions): Promise<ServerProcess> {
    const deadline = performance.now() + defaultTimeoutMs;
    for (;;) {
      const server = await ServerProcess.launch(options);
      if (await server.waitUntilReady()) return server;
      const log = server.lines.join("\n");
      if (performance.now() > deadline || !log.includes("address already in use"))
        throw new Error(`the server did not become ready:\n${log}`);
      await new Promise((resolve) => setTimeout(resolve, 250));
    }
  }

  /** Starts a server without waiting for readiness. */
  static async launch({
    command = program("etcd"),
    dataDir,
    args = [],
    env = {},
    ports,
    bootstrapFlags,
  }: ServerOptions): Promise<ServerProcess> {
    const [client, peer] = ports === undefined ? await freePorts(2) : [ports.client, ports.peer];
    const peerUrl = `http://127.0.0.1:${peer}`;
    const flags = [
      ...locationFlags({ dataDir, clientUrl: `http://127.0.0.1:${client}`, peerUrl }),
      ...(bootstrapFlags ?? [`--initial-cluster=default=${peerUrl}`]),
      ...args,
    ];
    return ServerProcess.spawn({ command, flags, env, port: client, peerUrl });
  }

  /** Starts a process with exactly the given flags. */
  static spawn(options: SpawnOptions): ServerProcess {
    return new ServerProcess(options);
  }

  get hasExited(): boolean {
    return this.child.exitCode !== null || this.child.signalCode !== null;
  }

  get pid(): number {
    return this.child.pid ?? 0;
  }

  /** Waits until the server is ready. @throws with its log if it exits first. */
  async ready(): Promise<void> {
    if (await this.waitUntilReady()) return;
    throw new Error(`the server on port ${this.port} did not become ready:\n${this.lines.join("\n")}`);
  }

  /** The parsed log lines whose `msg` is `message`. */
  logged(message: string): Record<string, unknown>[] {
    return this.lines
      .filter((line) => line.startsWith("{") && line.endsWith("}"))
      .map((line) => JSON.parse(line) as Record<string, unknown>)
      .filter((line) => line["msg"] === message);
  }

  /** Resolves with false if the process exits first. */
  async waitUntilReady(): Promise<boolean> {
    return this.waitForLine("ready to serve client requests");
  }

  /** Resolves with false if the process exits without logging `text`. @throws after a timeout. */
  async waitForLine(text: string): Promise<boolean> {
    const deadline = performance.now() + defaultTimeoutMs;
    let drainedBy: number | undefined;
    for (;;) {
      if (this.lines.some((line) => line.includes(text))) return true;
      if (this.hasExited) {
        drainedBy ??= performance.now() + drainMs;
        if (this.child.stderr?.readable !== true || performance.now() > drainedBy) return false;
      }
      if (performance.now() > deadline)
        throw new Error(`${JSON.stringify(text)} was not logged:\n${this.lines.slice(-lastLines).join("\n")}`);
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
  }

  signal(signal: NodeJS.Signals): void {
    this.child.kill(signal);
  }

  /** Resolves with the exit code, or null if a signal terminated the process. */
  exit(): Promise<number | null> {
    return this.#exited;
  }

  /** Like {@link exit}, with a timeout. @throws after killing a process that did not exit in time. */
  async exitWithinTimeout(): Promise<number | null> {
    let timedOut = false;
    const timer = setTimeout(() => {
      timedOut = true;
      this.child.kill("SIGKILL");
    }, defaultTimeoutMs);
    const code = await this.#exited;
    clearTimeout(timer);
    if (timedOut) throw new Error(`the server did not exit:\n${this.lines.join("\n")}`);
    return code;
  }

  /** Requests a graceful shutdown and waits for the exit. */
  async stop(): Promise<number | null> {
    this.child.kill("SIGTERM");
    return this.#exited;
  }

  async kill(): Promise<void> {
    this.child.kill("SIGKILL");
    await this.#exited;
  }
}

/** Path of a third-party program that scripts/fetch-peers.ts installs, or undefined if it is missing. */
export function externalProgram(name: string): string | undefined {
  const path = join(process.env["QUORATE_PEERS"] ?? join(root, "node_modules", ".cache", "peers"), name);
  return existsSync(path) ? path : undefined;
}
