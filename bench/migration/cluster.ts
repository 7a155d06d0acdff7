/** The members on the hosts of `network.ts`, with mutual TLS, and the operator's tools. A member is identified by its host. */
import { execFile } from "node:child_process";
import { appendFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { Metrics } from "../../test/kubernetes/metrics.ts";
import { retryUntil } from "../../test/kubernetes/retry-until.ts";
import { CertificateAuthority, type Pair } from "../../test/support/certificates.ts";
import { ServerProcess } from "../../test/support/process.ts";
import { clientFlags, httpsRequest, mutualTlsFlags } from "../../test/support/tls-member.ts";
import type { MemberHash } from "./checks.ts";
import type { Job, Program } from "./job.ts";
import { addressOf, learnerHost, onHost, voterHosts } from "./network.ts";

const clientPort = 2379;
const toolTimeoutMs = 600_000;

export const clientUrlOf = (host: number): string => `https://${addressOf(host)}:${clientPort}`;
export const peerUrlOf = (host: number): string => `https://${addressOf(host)}:2380`;
export const votersExcept = (host: number): number[] => voterHosts.filter((each) => each !== host);

export function initialClusterFlags(hosts: readonly number[], state: "new" | "existing"): string[] {
  const members = hosts.map((host) => `m${host}=${peerUrlOf(host)}`);
  return [`--initial-cluster=${members.join(",")}`, `--initial-cluster-state=${state}`];
}

interface Status {
  readonly header: { readonly member_id: string; readonly revision: string };
  readonly leader?: string;
  readonly raftTerm: string;
  readonly dbSizeInUse: string;
}

export class Cluster {
  readonly authority: CertificateAuthority;
  readonly client: Pair;
  readonly endpoints = voterHosts.map(clientUrlOf);
  readonly #job: Job;
  readonly #certificates: Pair[] = [];
  readonly #processes: ServerProcess[] = [];

  constructor(job: Job) {
    this.#job = job;
    this.authority = new CertificateAuthority(job.work, "etcd-ca");
    this.client = this.authority.sign("client", { days: 365 });
    for (const host of [...voterHosts, learnerHost]) {
      const options = { usage: ["serverAuth", "clientAuth"], names: [`IP:${addressOf(host)}`], days: 365 };
      this.#certificates[host] = this.authority.sign(`m${host}`, options);
    }
  }

  dataDirOf(host: number): string {
    return join(this.#job.work, `m${host}`);
  }

  processOf(host: number): ServerProcess {
    return this.#processes[host];
  }

  start(host: number, program: Program, bootstrapFlags = initialClusterFlags(voterHosts, "new")): void {
    const flags = [
      `--name=m${host}`,
      `--data-dir=${this.dataDirOf(host)}`,
      `--listen-client-urls=${clientUrlOf(host)}`,
      `--advertise-client-urls=${clientUrlOf(host)}`,
      `--listen-peer-urls=${peerUrlOf(host)}`,
      `--initial-advertise-peer-urls=${peerUrlOf(host)}`,
      // As kubeadm sets them.
      "--snapshot-count=10000",
      "--watch-progress-notify-interval=5s",
      ...mutualTlsFlags(this.#certificates[host], this.authority),
      ...bootstrapFlags,
    ];
    this.log(`start ${program} on m${host}`);
    this.#processes[host] = ServerProcess.spawn({
      command: "ip",
      // With an explicit priority, quorate does not raise its own.
      flags: [...onHost(host), "nice", "-n", "-5", this.#job.servers[program], ...flags],
      env: { ETCD_VERIFY: "" },
      port: clientPort,
      peerUrl: peerUrlOf(host),
      logFile: join(this.#job.logs, `m${host}.log`),
    });
  }

  async stop(host: number): Promise<void> {
    this.log(`stop m${host}`);
    this.#processes[host].signal("SIGTERM");
    await this.#processes[host].exitWithinTimeout();
  }

  log(text: string): void {
    appendFileSync(join(this.#job.logs, "operator.log"), `${new Date().toISOString()} ${text}\n`);
  }

  /** Runs a command line of `etcdctl` or `quorate` against a member. @returns its output. @throws if it fails. */
  async run(host: number, line: string): Promise<string> {
    const [tool, ...args] = line.split(" ") as [keyof Job["tools"], ...string[]];
    args.push(`--endpoints=${clientUrlOf(host)}`, ...clientFlags(this.authority, this.client));
    this.log(line);
    const options = { cwd: this.#job.work, timeout: toolTimeoutMs, env: { PATH: process.env["PATH"] } };
    const running = promisify(execFile)(this.#job.tools[tool], args, options);
    for (const output of [running.child.stdout, running.child.stderr]) {
      output?.on("data", (text: string) => this.log(text.trimEnd()));
    }
    return (await running).stdout;
  }

  async waitUntilHealthy(host: number): Promise<void> {
    await retryUntil("all members are healthy", () => this.run(host, "etcdctl endpoint health --cluster"));
  }

  async status(host: number): Promise<Status> {
    return JSON.parse(await this.#request(host, "/v3/maintenance/status", "{}")) as Status;
  }

  async idOf(host: number): Promise<string> {
    return BigInt((await this.status(host)).header.member_id).toString(16);
  }

  /** Waits until the voters agree on a leader. */
  leader(): Promise<{ host: number; term: number }> {
    return retryUntil("the voters agree on a leader", async () => {
      const all = await Promise.all(voterHosts.map((host) => this.status(host)));
      const index = all.findIndex(({ header }) => all.every(({ leader }) => leader === header.member_id));
      return index >= 0 && { host: voterHosts[index], term: Number(all[index].raftTerm) };
    });
  }

  /** The voters' hashes of one range of revisions. */
  hashes(): Promise<MemberHash[]> {
    return retryUntil("the voters hash the same revisions", async () => {
      const { revision } = (await this.status(voterHosts[0])).header;
      const hashOf = async (host: number): Promise<MemberHash> => {
        // A linearizable read waits until the member has applied the revision.
        await this.#request(host, "/v3/kv/range", JSON.stringify({ key: btoa("health") }));
        return JSON.parse(
          await this.#request(host, "/v3/maintenance/hashkv", JSON.stringify({ revision })),
        ) as MemberHash;
      };
      const all = await Promise.all(voterHosts.map(hashOf));
      return all.every((each) => each.compact_revision === all[0].compact_revision) && all;
    });
  }

  /** The bytes of Raft messages that a member has received from the member with this ID. */
  async receivedBytes(host: number, senderId: string): Promise<number> {
    const metrics = new Metrics(await this.#request(host, "/metrics"));
    return metrics.sum("etcd_network_peer_received_bytes_total", `From="${senderId}"`);
  }

  async #request(host: number, path: string, body?: string): Promise<string> {
    const target = { host: addressOf(host), port: clientPort, authority: this.authority, pair: this.client };
    const { status, text } = await httpsRequest({ ...target, path, body, signal: AbortSignal.timeout(toolTimeoutMs) });
    if (status !== 200) throw new Error(`m${host}${path}: ${text}`);
    return text;
  }
}
