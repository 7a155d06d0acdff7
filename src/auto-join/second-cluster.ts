/**
 * Old volumes can revive a cluster that a recovery, a restore or a new installation has replaced, and clients would then
 * reach both. So a member exchanges a report with its peers before it serves, and afterwards with every listed or known
 * member that it is not connected to. Both sides apply `mustStop`, so one direction suffices.
 */
import { quorumSize } from "../base/quorum.ts";
import { type ClusterMember, formatId } from "../membership/member.ts";
import { formatUrlsMap } from "../membership/peer-urls.ts";
import type { PeerServer } from "../peer/server.ts";
import type { Logger } from "../platform/logger.ts";
import { pause } from "../repair/cluster-health.ts";
import type { MemberConfig } from "../server/contract/config.ts";
import type { Member } from "../server/contract/member.ts";
import type { ClusterAge } from "./cluster-age.ts";
import { type ClusterReport, isSameDeployment, mustStop, parseClusterReport, rankOf } from "./cluster-report.ts";
import type { JoinRecord } from "./join-record.ts";
import type { MemberDirectory } from "./member-directory.ts";
import { JoinClient, paths, probeTimeoutMs, servePost } from "./protocol.ts";
import { supersededError, writeSupersededMarker } from "./superseded-marker.ts";
import { peerClientOptions } from "./survey.ts";

const intervalMs = { starting: 1_000, serving: 5_000 };
/** Between rounds while the other cluster is stopping. */
const retryMs = 250;

export interface SecondClusterParts {
  readonly directory: MemberDirectory;
  readonly age: ClusterAge;
  /** From the flags. The member's own configuration has the list with which it was bootstrapped. */
  readonly config: MemberConfig;
  readonly dnsName?: string | undefined;
}

export class SecondClusterCheck {
  readonly #member: Member;
  readonly #directory: MemberDirectory;
  readonly #age: ClusterAge;
  readonly #config: MemberConfig;
  readonly #dnsName: string;
  readonly #log: Logger;
  /** A copy, so that a member that serves reads no file. */
  #record: JoinRecord;
  #servingSinceMs: number | undefined;
  /** The latest complete round, or else the first. */
  #round: Promise<ClusterReport[]> = Promise.resolve([]);
  /** The newest other cluster so far. It still counts after it has become unreachable. */
  #newest: ClusterReport | undefined;
  #onPeerServing: (() => void) | undefined;

  constructor(member: Member, { directory, age, config, dnsName = "" }: SecondClusterParts) {
    this.#member = member;
    this.#directory = directory;
    this.#config = config;
    this.#dnsName = dnsName;
    this.#log = member.platform.log.withCaller("auto-join/second-cluster.ts");
    this.#record = directory.record;
    this.#age = age;
  }

  /** Whether a member of this cluster has passed the check. */
  get isServing(): boolean {
    return this.#servingSinceMs !== undefined;
  }

  /** The first round runs concurrently with the election. */
  start(server: PeerServer): void {
    const { wasAdmitted, isNewCluster } = this.#record;
    if (this.#member.integrity.startedNew && wasAdmitted !== true && isNewCluster !== true)
      this.#save({ isNewCluster: true });
    server.route(paths.report, (exchange) =>
      servePost(exchange, (fields) => {
        this.#receive(parseClusterReport(fields));
        return this.#report();
      }),
    );
    this.#round = this.#exchangeWithAll();
    void this.#repeatAfter(this.#round);
  }

  /**
   * Call when the member is ready. A silent peer delays only the first member of a cluster, by one timeout at most.
   *
   * @throws {Error} if the member stops instead.
   */
  async pass(): Promise<void> {
    const { platform } = this.#member;
    const { isNewCluster = false, supersededBy, plan } = this.#record;
    const age = this.#age;
    if (age.firstServed === undefined && !isNewCluster) age.merge({ atMs: platform.clock.now(), createdBy: "unknown" });
    const peerServes = new Promise<void>((resolve) => (this.#onPeerServing = resolve));
    if (!this.isServing) await Promise.race([peerServes, this.#excludeOthers()]);
    this.#checkRunning();
    const nowMs = platform.clock.now();
    const atMs = Math.max(nowMs, rankOf(this.#newest?.firstServed) + 1, rankOf(age.firstServed) + 1);
    if (supersededBy !== undefined) age.merge({ atMs, createdBy: "operator", replaces: supersededBy });
    if (age.firstServed === undefined) {
      age.merge({
        atMs,
        createdBy: plan === undefined ? "operator" : "auto-join",
        initialCluster: plan?.initialCluster,
      });
    }
    this.#servingSinceMs ??= nowMs;
    // Peers that already serve would not ask this member.
    void this.#exchangeWith(this.#peerUrls([]));
    await age.save();
    this.#checkRunning();
    if (isNewCluster || supersededBy !== undefined) this.#save({ isNewCluster: false, supersededBy: undefined });
  }

  #checkRunning(): void {
    if (this.#member.lifecycle.isStopping) throw new Error("the member stopped before it served clients");
  }

  /** Resolves when no other cluster serves, or this member has stopped for one. */
  async #excludeOthers(): Promise<void> {
    const { lifecycle, platform } = this.#member;
    // A new or resumed cluster supersedes all others once it serves, so it needs current responses.
    const isNewest = this.#age.firstServed === undefined || this.#record.supersededBy !== undefined;
    let others = await (isNewest ? this.#exchangeWithAll() : this.#round);
    while (!this.isServing && !lifecycle.isStopping) {
      const earlier = this.#newest === undefined ? [] : [{ ...this.#newest, hasQuorum: false }];
      const successor = [...others, ...earlier].find((other) => mustStop(this.#report(), other, true));
      if (successor !== undefined) return this.#stop(successor);
      if (!others.some(({ hasQuorum, servingSinceMs }) => hasQuorum && servingSinceMs !== undefined)) return;
      await pause(platform.clock, retryMs);
      others = await this.#exchangeWithAll();
    }
  }

  async #repeatAfter(round: Promise<ClusterReport[]>): Promise<void> {
    const { lifecycle } = this.#member;
    await round;
    this.#round = round;
    if (lifecycle.isStopping) return;
    const delayMs = this.isServing ? intervalMs.serving : intervalMs.starting;
    lifecycle.after(delayMs, () => void this.#repeatAfter(this.#exchangeWithAll()));
  }

  #exchangeWithAll(): Promise<ClusterReport[]> {
    const member = this.#member;
    const connected = member.membership.members().filter(({ id }) => member.isConnectedTo(id));
    return this.#exchangeWith(this.#peerUrls(this.isServing ? connected : []));
  }

  /** @returns the reports of other clusters that arrive within the timeout. */
  async #exchangeWith(urls: readonly string[]): Promise<ClusterReport[]> {
    const { config, platform, lifecycle } = this.#member;
    const others: ClusterReport[] = [];
    const exchange = async (url: string, ip?: string): Promise<void> => {
      const client = new JoinClient(peerClientOptions(config, platform, ip));
      const report = await client.exchangeReports(url, this.#report()).catch(() => undefined);
      client.close();
      if (report !== undefined && this.#receive(report)) others.push(report);
    };
    // Unlisted members have no known URL. They are assumed to share this member's port and certificate names.
    const exchangeByDns = async (): Promise<void> => {
      if (this.#dnsName === "" || this.isServing) return;
      const addresses = await platform.resolver.lookupAddresses(this.#dnsName).catch(() => []);
      await Promise.all(addresses.map((ip) => exchange(config.initialAdvertisePeerUrls[0], ip)));
    };
    const all = Promise.all([...urls.map((url) => exchange(url)), exchangeByDns()]);
    await Promise.race([all, new Promise<void>((resolve) => lifecycle.after(probeTimeoutMs, resolve))]);
    return others;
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
      firstServed: this.#age.firstServed,
      servingSinceMs: this.#servingSinceMs,
    };
  }

  /** @returns whether the report is from another cluster of this deployment. */
  #receive(other: ClusterReport): boolean {
    const own = this.#report();
    if (other.clusterId === own.clusterId) this.#adopt(other);
    if (other.clusterId === own.clusterId || !isSameDeployment(own, other)) return false;
    if (this.#newest === undefined || rankOf(other.firstServed) > rankOf(this.#newest.firstServed)) {
      this.#newest = other;
      this.#log.warn("found a member of a second cluster", {
        "remote-peer": other.member,
        "remote-peer-cluster-id": formatId(other.clusterId),
      });
    }
    if (mustStop(own, other, false)) this.#stop(other);
    return true;
  }

  #adopt(peer: ClusterReport): void {
    if (peer.firstServed !== undefined) this.#age.merge(peer.firstServed);
    if (peer.servingSinceMs === undefined) return;
    this.#servingSinceMs = Math.min(peer.servingSinceMs, this.#servingSinceMs ?? Infinity);
    this.#onPeerServing?.();
  }

  /** The marker keeps the member out after a restart, also while the other cluster is down. */
  #stop({ clusterId }: ClusterReport): void {
    const { lifecycle, platform } = this.#member;
    if (lifecycle.isStopping) return;
    const superseded = { clusterId: formatId(clusterId), wasServing: this.isServing };
    try {
      writeSupersededMarker(platform.disk, this.#directory.memberDir, superseded);
      this.#save({ supersededBy: superseded.clusterId });
    } catch (error) {
      this.#log.warn("failed to record that this member's cluster is superseded", { error });
    }
    lifecycle.fail(supersededError(this.#directory, superseded));
  }

  /** A full disk must prevent neither a start nor a stop. */
  #save(changes: JoinRecord): void {
    this.#record = { ...this.#record, ...changes };
    try {
      this.#directory.record = this.#record;
    } catch (error) {
      this.#log.warn("failed to record the result of the check for a second cluster", { error });
    }
  }
}
