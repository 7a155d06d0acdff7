/** The machines, files and programs of one run of a runbook. */
import { mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { type Implementation, requireUpstreamEtcd, type UpstreamEtcd } from "../interop/upstream-etcd.ts";
import { freePorts, program, removeFolder, runAsync, ServerProcess, temporaryFolder } from "../support/process.ts";
import type { TlsFixture } from "../support/tls-fixture.ts";
import { Machine } from "./machine.ts";
import type { Runbook } from "./runbook.ts";

export type Programs = Omit<UpstreamEtcd, "release">;

const machineCount = 9;

/** Upstream's runtime verification rejects directories that it accepts in production. */
function verification(command: string): Record<string, string> {
  return [program("etcd"), program("etcdutl")].includes(command) ? {} : { ETCD_VERIFY: "" };
}

export class Site {
  /** The working directory of every program. */
  readonly folder = temporaryFolder();
  readonly machines: Machine[] = [];
  readonly implementation: Implementation;
  /** The programs under test. */
  readonly programs: Programs;
  readonly upstream: Programs;
  readonly flags: readonly string[];
  readonly tls: TlsFixture;
  readonly #cleanups: (() => unknown)[] = [];

  private constructor(implementation: Implementation, { release = "3.7", flags = [] }: Runbook, tls: TlsFixture) {
    const quorate = { etcd: program("etcd"), etcdctl: program("etcdctl"), etcdutl: program("etcdutl") };
    this.implementation = implementation;
    this.upstream = requireUpstreamEtcd(release);
    this.programs = implementation === "upstream" ? this.upstream : quorate;
    this.flags = [...tls.clientTlsFlags(), ...tls.peerTlsFlags(), ...flags];
    this.tls = tls;
    mkdirSync(this.path("bin"));
    symlinkSync(this.programs.etcd, this.path("bin/etcd"));
  }

  static async create(implementation: Implementation, runbook: Runbook, tls: TlsFixture): Promise<Site> {
    const site = new Site(implementation, runbook, tls);
    for (let number = 1; number <= machineCount; number++) {
      const [client, peer] = await freePorts(2);
      site.machines.push(new Machine(site, `m${number}`, { client, peer }));
    }
    return site;
  }

  path(name: string): string {
    return join(this.folder, name);
  }

  /** Runs a tool. @returns its standard output. @throws if it fails. */
  async run(command: string, ...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await runAsync(command, args, verification(command), this.folder);
    if (code !== 0) throw new Error(`${command} ${args.join(" ")} exited with ${code}:\n${stdout}${stderr}`);
    return stdout;
  }

  /** Starts a process that ends with the runbook at the latest. `etcd` in its `PATH` is the server under test. */
  spawn(command: string, flags: readonly string[], more: NodeJS.ProcessEnv = {}): ServerProcess {
    const env = { PATH: `${this.path("bin")}:${process.env["PATH"]}`, ...verification(command), ...more };
    const started = ServerProcess.spawn({ command, flags, env, cwd: this.folder, port: 0, peerUrl: "" });
    this.onClose(() => started.kill());
    return started;
  }

  onClose(cleanup: () => unknown): void {
    this.#cleanups.push(cleanup);
  }

  /** The state of each machine, for a failure report. */
  describe(): string {
    return this.machines.flatMap((machine) => machine.describe()).join("\n");
  }

  async close(): Promise<void> {
    await Promise.all(this.#cleanups.map(async (cleanup) => cleanup()));
    removeFolder(this.folder);
  }
}
