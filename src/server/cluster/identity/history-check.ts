/**
 * Decides whether a peer may exchange Raft messages with this member. Raft assumes that an ID stands for one log and one vote
 * forever, which a lost volume or a restore breaks. Members with different histories isolate each other; neither stops, raises
 * an alarm or changes data. The rules and their argument are in docs/decisions/0015-member-identity.md.
 */
import { Backoff } from "../../../base/backoff.ts";
import { formatId, isPublished } from "../../../membership/member.ts";
import type { HistoryReport } from "../../../peer/history-handler.ts";
import type { PeerLink } from "../../../peer/peer.ts";
import type { Logger } from "../../../platform/logger.ts";
import { type Message, MessageType, NONE } from "../../../wire/raft/types.ts";
import { DirectoryIdentity } from "./directory-identity.ts";
import { DirectoryRecorder } from "./directory-recorder.ts";
import { IsolatedPeers } from "./isolated-peers.ts";
import { LogHistory } from "./log-history.ts";
import { type Admission, type GateCheck, PeerGate, type PeerGateParts } from "./peer-gate.ts";
import { listsAsStarted, type PeerReport, PeerReports } from "./peer-reports.ts";
import { RemovalCheck } from "./removal-check.ts";
import { type ComparedPeer, type Difference, StateComparison, type StateComparisonParts } from "./state-comparison.ts";
import { UsedIdCheck } from "./used-id-check.ts";

const RETRY_MS_MAX = 60_000;
/** A peer that can dial this member does so within this time. */
const DIAL_BACK_MS = 3_000;
const UNDECIDED = Symbol("undecided");

export interface HistoryCheckParts extends StateComparisonParts {
  readonly urlsOf: (peerId: bigint) => readonly string[];
  readonly linkOf: (peerId: bigint) => PeerLink | undefined;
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
  readonly usedId: UsedIdCheck;
  readonly removal: RemovalCheck;
  readonly isolated: IsolatedPeers;
  readonly #parts: HistoryCheckParts;
  readonly #logger: Logger;
  readonly #memberId: bigint;
  readonly #identity: DirectoryIdentity;
  readonly #recorder: DirectoryRecorder;
  readonly #reports: PeerReports;
  readonly #pending = new Map<bigint, PendingComparison>();
  /** The highest term for which each peer was checked, where every term needs another check. */
  readonly #checkedTerms = new Map<bigint, number>();

  constructor(parts: HistoryCheckParts) {
    const { bootstrapped, applied, platform, log, lifecycle } = parts.base;
    this.#parts = parts;
    this.#logger = log.withCaller("server/cluster/identity/history-check.ts");
    this.#memberId = bootstrapped.memberId;
    this.log = new LogHistory(bootstrapped.storage, applied, bootstrapped, parts.base.consensus.ahead);
    this.comparison = new StateComparison(parts);
    this.gate = new PeerGate({
      clock: platform.clock,
      after: (ms, action) => {
        if (!lifecycle.isStopping) lifecycle.after(ms, action);
      },
      release: parts.release,
      // Proposals may be waiting for the verdict.
      check: (peer) => this.check(peer).finally(() => parts.base.scheduler.schedule()),
    });
    const reports = new PeerReports({ ...parts, log: this.log });
    this.#reports = reports;
    this.#identity = new DirectoryIdentity(parts.base);
    this.isolated = new IsolatedPeers({ ...parts, reports });
    this.usedId = new UsedIdCheck({ ...parts, log: this.log, identity: this.#identity, reports });
    this.removal = new RemovalCheck({ ...parts, log: this.log, reports, isolate: (id, why) => this.isolate(id, why) });
    this.#recorder = new DirectoryRecorder({
      base: parts.base,
      identity: this.#identity,
      log: this.log,
      isAdmitted: (peerId) => this.gate.isOpen(peerId) && parts.urlsOf(peerId).length > 0,
      fetchReport: (peerId) => this.#reports.fetch(peerId),
    });
  }

  start(): void {
    this.usedId.start();
    this.isolated.start();
  }

  report(index: number): HistoryReport {
    const { directories, initialState } = this.#identity;
    return { ...this.log.report(index), directories, initialState };
  }

  /** Whether this member knows no publication of the peer. */
  isUnstarted(peerId: bigint): boolean {
    return !isPublished(this.#parts.state.membership.member(peerId)) && !this.log.publishing().includes(peerId);
  }

  /** Whether the peer has dialed this member, but not the reverse. */
  cannotDial(peerId: bigint): boolean {
    const link = this.#parts.linkOf(peerId);
    return link !== undefined && link.hasInbound && !link.hasOutbound;
  }

  /** Whether an incoming message may be stepped now. Otherwise pass it to {@link PeerGate.hold}. */
  admits(message: Message): boolean {
    const { from, term } = message;
    // A peer that knew nothing of this ID may have caught up since, so every election repeats the check.
    if (this.usedId.isNew) this.#checkAgainIn(term, from);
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

  /** A peer outside the membership has dialed, as it does continually. Either this member lags, or the histories differ. */
  nonMemberDialed(peerId: bigint): void {
    const { lifecycle, applied } = this.#parts.base;
    // After a rollback, the peer's log extends the local one until this cluster elects a leader.
    if (lifecycle.isReady) this.#checkAgainIn(applied.term, peerId);
    this.isolated.seen(peerId);
    this.gate.checkIfDue(peerId);
  }

  async check(request: GateCheck): Promise<Admission> {
    const { peerId, wasIsolated } = request;
    const report = await this.#reports.fetch(peerId);
    if (this.#parts.base.lifecycle.isStopping && report === undefined) return "isolated";
    // A removed peer needs no further check.
    if (wasIsolated && this.#parts.urlsOf(peerId).length === 0) return "isolated";
    const difference = await this.#judge(request, report);
    if (difference === UNDECIDED) return "unreachable";
    if (difference !== undefined) {
      this.isolate(peerId, difference);
      return "isolated";
    }
    this.isolated.delete(peerId);
    if (report !== undefined) {
      const pending = this.#pending.get(peerId);
      if (pending !== undefined && listsAsStarted(report, this.#memberId)) pending.mayLackOwnHistory = false;
      pending?.resetBackoff();
      this.#recorder.admitted(peerId, report);
    }
    return "open";
  }

  /**
   * Whether the data of the peers may replace this member's: one of them knows it as a started member, and none has a
   * different history. Works before the member runs.
   */
  async sharesHistory(): Promise<boolean> {
    const peers = this.#parts.state.membership.members().filter(({ id }) => id !== this.#memberId);
    const responses = await Promise.all(peers.map(({ id, peerUrls }) => this.#reports.fetch(id, { urls: peerUrls })));
    return (
      responses.some((report) => report !== undefined && listsAsStarted(report, this.#memberId)) &&
      responses.every((report, at) => this.#compareHistory(peers[at].id, report?.history)?.difference === undefined)
    );
  }

  isolate(peerId: bigint, difference: string): void {
    this.gate.isolate(peerId);
    this.isolated.add(peerId, difference);
  }

  #checkAgainIn(term: number, peerId: bigint): void {
    if (term <= (this.#checkedTerms.get(peerId) ?? 0)) return;
    this.#checkedTerms.set(peerId, term);
    this.gate.close(peerId);
  }

  /** Applies the rules in order. @param report - undefined if the peer cannot be dialed. */
  async #judge(
    { peerId, isRunning, wasIsolated }: GateCheck,
    report: PeerReport | undefined,
  ): Promise<Difference | typeof UNDECIDED> {
    if (this.usedId.isProvenBy(peerId, report)) {
      return "the peer belongs to a cluster in which this member's ID was already used";
    }
    const outside = await this.#checkMembership(peerId);
    if (outside !== undefined) return outside;
    if (report !== undefined) return this.#findDifference(peerId, report, wasIsolated);
    // With a one-way connection, this member relies on the comparison that the peer makes.
    return isRunning && !wasIsolated && (await this.usedId.isRuledOutFor(peerId)) ? undefined : UNDECIDED;
  }

  /** A peer runs only after its addition was committed, so a linearizable read shows every peer of this history. */
  async #checkMembership(peerId: bigint): Promise<Difference | typeof UNDECIDED> {
    const { consensus, lifecycle } = this.#parts.base;
    const { membership } = this.#parts.state;
    const isUnknown = (): boolean => membership.member(peerId) === undefined && !membership.isRemoved(peerId);
    if (!isUnknown()) return undefined;
    const canRead = lifecycle.isReady && consensus.node.lead !== NONE && consensus.node.lead !== peerId;
    const isCurrent = canRead && (await this.#limited(consensus.confirmRead().then(() => true)));
    if (!isUnknown()) return undefined;
    if (isCurrent === true) return "the peer is not a member of this cluster";
    // A lagging member may need this peer for the read. The only voter does not.
    const voters = membership.voters();
    return voters.length === 1 && voters[0].id === this.#memberId ? UNDECIDED : undefined;
  }

  async #findDifference(
    peerId: bigint,
    report: PeerReport,
    wasIsolated: boolean,
  ): Promise<Difference | typeof UNDECIDED> {
    const { membership } = this.#parts.state;
    const { url, members, history } = report;
    const peer = members.find(({ id }) => id === peerId);
    const isPublishedLocally = isPublished(membership.member(this.#memberId));
    const isFirstStart = !isPublishedLocally || !isPublished(peer);
    if (isFirstStart && history !== undefined && this.#identity.beganDifferently(history)) {
      return "the members first started with different leases, users, roles or alarms";
    }
    if (peer !== undefined && peer.name !== "" && !isPublished(peer)) this.#compareInitialMember(peerId, report);
    const compared = this.#compareHistory(peerId, history);
    if (compared !== undefined) return compared.difference;
    if (peer === undefined || !isPublished(peer)) return undefined;
    const mayLackOwnHistory = isPublishedLocally && !listsAsStarted(report, this.#memberId);
    const mayLackPeerHistory = isPublishedLocally && !isPublished(membership.member(peerId));
    if (!mayLackOwnHistory && !mayLackPeerHistory) return undefined;
    // One of the two either lags since the other's first start, or belongs to a cluster that formed without the other.
    const { comparison } = this;
    const publication = mayLackOwnHistory ? comparison.ownPublication(url) : comparison.peerPublication(peer);
    // A member that was added later has no name until its publication.
    const unstarted = mayLackOwnHistory ? members.find(({ id }) => id === this.#memberId) : membership.member(peerId);
    const target = { id: peerId, url, mayBeRestored: (unstarted?.name ?? "") !== "" };
    const found = await this.#decide(publication, () => comparison.commonRevision(target));
    if (found !== undefined) return found.difference;
    if (wasIsolated) return UNDECIDED;
    void this.#compareLater(target, mayLackOwnHistory);
    return undefined;
  }

  /** An initial member may have been restored from another snapshot. A quorate member checks that itself, if it can dial. */
  #compareInitialMember(peerId: bigint, { url, history }: PeerReport): void {
    const { base, linkOf } = this.#parts;
    const peer = { id: peerId, url, mayBeRestored: true };
    if (history === undefined) return void this.#compareLater(peer, false);
    if (base.lifecycle.isStopping) return;
    base.lifecycle.after(DIAL_BACK_MS, () => {
      // A link is also one-way while the peer restarts, but that peer has dialed before.
      const link = linkOf(peerId);
      const isOneWay = link !== undefined && link.hasOutbound && !link.hadInbound;
      if (isOneWay && !this.#pending.has(peerId)) void this.#compareLater(peer, false);
    });
  }

  /** @returns undefined if undecided. */
  #compareHistory(peerId: bigint, history: HistoryReport | undefined): { readonly difference: Difference } | undefined {
    if (history === undefined) return undefined;
    const logs = this.log.compare(history.entries);
    if (logs !== "unknown") return { difference: logs === "same" ? undefined : "the committed Raft entries differ" };
    const memberId = this.#identity.findConflict(peerId, history);
    if (memberId === undefined) return undefined;
    return { difference: `member ${formatId(memberId)} has started with two different data directories` };
  }

  /** @returns undefined if undecided. */
  async #decide(
    publication: Promise<Difference>,
    compareHashes: () => Promise<Difference>,
  ): Promise<{ readonly difference: Difference } | undefined> {
    const limited = (comparing: Promise<Difference>) => this.#limited(comparing.then((difference) => ({ difference })));
    const found = await limited(publication);
    if (found !== undefined) return found;
    const hashes = await limited(compareHashes());
    return hashes?.difference === undefined ? undefined : hashes;
  }

  /** Repeats the comparison while the peer stays connected, until both members are up to date and it succeeds. */
  async #compareLater(peer: ComparedPeer, mayLackOwnHistory: boolean): Promise<void> {
    const { id: peerId, url } = peer;
    const { config, lifecycle } = this.#parts.base;
    const running = this.#pending.get(peerId);
    if (running !== undefined) {
      running.mayLackOwnHistory = mayLackOwnHistory;
      return;
    }
    const backoff = new Backoff({ first: config.heartbeatIntervalMs, max: RETRY_MS_MAX });
    let wake: (() => void) | undefined;
    const resetBackoff = (): void => {
      backoff.reset();
      if (wake !== undefined) lifecycle.after(config.heartbeatIntervalMs, wake);
    };
    const pause = (delayMs: number): Promise<void> =>
      new Promise((resolve) => {
        wake = resolve;
        lifecycle.after(delayMs, resolve);
      });
    const pending = { mayLackOwnHistory, resetBackoff };
    this.#pending.set(peerId, pending);
    this.#logger.info("started comparing the data of a peer", { "remote-peer-id": formatId(peerId) });
    for (;;) {
      // While requests are withheld, an attempt needs no hash, and a long delay would be an outage.
      await pause(backoff.nextMs(pending.mayLackOwnHistory ? config.electionTimeoutMs : RETRY_MS_MAX));
      if (lifecycle.isStopping || this.gate.isIsolated(peerId) || this.#parts.urlsOf(peerId).length === 0) break;
      if (!this.gate.isOpen(peerId)) continue;
      try {
        let difference = await this.comparison.ownPublication(url);
        if (difference === undefined) pending.mayLackOwnHistory = false;
        difference ??= await this.comparison.caughtUp(peer);
        if (difference === undefined) break;
        this.isolate(peerId, difference);
      } catch (error) {
        this.#logger.debug("cannot compare the history of a peer yet", { "remote-peer-id": formatId(peerId), error });
      }
    }
    this.#pending.delete(peerId);
    this.#logger.info("stopped comparing the data of a peer", { "remote-peer-id": formatId(peerId) });
  }

  /** Undefined if it fails or exceeds an election timeout: a linearizable read may need the connection that is being checked. */
  #limited<T>(result: Promise<T>): Promise<T | undefined> {
    const { lifecycle, config } = this.#parts.base;
    const timeout = new Promise<undefined>((resolve) =>
      lifecycle.after(config.electionTimeoutMs, () => resolve(undefined)),
    );
    return Promise.race([result, timeout]).catch(() => undefined);
  }
}
