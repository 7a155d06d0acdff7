/**
 * Deletes the key of a failed Lock or Campaign call without overtaking a retry. The call's member knows the joins up to its applied
 * index. The leader checks the rest of its log as it appends the deletion. See docs/decisions/0020-failed-lock-calls.md.
 */
import { equalBytes } from "../../base/bytes.ts";
import type { Membership } from "../../membership/membership.ts";
import type { PeerClient } from "../../peer/client.ts";
import type { WaiterOutcome, WaiterRequest } from "../../peer/waiter-handler.ts";
import { slicerOf } from "../../platform/slicer.ts";
import type { EtcdError } from "../../wire/errors.ts";
import { encodeTxnRequest, readFirstCompare } from "../../wire/hot/txn-request.ts";
import { type Entry, EntryType } from "../../wire/raft/types.ts";
import { decodeEntryRequest } from "../apply/entry-request.ts";
import type { MemberContext } from "../consensus/member-context.ts";
import { deleteIfCreatedAt, deleteUnlessFirst, isFinal, type WaiterKeys } from "../contract/waiter-keys.ts";

/** How much of its log the leader searches at a time. */
const searchBytesMax = 4 << 20;

export interface WaiterDeletionsParts {
  readonly base: MemberContext;
  readonly membership: Membership;
  readonly client: PeerClient;
}

export class WaiterDeletions implements WaiterKeys {
  onTxnApplied: WaiterKeys["onTxnApplied"] = undefined;
  onEntriesSkipped: WaiterKeys["onEntriesSkipped"] = undefined;
  readonly #parts: WaiterDeletionsParts;

  constructor(parts: WaiterDeletionsParts) {
    this.#parts = parts;
  }

  get isInContact(): boolean {
    const { node, leaderLoss } = this.#parts.base.consensus;
    return node.isLeader || leaderLoss.hasJustHeardLeader;
  }

  async deleteUnlessJoined(deletion: Omit<WaiterRequest, "index">): Promise<WaiterOutcome> {
    const { base, membership, client } = this.#parts;
    const { node } = base.consensus;
    const request = { ...deletion, index: base.applied.index };
    if (node.isLeader) return this.decide(request);
    for (const url of membership.member(node.lead)?.peerUrls ?? []) {
      const sending = client.deleteWaiter(url, base.bootstrapped.clusterId, request, base.config.electionTimeoutMs);
      const outcome = await sending.catch(() => undefined);
      if (outcome !== undefined) return outcome;
    }
    return "unavailable";
  }

  /** Searches the log in slices, because under steady writes a sender can lag by any number of bytes. */
  async decide({ key, createRevision, caller, index, isRecent }: WaiterRequest): Promise<WaiterOutcome> {
    const { consensus, platform } = this.#parts.base;
    const { node } = consensus;
    const { term, lastIndex } = node;
    // The compacted entries may have the join of an earlier call, which holds the lock if the key is first.
    const isPartial = isRecent && index + 1 < node.firstIndex && this.#allMembersRecheck();
    if (isPartial) index = node.firstIndex - 1;
    let objection: WaiterOutcome | undefined;
    /** Advances `index` by one slice. A leader's log only grows within its term. */
    const search = (): void => {
      if (node.term !== term || index > node.lastIndex) objection = "again";
      else if (index + 1 < node.firstIndex) objection = "unavailable";
      if (objection !== undefined) return;
      const entries = node.entriesFrom(index + 1, searchBytesMax);
      if (entries.some((entry) => this.mayBeJoin(entry, key))) objection = "again";
      index += entries.length;
    };
    const pace = slicerOf(platform.clock).pace("waiter search");
    for (search(); objection === undefined && index < lastIndex; search()) await pace.nextSlice();
    const veto = (): "contextCanceled" | undefined => {
      search();
      if (index < node.lastIndex) objection ??= "unavailable";
      return objection && "contextCanceled";
    };
    const txn = encodeTxnRequest((isPartial ? deleteUnlessFirst : deleteIfCreatedAt)(key, createRevision));
    const error = await new Promise<EtcdError | undefined>((done) =>
      consensus.proposeAsLeader("txn", txn, done, caller, veto),
    );
    if (isPartial) objection ??= "unavailable";
    return objection ?? (error === undefined || isFinal(error) ? "done" : "again");
  }

  /** A retry that has lost its key fails at a quorate member. At an etcd member, a Campaign would succeed without its key. */
  #allMembersRecheck(): boolean {
    const { node, leaderLoss } = this.#parts.base.consensus;
    return this.#parts.membership.members().every(({ id }) => id === node.id || leaderLoss.isQuorate(id));
  }

  mayBeJoin({ type, data }: Entry, key: Uint8Array): boolean {
    const bytes = Buffer.from(data.buffer, data.byteOffset, data.length);
    if (type !== EntryType.Normal || !bytes.includes(key)) return false;
    const request = decodeEntryRequest(data, readFirstCompare);
    return request.kind === "txn" && request.txn.compare.some((compare) => equalBytes(compare.key, key));
  }
}
