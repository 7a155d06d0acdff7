/**
 * Applies committed log entries, in order and exactly once. Only entries above the consistent index change the backend.
 * Earlier entries were applied before the last stop, and are replayed only into Raft's configuration.
 *
 *     entry ─┬─ empty          a leader's first entry in its term
 *            ├─ conf change    validated on the membership as of this entry, then passed to Raft
 *            └─ request        membership and versions, or the chain of applier.ts; then the waiter gets its response
 *
 * The request is always decoded from the entry. Local state, such as the pending proposals and the quota, is used only here,
 * and only for the response: a committed write is applied even if it exceeds the quota, and the alarm then goes through Raft.
 */
import type { Steps } from "../../base/steps.ts";
import { assert, InvariantError } from "../../base/assert.ts";
import { formatId, type ClusterMember } from "../../membership/member.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { EtcdError } from "../../wire/errors.ts";
import { decodeConfChange } from "../../wire/raft/conf-change-codec.ts";
import { type ConfChange, type Entry, EntryType, NONE } from "../../wire/raft/types.ts";
import type { Applied } from "../consensus/applied.ts";
import type { Consensus } from "../consensus/consensus.ts";
import type { MemberContext } from "../consensus/member-context.ts";
import { ApplyDurations } from "./apply-durations.ts";
import { warnOfFailedApply, warnOfSlowApply } from "./slow-apply.ts";
import type { Applier } from "./applier.ts";
import type { ConsistentIndex } from "./consistent-index.ts";
import { applyRequest } from "./apply-request.ts";
import { decodeEntryRequest, decodeLongEntryRequest, type EntryRequest, shortEntryBytesMax } from "./entry-request.ts";
import { ConfChangeApplier } from "./conf-change.ts";
import type { MembershipApplier } from "./membership-applier.ts";
import { type Quota, requestCost } from "./quota.ts";
import type { ApplyResult } from "../contract/apply-result.ts";
import type { WaiterKeys } from "../contract/waiter-keys.ts";
import type { CommittedLog } from "../contract/committed-log.ts";

export interface EntryApplierParts {
  readonly base: MemberContext;
  readonly consistentIndex: ConsistentIndex;
  readonly committedLog: Pick<CommittedLog, "onApplied">;
  readonly applier: Applier;
  readonly membershipApplier: MembershipApplier;
  /** Notified when a ConfChange takes effect. `member` is the new state, or undefined if the member was removed. */
  readonly peers: { changed(change: ConfChange, member: ClusterMember | undefined): void };
  /** An empty entry of this term was applied: a leader's first entry, or a configuration change that Raft dropped. */
  readonly leadership: { termStarted(term: number): void };
  readonly waiterKeys: Pick<WaiterKeys, "onTxnApplied">;
  readonly quota: Pick<Quota, "isAvailable">;
  /** Raises the NOSPACE alarm through Raft, then calls back; immediately if it is already raised. */
  readonly spaceAlarm: { raiseFirst(callback: () => void): void; warnAsLearner(): void };
}

interface LastRequest {
  /** Undefined if the entry contained no request that had to be applied. */
  request: EntryRequest | undefined;
  hasSucceeded: boolean;
  /** Valid only during the current event loop iteration. */
  result: ApplyResult | undefined;
  error: EtcdError | undefined;
}

export class EntryApplier {
  readonly durations = new ApplyDurations();
  /** Counter of entries that took longer than `--warning-apply-duration`. */
  slow = 0;
  /** Called after an entry that may have changed the membership, the alarms or the compact revision. */
  onClusterChange: (() => void) | undefined = undefined;
  readonly #parts: EntryApplierParts;
  readonly #applied: Applied;
  readonly #consensus: Consensus;
  readonly #confChanges: ConfChangeApplier;
  /**
   * Responses to ConfChange proposers, held until Raft knows that the change is applied. Before that it rejects the
   * next change.
   */
  #responses: (() => void)[] = [];
  /** The request and outcome of the last entry. */
  readonly lastRequest: LastRequest = { request: undefined, hasSucceeded: true, result: undefined, error: undefined };

  constructor(parts: EntryApplierParts) {
    this.#parts = parts;
    this.#applied = parts.base.applied;
    this.#consensus = parts.base.consensus;
    const { bootstrapped, platform } = parts.base;
    this.#confChanges = new ConfChangeApplier(bootstrapped, platform.log.withCaller("server/apply/conf-change.ts"));
  }

  /** Sends the held ConfChange responses. Call it after Raft has been notified of the apply. */
  respondToConfChanges(): void {
    if (this.#responses.length === 0) return;
    for (const respond of this.#responses.splice(0)) respond();
  }

  /** @throws any error that is not a result for a client. Such an error is fatal. */
  *apply(entry: Entry): Steps<void> {
    const { consistentIndex, leadership } = this.#parts;
    assert(entry.index === this.#applied.index + 1, "entries are applied in order and without gap");
    const isNew = entry.index > consistentIndex.index;
    this.lastRequest.request = undefined;
    if (isNew) consistentIndex.moveTo(entry.index, entry.term);
    if (entry.type === EntryType.Normal) {
      if (entry.data.length === 0) leadership.termStarted(entry.term);
      else if (isNew) yield* this.#applyRequest(entry.data);
    } else if (entry.type === EntryType.ConfChange) {
      this.#applyConfChange(entry.data, isNew);
    } else {
      throw new InvariantError("an entry in the log has a type that etcd does not write");
    }
    this.#applied.moveTo(entry.index, entry.term);
    if (!isNew) return;
    this.#parts.committedLog.onApplied?.(entry);
    if (entry.type === EntryType.ConfChange || changesCluster(this.lastRequest)) this.onClusterChange?.();
  }

  /** Records the apply duration of the last entry, and logs it if it failed or was slow. */
  applied(tookMs: number): void {
    const { request, hasSucceeded, result, error } = this.lastRequest;
    if (request === undefined) return;
    // A large response must not stay in memory until the next entry.
    this.lastRequest.request = this.lastRequest.result = undefined;
    this.durations.observe(request.kind, hasSucceeded, tookMs / 1000);
    const { config, log } = this.#parts.base;
    if (!hasSucceeded) warnOfFailedApply(log, { result, error, tookMs, request });
    const expectedMs = config.warningApplyDurationMs;
    if (tookMs <= expectedMs) return;
    this.slow++;
    warnOfSlowApply(log, { result, error, tookMs, expectedMs, request });
  }

  *#applyRequest(data: Uint8Array): Steps<void> {
    const { proposals } = this.#consensus;
    const request =
      data.length <= shortEntryBytesMax
        ? decodeEntryRequest(data)
        : yield* decodeLongEntryRequest(data, slicerOf(this.#parts.base.platform.clock).meter);
    const sequence = proposals.waiterOf(request.id, data);
    const isProposer = sequence >= 0;
    let result: ApplyResult | undefined;
    this.lastRequest.request = request;
    this.lastRequest.hasSucceeded = true;
    this.lastRequest.error = undefined;
    try {
      const fits = this.#parts.quota.isAvailable(requestCost(request));
      result = yield* applyRequest(this.#parts, request, isProposer);
      if (!fits && this.#consensus.isVoter) throw new EtcdError("noSpace");
      if (!fits) this.#parts.spaceAlarm.warnAsLearner();
      this.lastRequest.result = result;
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      releasePin(result);
      this.lastRequest.result = undefined;
      this.lastRequest.error = error;
      // As in etcd, a `compacted` error counts as a success.
      this.lastRequest.hasSucceeded = error.reason === "compacted";
      if (error.reason === "noSpace") {
        this.#parts.spaceAlarm.raiseFirst(() => proposals.settle(sequence, error, undefined));
      } else if (isProposer) {
        proposals.settle(sequence, error, undefined);
      }
      return;
    } finally {
      if (request.kind === "txn") this.#parts.waiterKeys.onTxnApplied?.(request.id, request.txn, result);
    }
    if (isProposer) proposals.settle(sequence, undefined, result);
    releasePin(result);
  }

  #applyConfChange(data: Uint8Array, isNew: boolean): void {
    const { consistentIndex, base } = this.#parts;
    const { log, bootstrapped, consensus, applied } = base;
    const { proposals } = consensus;
    const change = decodeConfChange(data);
    const sequence = proposals.waiterOf(change.id, data);
    const rejection = this.#confChanges.validate(change, isNew);
    if (rejection !== undefined) {
      const error = new EtcdError(rejection);
      const fields = { "member-id": formatId(change.nodeId), shouldApplyV3: isNew, error };
      log.error("Validation on configuration change failed", fields);
      consensus.applyConfChange({ ...change, nodeId: NONE });
      this.#responses.push(() => proposals.settle(sequence, error, undefined));
    }
    if (!isNew) return this.#replayConfChange(change, rejection === undefined);
    if (rejection !== undefined) return;
    applied.setConfState(consensus.applyConfChange(change));
    consistentIndex.setConfState(applied.confState);
    const member = this.#confChanges.apply(change);
    this.#responses.push(() => proposals.settle(sequence, undefined, { kind: "confChange" }));
    this.#parts.peers.changed(change, member);
    if (member === undefined && change.nodeId === bootstrapped.memberId) base.lifecycle.removed();
  }

  #replayConfChange(change: ConfChange, isValid: boolean): void {
    const { consensus, applied } = this.#parts.base;
    const changes = this.#confChanges;
    if (isValid) changes.replay(change);
    if (isValid && changes.keepsVoter(change, applied.confState))
      applied.setConfState(consensus.applyConfChange(change));
    if (this.#hasLaterReplayedChange()) return;
    for (const correction of changes.corrections(applied.confState))
      applied.setConfState(consensus.applyConfChange(correction));
  }

  /** Whether the database contains a ConfChange after the entry that is being applied. */
  #hasLaterReplayedChange(): boolean {
    const { base, consistentIndex } = this.#parts;
    const { storage } = base.bootstrapped;
    const [from, end] = [base.applied.index + 2, Math.min(consistentIndex.index, storage.lastIndex()) + 1];
    return from < end && storage.entries(from, end, Infinity)!.some(({ type }) => type === EntryType.ConfChange);
  }
}

function changesCluster({ request }: LastRequest): boolean {
  return request?.kind === "alarm" || request?.kind === "compaction";
}

function releasePin(result: ApplyResult | undefined): void {
  if (result?.kind === "put" || result?.kind === "txn" || result?.kind === "deleteRange") result.pin?.release();
}
