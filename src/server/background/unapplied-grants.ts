/**
 * The lease grants in the leader's log that are not applied yet. A client may revoke an expired lease and grant its ID again; an
 * expiry that is appended after that grant would revoke the new lease.
 */
import type { RawNode } from "../../raft/raw-node.ts";
import { decodeRaftRequest, isLeaseGrant } from "../../wire/hot/raft-request.ts";
import { EntryType } from "../../wire/raft/types.ts";
import type { Applied } from "../consensus/applied.ts";

export class UnappliedGrants {
  readonly #node: Pick<RawNode, "term" | "entriesFrom">;
  readonly #applied: Pick<Applied, "index">;
  /** The index of each lease's last grant, in ascending order. */
  readonly #indexes = new Map<bigint, number>();
  #term = 0;
  #scannedIndex = 0;

  constructor(node: Pick<RawNode, "term" | "entriesFrom">, applied: Pick<Applied, "index">) {
    this.#node = node;
    this.#applied = applied;
  }

  /** Call only on the leader, whose log is not overwritten within its term. Each entry is read once. */
  has(leaseId: bigint): boolean {
    if (this.#term !== this.#node.term) {
      this.#term = this.#node.term;
      this.#scannedIndex = 0;
      this.#indexes.clear();
    }
    for (const [id, index] of this.#indexes) {
      if (index > this.#applied.index) break;
      this.#indexes.delete(id);
    }
    for (const { type, index, data } of this.#node.entriesFrom(Math.max(this.#scannedIndex, this.#applied.index) + 1)) {
      this.#scannedIndex = index;
      if (type !== EntryType.Normal || !isLeaseGrant(data)) continue;
      const request = decodeRaftRequest(data);
      if (request.kind !== "leaseGrant") continue;
      this.#indexes.delete(request.leaseGrant.ID);
      this.#indexes.set(request.leaseGrant.ID, index);
    }
    return this.#indexes.has(leaseId);
  }
}
