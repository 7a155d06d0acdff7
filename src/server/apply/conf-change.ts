/**
 * Applies ConfChange entries to the membership in the database, with etcd's log messages:
 *
 *     new entry           ──► the database is updated                       `added member`, ...
 *     replayed at startup ──► the database already has it, or is repaired   `ignore already added member`, ...
 *
 * A replay cannot repeat the validation exactly, because the learner limit of the time is unknown. After the last replayed
 * change, Raft's configuration is therefore corrected from the database.
 *
 * Source: etcd server/etcdserver/api/membership/cluster.go.
 */
import { emptyBytes } from "../../base/bytes.ts";
import { formatId, type ClusterMember, memberToText, parseConfChangeContext } from "../../membership/member.ts";
import type { ConfChangeRejection } from "../../membership/member-table.ts";
import type { LogFields, Logger } from "../../platform/logger.ts";
import { type ConfChange, ConfChangeType, type ConfState } from "../../wire/raft/types.ts";
import type { Bootstrapped } from "../contract/bootstrapped.ts";

type ClusterState = Pick<Bootstrapped, "membership" | "replayTable" | "clusterId" | "memberId">;

export class ConfChangeApplier {
  readonly #cluster: ClusterState;
  readonly #log: Logger;
  /** IDs of the members that replayed changes refer to. */
  readonly #replayedIds = new Set<bigint>();

  constructor(cluster: ClusterState, log: Logger) {
    this.#cluster = cluster;
    this.#log = log;
  }

  /** @param isNew - false for a change that the database already contains. */
  validate(change: ConfChange, isNew: boolean): ConfChangeRejection | undefined {
    const { membership, replayTable } = this.#cluster;
    if (isNew) return membership.validate(change);
    this.#replayedIds.add(change.nodeId);
    // `--max-learners` may have changed since. The database suggests whether the learner was accepted.
    const wasAccepted = membership.member(change.nodeId) !== undefined || membership.isRemoved(change.nodeId);
    return replayTable.validate(change, wasAccepted ? Infinity : 0);
  }

  /** Applies a valid change. @returns the member as it is now; undefined when it was removed. */
  apply(change: ConfChange): ClusterMember | undefined {
    const { membership } = this.#cluster;
    const before = membership.member(change.nodeId);
    const member = membership.apply(change);
    if (isPromotion(change)) this.#log.info("promote member", this.#fields("promoted-member-id", change));
    else if (change.type === ConfChangeType.UpdateNode)
      this.#log.info("updated member", this.#remoteFields(change, member));
    else if (member === undefined) this.#log.info("removed member", this.#remoteFields(change, before));
    else this.#log.info("added member", this.#addedFields(change, member));
    return member;
  }

  /** Replays a valid change that the database already contains. */
  replay(change: ConfChange): void {
    const { replayTable } = this.#cluster;
    const before = replayTable.get(change.nodeId);
    const member = replayTable.apply(change);
    if (isPromotion(change)) this.#replayPromotion(change);
    else if (change.type === ConfChangeType.UpdateNode) {
      this.#log.info("ignored already updated member", this.#remoteFields(change, member));
    } else if (member === undefined)
      this.#log.info("ignore already removed member", this.#remoteFields(change, before));
    else this.#log.info("ignore already added member", this.#addedFields(change, member));
  }

  /**
   * Whether Raft can apply a replayed change that passed validation. If that validation was wrong, the change may
   * remove the last voter.
   */
  keepsVoter({ type, nodeId }: ConfChange, { voters }: ConfState): boolean {
    return type !== ConfChangeType.RemoveNode || voters.some((id) => id !== nodeId);
  }

  /**
   * Returns the changes that align Raft's configuration with the database for all replayed members: none, unless a
   * replayed change was validated wrongly. Raft does not campaign before it has applied all committed changes, so a
   * wrong configuration is never used.
   */
  corrections({ voters, learners }: ConfState): ConfChange[] {
    const { membership } = this.#cluster;
    const additions: ConfChange[] = [];
    const removals: ConfChange[] = [];
    for (const id of this.#replayedIds) {
      const member = membership.member(id);
      const isConfigured = voters.includes(id) || learners.includes(id);
      if (member === undefined) {
        if (isConfigured) removals.push(raftChange(ConfChangeType.RemoveNode, id));
      } else if (!member.isLearner && !voters.includes(id)) additions.unshift(raftChange(ConfChangeType.AddNode, id));
      else if (!isConfigured) additions.push(raftChange(ConfChangeType.AddLearnerNode, id));
    }
    return [...additions, ...removals];
  }

  /**
   * etcd 3.5 could fail to write a promotion to the database (etcd-io/etcd#19557), which left a voter marked as a
   * learner.
   */
  #replayPromotion(change: ConfChange): void {
    const { membership } = this.#cluster;
    const member = membership.member(change.nodeId);
    const fields = this.#fields("promoted-member-id", change);
    if (member === undefined) this.#log.info("Skipped forcibly promoting non-existent member in v3store", fields);
    else if (!member.isLearner) this.#log.info("ignore already promoted member in v3store", fields);
    else {
      const promoted = membership.promote(member.id);
      this.#log.info("Forcibly apply member promotion request in v3store", { member: memberToText(promoted) });
    }
  }

  #addedFields(change: ConfChange, member: ClusterMember): LogFields {
    const learner = { "added-peer-is-learner": member.isLearner };
    return { ...this.#fields("added-peer-id", change), "added-peer-peer-urls": member.peerUrls, ...learner };
  }

  #remoteFields(change: ConfChange, member: ClusterMember | undefined): LogFields {
    const verb = change.type === ConfChangeType.RemoveNode ? "removed" : "updated";
    return {
      ...this.#fields(`${verb}-remote-peer-id`, change),
      [`${verb}-remote-peer-urls`]: member?.peerUrls ?? [],
      [`${verb}-remote-peer-is-learner`]: member?.isLearner ?? false,
    };
  }

  #fields(idName: string, { nodeId }: ConfChange): LogFields {
    const { clusterId, memberId } = this.#cluster;
    return {
      "cluster-id": formatId(clusterId),
      "local-member-id": formatId(memberId),
      [idName]: formatId(nodeId),
    };
  }
}

function raftChange(type: ConfChangeType, nodeId: bigint): ConfChange {
  return { id: 0n, type, nodeId, context: emptyBytes };
}

function isPromotion({ type, context }: ConfChange): boolean {
  return type === ConfChangeType.AddNode && parseConfChangeContext(context).isPromote;
}
