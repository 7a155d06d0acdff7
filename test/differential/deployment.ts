/** The server processes of one run: two single-member clusters, or one mixed cluster. */
import { readFileSync, writeFileSync } from "node:fs";
import { createServer, type AddressInfo } from "node:net";
import { join } from "node:path";
import type { SecureContextOptions } from "node:tls";
import { requireUpstreamEtcd } from "../interop/upstream-etcd.ts";
import { CertificateAuthority, type Pair } from "../support/certificates.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts, program, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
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

interface Certificates {
  readonly authority: string;
  readonly member: Pair;
  readonly client: SecureContextOptions;
}

export class Member {
  readonly name: string;
  readonly clientUrl: string;
  readonly peerUrl: string;
  readonly connection: Connection;
  program: Program;
  /** Undefined while the member is stopped on purpose. */
  process: ServerProcess | undefined;
  /** Describes an exit that no step asked for. */
  crash: string | undefined;
  /** The member is being removed from the cluster, so it may exit. */
  isLeaving = false;

  constructor(name: string, kind: Program, [clientUrl, peerUrl]: string[], tls: SecureContextOptions | undefined) {
    this.name = name;
    this.program = kind;
    this.clientUrl = clientUrl;
    this.peerUrl = peerUrl;
    this.connection = new Connection(clientUrl, tls);
  }

  get label(): string {
    return `${this.name} (${this.program})`;
  }

  async stop(signal: "SIGTERM" | "SIGKILL"): Promise<void> {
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
  #certificates: Certificates | undefined;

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
    if (this.setup.tls === true) this.#certificates = issueCertificates(this.folder);
    const scheme = this.setup.tls === true ? "https" : "http";
    for (const [position, kind] of this.setup.members.entries()) {
      const urls = (await freePorts(2)).map((port) => `${scheme}://127.0.0.1:${port}`);
      this.members.push(new Member(`m${position}`, kind, urls, this.#certificates?.client));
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
    const server = ServerProcess.spawn({
      command: isQuorate ? (this.#instrumented?.command ?? program("etcd")) : requireUpstreamEtcd(release).etcd,
      flags: [...this.#flagsOf(member), ...flags],
      // Upstream's verification takes a stack trace at every lock, which is slow.
      env: isQuorate ? { QUORATE_POISON_BUFFERS: "1", ...this.#instrumented?.env } : { ETCD_VERIFY: "" },
      port: Number(new URL(member.clientUrl).port),
      peerUrl: member.peerUrl,
    });
    member.process = server;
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
    removeFolder(join(this.folder, member.name));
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
    const cluster = mode === "pair" ? [member] : this.members;
    const isUpstream35 = member.program === "upstream" && version === "3.5";
    const flags = [
      `--name=${member.name}`,
      `--data-dir=${join(this.folder, member.name)}`,
      `--listen-client-urls=${member.clientUrl}`,
      `--advertise-client-urls=${member.clientUrl}`,
      `--listen-peer-urls=${member.peerUrl}`,
      `--initial-advertise-peer-urls=${member.peerUrl}`,
      `--initial-cluster=${cluster.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",")}`,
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
    if (this.#certificates !== undefined) {
      const { authority, member: pair } = this.#certificates;
      const tls = [
        `cert-file=${pair.cert}`,
        `key-file=${pair.key}`,
        `trusted-ca-file=${authority}`,
        "client-cert-auth",
      ];
      flags.push(...tls.flatMap((flag) => [`--${flag}`, `--peer-${flag}`]));
    }
    return flags;
  }
}

function issueCertificates(folder: string): Certificates {
  const authority = new CertificateAuthority(folder);
  const { cert, key } = authority.sign(certificateUser);
  return {
    authority: authority.cert,
    member: authority.sign("member", { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] }),
    client: { ca: readFileSync(authority.cert), cert: readFileSync(cert), key: readFileSync(key) },
  };
}

function causeOfExit(lines: readonly string[]): string {
  const first = lines.findIndex((line) => /^panic|^fatal|"level":"(panic|fatal)"/.test(line));
  return (first < 0 ? lines.slice(-8) : lines.slice(first, first + 8)).map((line) => line.slice(0, 1000)).join("\n");
}
