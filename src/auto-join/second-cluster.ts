/**
 * Old volumes or a restored copy can form a second cluster in one deployment, and clients would then reach both. So a member
 * exchanges a report with its peers before it serves, and afterwards with every listed or known member that it is not
 * connected to. A report can delay a start. It never stops a member, because only the operator knows which cluster to keep.
 */
import { quorumSize } from "../base/quorum.ts";
import { type ClusterMember, formatId } from "../membership/member.ts";
import { formatUrlsMap } from "../membership/peer-urls.ts";
import type { PeerServer } from "../peer/server.ts";
import { sleep } from "../platform/sleep.ts";
import { peerClientOptions } from "../server/cluster/peer-client.ts";
import type { MemberConfig } from "../server/contract/config.ts";
import type { Member } from "../server/contract/member.ts";
import { type ClusterReport, isSameDeployment, parseClusterReport } from "./cluster-report.ts";
import { JoinClient, paths, probeTimeoutMs, servePost } from "./protocol.ts";
import { RecentReports, secondClusterAdvice } from "./recent-reports.ts";
import { JoinBlockedError } from "./join-blocked.ts";

const intervalMs = 5_000;
/** Between rounds while another cluster delays the start. */
const retryMs = 1_000;

export interface SecondClusterParts {
  /** From the flags. The member's own configuration has the list with which it was bootstrapped. */
  readonly config: MemberConfig;
  readonly dnsName?: string | undefined;
}

export class SecondClusterCheck {
  readonly reports: RecentReports;
  readonly #member: Member;
  readonly #config: MemberConfig;
  readonly #dnsName: string;
  #servingSinceMs: number | undefined;
  #onPeerServing: ((sinceMs: number) => void) | undefined;

  constructor(member: Member, { config, dnsName = "" }: SecondClusterParts) {
    this.#member = member;
    this.#config = config;
    this.#dnsName = dnsName;
    this.reports = new RecentReports(member.platform, member.clusterId);
  }

  /** Whether this member has passed the check. */
  get isServing(): boolean {
    return this.#servingSinceMs !== undefined;
  }

  start(server: PeerServer): void {
    server.route(paths.report, (exchange) =>
      servePost(exchange, (fields) => {
        this.#receive(parseClusterReport(fields));
        return this.#report();
      }),
    );
    this.#poll();
  }

  /**
   * Call when the member is ready. Resolves when a peer of its cluster serves, or no other cluster reports a quorum. A silent
   * peer delays only the first member of a cluster, by one timeout at most.
   *
   * @throws {Error} if the member stops first.
   */
  async pass(onWait: (wait: JoinBlockedError) => void): Promise<void> {
    const { platform, lifecycle } = this.#member;
    const peerServes = new Promise<number>((resolve) => (this.#onPeerServing = resolve));
    const isAlone = this.#waitForOtherQuorums(onWait).then(() => platform.clock.now());
    const sinceMs = await Promise.race([peerServes, isAlone]);
    if (lifecycle.isStopping) throw new Error("the member stopped before it served clients");
    this.#servingSinceMs = sinceMs;
  }

  /** Each decision follows a new round, so that of two clusters that start together, at least one finds the other's quorum. */
  async #waitForOtherQuorums(onWait: (wait: JoinBlockedError) => void): Promise<void> {
    const { lifecycle, platform, clusterId } = this.#member;
    while (!lifecycle.isStopping) {
      await this.#exchangeWithAll();
      const other = this.reports.findQuorum();
      if (other === undefined || this.isServing) return;
      const reason = `this member has data of cluster ${formatId(clusterId)}, but cluster ${formatId(other.clusterId)} has a quorum at ${other.member}`;
      onWait(new JoinBlockedError(reason, secondClusterAdvice));
      await sleep(platform.clock, retryMs);
    }
  }

  #poll(): void {
    this.reports.expire();
    void this.#exchangeWithAll();
    this.#member.lifecycle.after(intervalMs, () => this.#poll());
  }

  /** Resolves when all have responded, or after the timeout. */
  async #exchangeWithAll(): Promise<void> {
    const member = this.#member;
    const { config, platform, lifecycle } = member;
    const connected = member.membership.members().filter(({ id }) => member.isConnectedTo(id));
    const urls = this.#peerUrls(this.isServing ? connected : []);
    const exchange = async (url: string, ip?: string): Promise<void> => {
      const client = new JoinClient(peerClientOptions(config, platform, ip));
      const report = await client.exchangeReports(url, this.#report()).catch(() => undefined);
      client.close();
      if (report !== undefined) this.#receive(report);
    };
    // Unlisted members have no known URL. They are assumed to share this member's port and certificate names.
    const exchangeByDns = async (): Promise<void> => {
      if (this.#dnsName === "" || (this.isServing && this.reports.peers().length === 0)) return;
      const addresses = await platform.resolver.lookupAddresses(this.#dnsName).catch(() => []);
      await Promise.all(addresses.map((ip) => exchange(config.initialAdvertisePeerUrls[0], ip)));
    };
    const all = Promise.all([...urls.map((url) => exchange(url)), exchangeByDns()]);
    await Promise.race([all, new Promise<void>((resolve) => lifecycle.after(probeTimeoutMs, resolve))]);
  }

  #peerUrls(except: readonly ClusterMember[]): string[] {
    const { initialCluster, initialAdvertisePeerUrls } = this.#config;
    const members = this.#member.membership.members();
    const urls = new Set([...initialCluster, ...members].flatMap(({ peerUrls }) => peerUrls));
    for (const url of [...initialAdvertisePeerUrls, ...except.flatMap(({ peerUrls }) => peerUrls)]) urls.delete(url);
    return [...urls];
  }

  #report(): ClusterReport {
    const member = this.#member;
    const { config, clusterId, memberId, membership, raft } = member;
    const voters = membership.voters();
    const connected = voters.filter(({ id }) => id === memberId || member.isConnectedTo(id));
    return {
      clusterId,
      member: formatUrlsMap([{ name: config.name, peerUrls: config.initialAdvertisePeerUrls.toSorted() }]),
      initialCluster: formatUrlsMap(this.#config.initialCluster),
      dnsName: this.#dnsName,
      hasQuorum: raft.leaderId !== 0n && connected.length >= quorumSize(voters.length),
      servingSinceMs: this.#servingSinceMs,
    };
  }

  #receive(other: ClusterReport): void {
    if (other.clusterId === this.#member.clusterId) {
      if (other.servingSinceMs !== undefined) this.#onPeerServing?.(other.servingSinceMs);
    } else if (isSameDeployment(this.#report(), other)) {
      this.reports.note(other);
    }
  }
}
