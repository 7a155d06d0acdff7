/**
 * Membership changes: the reconfiguration check that protects a running cluster, and the proposals. The checks that
 * every member performs at apply time are in membership/member-table.ts.
 *
 * With `--strict-reconfig-check` (the default), a change is rejected if it could cause quorum loss: too few members
 * have ever started, or too few have been connected for the last five seconds. Source: etcd server/etcdserver/server.go
 * and server/etcdserver/api/membership/cluster.go (`IsReadyTo...`).
 */
import { quorumSize } from "../../base/quorum.ts";
import { confChangeContextToJson, formatId, type ClusterMember, memberToJson } from "../../membership/member.ts";
import type { Membership } from "../../membership/membership.ts";
import { parsePeerUrls } from "../../membership/peer-urls.ts";
import type { PeerClient } from "../../peer/client.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Progress } from "../../raft/progress.ts";
import { EtcdError } from "../../wire/errors.ts";
import { type ConfChange, ConfChangeType } from "../../wire/raft/types.ts";
import { deriveMemberId } from "../consensus/ids.ts";
import type { LeaderRequests } from "./leader-requests.ts";
import {
  type MembershipChanges,
  noCall,
  type ProposalCallback,
  type Requester,
  type RequestOwner,
} from "../contract/member.ts";
import type { Peers } from "./peers.ts";

/** A peer counts as connected once it has been reachable for this long. */
const HEALTHY_MS = 5_000;
/** A learner may be promoted once it has this fraction of the leader's log. */
const LEARNER_READY_RATIO = 0.9;
/** A forwarded promotion without a response is sent this many times within the request timeout. */
const PROMOTION_ATTEMPTS = 3;

const thisMember: Requester = { call: noCall, authorize: () => Promise.resolve() };

/** The Raft state that the checks need. */
export interface RaftMembers {
  readonly id: bigint;
  readonly isLeader: boolean;
  readonly committed: number;
  /** On the leader, the progress of all members; empty on other members. */
  status(): { readonly progress: ReadonlyMap<bigint, Pick<Progress, "match">> };
}

export interface ReconfigurationParts {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly strict: boolean;
  readonly node: RaftMembers;
  readonly membership: Pick<Membership, "member" | "members" | "voters" | "maxLearners">;
  readonly peers: Pick<Peers, "activeSince" | "countConnectedSince">;
  readonly client: Pick<PeerClient, "promoteMember">;
  readonly leaderRequests: Pick<LeaderRequests, "send">;
  readonly clock: Clock;
  readonly log: Logger;
  readonly requestTimeoutMs: number;
  /** Resolves when the current commit index is applied locally. */
  readonly waitApplied: () => Promise<void>;
  /** @param asLeader - the change fails with `notLeader` instead of being forwarded. */
  readonly propose: (
    change: Omit<ConfChange, "id">,
    callback: ProposalCallback,
    owner: RequestOwner,
    asLeader: boolean,
  ) => void;
}

/** Every method rejects with an EtcdError on failure. See `ConfChangeRefusal` for the errors at apply time. */
export class Reconfiguration implements MembershipChanges {
  /** Number of learners that this member promoted as the leader. */
  promoted = 0;
  /** Counts of failed promotions, by error message. */
  readonly promotionFailures = new Map<string, number>();
  readonly #parts: ReconfigurationParts;

  constructor(parts: ReconfigurationParts) {
    this.#parts = parts;
  }

  /**
   * @returns the new member. Reasons: `memberBadUrls`, `notEnoughStartedMembers`, `unhealthy`, and the errors at apply
   * time.
   */
  async add(urls: readonly string[], isLearner: boolean, requester = thisMember): Promise<ClusterMember> {
    const peerUrls = parsePeerUrls(urls);
    if (peerUrls === undefined) throw new EtcdError("memberBadUrls");
    const seconds = Math.floor(this.#parts.clock.now() / 1000);
    const member = { id: deriveMemberId(peerUrls, String(seconds)), peerUrls, isLearner, name: "", clientUrls: [] };
    await this.#checkTwice(() => this.#checkAddition(member), requester);
    const type = isLearner ? ConfChangeType.AddLearnerNode : ConfChangeType.AddNode;
    const maxLearners = isLearner ? this.#parts.membership.maxLearners : undefined;
    const context = confChangeContextToJson({ member, isPromote: false, maxLearners });
    await this.#configure(type, member.id, context, requester.call);
    return member;
  }

  /** Reasons: `notEnoughStartedMembers`, `unhealthy`, and the errors at apply time. */
  async remove(id: bigint, requester = thisMember): Promise<void> {
    await this.#checkTwice(() => this.#checkRemoval(id), requester);
    await this.#configure(ConfChangeType.RemoveNode, id, "", requester.call);
  }

  /** Replaces the peer URLs. Reasons: the errors at apply time. */
  async update(id: bigint, peerUrls: readonly string[], requester = thisMember): Promise<void> {
    await requester.authorize();
    // etcd before 3.5.31 and 3.6.12 stores this flag along with the URLs.
    const isLearner = this.#parts.membership.member(id)?.isLearner ?? false;
    const member = { id, peerUrls, isLearner, name: "", clientUrls: [] };
    await this.#configure(ConfChangeType.UpdateNode, id, memberToJson(member), requester.call);
  }

  /**
   * Promotes a learner through the leader, which alone knows the learner's progress.
   * @returns the leader's member list, because this member may not have applied the change yet.
   */
  async promote(id: bigint, token: string | undefined, requester = thisMember): Promise<readonly ClusterMember[]> {
    await requester.authorize();
    const { node, membership, client, leaderRequests, requestTimeoutMs } = this.#parts;
    const wasLearner = membership.member(id)?.isLearner === true;
    let attempts = 0;
    const counted = <T>(attempt: T): T => {
      attempts++;
      return attempt;
    };
    try {
      return await leaderRequests.send({
        owner: requester.call,
        serveLocally: () => (node.isLeader ? counted(this.promoteAsLeader(id)) : undefined),
        forward: (url) =>
          counted(client.promoteMember(url, id, token, Math.ceil(requestTimeoutMs / PROMOTION_ATTEMPTS))),
        isFinal: ({ reason }) =>
          reason === "learnerNotReady" || reason === "memberNotFound" || reason === "memberNotLearner",
      });
    } catch (error) {
      const isVoter = error instanceof EtcdError && error.reason === "memberNotLearner";
      if (!isVoter || !wasLearner || attempts < 2) throw error;
      // An earlier attempt took effect, but its response was lost.
      return membership.members().map((member) => (member.id === id ? { ...member, isLearner: false } : member));
    }
  }

  /** The leader's part of {@link promote}. Also fails with `notLeader`. */
  async promoteAsLeader(id: bigint): Promise<readonly ClusterMember[]> {
    try {
      await this.#promote(id);
      this.promoted++;
      return this.#parts.membership.members();
    } catch (error) {
      if (error instanceof EtcdError && error.reason !== "notLeader") {
        this.promotionFailures.set(error.message, (this.promotionFailures.get(error.message) ?? 0) + 1);
      }
      throw error;
    }
  }

  async #promote(id: bigint): Promise<void> {
    await this.#parts.waitApplied();
    this.#checkPromotion(id);
    const member = { id, peerUrls: [], isLearner: false, name: "", clientUrls: [] };
    await this.#configure(
      ConfChangeType.AddNode,
      id,
      confChangeContextToJson({ member, isPromote: true }),
      noCall,
      true,
    );
  }

  /** The first check needs no quorum. The second sees the membership that `authorize` has caught up with. */
  async #checkTwice(check: () => void, { authorize }: Requester): Promise<void> {
    if (this.#parts.strict) check();
    await authorize();
    if (this.#parts.strict) check();
  }

  #checkAddition(member: ClusterMember): void {
    const { membership, peers, log, memberId } = this.#parts;
    const voters = membership.voters();
    const fields = { "local-member-id": formatId(memberId), "requested-member-add": memberToJson(member) };
    // A one-member cluster may always grow.
    const isAlone = voters.length === 1 && started(voters) === 1;
    if (
      !member.isLearner &&
      !isAlone &&
      this.#tooFewStarted("add", { voters: voters.length + 1, started: started(voters) })
    ) {
      log.warn("rejecting member add request; not enough healthy members", fields);
      throw new EtcdError("notEnoughStartedMembers");
    }
    // The new member counts as down.
    const connected = peers.countConnectedSince(voters, this.#healthySince());
    if (voters.length > 1 && connected < quorumSize(voters.length + 1)) {
      log.warn(
        "rejecting member add request; local member has not been connected to majority peers, reconfigure breaks active quorum",
        fields,
      );
      throw new EtcdError("unhealthy");
    }
  }

  #checkRemoval(id: bigint): void {
    const { membership, peers, log, memberId } = this.#parts;
    const member = membership.member(id);
    if (member?.isLearner === true) return;
    const voters = membership.voters();
    const rest = voters.filter((voter) => voter.id !== id);
    const fields = { "local-member-id": formatId(memberId), "requested-member-remove-id": formatId(id) };
    if (this.#tooFewStarted("remove", { voters: rest.length, started: started(rest) })) {
      log.warn("rejecting member remove request; not enough healthy members", fields);
      throw new EtcdError("notEnoughStartedMembers");
    }
    // A member that is down may always be removed, because it is not part of the active quorum.
    if (id !== memberId && peers.activeSince(id) === undefined) return;
    const connected = peers.countConnectedSince(voters, this.#healthySince());
    if (connected - 1 < 1 + Math.floor((voters.length - 1) / 2)) {
      log.warn(
        "rejecting member remove request; local member has not been connected to all peers, reconfigure breaks active quorum",
        { ...fields, "active-peers": connected },
      );
      throw new EtcdError("unhealthy");
    }
  }

  #checkPromotion(id: bigint): void {
    const { membership, node, strict, log, memberId } = this.#parts;
    if (!node.isLeader) throw new EtcdError("notLeader");
    const { progress } = node.status();
    const learner = progress.get(id);
    if (learner === undefined) throw new EtcdError("memberNotFound");
    // The leader's own match index does not advance while its disk stalls.
    const readyRatio = learner.match / Math.max(progress.get(node.id)?.match ?? 1, node.committed);
    if (readyRatio < LEARNER_READY_RATIO) {
      log.error("rejecting promote learner: learner is not ready", {
        "learner-ready-percent": readyRatio,
        "ready-percent-threshold": LEARNER_READY_RATIO,
      });
      throw new EtcdError("learnerNotReady");
    }
    const voters = membership.voters();
    if (strict && this.#tooFewStarted("promote", { voters: voters.length + 1, started: started(voters) + 1 })) {
      log.warn("rejecting member promote request; not enough healthy members", {
        "local-member-id": formatId(memberId),
        "requested-member-remove-id": formatId(id),
      });
      throw new EtcdError("notEnoughStartedMembers");
    }
  }

  /** Whether the started members would fall short of a quorum after the change. If so, logs the numbers. */
  #tooFewStarted(change: "add" | "remove" | "promote", after: { voters: number; started: number }): boolean {
    if (after.started >= quorumSize(after.voters)) return false;
    const { log, clusterId, memberId } = this.#parts;
    log.warn(`rejecting member ${change}; started member will be less than quorum`, {
      "number-of-started-member": after.started,
      quorum: quorumSize(after.voters),
      "cluster-id": formatId(clusterId),
      "local-member-id": formatId(memberId),
    });
    return true;
  }

  #configure(
    type: ConfChange["type"],
    nodeId: bigint,
    context: string,
    owner: RequestOwner,
    asLeader = false,
  ): Promise<void> {
    const { propose, log, memberId } = this.#parts;
    const bytes = new Uint8Array(Buffer.from(context, "utf8"));
    return new Promise((resolve, reject) => {
      const applied: ProposalCallback = (error) => {
        if (error !== undefined) return reject(error);
        log.info("applied a configuration change through raft", {
          "local-member-id": formatId(memberId),
          "raft-conf-change": typeNames[type],
          "raft-conf-change-node-id": formatId(nodeId),
        });
        resolve();
      };
      propose({ type, nodeId, context: bytes }, applied, owner, asLeader);
    });
  }

  #healthySince(): number {
    return this.#parts.clock.monotonic() - HEALTHY_MS;
  }
}

const typeNames = ["ConfChangeAddNode", "ConfChangeRemoveNode", "ConfChangeUpdateNode", "ConfChangeAddLearnerNode"];

/** Counts the members that have started. A member has no name until its first start. */
function started(members: readonly ClusterMember[]): number {
  return members.filter((member) => member.name !== "").length;
}
