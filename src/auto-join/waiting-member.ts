/**
 * A member without usable data. It responds to its peers, and repeats one decision until it can start:
 *
 *     a peer has the plan that this directory was claimed for   become an initial member
 *     a cluster has a quorum                                     join it as a learner
 *     all listed members are empty                               the first of them claims the others and bootstraps
 *     otherwise                                                  wait
 *
 * The argument is in docs/decisions/0017-auto-join.md.
 */
import { isIdentityProblem } from "../backup/encrypt.ts";
import { assert, InvariantError } from "../base/assert.ts";
import { formatDuration } from "../base/duration.ts";
import { asError, messageOf } from "../base/errors.ts";
import { shellQuote } from "../base/shell-quote.ts";
import { asString } from "../membership/json.ts";
import { formatId, isPublished } from "../membership/member.ts";
import { formatUrlsMap } from "../membership/peer-urls.ts";
import type { ClusterMembers, PeerClient } from "../peer/client.ts";
import { PeerServer, respondError } from "../peer/server.ts";
import type { Logger } from "../platform/logger.ts";
import type { Platform } from "../platform/platform.ts";
import type { ClusterAccess } from "../repair/cluster-health.ts";
import { createPeerClient, peerClientOptions } from "../server/cluster/peer-client.ts";
import type { MemberConfig } from "../server/contract/config.ts";
import { type BackupSource, manualRestoreAdvice } from "./backup-source.ts";
import type { BootstrapPlan, PinnedRestore } from "./bootstrap-plan.ts";
import { requireOnlyListedAddresses } from "./dns-check.ts";
import { IncomingDials } from "./incoming-dials.ts";
import { firstMember, isListedCluster, requireAllEmpty } from "./listed-members.ts";
import type { MemberDirectory, UnusableContents } from "./member-directory.ts";
import {
  type JoinAdmission,
  JoinClient,
  paths,
  probeTimeoutMs,
  servePost,
  serveStatus,
  type WaitingStatus,
} from "./protocol.ts";
import { type LiveCluster, requestAdmission } from "./request-admission.ts";
import { RetryBackoff } from "./retry-backoff.ts";
import { currentMembers, membersAt, type PeerState, survey } from "./survey.ts";
import { checkNotUnstartedVoter } from "./unstarted-voter.ts";
import { JoinBlockedError } from "./join-blocked.ts";

/** A member that was removed while it served is probably about to be shut down. */
export const rejoinDelayMs = 10 * 60_000;
/** How long a process listens for members that are not listed before it agrees to a bootstrap. */
const listenMs = 2_000;
const unlistedUrlsMax = 64;
/** Each attempt downloads a base. */
const restoreRetryMs = { first: 10_000, max: 600_000 };

export interface WaitingMemberParts {
  readonly config: MemberConfig;
  readonly platform: Platform;
  readonly directory: MemberDirectory;
  readonly backups: BackupSource;
  /** `--quorate-auto-join-restore`. */
  readonly mayRestore: boolean;
  /** `--quorate-auto-join-dns-name`. */
  readonly dnsName?: string | undefined;
  readonly connect: ClusterAccess["connect"];
}

export type Decision = { readonly plan: BootstrapPlan } | { readonly admission: JoinAdmission };

export class WaitingMember {
  /** Serves the peer port until the member runs. */
  readonly server: PeerServer;
  readonly #parts: WaitingMemberParts;
  readonly #log: Logger;
  readonly #client: JoinClient;
  readonly #peerClient: PeerClient;
  readonly #dials: IncomingDials;
  readonly #restores: RetryBackoff;
  readonly #processId: string;
  readonly #startedMs: number;
  #state: WaitingStatus["state"] = "starting";
  #source: string | undefined;
  /** Unlisted peers that had data. Each prevents a bootstrap until it responds that it is empty. */
  #unlistedUrls = new Set<string>();

  constructor(parts: WaitingMemberParts) {
    const { config, platform } = parts;
    this.#parts = parts;
    this.#log = platform.log.withCaller("auto-join/waiting-member.ts");
    this.#client = new JoinClient(peerClientOptions(config, platform));
    this.#peerClient = createPeerClient(config, platform);
    this.#dials = new IncomingDials(platform.clock);
    this.#restores = new RetryBackoff(platform.clock, restoreRetryMs);
    this.#processId = this.#randomId();
    this.#startedMs = platform.clock.monotonic();
    this.#remember(parts.directory.record.joining?.peerUrls ?? []);
    this.server = new PeerServer(platform);
    this.server.route(paths.status, (exchange) => serveStatus(exchange, this.#status()));
    this.server.route(paths.claim, (exchange) => servePost(exchange, ({ token }) => this.#claim(asString(token))));
    this.server.route("/", (exchange) => {
      this.#dials.note(exchange);
      respondError(exchange, 503, "this member is waiting to join a cluster");
    });
  }

  close(): void {
    this.server.close();
    this.#client.close();
    this.#peerClient.close();
  }

  /**
   * Makes one attempt. A plan is recorded in the data directory; an admission is left to the caller.
   *
   * @throws {Error} with the reason to wait.
   */
  async decide(contents: UnusableContents): Promise<Decision> {
    const state = contents.kind === "empty" ? "empty" : "removed";
    this.#state = state;
    if (contents.kind === "superseded") throw contents.error;
    try {
      return await this.#decide(contents.kind === "removed" ? contents.rejoinAtMs : undefined);
    } catch (error) {
      this.#state = state;
      throw error;
    }
  }

  /** @param rejoinAtMs - undefined for an empty directory. */
  async #decide(rejoinAtMs: number | undefined): Promise<Decision> {
    const { directory } = this.#parts;
    const peers = await survey(this.#client, this.#peerUrls());
    if (peers.some(({ kind }) => kind !== "waiting")) this.#source = undefined;
    for (const peer of peers) {
      if (peer.kind === "waiting" && peer.status.state === "empty") this.#unlistedUrls.delete(peer.url);
    }
    const { claim } = directory.record;
    const plans = peers.flatMap((peer) => (peer.kind === "running" ? (peer.status?.plan ?? []) : []));
    const plan = this.#state === "empty" ? plans.find(({ token }) => token === claim) : undefined;
    let failure: Error | undefined;
    try {
      if (plan !== undefined) return await this.#follow(plan);
    } catch (error) {
      if (error instanceof InvariantError) throw error;
      // If the other initial members have formed a quorum, this one can get the data from them.
      this.#state = "empty";
      failure = asError(error);
    }
    const cluster = await this.#findCluster(peers);
    if (cluster !== undefined) return this.#join(cluster, rejoinAtMs);
    if (failure !== undefined) throw failure;
    await this.#checkNotAwaited(peers);
    if (rejoinAtMs !== undefined) {
      throw new JoinBlockedError(
        "this member was removed from its cluster or has an outdated volume, and no cluster with a quorum responds",
        `start the other members, or run \`quorate recover\` if their quorum is permanently lost; to take part in a new cluster instead, move ${directory.paths} away and restart`,
      );
    }
    return this.#bootstrap(peers);
  }

  #peerUrls(): string[] {
    const { initialCluster, name } = this.#parts.config;
    this.#remember(this.#dials.recent().flatMap(({ peerUrls }) => peerUrls));
    return [
      ...initialCluster.flatMap((member) => (member.name === name ? [] : member.peerUrls)),
      ...this.#unlistedUrls,
    ];
  }

  #remember(urls: readonly string[]): void {
    const { initialCluster, initialAdvertisePeerUrls } = this.#parts.config;
    const known = new Set([...initialAdvertisePeerUrls, ...initialCluster.flatMap(({ peerUrls }) => peerUrls)]);
    for (const url of urls)
      if (!known.has(url) && this.#unlistedUrls.size < unlistedUrlsMax) this.#unlistedUrls.add(url);
  }

  /** A voter that has never started may be the reason why the cluster has no quorum. */
  async #checkNotAwaited(peers: readonly PeerState[]): Promise<void> {
    const { initialAdvertisePeerUrls } = this.#parts.config;
    for (const { url } of peers.filter(({ kind }) => kind === "running")) {
      const cluster = await this.#peerClient.members(url, probeTimeoutMs).catch(() => undefined);
      checkNotUnstartedVoter(url, membersAt(cluster?.members ?? [], initialAdvertisePeerUrls).at(0));
    }
  }

  async #findCluster(peers: readonly PeerState[]): Promise<LiveCluster | undefined> {
    const running = peers.filter((peer) => peer.kind === "running");
    const { config, directory } = this.#parts;
    const isOwn = ({ clusterId, members }: ClusterMembers): boolean =>
      isListedCluster(config, members) || formatId(clusterId) === directory.record.joining?.clusterId;
    const all = await Promise.all(running.map(({ url }) => currentMembers(this.#peerClient, url)));
    const lists = all.map((list) => (list !== undefined && isOwn(list) ? list : undefined));
    const cluster = lists.find((list) => list !== undefined);
    if (cluster === undefined) {
      const at = all.findIndex((list) => list !== undefined);
      if (at < 0) return undefined;
      throw new JoinBlockedError(
        `the cluster at ${running[at].url} has none of the other members of --initial-cluster, by name and URL`,
        "if it is this member's cluster, update the list; otherwise remove this peer URL from it with " +
          "`etcdctl member remove`, or use another address, and restart this member",
      );
    }
    const other = lists.find((list) => list !== undefined && list.clusterId !== cluster.clusterId);
    if (other !== undefined) {
      throw new JoinBlockedError(
        `two clusters respond, ${formatId(cluster.clusterId)} and ${formatId(other.clusterId)}`,
        "correct --initial-cluster, or stop the cluster that is not wanted",
      );
    }
    this.#unlistedUrls = new Set();
    this.#remember(cluster.members.flatMap(({ peerUrls }) => peerUrls));
    return { ...cluster, peers: running.filter((_, at) => lists[at] !== undefined) };
  }

  async #join(cluster: LiveCluster, rejoinAtMs: number | undefined): Promise<Decision> {
    const { config, directory, connect } = this.#parts;
    const { clock } = this.#parts.platform;
    if (rejoinAtMs !== undefined) this.#checkMayRejoin(cluster, rejoinAtMs);
    const { claim } = directory.record;
    // An unwritable directory must fail before the membership changes.
    directory.record = {
      claim,
      joining: { clusterId: formatId(cluster.clusterId), peerUrls: [...this.#unlistedUrls] },
    };
    const parts = { config, clock, connect, processId: this.#processId, client: this.#client, dials: this.#dials };
    const admission = await requestAdmission(parts, cluster);
    if (directory.record.claim !== claim)
      throw new JoinBlockedError("the cluster has lost its data while it added this member");
    this.#state = "starting";
    this.#log.info("joining the cluster as a learner", {
      "cluster-id": formatId(admission.clusterId),
      "local-member-id": formatId(admission.memberId),
    });
    return { admission };
  }

  #checkMayRejoin({ members }: LiveCluster, rejoinAtMs: number): void {
    const { name, initialAdvertisePeerUrls: urls } = this.#parts.config;
    if (this.#parts.directory.record.wasManualLearner === true) {
      throw new JoinBlockedError(
        "this member was removed as a learner that an operator had added, and would rejoin as a voter",
        `stop it if it is no longer needed; to make it a voter, move ${this.#parts.directory.paths} away and restart it`,
      );
    }
    const remainingMs = rejoinAtMs - this.#parts.platform.clock.now();
    // A longer time means that the clock was set back.
    if (remainingMs <= 0 || remainingMs > rejoinDelayMs) return;
    // An operator has added it. That is recorded, because the admission removes the unstarted member.
    if (membersAt(members, urls).some((member) => !isPublished(member))) return this.#parts.directory.markRemoved();
    throw new JoinBlockedError(
      `this member was removed while it was running, and rejoins ${formatDuration(rejoinDelayMs)} after that`,
      `stop it if it is no longer needed; to rejoin now, run \`etcdctl member add ${shellQuote(name)} --learner --peer-urls=${shellQuote(urls.join(","))}\``,
    );
  }

  async #bootstrap(peers: readonly PeerState[]): Promise<Decision> {
    const { config, directory } = this.#parts;
    const others = requireAllEmpty(config, peers);
    const { pinned: restore, description } = await this.#selectSource().catch((error: unknown) => {
      this.#source = undefined;
      throw error;
    });
    this.#source = description;
    this.#checkNoCluster();
    const first = firstMember(config.initialCluster);
    if (first !== config.name) throw new JoinBlockedError(`all members are empty, and ${first} bootstraps the cluster`);
    for (const { status } of others) {
      if (status.source === undefined) {
        throw new JoinBlockedError(`${status.name} has not agreed to a bootstrap yet; its server log has the reason`);
      }
      if (status.source === description) continue;
      throw new JoinBlockedError(
        `this member would start from ${description}, but ${status.name} from ${status.source}`,
        "give all members the same repository, or copy the newest backup to each member's directory",
      );
    }
    if (restore !== undefined) this.#restores.requireDue();
    // Every attempt on this directory uses one token, so a delayed claim cannot replace a later one.
    const { claim } = directory.record;
    const token = claim?.startsWith(`${first}/`) === true ? claim : `${first}/${this.#randomId()}`;
    this.#claim(token);
    await Promise.all(others.map((peer) => this.#client.claim(peer.url, token)));
    return this.#follow({ token, initialCluster: formatUrlsMap(config.initialCluster), restore });
  }

  /** The first member bootstraps only after every member has reported its source. */
  async #selectSource(): Promise<{ readonly pinned?: PinnedRestore; readonly description: string }> {
    const { config, platform, dnsName, backups, mayRestore } = this.#parts;
    if (dnsName !== undefined)
      await requireOnlyListedAddresses({ config, platform, dnsName, processId: this.#processId });
    const urls = await backups.findData().catch((error: unknown) => {
      if (error instanceof JoinBlockedError) throw error;
      const advice = "make the repository readable; it may hold the only copy of the data";
      throw new JoinBlockedError(
        `all members are empty, and the backup repository cannot be read: ${messageOf(error)}`,
        advice,
      );
    });
    if (urls.length === 0) {
      if (mayRestore) backups.noteNothingToRestore();
      if (config.initialClusterState === "new") return { description: "no backup" };
      throw new JoinBlockedError(
        "all members are empty and there is no backup, but --initial-cluster-state is existing",
        "correct the backup repository; for an empty cluster, restart the members without that flag, or without restore.enabled in the Helm chart",
      );
    }
    if (mayRestore) return backups.pin(urls);
    throw new JoinBlockedError(
      `all members are empty, but the backup repository ${urls[0]} holds data`,
      "to restore it, restart the members with --quorate-auto-join-restore; for an empty cluster, give them an empty repository and no --initial-cluster-state=existing",
    );
  }

  /** @throws {JoinBlockedError} unless the directory is empty and now reserved for that cluster. */
  #claim(token: string): object {
    if (token === "") throw new SyntaxError("the token is missing");
    if (this.#state !== "empty") throw new JoinBlockedError(`${this.#parts.config.name} is no longer empty`);
    this.#checkNoCluster();
    this.#parts.directory.record = { claim: token };
    return {};
  }

  /** Members that were added later are not listed, but they dial their former peers. */
  #checkNoCluster(): void {
    const { config, platform } = this.#parts;
    const urls = [...this.#unlistedUrls, ...this.#dials.recent().flatMap(({ peerUrls }) => peerUrls)];
    if (urls.length > 0) {
      throw new JoinBlockedError(
        `${config.name} has seen a member with data at ${urls[0]}`,
        `to keep that data, stop the empty members and run \`quorate recover\` with it and any backup repository; to discard it, stop that member, and restart ${config.name} with an empty data directory`,
      );
    }
    if (platform.clock.monotonic() - this.#startedMs < listenMs)
      throw new JoinBlockedError(`${config.name} has just started`);
  }

  async #follow(plan: BootstrapPlan): Promise<Decision> {
    const { directory } = this.#parts;
    const { token, initialCluster, restore } = plan;
    assert(this.#state === "empty", "only an empty member bootstraps or restores a cluster");
    if (directory.record.claim !== token) throw new JoinBlockedError("this member was claimed for another cluster");
    if (restore !== undefined) this.#restores.requireDue();
    this.#state = "starting";
    this.#log.info("bootstrapping a cluster, because all members are empty", { "initial-cluster": initialCluster });
    if (restore === undefined) {
      directory.record = { claim: token, plan };
      return { plan };
    }
    return this.#restores.attempt(() => this.#restore(plan, restore).catch(throwFailedRestore));
  }

  async #restore(plan: BootstrapPlan, restore: PinnedRestore): Promise<Decision> {
    const { config, directory, backups } = this.#parts;
    const { token, initialCluster } = plan;
    const member = { ...directory.staging, name: config.name, initialCluster, initialClusterToken: token };
    const clusterId = await backups.restore(restore, member);
    if (clusterId !== (restore.clusterId ?? clusterId)) throw new Error("the result differs from the first member's");
    const restored = { ...plan, restore: { ...restore, clusterId } };
    directory.commitRestore({ plan: restored });
    return { plan: restored };
  }

  #status(): WaitingStatus {
    const { name, initialCluster } = this.#parts.config;
    return {
      state: this.#state,
      name,
      processId: this.#processId,
      initialCluster: formatUrlsMap(initialCluster),
      source: this.#source,
    };
  }

  #randomId(): string {
    return Buffer.from(this.#parts.platform.random.bytes(16)).toString("hex");
  }
}

function throwFailedRestore(error: unknown): never {
  const text = messageOf(error);
  const retry = `the restore is retried within ${formatDuration(restoreRetryMs.max)}, and after a restart`;
  throw new JoinBlockedError(
    `cannot restore the backup: ${text.replaceAll("--identity-file", "--quorate-auto-join-identity-file")}`,
    isIdentityProblem(text)
      ? `give every member the backup's age identity in --quorate-auto-join-identity-file; ${retry}`
      : `${retry}. For an earlier point, ${manualRestoreAdvice}`,
  );
}
