/**
 * Pending proposals. Each is encoded, queued, passed to Raft in the next cycle, and settled when its entry is applied
 * locally or it times out.
 *
 *     propose() ──► queued ──flush(), with a leader──► in Raft ──settle()──► settled
 *                      └──────────── expire(), failAll() ──────────────────►
 *
 * Proposals in Raft end up in the backend's write buffer, which drains slowly on a slow disk. Raft therefore receives
 * only as many bytes as the buffer has capacity for, and the rest stay queued. Proposals are rejected only when the
 * queue is full.
 *
 * A timeout does not cancel a proposal: its entry may still be applied, without a response. Only a proposal that is
 * still queued is removed and certain to have no effect. All proposals have the same timeout, so the oldest expires
 * first.
 *
 * A proposal that was probably lost on its way to the log keeps waiting for its timeout, but no longer takes capacity.
 *
 * A follower forwards proposals to the leader. The exception is a proposal that only the leader may decide, such as the
 * revocation of an expired lease: it is appended to this member's log in the term of the decision, or it fails.
 */
import { type Caller, anonymous } from "../../auth/caller.ts";
import { assert, verify } from "../../base/assert.ts";
import { equalBytes } from "../../base/bytes.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import { RaftError } from "../../raft/errors.ts";
import { type ConfChange, NONE } from "../../wire/raft/types.ts";
import { EtcdError, type ReasonName } from "../../wire/errors.ts";
import { encodeRaftRequest, type RequestKind } from "../../wire/hot/raft-request.ts";
import { encodeConfChange } from "../../wire/raft/conf-change-codec.ts";
import type { ApplyResult } from "../contract/apply-result.ts";
import type { RequestIds } from "./ids.ts";
import type { ProposalCallback, RequestOwner } from "../contract/member.ts";
import { RequestDurations } from "../contract/request-durations.ts";
import { WriteTimeline } from "../contract/write-timeline.ts";
import { SequenceTable } from "./sequence-table.ts";

/** The memory of a queued proposal and its call, besides the entry. */
const QUEUED_OVERHEAD_BYTES = 1024;
/** The request of a larger entry has reserved its memory in the client budget. The rest is for the header. */
const SMALL_ENTRY_BYTES_MAX = 17 * 1024;
/** Maximum number of configuration changes queued while there is no leader. */
const QUEUED_CHANGES_MAX = 100;

interface Pending {
  /** Undefined for a configuration change. */
  readonly kind: RequestKind | undefined;
  readonly callback: ProposalCallback;
  /** Monotonic time. */
  readonly startedMs: number;
  /** The data of its entry. */
  readonly entry: Uint8Array;
  readonly owner?: RequestOwner | undefined;
}

/** Called immediately before a decision is appended. @returns the error if the decision no longer holds. */
export type Veto = () => ReasonName | undefined;

/** A proposal that does not wait for the write buffer: a configuration change, or a decision of the leader. */
interface Urgent {
  readonly sequence: number;
  /** Set for a decision of the leader. */
  readonly veto: Veto | undefined;
  readonly content: Uint8Array | ConfChange;
}

export interface ProposalsOptions {
  readonly ids: RequestIds;
  readonly node: RawNode;
  /** Monotonic time. */
  readonly now: () => number;
  readonly timeoutMs: number;
  /** Maximum size of an entry. */
  readonly requestBytesMax: number;
  /** Limit on the entries that wait for a leader or for the write buffer. Backpressure begins much earlier. */
  readonly queuedBytesMax: number;
  /** Maximum bytes of unapplied entries that Raft may hold now. If 0 or less, wait for {@link waitForCapacity}. */
  readonly capacity: (oldestQueuedMs: number) => number;
  /** Schedules a {@link Proposals.flush} for when capacity may be available. Not called again until then. */
  readonly waitForCapacity: () => void;
}

export class Proposals {
  readonly #options: ProposalsOptions;
  /** Keyed by sequence (see RequestIds), which increases with time. */
  readonly #pending = new SequenceTable<Pending>();
  #queued: Uint8Array[] = [];
  /** Sequences of the entries in `#queued`, in the same order. */
  #queuedSequences: number[] = [];
  #urgent: Urgent[] = [];
  /** Total size of `#queued`. */
  #queuedBytes = 0;
  #queuedSmallBytes = 0;
  /** Total size of the unsettled proposals after `#lostThrough`. */
  #pendingBytes = 0;
  /** Sequence of the last proposal that left `#queued` for Raft. */
  #submittedThrough = -1;
  /** The term of the last flush, and `#submittedThrough` when that term began. */
  #term = 0;
  #earlierTermsThrough = -1;
  /** Unsettled proposals up to this sequence are presumed lost. */
  #lostThrough = -1;
  /** When a proposal was last submitted or applied. */
  #progressMs = 0;
  /** Queued proposals are waiting for capacity. */
  #isHeldBack = false;
  /** Time of the first response in this cycle, reused for the later ones. */
  #respondedMs: number | undefined;
  /** Latency from proposal to response. */
  readonly durations = new RequestDurations();
  readonly timeline = new WriteTimeline();
  /** Counter of proposals that failed before their entry was applied. */
  failed = 0;
  /** Called when the last pending proposal settles. */
  onIdle: (() => void) | undefined = undefined;

  constructor(options: ProposalsOptions) {
    this.#options = options;
  }

  get count(): number {
    return this.#pending.size;
  }

  /** Bytes of entries that are proposed and neither applied nor presumed lost. */
  get pendingBytes(): number {
    return this.#pendingBytes;
  }

  /** Bytes of entries not yet passed to Raft. */
  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  /** The part of {@link queuedBytes} that only flow control can limit. */
  get queuedSmallBytes(): number {
    return this.#queuedSmallBytes;
  }

  /**
   * Encodes and queues a request; the caller must ensure that {@link flush} runs in this cycle of the loop.
   *
   * @param request - borrowed until the call returns.
   * @throws {EtcdError} `requestTooLarge`, `tooManyRequests`: not queued, the callback is not called.
   */
  propose(
    kind: RequestKind,
    request: Uint8Array,
    callback: ProposalCallback,
    nowMs: number,
    caller?: Caller,
    owner?: RequestOwner,
  ): void {
    const sequence = this.#options.ids.next();
    const entry = this.#encode(sequence, kind, request, caller);
    const memoryBytes = this.#queuedBytes + this.#queued.length * QUEUED_OVERHEAD_BYTES;
    if (memoryBytes + entry.length > this.#options.queuedBytesMax) throw new EtcdError("tooManyRequests");
    this.#add(sequence, { kind, callback, startedMs: nowMs, entry, owner });
    this.#queued.push(entry);
    this.#queuedSequences.push(sequence);
    this.#queuedBytes += entry.length;
    this.#queuedSmallBytes += smallBytesOf(entry);
  }

  /**
   * Like {@link propose}, but fails with `notLeader` unless this member can append the entry as the leader of the
   * current term. The caller limits how many are in flight.
   */
  proposeAsLeader(
    kind: RequestKind,
    request: Uint8Array,
    callback: ProposalCallback,
    nowMs: number,
    caller?: Caller,
    veto?: Veto,
  ): void {
    const sequence = this.#options.ids.next();
    const entry = this.#encode(sequence, kind, request, caller);
    this.#add(sequence, { kind, callback, startedMs: nowMs, entry });
    this.#urgent.push({ sequence, veto: this.#untilDeposed(veto), content: entry });
  }

  /**
   * Queues a configuration change and assigns its ID. Otherwise like {@link propose} or {@link proposeAsLeader}.
   *
   * @throws {EtcdError} `noLeader`, `notLeader`
   */
  proposeConfChange(
    fields: Omit<ConfChange, "id">,
    callback: ProposalCallback,
    nowMs: number,
    asLeader: boolean,
  ): void {
    const { ids, node } = this.#options;
    if (asLeader && !node.isLeader) throw new EtcdError("notLeader");
    if (node.lead === NONE && this.#urgent.length >= QUEUED_CHANGES_MAX) throw new EtcdError("noLeader");
    const sequence = ids.next();
    const change = { ...fields, id: ids.toBigInt(sequence) };
    this.#add(sequence, { kind: undefined, callback, startedMs: nowMs, entry: encodeConfChange(change) });
    this.#urgent.push({ sequence, veto: asLeader ? this.#untilDeposed() : undefined, content: change });
  }

  #untilDeposed(veto?: Veto): Veto {
    const { node } = this.#options;
    const { term } = node;
    return () => (node.isLeader && node.term === term ? veto?.() : "notLeader");
  }

  #encode(sequence: number, kind: RequestKind, request: Uint8Array, caller: Caller = anonymous): Uint8Array {
    const entry = encodeRaftRequest(kind, request, {
      id: this.#options.ids.toBigInt(sequence),
      username: caller.username,
      authRevision: caller.revision === 0 ? 0n : BigInt(caller.revision),
    });
    if (entry.length > this.#options.requestBytesMax) throw new EtcdError("requestTooLarge");
    return entry;
  }

  #add(sequence: number, pending: Pending): void {
    this.#pending.add(sequence, pending);
    this.#pendingBytes += pending.entry.length;
    pending.owner?.window?.proposed(pending.entry.length);
  }

  #releaseCapacity({ entry, owner }: Pending): void {
    this.#pendingBytes -= entry.length;
    owner?.window?.settled(entry.length);
  }

  /** Once an entry of the current term is applied, so are all entries of earlier terms that survived the election. */
  releaseEarlierTerms(appliedTerm: number): void {
    if (appliedTerm === this.#term) this.#presumeLost(this.#earlierTermsThrough);
  }

  /** Presumes all submitted proposals lost if none was submitted or applied after `sinceMs`. */
  releaseIfStalled(sinceMs: number): void {
    if (this.#progressMs <= sinceMs) this.#presumeLost(this.#submittedThrough);
  }

  #presumeLost(through: number): void {
    if (through <= this.#lostThrough) return;
    const first = this.#pending.size === 0 ? Infinity : Math.max(this.#lostThrough + 1, this.#pending.oldest());
    this.#lostThrough = through;
    for (let sequence = first; sequence <= through; sequence++) {
      const pending = this.#pending.get(sequence);
      if (pending !== undefined) this.#releaseCapacity(pending);
    }
  }

  /** Passes queued proposals to Raft if there is a leader. Call at the start of a cycle. */
  flush(): void {
    const { node } = this.#options;
    this.#respondedMs = undefined;
    if (node.term !== this.#term) {
      this.#term = node.term;
      this.#earlierTermsThrough = this.#submittedThrough;
    }
    if (this.#urgent.length > 0) this.#failVetoed();
    if (node.lead === NONE) return;
    try {
      while (this.#urgent.length > 0) this.#flushUrgent();
      if (this.#queued.length === 0) return;
      const queuedMs = this.#pending.get(this.#queuedSequences[0])?.startedMs ?? -Infinity;
      const capacity = this.#options.capacity(queuedMs) - (this.#pendingBytes - this.#queuedBytes);
      if (this.#queuedBytes <= capacity) this.#flushAll();
      else this.#flushSome(capacity);
    } catch (error) {
      // The proposals stay queued until leadership is stable or they time out.
      if (!(error instanceof RaftError)) throw error;
    }
  }

  #flushAll(): void {
    this.#options.node.proposeBatch(this.#queued);
    this.#markSubmitted(this.#queued.length);
    this.#queued = [];
    this.#queuedSequences = [];
    this.#queuedBytes = this.#queuedSmallBytes = 0;
  }

  /** Flushes proposals until the capacity is used up. The last one may exceed it. */
  #flushSome(capacity: number): void {
    let [count, bytes] = [0, 0];
    while (bytes < capacity) bytes += this.#queued[count++].length;
    if (count > 0) {
      this.#options.node.proposeBatch(this.#queued.slice(0, count));
      this.#markSubmitted(count);
      for (const entry of this.#queued.splice(0, count)) this.#queuedSmallBytes -= smallBytesOf(entry);
      this.#queuedSequences.splice(0, count);
      this.#queuedBytes -= bytes;
    }
    if (this.#queued.length === 0 || this.#isHeldBack) return;
    this.#isHeldBack = true;
    this.#options.waitForCapacity();
  }

  #markSubmitted(count: number): void {
    this.#submittedThrough = this.#queuedSequences[count - 1];
    this.#progressMs = this.timeline.nowMs;
    this.timeline.submitted.reach(this.#submittedThrough, this.timeline.nowMs);
  }

  /** Call when the wait started by `waitForCapacity` ends. */
  resumeFlush(): void {
    this.#isHeldBack = false;
  }

  #failVetoed(): void {
    const checked = this.#urgent.map((urgent) => ({ urgent, reason: urgent.veto?.() }));
    this.#urgent = checked.filter(({ reason }) => reason === undefined).map(({ urgent }) => urgent);
    const count = this.#urgent.length;
    for (const { urgent, reason } of checked) if (reason !== undefined) this.#fail(urgent.sequence, reason);
    // The callbacks may have proposed again.
    if (this.#urgent.length > count) this.#failVetoed();
  }

  /** Passes the first urgent proposal to Raft; if it is a request, in one batch with the requests that follow it. */
  #flushUrgent(): void {
    const { node } = this.#options;
    const batch: Uint8Array[] = [];
    for (const { content } of this.#urgent) {
      if (!(content instanceof Uint8Array)) break;
      batch.push(content);
    }
    const first = this.#urgent[0].content;
    if (first instanceof Uint8Array) node.proposeBatch(batch);
    else node.proposeConfChange(first);
    this.#urgent.splice(0, Math.max(1, batch.length));
  }

  /**
   * Finds the proposal that an entry came from. An equal ID is not enough: another member can generate the same ID.
   *
   * @returns its sequence, or -1 if no local caller waits for the entry.
   */
  waiterOf(id: bigint, entry: Uint8Array): number {
    const sequence = this.#options.ids.sequenceOfId(id);
    const own = this.#pending.get(sequence)?.entry;
    return own !== undefined && (own === entry || equalBytes(own, entry)) ? sequence : -1;
  }

  /** Delivers the result to the waiter of an applied entry, if there is one. */
  settle(sequence: number, error: EtcdError | undefined, result: ApplyResult | undefined): void {
    this.#settle(sequence, error, result, true);
  }

  /** @param isApplied - the entry was applied, possibly with an error. */
  #settle(sequence: number, error: EtcdError | undefined, result: ApplyResult | undefined, isApplied: boolean): void {
    const pending = this.#pending.take(sequence);
    if (pending === undefined) return;
    const { kind, startedMs } = pending;
    if (kind !== undefined) this.durations.observe(kind, this.#nowMs(isApplied) - startedMs, isApplied);
    if (sequence > this.#lostThrough) this.#releaseCapacity(pending);
    const { timeline } = this;
    if (isApplied) this.#progressMs = timeline.nowMs;
    timeline.settling = sequence;
    timeline.isApplying = isApplied && kind !== undefined;
    pending.callback(error, result);
    timeline.settling = -1;
    timeline.isApplying = false;
    if (this.#pending.size === 0) this.onIdle?.();
  }

  /** Caches the time per cycle, because reading the clock for each response costs 1% of a put. */
  #nowMs(isApplied: boolean): number {
    return isApplied ? (this.#respondedMs ??= this.#options.now()) : this.#options.now();
  }

  /**
   * Fails the proposals that have timed out, and the queued proposals of cancelled calls.
   *
   * @param reasonFor - the likely cause of the timeout of a proposal that started at the given time.
   */
  expire(nowMs: number, reasonFor: (startedMs: number) => ReasonName): void {
    if (this.#pending.size === 0) verify(() => this.#assertEmpty());
    this.#dropCancelled();
    const unqueued = this.#unqueue(({ startedMs }) => nowMs - startedMs >= this.#options.timeoutMs);
    for (let sequence = this.#pending.oldest(); sequence >= 0; sequence = this.#pending.oldest()) {
      const startedMs = this.#pending.get(sequence)?.startedMs ?? nowMs;
      if (nowMs - startedMs < this.#options.timeoutMs) return;
      const wasQueued = unqueued.has(sequence) || this.#unqueueUrgent(sequence);
      // As in etcd, a proposal that timed out waiting for a leader fails with a plain deadline error.
      const waitedForLeader = wasQueued && this.#options.node.lead === NONE;
      this.#fail(sequence, waitedForLeader ? "contextDeadlineExceeded" : reasonFor(startedMs));
    }
  }

  #assertEmpty(): void {
    const isEmpty = this.#pendingBytes === 0 && this.#queuedBytes === 0 && this.#queuedSmallBytes === 0;
    assert(isEmpty, "without proposals, their accounts hold zero bytes");
  }

  #dropCancelled(): void {
    const cancelled = this.#unqueue(({ owner }) => owner?.cancelled === true);
    if (cancelled.size === 0) return;
    const error = new EtcdError("contextCanceled");
    this.failed += cancelled.size;
    for (const sequence of cancelled) this.#settle(sequence, error, undefined, false);
  }

  /** Fails all pending proposals at shutdown. */
  failAll(reason: ReasonName): void {
    this.#queued = [];
    this.#queuedSequences = [];
    this.#queuedBytes = this.#queuedSmallBytes = 0;
    this.#urgent = [];
    for (let sequence = this.#pending.oldest(); sequence >= 0; sequence = this.#pending.oldest()) {
      this.#fail(sequence, reason);
    }
  }

  /** Removes the matching proposals from the queue. @returns their sequences. */
  #unqueue(matches: (pending: Pending) => boolean): Set<number> {
    const removed = new Set(
      this.#queuedSequences.filter((sequence) => {
        const pending = this.#pending.get(sequence);
        return pending !== undefined && matches(pending);
      }),
    );
    if (removed.size === 0) return removed;
    this.#queued = this.#queued.filter((_, position) => !removed.has(this.#queuedSequences[position]));
    this.#queuedSequences = this.#queuedSequences.filter((sequence) => !removed.has(sequence));
    this.#queuedBytes = this.#queued.reduce((bytes, entry) => bytes + entry.length, 0);
    this.#queuedSmallBytes = this.#queued.reduce((bytes, entry) => bytes + smallBytesOf(entry), 0);
    return removed;
  }

  /** @returns true if the proposal was still queued. */
  #unqueueUrgent(sequence: number): boolean {
    const urgent = this.#urgent.findIndex((queued) => queued.sequence === sequence);
    if (urgent >= 0) this.#urgent.splice(urgent, 1);
    return urgent >= 0;
  }

  #fail(sequence: number, reason: ReasonName): void {
    this.failed++;
    this.#settle(sequence, new EtcdError(reason), undefined, false);
  }
}

function smallBytesOf({ length }: Uint8Array): number {
  return length <= SMALL_ENTRY_BYTES_MAX ? length : 0;
}
