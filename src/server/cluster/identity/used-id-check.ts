/**
 * Keeps an empty data directory from taking part under a member ID that another directory has used: it would have forgotten its
 * votes and the entries that it acknowledged. This is rule 1 of docs/decisions/0015-member-identity.md, and the only rule
 * that can end the process. It applies only to a first start.
 */
import { formatId } from "../../../membership/member.ts";
import { RateLimitedLogger } from "../../../peer/rate-limited-logger.ts";
import { markers } from "../../../storage/member/file-kinds.ts";
import { MemberFiles } from "../../../storage/member/member-files.ts";
import type { MemberState } from "../../apply/state.ts";
import type { MemberContext } from "../../consensus/member-context.ts";
import { UsedIdError } from "../../contract/start-error.ts";
import type { DirectoryIdentity } from "./directory-identity.ts";
import { isOnlyMember, knownPeers } from "../initial-members.ts";
import { BOOTSTRAP_TERM, type LogHistory } from "./log-history.ts";
import { listsAsStarted, type PeerReport, type PeerReports } from "./peer-reports.ts";

/** Former peers that run dial a member within a second. The only member has no other way to learn of them. */
const FORMER_PEER_DIAL_MS = 3_000;
/** How long after its start the only member counts as just bootstrapped. After a power failure, its peers boot meanwhile. */
const FIRST_START_MS = 300_000;
/** The same for a peer without a quorum, which counts only if it was already running. */
const RUNNING_PEER_MS = 10_000;

export interface UsedIdCheckParts {
  readonly base: MemberContext;
  readonly state: Pick<MemberState, "store" | "membership">;
  readonly log: LogHistory;
  readonly identity: DirectoryIdentity;
  readonly reports: PeerReports;
}

export class UsedIdCheck {
  /** The process started on a directory in which the member had not taken part in a cluster. */
  readonly #startedNew: boolean;
  readonly #parts: UsedIdCheckParts;
  readonly #files: MemberFiles;
  readonly #logLimiter: RateLimitedLogger;
  /** A restore or `--force-new-cluster` reuses the ID on purpose, possibly while the old cluster still runs. */
  readonly #isDeliberate: boolean;
  /** This check ended an earlier start. */
  readonly #wasRefused: boolean;
  /** The peers whose latest posted message stated that they know no publication of this member. */
  readonly #statesUnstarted = new Set<bigint>();
  #startedAtMs = 0;

  /** Call at startup. */
  constructor(parts: UsedIdCheckParts) {
    const { base, log, identity } = parts;
    const { bootstrapped, platform } = base;
    this.#parts = parts;
    this.#files = new MemberFiles(platform.disk, bootstrapped.dirs.memberDir);
    this.#logLimiter = new RateLimitedLogger(platform.clock);
    this.#isDeliberate = bootstrapped.savedSnapshot.term === BOOTSTRAP_TERM || bootstrapped.saveForced !== undefined;
    this.#wasRefused = this.#files.has(markers.usedId);
    // A directory without an ID may come from upstream etcd, which publishes a member as soon as it knows the leader.
    const mayHavePublished = !identity.hasId && bootstrapped.hardState.term > BOOTSTRAP_TERM;
    this.#startedNew = !log.hasLeaderEntry && !mayHavePublished;
    if (this.#startedNew) identity.renew();
    // The directory has since caught up under upstream etcd, so its records describe data that it no longer has.
    else if (this.#wasRefused && !isOnlyMember(bootstrapped)) identity.forget();
  }

  start(): void {
    this.#startedAtMs = this.#parts.base.platform.clock.monotonic();
  }

  /** No peer can know a publication from this directory: a member publishes only after its WAL has an entry of a leader. */
  get isNew(): boolean {
    return this.#startedNew && !this.#parts.log.hasLeaderEntry;
  }

  /** @param publish - called synchronously unless an earlier start was refused, and never if the member stops first. */
  beforePublishing(publish: () => void): void {
    const { lifecycle, log } = this.#parts.base;
    if (!this.#wasRefused) return publish();
    lifecycle.after(this.#hasBootstrappedAlone ? FORMER_PEER_DIAL_MS : 0, () => {
      try {
        // Synchronous, so that it cannot overtake the marker of another refusal. The member is not serving yet.
        this.#files.clear(markers.usedId);
      } catch (error) {
        log.warn("failed to remove the used-id marker", { error });
      }
      publish();
    });
  }

  /**
   * Whether the peer proves that the ID was used. If so the member may exit, now or when the peer has shown a quorum.
   *
   * @param report - undefined if the peer cannot be dialed.
   */
  isProvenBy(peerId: bigint, report: PeerReport | undefined): boolean {
    if (this.#parts.state.membership.isRemoved(peerId)) return false;
    // The cluster ID is derived from the initial members, so any peer that has it stems from an earlier bootstrap.
    const isAlone = this.#hasBootstrappedAlone;
    if (!isAlone && !(this.isNew && report !== undefined && this.#knowsPublication(report))) return false;
    if (this.#isDeliberate) return true;
    const { base, state, reports } = this.#parts;
    const isUnused = state.store.currentRevision === 1 && this.#uptimeMs < RUNNING_PEER_MS;
    if (isAlone ? isUnused : this.#isKnownPeer(peerId)) {
      this.#exit();
    } else {
      // Without a quorum, the peer may be a forgotten machine of a cluster that was rebuilt on purpose.
      void reports.hasQuorum(peerId).then((hasQuorum) => {
        if (hasQuorum && (isAlone ? isOnlyMember(base.bootstrapped) : this.isNew)) this.#exit();
      });
    }
    return true;
  }

  /** A peer has posted a Raft message. */
  posted(peerId: bigint, statesUnstarted: boolean): void {
    if (statesUnstarted && this.isNew) this.#statesUnstarted.add(peerId);
    else this.#statesUnstarted.delete(peerId);
  }

  /** For a peer that cannot be dialed: whether its own statement, or another peer with a quorum, rules out a used ID. */
  async isRuledOutFor(peerId: bigint): Promise<boolean> {
    if (!this.isNew || this.#statesUnstarted.has(peerId)) return true;
    if (!this.#isKnownPeer(peerId)) return false;
    const { bootstrapped, log } = this.#parts.base;
    const others = knownPeers(bootstrapped).filter(({ id }) => id !== peerId);
    const confirmations = await Promise.all(others.map(({ id }) => this.#confirmsUnstarted(id)));
    if (confirmations.includes(true) || this.#statesUnstarted.has(peerId)) return true;
    if (this.#logLimiter.shouldLog(formatId(peerId))) {
      log.warn("cannot dial a peer to check that this member's ID is unused", { "remote-peer-id": formatId(peerId) });
    }
    return false;
  }

  async #confirmsUnstarted(peerId: bigint): Promise<boolean> {
    const { base, reports } = this.#parts;
    if (!(await reports.hasQuorum(peerId, base.config.electionTimeoutMs))) return false;
    const report = await reports.fetch(peerId);
    return report !== undefined && !this.#knowsPublication(report);
  }

  /** This member has only just bootstrapped a cluster of its own. */
  get #hasBootstrappedAlone(): boolean {
    const { base } = this.#parts;
    const isFirstStart =
      this.#uptimeMs < FIRST_START_MS && (this.#startedNew || this.#wasRefused) && !this.#isDeliberate;
    return isFirstStart && isOnlyMember(base.bootstrapped);
  }

  get #uptimeMs(): number {
    return this.#parts.base.platform.clock.monotonic() - this.#startedAtMs;
  }

  #isKnownPeer(peerId: bigint): boolean {
    return knownPeers(this.#parts.base.bootstrapped).some(({ id }) => id === peerId);
  }

  #knowsPublication(report: PeerReport): boolean {
    const { memberId } = this.#parts.base.bootstrapped;
    return listsAsStarted(report, memberId) || report.history?.publishing.includes(memberId) === true;
  }

  #exit(): void {
    const { config, bootstrapped, lifecycle, log } = this.#parts.base;
    if (lifecycle.isStopping) return;
    try {
      this.#files.set(markers.usedId, true);
    } catch (error) {
      log.warn("failed to record that the member ID was already used", { error });
    }
    lifecycle.fail(new UsedIdError(formatId(bootstrapped.memberId), config));
  }
}
