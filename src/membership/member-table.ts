/**
 * The cluster's members, as an in-memory table that validates and applies configuration changes. All members apply the
 * same changes in the same order, so every result must be deterministic. Source: etcd
 * server/etcdserver/api/membership/cluster.go, `ValidateConfigurationChange` and the methods below it.
 */
import { assert, unreachable } from "../base/assert.ts";
import type { ReasonName } from "../wire/errors.ts";
import { type ConfChange, ConfChangeType } from "../wire/raft/types.ts";
import { type ClusterMember, parseConfChangeContext } from "./member.ts";

/** The error that the client receives when a configuration change is rejected at apply time. */
export type ConfChangeRejection = Extract<
  ReasonName,
  "memberExists" | "memberNotFound" | "peerUrlExists" | "memberNotLearner" | "tooManyLearners"
>;

export class MemberTable {
  readonly #members = new Map<bigint, ClusterMember>();
  readonly #removed = new Set<bigint>();

  constructor(members: Iterable<ClusterMember> = [], removed: Iterable<bigint> = []) {
    for (const member of members) this.#members.set(member.id, member);
    for (const id of removed) this.#removed.add(id);
  }

  get(id: bigint): ClusterMember | undefined {
    return this.#members.get(id);
  }

  isRemoved(id: bigint): boolean {
    return this.#removed.has(id);
  }

  /** Sorted by ID. */
  list(): ClusterMember[] {
    return [...this.#members.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  /** Sorted. */
  removedIds(): bigint[] {
    return [...this.#removed].sort((a, b) => (a < b ? -1 : 1));
  }

  voters(): ClusterMember[] {
    return this.list().filter((member) => !member.isLearner);
  }

  /**
   * Returns undefined if the change is valid. A removed ID can never be reused; that is reported as `memberNotFound`,
   * the error that etcd's clients get.
   *
   * @param maxLearners - the limit for a change that adds a learner and does not carry its proposer's limit.
   * @throws {SyntaxError} when the context is not a member's JSON.
   */
  validate(change: ConfChange, maxLearners: number): ConfChangeRejection | undefined {
    if (this.#removed.has(change.nodeId)) return "memberNotFound";
    const existing = this.#members.get(change.nodeId);
    switch (change.type) {
      case ConfChangeType.AddNode:
      case ConfChangeType.AddLearnerNode: {
        const { member, isPromote, maxLearners: limit = maxLearners } = parseConfChangeContext(change.context);
        if (isPromote) {
          if (existing === undefined) return "memberNotFound";
          return existing.isLearner ? undefined : "memberNotLearner";
        }
        if (existing !== undefined) return "memberExists";
        if (this.#hasPeerUrlConflict(member)) return "peerUrlExists";
        if (!member.isLearner || change.type !== ConfChangeType.AddLearnerNode) return undefined;
        return this.#learnerCount() + 1 > limit ? "tooManyLearners" : undefined;
      }
      case ConfChangeType.RemoveNode:
        return existing === undefined ? "memberNotFound" : undefined;
      case ConfChangeType.UpdateNode:
        if (existing === undefined) return "memberNotFound";
        return this.#hasPeerUrlConflict(parseConfChangeContext(change.context).member) ? "peerUrlExists" : undefined;
      default:
        return unreachable(change.type);
    }
  }

  /**
   * Applies a valid change.
   *
   * @returns the updated member, or undefined if the change removed it.
   * @throws {SyntaxError} when the context is not a member's JSON.
   */
  apply(change: ConfChange): ClusterMember | undefined {
    if (change.type === ConfChangeType.RemoveNode) {
      this.#members.delete(change.nodeId);
      this.#removed.add(change.nodeId);
      return undefined;
    }
    const { member, isPromote } = parseConfChangeContext(change.context);
    assert(member.id === change.nodeId, "a configuration change must name the member in its context");
    if (change.type === ConfChangeType.UpdateNode) return this.update(member.id, { peerUrls: member.peerUrls });
    if (isPromote) return this.update(member.id, { isLearner: false });
    this.#members.set(member.id, member);
    return member;
  }

  /** Replaces fields of an existing member. */
  update(id: bigint, changes: Partial<Omit<ClusterMember, "id">>): ClusterMember {
    const existing = this.#members.get(id);
    assert(existing !== undefined, "an update must name a known member");
    const member = { ...existing, ...changes };
    this.#members.set(id, member);
    return member;
  }

  #hasPeerUrlConflict(candidate: ClusterMember): boolean {
    for (const member of this.#members.values()) {
      if (member.id !== candidate.id && member.peerUrls.some((url) => candidate.peerUrls.includes(url))) return true;
    }
    return false;
  }

  #learnerCount(): number {
    let count = 0;
    for (const member of this.#members.values()) if (member.isLearner) count++;
    return count;
  }
}
