/** A machine of a runbook: its addresses, its data directory and its server process. */
import { readdirSync, readFileSync } from "node:fs";
import { initialClusterOf } from "../support/cluster-member.ts";
import { eventually } from "../support/eventually.ts";
import { memberFlags, type Ports, removeFolder, type ServerProcess } from "../support/process.ts";
import { clientFlags } from "../support/tls-member.ts";
import { MemberApi } from "./member-api.ts";
import type { Programs, Site } from "./site.ts";

/** The number of log lines per machine in a failure report. */
const lastLines = 8;
/** Routine lines, Go's stack frames, and the warnings of a busy machine. */
const omittedLines = /^(\{"level":"info"|\t|go\.|$)|event loop stalled|took too long|request stats|prober detected/;

export class Machine {
  readonly site: Site;
  readonly name: string;
  readonly ports: Ports;
  readonly dataDir: string;
  readonly clientUrl: string;
  readonly api: MemberApi;
  peerUrl: string;
  /** The installed programs. */
  programs: Programs;
  /** The value of `--initial-cluster`. */
  initialCluster: readonly Machine[] = [this];
  #process: ServerProcess | undefined;
  #commandLine: Parameters<Site["spawn"]> | undefined;

  constructor(site: Site, name: string, ports: Ports) {
    this.site = site;
    this.name = name;
    this.ports = ports;
    this.dataDir = site.path(name);
    this.clientUrl = `https://127.0.0.1:${ports.client}`;
    this.peerUrl = `https://127.0.0.1:${ports.peer}`;
    this.programs = site.programs;
    this.api = new MemberApi(name, ports, site.tls);
    site.onClose(() => this.api.close());
  }

  /** The latest process. */
  get process(): ServerProcess {
    if (this.#process === undefined) throw new Error(`${this.name} has never started`);
    return this.#process;
  }

  get isRunning(): boolean {
    return this.#process?.hasExited === false;
  }

  get serverFlags(): string[] {
    const { name, dataDir, clientUrl, peerUrl } = this;
    const initialCluster = initialClusterOf(this.initialCluster);
    const listenPeerUrl = `https://127.0.0.1:${this.ports.peer}`;
    return [...memberFlags({ name, dataDir, clientUrl, peerUrl, listenPeerUrl, initialCluster }), ...this.site.flags];
  }

  /** The server flags that a restore takes too. */
  get restoreFlags(): string[] {
    return this.serverFlags.filter((flag) => /^--(name|data-dir|initial-)/.test(flag));
  }

  /** The flags that connect a tool to this member. */
  get clientFlags(): string[] {
    const timeouts = ["--dial-timeout=20s", "--command-timeout=40s"];
    return [
      `--endpoints=${this.clientUrl}`,
      ...timeouts,
      ...clientFlags(this.site.tls.authority, this.site.tls.client),
    ];
  }

  /** Starts the installed server, without waiting for it. `flags` override {@link serverFlags}. */
  start(...flags: string[]): void {
    this.exec(this.programs.etcd, [...this.serverFlags, ...flags]);
  }

  /** Starts `etcd` from `PATH` with its configuration in `ETCD_*` variables, as containers do. */
  startWithVariables(more: NodeJS.ProcessEnv = {}): void {
    const env = { ...more };
    for (const flag of this.serverFlags) {
      const [name, value = "true"] = flag.slice(2).split(/=(.*)/);
      env[`ETCD_${name.toUpperCase().replaceAll("-", "_")}`] = value;
    }
    this.exec("etcd", [], env);
  }

  /** Runs shell commands in a private mount namespace, and then the server. */
  startInMountNamespace(commands: readonly string[], flags: readonly string[] = []): void {
    const script = [...commands, 'exec "$0" "$@"'].join("\n");
    this.exec("unshare", [
      "--mount",
      "--propagation=private",
      "sh",
      "-ec",
      script,
      this.programs.etcd,
      ...this.serverFlags,
      ...flags,
    ]);
  }

  /** Starts the server with exactly this command line. */
  exec(...commandLine: Parameters<Site["spawn"]>): void {
    if (this.isRunning) throw new Error(`${this.name} is already running`);
    this.#commandLine = commandLine;
    this.#process = this.site.spawn(...commandLine);
  }

  /** Repeats the latest command line, as a supervisor does. */
  restart(): void {
    if (this.#commandLine === undefined) throw new Error(`${this.name} has never started`);
    this.exec(...this.#commandLine);
  }

  async stop(): Promise<void> {
    this.process.signal("SIGTERM");
    await this.process.exitWithinTimeout();
  }

  etcdctl(...args: string[]): Promise<string> {
    return this.site.run(this.programs.etcdctl, ...this.clientFlags, ...args);
  }

  wipe(): void {
    removeFolder(this.dataDir);
  }

  /** Copies the data directory at a single point in time. @returns the copy's path. */
  async snapshotVolume(label = "volume"): Promise<string> {
    const copy = `${this.dataDir}.${label}`;
    this.process.signal("SIGSTOP");
    await eventually(`${this.name} is suspended`, () => !this.isRunning || isSuspended(this.process.pid));
    await this.site.run("cp", "-a", "--sparse=always", this.dataDir, copy);
    this.process.signal("SIGCONT");
    return copy;
  }

  /** Replaces the data directory, by default with this machine's own volume snapshot. */
  async revertVolume(copy = `${this.dataDir}.volume`): Promise<void> {
    this.wipe();
    await this.site.run("cp", "-a", "--sparse=always", copy, this.dataDir);
  }

  /** The process's state and last warnings and errors. */
  describe(): string[] {
    if (this.#process === undefined) return [];
    const { command, child, lines } = this.#process;
    const state = this.isRunning ? "runs" : `exited with ${child.exitCode ?? child.signalCode}`;
    const problems = lines.filter((line) => !omittedLines.test(line));
    return [`--- ${this.name}: ${command} ${state}`, ...problems.slice(-lastLines)];
  }
}

function isSuspended(pid: number): boolean {
  const threads = `/proc/${pid}/task`;
  return readdirSync(threads).every((id) => readFileSync(`${threads}/${id}/status`, "utf8").includes("State:\tT"));
}
