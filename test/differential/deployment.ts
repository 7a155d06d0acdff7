/** The server processes of one run: two single-member clusters, or one mixed cluster. */
import { readFileSync, writeFileSync } from "node:fs";
import { createServer, type AddressInfo } from "node:net";
import { join } from "node:path";
import type { SecureContextOptions } from "node:tls";
import { requireUpstreamEtcd } from "../interop/upstream-etcd.ts";
import { ClusterMember } from "../support/cluster-member.ts";
import { type ClusterTls, issueCertificates } from "../support/cluster-tls.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts, type Ports, removeFolder, temporaryFolder } from "../support/process.ts";
import { Connection } from "./connection.ts";
import type { Program, Setup } from "./plan.ts";

/** The common name of the client certificate, and therefore the user of a request without a token. */
export const certificateUser = "u1";

export const maxRequestBytes = 128 << 10;
const smallQuotaBytes = 400 << 10;

/** A quorate program to run instead of the built one. */
export interface Instrumented {
  readonly command: string;
  readonly env: Record<string, string>;
}

export class Member extends ClusterMember {
  readonly connection: Connection;
  program: Program;
  /** Describes an exit that no step asked for. */
  crash: string | undefined;
  /** The member is being removed from the cluster, so it may exit. */
  isLeaving = false;

  constructor(name: string, kind: Program, ports: Ports, folder: string, tls: ClusterTls | undefined) {
    super(name, ports, join(folder, name), { tls });
    this.program = kind;
    this.connection = new Connection(this.endpoint, tls && secureContextOf(tls));
  }

  get label(): string {
    return `${this.name} (${this.program})`;
  }

  override async stop(signal: "SIGTERM" | "SIGKILL" = "SIGTERM"): Promise<void> {
    const { process } = this;
    this.process = undefined;
    if (signal === "SIGTERM") this.connection.close();
    process?.signal(signal);
    await process?.exitWithinTimeout();
    this.connection.close();
  }
}

export class Deployment {
  readonly setup: Setup;
  readonly members: Member[] = [];
  readonly folder = temporaryFolder();
  readonly #instrumented: Instrumented | undefined;
  /** Stands in for added learners, so that the members dial only a port of this process. */
  readonly #learner = createServer((socket) => socket.destroy());

  constructor(setup: Setup, instrumented: Instrumented | undefined) {
    this.setup = setup;
    this.#instrumented = instrumented;
  }

  get learnerPort(): number {
    return (this.#learner.address() as AddressInfo).port;
  }

  async start(): Promise<void> {
    await new Promise<void>((resolve) => this.#learner.listen(0, "127.0.0.1", resolve));
    writeFileSync(join(this.folder, "jwt.key"), "the key that signs the tokens of this test", { mode: 0o600 });
    const tls = this.setup.tls === true ? issueCertificates(this.folder, certificateUser) : undefined;
    for (const [position, kind] of this.setup.members.entries()) {
      const [client, peer] = await freePorts(2);
      this.members.push(new Member(`m${position}`, kind, { client, peer }, this.folder, tls));
    }
    await Promise.all(this.members.map((member) => this.launch(member)));
    // Before the cluster version is set, members apply by different rules.
    const hasVersion = (line: string): boolean =>
      new RegExp(`"(cluster-version|to)":"${this.setup.version}"`).test(line);
    await eventually("the cluster version is set", () =>
      this.members.every(({ process }) => process?.lines.some(hasVersion)),
    );
  }

  /** Starts a member on the data that it has, and waits until it serves. */
  async launch(member: Member, flags: readonly string[] = []): Promise<void> {
    const isQuorate = member.program === "quorate";
    const release = this.setup.newer?.[this.members.indexOf(member)] ?? this.setup.version;
    const server = member.launch(this.setup.mode === "pair" ? [member] : this.members, {
      command: isQuorate ? this.#instrumented?.command : requireUpstreamEtcd(release).etcd,
      flags: [...this.#flagsOf(member), ...flags],
      // Upstream's verification takes a stack trace at every lock, which is slow.
      env: isQuorate ? { QUORATE_POISON_BUFFERS: "1", ...this.#instrumented?.env } : { ETCD_VERIFY: "" },
    });
    member.isLeaving = false;
    const exited = server.exit().then((code) => {
      if (member.process === server && !member.isLeaving)
        member.crash = `exited with ${code}:\n${causeOfExit(server.lines)}`;
    });
    if (await server.waitUntilReady()) return;
    await exited;
    throw new Error(`${member.label} did not start`);
  }

  /** Starts a member that was added to the cluster again, with an empty data directory. */
  rejoin(member: Member): Promise<void> {
    removeFolder(member.dataDir);
    return this.launch(member, ["--initial-cluster-state=existing"]);
  }

  stop(member: Member, signal: "SIGTERM" | "SIGKILL"): Promise<void> {
    // V8 writes coverage only at a normal exit.
    const hasCoverage = this.#instrumented?.env["NODE_V8_COVERAGE"] !== undefined;
    return member.stop(hasCoverage && member.program === "quorate" ? "SIGTERM" : signal);
  }

  async close(): Promise<void> {
    await Promise.all(this.members.map((member) => this.stop(member, "SIGKILL")));
    this.#learner.close();
    removeFolder(this.folder);
  }

  #flagsOf(member: Member): string[] {
    const { mode, version, jwt, snapshots, smallQuota } = this.setup;
    const isUpstream35 = member.program === "upstream" && version === "3.5";
    const flags = [
      `--max-request-bytes=${maxRequestBytes}`,
      "--bcrypt-cost=4",
      // The check depends on how long the members have been connected.
      "--strict-reconfig-check=false",
    ];
    if (mode === "pair") flags.push("--heartbeat-interval=10", "--election-timeout=100", "--unsafe-no-fsync");
    else flags.push("--heartbeat-interval=50", "--election-timeout=500");
    if (member.program === "quorate" && version === "3.7") flags.push("--quorate-etcd-version=3.7");
    if (jwt === true) flags.push(`--auth-token=jwt,sign-method=HS256,ttl=1h,priv-key=${join(this.folder, "jwt.key")}`);
    if (smallQuota === true) flags.push(`--quota-backend-bytes=${smallQuotaBytes}`);
    if (snapshots === true) {
      flags.push("--snapshot-count=40", `--${isUpstream35 ? "experimental-" : ""}snapshot-catchup-entries=10`);
    }
    return flags;
  }
}

function secureContextOf({ authority, client }: ClusterTls): SecureContextOptions {
  return { ca: readFileSync(authority.cert), cert: readFileSync(client.cert), key: readFileSync(client.key) };
}

function causeOfExit(lines: readonly string[]): string {
  const first = lines.findIndex((line) => /^panic|^fatal|"level":"(panic|fatal)"/.test(line));
  return (first < 0 ? lines.slice(-8) : lines.slice(first, first + 8)).map((line) => line.slice(0, 1000)).join("\n");
}
