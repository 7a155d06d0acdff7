/** A member whose addresses survive restarts, and the kernel's counters for its process. */
import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { freePorts } from "../../test/support/process.ts";
import { type Contender, type MemberAddresses, RunningServer, type TlsFiles } from "../servers.ts";
import { diskReadBytesOf, noUsage, type Usage, usageOf } from "../usage.ts";

export interface MemberOptions {
  readonly contender: Contender;
  /** Receives the data directories and server logs. */
  readonly folder: string;
  /** For mutual TLS on both ports. */
  readonly tls?: TlsFiles;
}

export type MemberUsage = Usage & { readonly diskReadBytes: number };

/** A process, or a series of them. */
export interface Measured {
  readonly name: string;
  usage(): MemberUsage;
}

const readyTimeoutMs = 1_800_000;

export class Member implements Measured {
  readonly name: string;
  readonly port: number;
  readonly peerUrl: string;
  readonly #options: MemberOptions;
  readonly #folder: string;
  #server: RunningServer | undefined;

  private constructor(name: string, [port, peer]: readonly number[], options: MemberOptions) {
    this.name = name;
    this.port = port;
    this.peerUrl = `${options.tls === undefined ? "http" : "https"}://127.0.0.1:${peer}`;
    this.#options = options;
    this.#folder = join(options.folder, name);
  }

  static async create(name: string, options: MemberOptions): Promise<Member> {
    mkdirSync(options.folder, { recursive: true });
    const member = new Member(name, await freePorts(2), options);
    member.removeData();
    return member;
  }

  get databaseBytes(): number {
    return statSync(join(this.#folder, "data", "member", "snap", "db")).size;
  }

  /** For `etcdutl`. @param cluster - includes this member. */
  restoreArguments(snapshot: string, cluster: readonly Member[]): string[] {
    const { name, peerUrl, initialCluster } = this.#addresses(cluster.filter((each) => each !== this));
    const identity = [
      `--name=${name}`,
      `--initial-cluster=${initialCluster}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
    ];
    return ["snapshot", "restore", snapshot, `--data-dir=${join(this.#folder, "data")}`, ...identity];
  }

  /** Resolves when the member serves clients. @param others - the running members that it joins. */
  async start(others: readonly Member[] = []): Promise<void> {
    const { contender, folder, tls } = this.#options;
    const args = [...contender.args, `--initial-cluster-state=${others.length > 0 ? "existing" : "new"}`];
    await RunningServer.startAt(
      { ...contender, args, logFile: join(folder, `${this.name}.log`), readyTimeoutMs },
      this.#folder,
      this.#addresses(others),
      { tls, isMutual: true, isSplit: false },
      (server) => (this.#server = server),
    );
  }

  async stop(): Promise<void> {
    await this.#server?.stop({ keep: true });
  }

  /** Removes the member's files from the kernel's page cache, except pages that a process has mapped. */
  evict(): void {
    for (const entry of readdirSync(this.#folder, { recursive: true, withFileTypes: true })) {
      if (entry.isFile()) evict(join(entry.parentPath, entry.name));
    }
  }

  removeData(): void {
    rmSync(this.#folder, { recursive: true, force: true });
  }

  /** All zero while the member is not running. */
  usage(): MemberUsage {
    if (this.#server === undefined || this.#server.hasExited) return { ...noUsage, diskReadBytes: 0 };
    return { ...usageOf(this.#server.pid), diskReadBytes: diskReadBytesOf(this.#server.pid) };
  }

  #addresses(others: readonly Member[]): MemberAddresses {
    const { name, port, peerUrl } = this;
    const initialCluster = [...others, this].map((each) => `${each.name}=${each.peerUrl}`).join(",");
    return { name, port, peerUrl, initialCluster };
  }
}

/** Removes one file from the kernel's page cache. */
export function evict(path: string): void {
  execFileSync("sync", [path]);
  execFileSync("dd", [`if=${path}`, "iflag=nocache", "count=0", "status=none"]);
}
