/** A member with mutual TLS whose addresses survive restarts, and the kernel's counters for its process. */
import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { freePorts, inheritedEnv, memberFlags, ServerProcess } from "../../test/support/process.ts";
import { mutualTlsFlags, type TlsFiles } from "../servers.ts";

export interface MemberOptions {
  /** The directory with `etcd` and `etcdutl`. */
  readonly programs: string;
  /** Receives the data directories and server logs. */
  readonly folder: string;
  readonly tls: TlsFiles;
  readonly quotaBytes: number;
}

export interface Usage {
  readonly cpuSeconds: number;
  readonly anonymousBytes: number;
  readonly residentBytes: number;
  /** Bytes read from the disk, as opposed to the kernel's page cache. */
  readonly diskReadBytes: number;
}

const noUsage: Usage = { cpuSeconds: 0, anonymousBytes: 0, residentBytes: 0, diskReadBytes: 0 };
const clockTicksPerSecond = 100;
const readyTimeoutMs = 1_800_000;
const readyPollMs = 50;

export class Member {
  readonly name: string;
  readonly port: number;
  readonly peerUrl: string;
  readonly #metricsPort: number;
  readonly #options: MemberOptions;
  readonly #dataDir: string;
  #process: ServerProcess | undefined;

  private constructor(name: string, [port, peer, metrics]: readonly number[], options: MemberOptions) {
    this.name = name;
    this.port = port;
    this.peerUrl = `https://127.0.0.1:${peer}`;
    this.#metricsPort = metrics;
    this.#options = options;
    this.#dataDir = join(options.folder, name);
  }

  static async create(name: string, options: MemberOptions): Promise<Member> {
    mkdirSync(options.folder, { recursive: true });
    const member = new Member(name, await freePorts(3), options);
    member.removeData();
    return member;
  }

  get databaseBytes(): number {
    return statSync(join(this.#dataDir, "member", "snap", "db")).size;
  }

  restore(database: string): void {
    const identity = [`--name=${this.name}`, `--initial-advertise-peer-urls=${this.peerUrl}`];
    const flags = [...identity, `--initial-cluster=${initialCluster([this])}`, `--data-dir=${this.#dataDir}`];
    const args = ["snapshot", "restore", database, "--skip-hash-check", ...flags];
    execFileSync(join(this.#options.programs, "etcdutl"), args, { stdio: "pipe" });
  }

  /** Resolves when the member serves clients. @param others - the running members that it joins. */
  async start(others: readonly Member[] = []): Promise<void> {
    const { name, port, peerUrl } = this;
    const { programs, folder, tls, quotaBytes } = this.#options;
    const addresses = { clientUrl: `https://127.0.0.1:${port}`, peerUrl };
    const flags = [
      ...memberFlags({ name, dataDir: this.#dataDir, ...addresses, initialCluster: initialCluster([...others, this]) }),
      `--initial-cluster-state=${others.length > 0 ? "existing" : "new"}`,
      `--quota-backend-bytes=${quotaBytes}`,
      `--listen-metrics-urls=http://127.0.0.1:${this.#metricsPort}`,
      `--cert-file=${tls.cert}`,
      `--key-file=${tls.key}`,
      ...mutualTlsFlags(tls),
    ];
    const logFile = join(folder, `${name}.log`);
    const command = join(programs, "etcd");
    this.#process = ServerProcess.spawn({ command, flags, env: inheritedEnv, port, peerUrl, logFile });
    const deadline = performance.now() + readyTimeoutMs;
    while (!(await this.#isHealthy())) {
      if (this.#process.hasExited) throw new Error(`${name} exited; see ${logFile}`);
      if (performance.now() > deadline) throw new Error(`${name} did not become ready; see ${logFile}`);
      await sleep(readyPollMs);
    }
  }

  async stop(): Promise<void> {
    await this.#process?.stop();
  }

  /** Removes the member's files from the kernel's page cache, except pages that a process has mapped. */
  evict(): void {
    for (const entry of readdirSync(this.#dataDir, { recursive: true, withFileTypes: true })) {
      if (entry.isFile()) evict(join(entry.parentPath, entry.name));
    }
  }

  removeData(): void {
    rmSync(this.#dataDir, { recursive: true, force: true });
  }

  /** All zero while the member is not running. */
  usage(): Usage {
    if (this.#process === undefined || this.#process.hasExited) return noUsage;
    const { pid } = this.#process;
    const read = (file: string): string => readFileSync(`/proc/${pid}/${file}`, "latin1");
    const stat = read("stat").split(") ")[1].split(" ");
    const text = read("status") + read("io");
    const field = (name: string): number => Number(new RegExp(`^${name}:\\s+(\\d+)`, "m").exec(text)?.[1] ?? 0);
    return {
      cpuSeconds: (Number(stat[11]) + Number(stat[12])) / clockTicksPerSecond,
      anonymousBytes: field("RssAnon") * 1024,
      residentBytes: field("VmRSS") * 1024,
      diskReadBytes: field("read_bytes"),
    };
  }

  async #isHealthy(): Promise<boolean> {
    const response = await fetch(`http://127.0.0.1:${this.#metricsPort}/health`).catch(() => undefined);
    await response?.arrayBuffer();
    return response?.ok === true;
  }
}

/** Removes one file from the kernel's page cache. */
export function evict(path: string): void {
  execFileSync("sync", [path]);
  execFileSync("dd", [`if=${path}`, "iflag=nocache", "count=0", "status=none"]);
}

function initialCluster(members: readonly Member[]): string {
  return members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");
}
