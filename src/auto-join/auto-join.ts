/** `--quorate-auto-join`: starts a member on whatever its data directory holds, and brings it to the state of a voter. */
import { AlarmType } from "../alarm/alarm-store.ts";
import { assert, InvariantError } from "../base/assert.ts";
import { Backoff } from "../base/backoff.ts";
import { messageOf } from "../base/errors.ts";
import { methods } from "../client/methods.ts";
import { formatId } from "../membership/member.ts";
import { parseUrlsMap } from "../membership/peer-urls.ts";
import type { PeerServer } from "../peer/server.ts";
import type { Logger } from "../platform/logger.ts";
import type { Platform } from "../platform/platform.ts";
import { sleep } from "../platform/sleep.ts";
import { LogMismatchError } from "../raft/errors.ts";
import { promoteWhenReady } from "../repair/auto-promotion.ts";
import type { ClusterAccess } from "../repair/cluster-health.ts";
import { createPeerClient } from "../server/cluster/peer-client.ts";
import type { MemberConfig } from "../server/contract/config.ts";
import type { Member } from "../server/contract/member.ts";
import type { SecondClusterPeer } from "../server/contract/second-cluster.ts";
import { RemovedError, StartError, UsedIdError } from "../server/contract/start-error.ts";
import { registerJoinEndpoints } from "./admit-member.ts";
import { BackupSource, type BackupSourceOptions } from "./backup-source.ts";
import type { BootstrapPlan } from "./bootstrap-plan.ts";
import { MemberDirectory, type UnusableContents } from "./member-directory.ts";
import type { JoinAdmission } from "./protocol.ts";
import { withClient } from "./request-admission.ts";
import { SecondClusterCheck } from "./second-cluster.ts";
import { currentMembers } from "./survey.ts";
import { RevertedAdmission, JoinBlockedError } from "./join-blocked.ts";
import { type Decision, rejoinDelayMs, WaitingMember } from "./waiting-member.ts";

/** The pause between attempts grows with the time for which the reason has been the same. */
const retryMs = { first: 250, max: 2_000 };
/** After a start that failed although the member was added. Each such attempt changes the membership twice. */
const failedStartRetryMs = { first: 2_000, max: 300_000 };
/** After the cluster could not reach the added member. The learner's place is free during this pause. */
const revertedRetryMs = { first: 30_000, max: 300_000 };
const reminderMs = 30_000;
const orphanCheckMs = 5_000;
const voterPollMs = 100;
const rolePollMs = 1_000;
/** The cluster has one voter less until the promotion, so it comes sooner than with `--quorate-auto-promote`. */
const promotion = { caughtUpMs: 3_000, retryMs: 3_000 };

export interface AutoJoinOptions {
  readonly config: MemberConfig;
  readonly platform: Platform;
  readonly backups: BackupSourceOptions;
  readonly mayRestore: boolean;
  readonly dnsName?: string | undefined;
  /** Connects to client URLs with this member's certificate. */
  readonly connect: ClusterAccess["connect"];
  /** Called when the member begins to wait, with the server for its peer port. */
  readonly onWaiting: (server: PeerServer) => void;
}

export class AutoJoin {
  readonly #options: AutoJoinOptions;
  readonly #log: Logger;
  readonly #directory: MemberDirectory;
  #waiting: WaitingMember | undefined;
  #secondCluster: SecondClusterCheck | undefined;
  readonly #revertedBackoff = new Backoff(revertedRetryMs);
  #isManualLearner = false;
  #logged = { reason: "", sinceMs: 0, atMs: 0 };

  constructor(options: AutoJoinOptions) {
    this.#options = options;
    this.#log = options.platform.log.withCaller("auto-join/auto-join.ts");
    this.#directory = new MemberDirectory(options.config, options.platform);
  }

  /**
   * Call with the data directory locked. With valid data, it does not contact any peer.
   *
   * @param start - starts the member; it may be called several times.
   */
  async start(start: (config: MemberConfig) => Promise<Member>): Promise<Member> {
    const { config, platform } = this.#options;
    const directory = this.#directory;
    const backoff = new Backoff(failedStartRetryMs);
    for (;;) {
      const contents = directory.inspect();
      const decision = contents.kind === "data" ? { plan: directory.record.plan } : await this.#decide(contents);
      if (decision === undefined) continue;
      if ("admission" in decision) this.#prepareToJoin(decision.admission, contents.kind);
      try {
        const member = await start(configFor(config, decision));
        // No Raft message has been sent yet: that takes an iteration of the event loop.
        const { claim, plan } = directory.record;
        if (claim !== undefined) directory.record = { plan };
        return member;
      } catch (error) {
        if (error instanceof RemovedError || error instanceof UsedIdError) {
          this.#log.warn("this data directory can no longer take part in its cluster", { error });
          directory.markRemoved();
        } else if ("admission" in decision && error instanceof StartError && !directory.hasWal) {
          this.#report(error);
          await sleep(platform.clock, backoff.nextMs());
        } else {
          throw error;
        }
      }
    }
  }

  /** Call before the member's own server takes over the peer port. */
  attach(member: Member, server: PeerServer): void {
    this.close();
    const check = new SecondClusterCheck(member, this.#options);
    this.#secondCluster = check;
    check.start(server);
    registerJoinEndpoints(server, member, this.#directory.record.plan, () => check.isServing);
    member.lifecycle.after(orphanCheckMs, () => void this.#checkOrphan(member));
    if (this.#directory.record.wasAdmitted !== true) this.#followRole(member);
  }

  secondClusterPeers(): SecondClusterPeer[] {
    return this.#secondCluster?.reports.peers() ?? [];
  }

  close(): void {
    this.#waiting?.close();
  }

  /** Call before starting a member that the cluster has added as a learner, and that is meant to vote. */
  noteAdmitted(): void {
    this.#directory.record = { wasAdmitted: true };
  }

  /** Call as soon as the member knows of its removal: the process may be stopped right after it. */
  noteRemoved(wasRunning: boolean): void {
    try {
      if (this.#isManualLearner) this.#directory.record = { ...this.#directory.record, wasManualLearner: true };
      this.#directory.markRemoved(wasRunning ? this.#options.platform.clock.now() + rejoinDelayMs : 0);
    } catch (error) {
      this.#log.warn("failed to record the removal of this member", { error });
    }
  }

  /**
   * Call before the process exits with a fatal error. A volume that was rolled back has lost acknowledged entries and
   * votes, so the next start replaces the member.
   */
  noteFailed(error: Error): void {
    if (!(error instanceof LogMismatchError)) return;
    this.#log.warn("the data directory is an older copy; after a restart, this member quarantines it and rejoins");
    this.noteRemoved(false);
  }

  /** Call when the member is ready, and admit clients afterwards. @throws {Error} if the member stops first. */
  async prepareToServe(member: Member): Promise<void> {
    await this.#secondCluster?.pass((wait) => this.#report(wait));
    await this.#becomeVoter(member);
  }

  /** Promotes a learner that auto-join has added. A learner would reject most requests. */
  async #becomeVoter(member: Member): Promise<void> {
    const { membership, memberId, lifecycle, alarms } = member;
    const isVoter = (): boolean => membership.member(memberId)?.isLearner === false;
    if (isVoter() || this.#directory.record.wasAdmitted !== true) return;
    promoteWhenReady(member, { ...promotion, fallback: () => this.#promoteAsClient(member) });
    while (!isVoter()) {
      await sleep(member.platform.clock, voterPollMs);
      if (lifecycle.isStopping) throw new Error("the member stopped before its promotion");
    }
    // The ID in the alarm does not prove which member was wrong, so it is not disarmed automatically.
    if (!alarms.isRaised(AlarmType.Corrupt)) return;
    const advice = "compare the members with `quorate doctor`; if their data is equal, run `quorate disarm CORRUPT`";
    this.#log.warn("this member has joined, but the CORRUPT alarm is still active", { advice });
  }

  /** A disk error ends the process, like any other at startup. */
  #prepareToJoin({ origin = {} }: JoinAdmission, contents: UnusableContents["kind"] | "data"): void {
    assert(contents === "empty" || contents === "removed", "only an empty or removed member joins a cluster");
    const { joining } = this.#directory.record;
    if (contents === "removed") {
      const fields = { "set-aside": this.#directory.quarantine() };
      this.#log.warn("the data of the removed member is quarantined and may be deleted", fields);
    }
    this.#directory.record = { joining, wasAdmitted: true };
    this.#directory.inheritOrigin(origin);
  }

  /** Remembers the member's last role, which the membership no longer has after the removal. */
  #followRole(member: Member): void {
    const own = member.membership.member(member.memberId);
    if (own !== undefined) this.#isManualLearner = own.isLearner;
    if (own?.isLearner !== false) member.lifecycle.after(rolePollMs, () => this.#followRole(member));
  }

  /** @returns undefined after a pause, if the member must go on waiting. */
  async #decide(contents: UnusableContents): Promise<Decision | undefined> {
    const { config, platform, backups, onWaiting } = this.#options;
    if (this.#waiting === undefined) {
      const localUrls = config.initialCluster.flatMap(({ peerUrls }) => peerUrls);
      const own = { directory: this.#directory, backups: new BackupSource(backups, platform, localUrls) };
      this.#waiting = new WaitingMember({ ...this.#options, ...own });
      onWaiting(this.#waiting.server);
    }
    try {
      return await this.#waiting.decide(contents);
    } catch (error) {
      if (error instanceof InvariantError) throw error;
      const unchangedMs = this.#report(error);
      if (error instanceof RevertedAdmission) {
        await sleep(platform.clock, this.#revertedBackoff.nextMs());
      } else {
        await sleep(platform.clock, Math.min(retryMs.first + unchangedMs / 10, retryMs.max));
      }
      return undefined;
    }
  }

  /** Logs a new reason immediately, and an unchanged one periodically. @returns the time since it last changed. */
  #report(error: unknown): number {
    const nowMs = this.#options.platform.clock.monotonic();
    const reason = messageOf(error);
    const isNew = reason !== this.#logged.reason;
    if (isNew || nowMs - this.#logged.atMs >= reminderMs) {
      this.#logged = { reason, sinceMs: isNew ? nowMs : this.#logged.sinceMs, atMs: nowMs };
      const advice = error instanceof JoinBlockedError ? error.advice : undefined;
      this.#log.warn("waiting to join a cluster", advice === undefined ? { reason } : { reason, advice });
    }
    return nowMs - this.#logged.sinceMs;
  }

  /**
   * With authentication, a leader without auto-join accepts a promotion only from root. The request goes to the leader,
   * because an upstream follower may forward it without the identity in the client certificate.
   */
  #promoteAsClient({ membership, memberId, raft }: Member): Promise<unknown> {
    const endpoints = membership.member(raft.leaderId)?.clientUrls ?? [];
    return withClient(this.#options, endpoints, (client) =>
      client.call(methods.memberPromote, { ID: memberId }, { timeoutMs: 10_000 }),
    );
  }

  /**
   * A member that restarts before it has received the membership does not know its current peers. If it was removed
   * meanwhile, they do not dial it either. Any other member relies on its peers to report the removal: a list that lacks
   * it may also come from a volume that was rolled back.
   */
  async #checkOrphan(member: Member): Promise<void> {
    const { config, platform } = this.#options;
    const { lifecycle, memberId, clusterId } = member;
    if (member.isReady) return;
    const urls = config.initialCluster.flatMap(({ name, peerUrls }) => (name === config.name ? [] : peerUrls));
    const client = createPeerClient(config, platform);
    const lists = await Promise.all(urls.map((url) => currentMembers(client, url)));
    client.close();
    if (lifecycle.isStopping) return;
    if (lists.some((list) => list?.clusterId === clusterId && !list.members.some(({ id }) => id === memberId))) {
      const knowsPeers = member.membership.member(memberId) !== undefined;
      if (!knowsPeers && member.integrity.isolatedMemberIds.length === 0) return lifecycle.removed(0);
      const advice = `if that peer's volume is an older copy, empty it; if this member was removed, move ${this.#directory.paths} away and restart it`;
      this.#report(
        new JoinBlockedError(
          "a peer with a quorum does not list this member, and has not reported its removal",
          advice,
        ),
      );
    }
    const foreign = lists.find((list) => list !== undefined && list.clusterId !== clusterId);
    if (foreign !== undefined) {
      const reason = `this member has data of cluster ${formatId(clusterId)}, but its peers form ${formatId(foreign.clusterId)}`;
      this.#report(
        new JoinBlockedError(reason, `to join them, move ${this.#directory.paths} away and restart this member`),
      );
    }
    lifecycle.after(orphanCheckMs, () => void this.#checkOrphan(member));
  }
}

/** Only a plan can bootstrap a cluster. It is also needed to complete an interrupted first start. */
function configFor(config: MemberConfig, decision: Decision | { plan: BootstrapPlan | undefined }): MemberConfig {
  const existing = { ...config, discovery: undefined, initialClusterState: "existing" } as const;
  if ("admission" in decision) return { ...existing, admission: decision.admission };
  if (decision.plan === undefined) return existing;
  const { token, initialCluster } = decision.plan;
  const planned = { initialCluster: parseUrlsMap(initialCluster), initialClusterToken: token };
  return { ...existing, ...planned, initialClusterState: "new" };
}
