/** Three members of one program, whose peer connections are relayed, and that program's `grpc-proxy` in front of one of them. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { createSecureContext, type SecureContext } from "node:tls";
import { type Release, requireUpstreamEtcd } from "../../interop/upstream-etcd.ts";
import { CertificateAuthority } from "../../support/certificates.ts";
import { eventually } from "../../support/eventually.ts";
import {
  freePorts,
  memberFlags,
  program,
  removeFolder,
  ServerProcess,
  temporaryFolder,
} from "../../support/process.ts";
import { clientFlags } from "../../support/tls-member.ts";
import { type Message, messageOf, textOf } from "../message.ts";
import type { Program } from "../plan.ts";
import { GrpcClient } from "./clients.ts";
import { Network } from "./network.ts";

const names = ["probed", "second", "third"];

export class Certificates {
  readonly #folder = temporaryFolder();
  readonly authority = new CertificateAuthority(this.#folder);
  readonly server = this.authority.sign("member", { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] });
  /** `grpc-proxy` refuses a client certificate with a common name. */
  readonly client = this.authority.sign("client", { subject: "organization" });

  get clientContext(): SecureContext {
    const [ca, cert, key] = [this.authority.cert, this.client.cert, this.client.key].map((path) => readFileSync(path));
    return createSecureContext({ ca, cert, key });
  }

  /** The flags of a listener that requires client certificates. */
  get listenerFlags(): string[] {
    const { cert, key } = this.server;
    return [`--cert-file=${cert}`, `--key-file=${key}`, `--trusted-ca-file=${this.authority.cert}`];
  }

  remove(): void {
    removeFolder(this.#folder);
  }
}

export interface ClusterOptions {
  readonly program: Program;
  readonly version: Release;
  /** Mutual TLS for clients and for the proxy. Peers use plaintext, which the relays read. */
  readonly tls: boolean;
  readonly certificates: Certificates;
}

export interface StartOptions {
  /** The probed member joins as a learner. */
  readonly hasLearner: boolean;
  readonly flagsOf: (isProbed: boolean) => string[];
}

export interface Member {
  readonly name: string;
  readonly url: string;
  readonly peerUrl: string;
  readonly client: GrpcClient;
  readonly ports: { readonly relay: number; readonly peer: number };
  readonly flags: string[];
  id: string;
  process: ServerProcess | undefined;
}

export class Cluster {
  readonly members: Member[] = [];
  readonly network = new Network();
  readonly secureContext: SecureContext | undefined;
  id = "";
  proxyUrl = "";
  /** The last log lines of processes that exited without a signal from the test. */
  readonly crashes: string[] = [];
  readonly #options: ClusterOptions;
  readonly #folder = temporaryFolder();
  readonly #processes: { name: string; process: ServerProcess }[] = [];
  readonly #signalled = new Set<ServerProcess>();

  constructor(options: ClusterOptions) {
    const { tls, certificates } = options;
    this.#options = options;
    this.secureContext = tls ? certificates.clientContext : undefined;
  }

  /** The member in transition. */
  get probed(): Member {
    return this.members[0];
  }

  /** The member through which the test prepares and inspects the data. */
  get second(): Member {
    return this.members[1];
  }

  get third(): Member {
    return this.members[2];
  }

  /** The server logs of all processes. */
  get log(): string {
    return this.#processes.flatMap(({ name, process }) => process.lines.map((line) => `${name} ${line}\n`)).join("");
  }

  async start({ hasLearner, flagsOf }: StartOptions): Promise<void> {
    const { certificates, tls, version } = this.#options;
    const ports = await freePorts(3 * names.length + 1);
    const [scheme, proxyPort] = [tls ? "https" : "http", ports[3 * names.length]];
    const peerUrls = names.map((_, at) => `http://127.0.0.1:${ports[3 * at + 2]}`);
    for (const [at, name] of names.entries()) {
      const [client, peer, relay] = ports.slice(3 * at);
      const [url, peerUrl] = [`${scheme}://127.0.0.1:${client}`, peerUrls[at]];
      const initial = names.map((other, to) => `${other}=${peerUrls[to]}`).slice(hasLearner && at > 0 ? 1 : 0);
      const addresses = { clientUrl: url, peerUrl, listenPeerUrl: `http://127.0.0.1:${peer}` };
      const flags = [
        ...memberFlags({ name, dataDir: join(this.#folder, name), initialCluster: initial.join(), ...addresses }),
        ...(tls ? [...certificates.listenerFlags, "--client-cert-auth"] : []),
        ...(hasLearner && at === 0 ? ["--initial-cluster-state=existing"] : []),
        ...(this.#options.program === "quorate" && version === "3.7" ? ["--quorate-etcd-version=3.7"] : []),
        "--strict-reconfig-check=false",
        // A disk that other tests keep busy must not cause elections.
        "--unsafe-no-fsync",
        ...flagsOf(at === 0),
      ];
      this.members.push({
        name,
        url,
        peerUrl,
        flags,
        client: new GrpcClient(url, this.secureContext),
        ports: { relay, peer },
        id: "",
        process: undefined,
      });
    }
    await Promise.all(this.members.slice(hasLearner ? 1 : 0).map((member) => this.launch(member)));
    if (hasLearner) {
      await this.#identify(this.second);
      await this.second.client.call("Cluster/MemberAdd", { peerURLs: [this.probed.peerUrl], isLearner: true });
      // The learner reads the membership from either voter.
      await this.third.client.call("KV/Range", { key: "any" });
      await this.launch(this.probed);
    }
    await Promise.all(this.members.map((member) => this.#identify(member)));
    await this.network.run("affect", BigInt(this.probed.id).toString(16));
    this.proxyUrl = `${scheme}://127.0.0.1:${proxyPort}`;
    this.#spawn("proxy", [
      "grpc-proxy",
      "start",
      `--endpoints=${this.probed.url}`,
      `--listen-addr=127.0.0.1:${proxyPort}`,
      "--advertise-client-url=",
      `--data-dir=${join(this.#folder, "proxy")}`,
      ...(tls ? clientFlags(certificates.authority, certificates.client) : []),
      ...(tls ? certificates.listenerFlags : []),
    ]);
  }

  /** Starts a member on the data that it has, without waiting for it. */
  async launch(member: Member): Promise<void> {
    await this.network.run("open", member.ports, member === this.probed);
    member.process = this.#spawn(member.name, member.flags);
    member.process.child.once("exit", () => {
      member.process = undefined;
      void this.network.run("close", member.ports.relay);
    });
  }

  /** Resolves when the process has exited. */
  async stop({ process }: Member, signal: "SIGTERM" | "SIGKILL"): Promise<void> {
    if (process === undefined) return;
    this.#signalled.add(process);
    process.signal(signal);
    await process.exitWithinTimeout();
  }

  status(member: Member): Promise<Message> {
    return member.client.call("Maintenance/Status");
  }

  /** The leader that a member knows. */
  async leaderAt(member: Member): Promise<Member | undefined> {
    const id = textOf(await this.status(member), "leader");
    return this.members.find((candidate) => candidate.id === id);
  }

  /** Transfers leadership, unless the member leads already. */
  async lead(member: Member): Promise<void> {
    const attempt = async (): Promise<boolean> => {
      const leader = await this.leaderAt(member);
      if (leader !== member) await leader?.client.call("Maintenance/MoveLeader", { targetID: member.id }, 3000);
      return leader === member;
    };
    await eventually(`${member.name} leads`, attempt, { limitMs: 20_000, pauseMs: 50 });
  }

  async close(): Promise<void> {
    for (const { process } of this.#processes) this.#signalled.add(process);
    await Promise.all(this.#processes.map(({ process }) => process.kill()));
    for (const { client } of this.members) client.close();
    await this.network.close();
    removeFolder(this.#folder);
  }

  /** Waits until the member serves and has the cluster version, which changes its responses. */
  async #identify(member: Member): Promise<void> {
    await member.process?.ready();
    const hasVersion = async (): Promise<Message | false> => {
      const status = await this.status(member);
      return textOf(status, "storageVersion").startsWith(this.#options.version) && status;
    };
    const header = messageOf(await eventually(`${member.name} has a version`, hasVersion, { pauseMs: 100 }), "header");
    member.id = textOf(header, "member_id");
    this.id = textOf(header, "cluster_id");
  }

  #spawn(name: string, flags: readonly string[]): ServerProcess {
    const isQuorate = this.#options.program === "quorate";
    const process = ServerProcess.spawn({
      command: isQuorate ? program("etcd") : requireUpstreamEtcd(this.#options.version).etcd,
      flags,
      // Verification would distort the times.
      env: { ETCD_VERIFY: "" },
      port: 0,
      peerUrl: "",
    });
    this.#processes.push({ name, process });
    process.child.once("close", (code) => {
      if (this.#signalled.has(process)) return;
      this.crashes.push(`${name} exited with ${code}:\n${process.lines.slice(-8).join("\n")}`);
    });
    return process;
  }
}
