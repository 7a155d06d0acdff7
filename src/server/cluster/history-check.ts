/**
 * Decides whether a peer may exchange Raft messages with this member. Raft assumes that an ID stands for one log and one
 * vote forever; a lost volume breaks that assumption in two ways:
 *
 *     this member is empty, and the peer lists it as started   its ID was used before: it exits
 *     the two members have different histories                 they isolate each other, and no data is changed
 *
 * The argument is in docs/decisions/0015-member-identity.md.
 */
import { asError } from "../../base/errors.ts";
import { formatId, isPublished } from "../../membership/member.ts";
import type { PeerClient } from "../../peer/client.ts";
import type { HistoryReport } from "../../peer/history-handler.ts";
import type { Logger } from "../../platform/logger.ts";
import { type Message, MessageType, NONE } from "../../wire/raft/types.ts";
import { deriveMemberId } from "../consensus/ids.ts";
import { requestTimeoutMs } from "../contract/config.ts";
import { UsedIdError } from "../contract/start-error.ts";
import { raiseAlarm } from "./corruption-check.ts";
import { DirectoryIdentity } from "./directory-identity.ts";
import { DirectoryRecorder, type PeerReport } from "./directory-recorder.ts";
import { hasForcedMarker } from "./forced-marker.ts";
import { BOOTSTRAP_TERM, LogHistory } from "./log-history.ts";
import { type Admission, type GateCheck, PeerGate, type PeerGateParts } from "./peer-gate.ts";
import { detectRestore } from "./restored-marker.ts";
import { type Difference, StateComparison, type StateComparisonParts } from "./state-comparison.ts";
import { writeUsedIdMarker } from "./used-id-marker.ts";

const REMINDER_MS = 30_000;
const RETRY_MS_MAX = 60_000;
const UNDECIDED = Symbol("undecided");
const advice =
  "a cluster was bootstrapped or restored twice under the same IDs. To keep the data of one member, stop all members " +
  "and run `quorate recover --from DATA_DIR` with only its directory; to discard it, run `quorate member replace`";

export interface HistoryCheckParts extends StateComparisonParts {
  readonly urlsOf: (peerId: bigint) => readonly string[];
  readonly release: PeerGateParts["release"];
}

/** A comparison that continues after the peer was admitted. */
interface PendingComparison {
  mayLackOwnHistory: boolean;
  resetBackoff: () => void;
}

export class HistoryCheck {
  readonly gate: PeerGate;
  readonly log: LogHistory;
  readonly comparison: StateComparison;
  /** The process started on a directory in which the member had not taken part in a cluster. */
  readonly startedNew: boolean;
  readonly #parts: HistoryCheckParts;
  readonly #logger: Logger;
  readonly #memberId: bigint;
  readonly #identity: DirectoryIdentity;
  readonly #recorder: DirectoryRecorder;
  readonly #isRestored: boolean;
  readonly #isForced: boolean;
  /** Why each isolated peer differs. */
  readonly #differences = new Map<bigint, string>();
  readonly #pending = new Map<bigint, PendingComparison>();
  /** While this member is new: the highest term for which each peer was checked. */
  readonly #checkedTerms = new Map<bigint, number>();

  constructor(parts: HistoryCheckParts) {
    const { bootstrapped, applied, platform, log, lifecycle } = parts.base;
    const { storage, hardState, dirs } = bootstrapped;
    this.#parts = parts;
    this.#logger = log.withCaller("server/cluster/history-check.ts");
    this.#memberId = bootstrapped.memberId;
    this.log = new LogHistory(storage, applied, bootstrapped);
    this.comparison = new StateComparison(parts);
    this.gate = new PeerGate({
      clock: platform.clock,
      after: (ms, action) => {
        if (!lifecycle.isStopping) lifecycle.after(ms, action);
      },
      release: parts.release,
      check: (peer) => this.check(peer),
    });
    this.#isRestored = detectRestore(parts.base);
    this.#isForced = bootstrapped.saveForced !== undefined || hasForcedMarker(platform.disk, dirs.memberDir);
    this.#identity = new DirectoryIdentity(parts.base);
    // Upstream and earlier releases, which create no directory ID, publish a member as soon as it knows the leader.
    const mayHavePublished = !this.#identity.hasId && hardState.term > BOOTSTRAP_TERM;
    this.startedNew = !this.log.hasLeaderEntry && !mayHavePublished;
    if (this.startedNew) this.#identity.renew();
    this.#recorder = new DirectoryRecorder({
      base: parts.base,
      identity: this.#identity,
      log: this.log,
      isAdmitted: (peerId) => this.gate.isOpen(peerId) && parts.urlsOf(peerId).length > 0,
      fetchReport: (peerId) => this.#fetchReport(peerId),
    });
  }

  start(): void {
    this.#parts.base.lifecycle.every(REMINDER_MS, () => {
      for (const [peerId, difference] of this.#differences) {
        if (this.#parts.urlsOf(peerId).length > 0) this.#logIsolation(peerId, difference);
      }
    });
  }

  get isolatedPeerIds(): bigint[] {
    return [...this.#differences.keys()];
  }

  report(index: number): HistoryReport {
    const { directories, initialState } = this.#identity;
    return { ...this.log.report(index), directories, initialState };
  }

  /** Whether an incoming message may be stepped now. Otherwise pass it to {@link PeerGate.hold}. */
  admits(message: Message): boolean {
    const { from, term } = message;
    // A peer that knew nothing of this ID may have caught up since, so every election repeats the check.
    if (this.#isNew && term > (this.#checkedTerms.get(from) ?? 0)) {
      this.#checkedTerms.set(from, term);
      this.gate.close(from);
    }
    if (!this.gate.isOpen(from)) return false;
    const difference = this.#contradiction(message);
    if (difference !== undefined) this.isolate(from, difference);
    return difference === undefined;
  }

  /** Within one history, the current leader has every entry that any member has committed. */
  #contradiction(message: Message): Difference {
    const { node } = this.#parts.base.consensus;
    if (this.log.contradicts(message, node.term)) {
      return "the peer is the leader, but lacks an entry that this member has committed";
    }
    const isAcknowledgement = message.type === MessageType.AppResp && !message.reject && message.term === node.term;
    if (!isAcknowledgement || !node.isLeader || message.index <= node.lastIndex) return undefined;
    return "this member is the leader, but lacks an entry that the peer has committed";
  }

  /** No request of this member is served through a peer that may lack its history. */
  withholds({ type, to }: Message): boolean {
    return (
      (type === MessageType.Prop || type === MessageType.ReadIndex) && this.#pending.get(to)?.mayLackOwnHistory === true
    );
  }

  async check({ peerId, isRunning, wasIsolated }: GateCheck): Promise<Admission> {
    const report = await this.#fetchReport(peerId);
    if (this.#parts.base.lifecycle.isStopping && report === undefined) return "isolated";
    // A removed peer needs no further check.
    if (wasIsolated && this.#parts.urlsOf(peerId).length === 0) return "isolated";
    // With a one-way connection, an established member relies on the check that the peer makes.
    if (report === undefined) return isRunning && !wasIsolated && !this.#isNew ? this.#admit(peerId) : "unreachable";
    const difference = await this.#findDifference(peerId, report, wasIsolated);
    if (difference === UNDECIDED) return "unreachable";
    if (difference === undefined) {
      this.#differences.delete(peerId);
      const pending = this.#pending.get(peerId);
      if (pending !== undefined && this.#listsThisMember(report)) pending.mayLackOwnHistory = false;
      pending?.resetBackoff();
      this.#recorder.admitted(peerId, report);
      return this.#admit(peerId);
    }
    this.isolate(peerId, difference);
    this.#reactToSecondCluster(peerId, report);
    return "isolated";
  }

  /**
   * Whether the data of the peers may replace this member's: one of them knows it as a started member, and none has a
   * different history. Works before the member runs.
   */
  async sharesHistory(): Promise<boolean> {
    const peers = this.#parts.state.membership.members().filter(({ id }) => id !== this.#memberId);
    const responses = await Promise.all(peers.map(({ id, peerUrls }) => this.#fetchReport(id, peerUrls)));
    return (
      responses.some((report) => report !== undefined && this.#listsThisMember(report)) &&
      responses.every((report, at) => this.#compareHistory(peers[at].id, report?.history)?.difference === undefined)
    );
  }

  isolate(peerId: bigint, difference: string): void {
    this.gate.isolate(peerId);
    if (!this.#differences.has(peerId)) this.#logIsolation(peerId, difference);
    this.#differences.set(peerId, difference);
  }

  /** Stops this member, whose ID another data directory has used. */
  failWithUsedId(): void {
    const { config, platform, bootstrapped, lifecycle } = this.#parts.base;
    if (lifecycle.isStopping) return;
    try {
      writeUsedIdMarker(platform.disk, bootstrapped.dirs.memberDir);
    } catch (error) {
      this.#logger.warn("failed to record that the member ID was already used", { error });
    }
    lifecycle.fail(new UsedIdError(formatId(this.#memberId), config));
  }

  /** The only voter commits every membership change itself, so it never needs a peer that it does not know yet. */
  #admit(peerId: bigint): Admission {
    return this.#isOnlyVoter && this.#parts.state.membership.member(peerId) === undefined ? "unreachable" : "open";
  }

  get #isOnlyVoter(): boolean {
    const voters = this.#parts.state.membership.voters();
    return voters.length === 1 && voters[0].id === this.#memberId;
  }

  /**
   * No peer can know a publication from this directory. A member publishes only after its WAL has an entry of a leader,
   * and the only voter is the first to apply its publication.
   */
  get #isNew(): boolean {
    if (!this.startedNew) return false;
    if (!this.log.hasLeaderEntry) return true;
    return this.#isOnlyVoter && !isPublished(this.#parts.state.membership.member(this.#memberId));
  }

  async #findDifference(
    peerId: bigint,
    report: PeerReport,
    wasIsolated: boolean,
  ): Promise<Difference | typeof UNDECIDED> {
    const { membership } = this.#parts.state;
    const { url, members, history } = report;
    const peer = members.find(({ id }) => id === peerId);
    const listsThisMember = this.#listsThisMember(report);
    if (this.#isNew && (listsThisMember || history?.publishing.includes(this.#memberId) === true)) {
      // Members may be restored one after another while the rest of the old cluster still runs.
      if (!this.#isRestored) this.failWithUsedId();
      return "the peer belongs to a cluster in which this member's ID was already used";
    }
    const compared = this.#compareHistory(peerId, history);
    if (compared !== undefined) return compared.difference;
    if (peer === undefined || !isPublished(peer)) {
      // An initial member may have been restored from another snapshot. A quorate member checks that itself.
      const isUnverified = history === undefined && peer !== undefined && peer.name !== "";
      if (isUnverified) void this.#compareLater(peerId, url, false);
      return undefined;
    }
    const isPublishedLocally = isPublished(membership.member(this.#memberId));
    const mayLackOwnHistory = isPublishedLocally && !listsThisMember;
    const mayLackPeerHistory = isPublishedLocally && !isPublished(membership.member(peerId));
    if (!mayLackOwnHistory && !mayLackPeerHistory) return undefined;
    // One of the two either lags since the other's first start, or belongs to a cluster that formed without the other.
    const { comparison } = this;
    const publication = mayLackOwnHistory ? comparison.ownPublication(url) : comparison.peerPublication(peer);
    const found = await this.#decide(publication, () => comparison.commonRevision(url));
    if (found !== undefined) return found.difference;
    if (wasIsolated) return UNDECIDED;
    void this.#compareLater(peerId, url, mayLackOwnHistory);
    return undefined;
  }

  /** @returns undefined if undecided. */
  #compareHistory(peerId: bigint, history: HistoryReport | undefined): { readonly difference: Difference } | undefined {
    if (history === undefined) return undefined;
    if (this.#identity.beganDifferently(history)) {
      return { difference: "the members first started with different leases, users, roles or alarms" };
    }
    const logs = this.log.compare(history.entries);
    if (logs !== "unknown") return { difference: logs === "same" ? undefined : "the committed Raft entries differ" };
    const memberId = this.#identity.findConflict(peerId, history);
    if (memberId === undefined) return undefined;
    return { difference: `member ${formatId(memberId)} has started with two different data directories` };
  }

  /** The linearizable read may need this very connection, so the wait is limited. @returns undefined if undecided. */
  async #decide(
    publication: Promise<Difference>,
    compareHashes: () => Promise<Difference>,
  ): Promise<{ readonly difference: Difference } | undefined> {
    const limitMs = this.#parts.base.config.electionTimeoutMs;
    const limited = (comparing: Promise<Difference>) =>
      Promise.race([comparing.then((difference) => ({ difference })), this.#pause(limitMs)]).catch(() => undefined);
    const found = await limited(publication);
    if (found !== undefined) return found;
    const hashes = await limited(compareHashes());
    return hashes?.difference === undefined ? undefined : hashes;
  }

  /** Repeats the comparison while the peer stays connected, until both members are up to date and it succeeds. */
  async #compareLater(peerId: bigint, url: string, mayLackOwnHistory: boolean): Promise<void> {
    const { config, lifecycle } = this.#parts.base;
    const running = this.#pending.get(peerId);
    if (running !== undefined) {
      running.mayLackOwnHistory = mayLackOwnHistory;
      return;
    }
    let delayMs = config.heartbeatIntervalMs;
    let wake: (() => void) | undefined;
    const resetBackoff = (): void => {
      delayMs = config.heartbeatIntervalMs;
      if (wake !== undefined) lifecycle.after(delayMs, wake);
    };
    const pause = (): Promise<void> =>
      new Promise((resolve) => {
        wake = resolve;
        lifecycle.after(delayMs, resolve);
      });
    const pending = { mayLackOwnHistory, resetBackoff };
    this.#pending.set(peerId, pending);
    this.#logger.info("started comparing the data of a peer", { "remote-peer-id": formatId(peerId) });
    for (;;) {
      await pause();
      // While requests are withheld, an attempt needs no hash, and a long delay would be an outage.
      delayMs = Math.min(2 * delayMs, pending.mayLackOwnHistory ? config.electionTimeoutMs : RETRY_MS_MAX);
      if (lifecycle.isStopping || this.gate.isIsolated(peerId) || this.#parts.urlsOf(peerId).length === 0) break;
      if (!this.gate.isOpen(peerId)) continue;
      try {
        let difference = await this.comparison.ownPublication(url);
        if (difference === undefined) pending.mayLackOwnHistory = false;
        difference ??= await this.comparison.caughtUp(url);
        if (difference === undefined) break;
        this.isolate(peerId, difference);
        // The peer has been admitted, so it may be serving already.
        this.#raiseAlarm(peerId);
      } catch (error) {
        this.#logger.debug("cannot compare the history of a peer yet", { "remote-peer-id": formatId(peerId), error });
      }
    }
    this.#pending.delete(peerId);
    this.#logger.info("stopped comparing the data of a peer", { "remote-peer-id": formatId(peerId) });
  }

  /** The peer has a different history. If this member served in it too, the local cluster may be the second one. */
  #reactToSecondCluster(peerId: bigint, report: PeerReport): void {
    if (this.#isRestored || this.#isForced) return;
    if (!this.#listsThisMember(report) && !this.#listsReplacement(report)) return;
    const { membership } = this.#parts.state;
    const peer = membership.member(peerId);
    if (isPublished(peer)) return;
    // Upstream and earlier releases leave no marker of --force-new-cluster.
    if (peer === undefined && report.members.some(({ id }) => membership.isRemoved(id))) return;
    if (peer === undefined && this.startedNew) this.failWithUsedId();
    else this.#raiseAlarm(peerId);
  }

  #raiseAlarm(peerId: bigint): void {
    const { consensus, lifecycle, config } = this.#parts.base;
    const retry = (): void => lifecycle.after(config.electionTimeoutMs, () => this.#raiseAlarm(peerId));
    if (!this.gate.isIsolated(peerId) || this.#parts.state.membership.isRemoved(peerId)) return;
    if (consensus.node.lead === NONE) return retry();
    const proposeAlarm = (request: Uint8Array): void =>
      consensus.propose("alarm", request, (error) => error === undefined || retry());
    raiseAlarm({ proposeAlarm }, peerId);
  }

  #listsThisMember({ members }: PeerReport): boolean {
    return isPublished(members.find(({ id }) => id === this.#memberId));
  }

  /**
   * Whether this member is an initial member, and the peer lists its URL under another ID. An added member is exempt: it
   * may have taken over that URL in a restored or forced cluster.
   */
  #listsReplacement({ members }: PeerReport): boolean {
    const { initialAdvertisePeerUrls: urls, initialClusterToken } = this.#parts.base.config;
    if (deriveMemberId(urls, initialClusterToken) !== this.#memberId) return false;
    return members.some(({ id, peerUrls }) => id !== this.#memberId && peerUrls.some((url) => urls.includes(url)));
  }

  /** Undefined if no URL of the peer responds for this cluster. */
  async #fetchReport(peerId: bigint, urls = this.#parts.urlsOf(peerId)): Promise<PeerReport | undefined> {
    const { base, client } = this.#parts;
    try {
      return await Promise.any(urls.map((url) => this.#fetchFrom(client, url, requestTimeoutMs(base.config))));
    } catch (error) {
      const fields = { "remote-peer-id": formatId(peerId), error: asError(error) };
      this.#logger.debug("cannot fetch the history of a peer", fields);
      return undefined;
    }
  }

  async #fetchFrom(client: PeerClient, url: string, timeoutMs: number): Promise<PeerReport> {
    // In this order, a publication that the peer applies meanwhile appears in one of the responses.
    const history = await client.history(url, this.log.committed, timeoutMs);
    const { clusterId, members } = await client.members(url, timeoutMs);
    if (clusterId !== this.#parts.base.bootstrapped.clusterId) throw new Error("cluster ID mismatch");
    return { url, members, history };
  }

  #logIsolation(peerId: bigint, difference: string): void {
    if (this.#parts.base.lifecycle.isStopping) return;
    this.#logger.error("isolated a peer whose history differs from this member's", {
      "local-member-id": formatId(this.#memberId),
      "remote-peer-id": formatId(peerId),
      difference,
      advice,
    });
  }

  /** Never resolves if the member stops first. */
  #pause(ms: number): Promise<undefined> {
    return new Promise((resolve) => this.#parts.base.lifecycle.after(ms, () => resolve(undefined)));
  }
}
