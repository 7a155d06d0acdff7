/**
 * Searches for an order of all operations, each between its call and its return, in which a sequential etcd gives the
 * observed responses.
 *
 * The algorithm is Wing and Gong's with Lowe's memoization. Take any operation that could be next (its call precedes
 * every remaining return), run it on the model, and continue. If the response differs, try another operation; if none
 * is left, backtrack. Each combination of linearized operations and model state is searched once.
 *
 * etcd's revisions make the search fast. An acknowledged write can be next only when the model's revision is one below
 * its own, so it has no alternative, and a read that matches can always be taken immediately. Only operations with an
 * unknown outcome cause branching. {@link Observations} limits it: such an operation can create a revision only if it produces
 * everything that watchers and readers observed at that revision.
 *
 * Lease expiry is modelled as one revocation per lease, which may happen at any time after the grant.
 * An error such as "compacted" or "key not found" is a read: it has no effect, and the state at its position must
 * explain it.
 * Serializable reads are not in the order. `stale-reads.ts` checks their pairs, and the pairs of reads at a given
 * revision.
 */
import { covers, leasesOf, type Operation, type Request, type Violation, type WatchEvent } from "../history/history.ts";
import { describeOperation } from "../history/describe.ts";
import { EtcdModel, sameResult, type Step } from "./etcd-model.ts";
import { changedRevision } from "./durability.ts";
import { type Hash, mix, toggle } from "./hash.ts";
import { isSamePut, lasted, noObservations, type Observations } from "./observations.ts";

/** The client of the revocations that the cluster makes itself when a lease expires. */
export const expiryClient = -1;
/** The number of operations that the search tries before it reports "undecided". */
export const searchStepsMax = 5_000_000;
/** Maximum number of memoized states; each takes about 100 bytes. */
const memoSize = 2_000_000;

export interface OrderedOperation {
  readonly operation: Operation;
  /** The store's revision after the operation. */
  readonly revision: number;
  readonly events: readonly WatchEvent[];
}

export interface Linearization {
  /** An order that explains all responses. It includes lease expiries: see {@link expiryClient}. */
  readonly order: readonly OrderedOperation[];
  /** The events of every revision after the initial one. */
  readonly effects: ReadonlyMap<number, readonly WatchEvent[]>;
  readonly finalRevision: number;
}

export type LinearizabilityResult =
  | { readonly kind: "linearizable"; readonly linearization: Linearization }
  | { readonly kind: "violated"; readonly violation: Violation }
  /** The search reached its step limit; `details` describes its deepest point. */
  | { readonly kind: "undecided"; readonly details: readonly string[] };

/** An operation with its search state. */
interface Candidate {
  readonly operation: Operation;
  readonly call: number;
  /** Infinity when the outcome is unknown. */
  readonly end: number;
  readonly isKnown: boolean;
  readonly hash: Hash;
  isTaken: boolean;
}

interface Frame {
  readonly candidates: readonly Candidate[];
  next: number;
  taken: Candidate | undefined;
  step: Step | undefined;
}

const noOpStep: Step = {
  result: { kind: "compact", revision: 0 },
  events: [],
  undo: () => undefined,
};

export function checkLinearizability(
  operations: readonly Operation[],
  seen: Observations = noObservations,
  stepsMax = searchStepsMax,
  compactedAt = 0,
): LinearizabilityResult {
  return new Search(operations, seen, new EtcdModel(compactedAt)).run(stepsMax);
}

/** Whether an operation must have a position in the linearization. */
function isOrdered({ request, outcome }: Operation): boolean {
  if (request.kind === "leaseKeepAlive") return false;
  // A read without a response constrains nothing.
  if (request.kind === "range" && (outcome.kind === "unknown" || request.isSerializable === true)) return false;
  return !(outcome.kind === "failed" && outcome.reason === "other");
}

class Search {
  readonly #model: EtcdModel;
  readonly #firstRevision: number;
  readonly #seen: Observations;
  /** Sorted by call time. */
  readonly #known: readonly Candidate[];
  readonly #unknown: readonly Candidate[];
  readonly #total: number;
  /** The revisions that acknowledged writes created. */
  readonly #createdRevisions: ReadonlySet<number>;
  /** Number of responses not yet linearized, by header revision. The model cannot advance past a revision that has any. */
  readonly #responsesAt = new Map<number, number>();
  readonly #frames: Frame[] = [];
  readonly #takenHash: Hash = { high: 0, low: 0 };
  readonly #memo = new Set<string>();
  #steps = 0;
  #firstOpen = 0;
  #knownTaken = 0;
  #deepest = -1;
  #deepestDetails: string[] = [];

  constructor(operations: readonly Operation[], seen: Observations, model: EtcdModel) {
    this.#model = model;
    this.#firstRevision = model.revision;
    this.#seen = seen;
    const all = [...operations.filter(isOrdered), ...expirations(operations)].map(toCandidate);
    const byCall = (a: Candidate, b: Candidate): number => a.call - b.call;
    this.#known = all.filter(({ isKnown }) => isKnown).sort(byCall);
    this.#unknown = all.filter(({ isKnown }) => !isKnown).sort(byCall);
    this.#total = this.#known.length;
    for (const candidate of this.#known) this.#countResponse(candidate, 1);
    this.#createdRevisions = new Set(this.#known.flatMap(({ operation }) => changedRevision(operation) ?? []));
  }

  run(stepsMax: number): LinearizabilityResult {
    if (this.#total === 0) return { kind: "linearizable", linearization: this.#linearization() };
    this.#frames.push(this.#frame());
    while (this.#steps < stepsMax) {
      const frame = this.#frames[this.#frames.length - 1];
      if (frame === undefined) return { kind: "violated", violation: this.#violation() };
      if (frame.taken !== undefined) this.#backtrack(frame);
      const candidate = frame.candidates[frame.next++];
      if (candidate === undefined) {
        this.#frames.pop();
        continue;
      }
      const step = this.#tryStep(candidate);
      if (step === undefined) continue;
      this.#take(frame, candidate, step);
      if (this.#knownTaken === this.#total) {
        this.#takeLateWrites();
        return { kind: "linearizable", linearization: this.#linearization() };
      }
      if (this.#isNew()) this.#frames.push(this.#frame());
    }
    return { kind: "undecided", details: this.#violation().details };
  }

  /** A write with an unknown outcome may take effect after all acknowledged operations. Only watchers observe it then. */
  #takeLateWrites(): void {
    while (this.#seen.events.has(this.#model.revision + 1)) {
      if (!this.#unknown.some((candidate) => !candidate.isTaken && this.#takeIfItWrites(candidate))) return;
    }
  }

  #takeIfItWrites(candidate: Candidate): boolean {
    const step = this.#tryStep(candidate);
    if (step === undefined || step.events.length === 0) {
      step?.undo();
      return false;
    }
    const frame: Frame = { candidates: [candidate], next: 1, taken: undefined, step: undefined };
    this.#frames.push(frame);
    this.#take(frame, candidate, step);
    return true;
  }

  /** The operations that may be next, those with a known outcome first. A forced choice is returned alone. */
  #frame(): Frame {
    while (this.#known[this.#firstOpen]?.isTaken) this.#firstOpen++;
    let firstEnd = Infinity;
    const candidates: Candidate[] = [];
    for (let index = this.#firstOpen; index < this.#known.length; index++) {
      const candidate = this.#known[index];
      if (candidate.isTaken) continue;
      if (candidate.call > firstEnd) break;
      firstEnd = Math.min(firstEnd, candidate.end);
      candidates.push(candidate);
    }
    const open = candidates.filter(({ call }) => call <= firstEnd);
    const forced = this.#forcedChoice(open);
    if (forced !== undefined) return { candidates: [forced], next: 0, taken: undefined, step: undefined };
    const mightHaveHappened: Candidate[] = [];
    for (const candidate of this.#unknown) {
      if (candidate.call > firstEnd) break;
      if (candidate.isTaken) continue;
      if (this.#matters(candidate, open)) mightHaveHappened.push(candidate);
    }
    return { candidates: [...open, ...mightHaveHappened], next: 0, taken: undefined, step: undefined };
  }

  /**
   * Whether an operation with an unknown outcome is worth trying now. If it changes no key, it can be deferred, unless
   * it explains the outcome of an open operation.
   */
  #matters(candidate: Candidate, open: readonly Candidate[]): boolean {
    const step = this.#tryStep(candidate);
    if (step === undefined) return false;
    step.undo();
    if (step.events.length > 0) return true;
    const { request } = candidate.operation;
    if (request.kind === "leaseGrant") return this.#needsLease(request.lease, open);
    return open.some(({ operation: { outcome, request: other } }) => {
      const reason = outcome.kind === "failed" ? outcome.reason : undefined;
      if (request.kind === "compact") return reason === "compacted";
      if (request.kind !== "leaseRevoke" || !refersTo(other, request.lease)) return false;
      return reason === "leaseNotFound" || (other.kind === "leaseGrant" && outcome.kind === "ok");
    });
  }

  /** Whether an open operation, or an operation with an unknown outcome, needs this lease to exist now. */
  #needsLease(lease: string, open: readonly Candidate[]): boolean {
    const uses = ({ operation: { request, client } }: Candidate): boolean =>
      request.kind !== "leaseGrant" && client !== expiryClient && refersTo(request, lease);
    const sawItExist = ({ operation: { request, outcome } }: Candidate): boolean =>
      outcome.kind === "failed" && outcome.reason === "leaseExists" && refersTo(request, lease);
    return (
      open.some(
        (candidate) => sawItExist(candidate) || (candidate.operation.outcome.kind === "ok" && uses(candidate)),
      ) || this.#unknown.some((candidate) => !candidate.isTaken && uses(candidate))
    );
  }

  /**
   * An operation that needs no backtracking. An operation without effect that matches now can be taken now. If there is
   * none, the write whose response has the next revision is the only one that can create that revision.
   */
  #forcedChoice(open: readonly Candidate[]): Candidate | undefined {
    let write: Candidate | undefined;
    for (const candidate of open) {
      const { request } = candidate.operation;
      const step = this.#tryStep(candidate);
      if (step === undefined) continue;
      step.undo();
      if (step === noOpStep) return candidate;
      if (!isKv(request)) continue;
      if (step.events.length === 0) return candidate;
      write ??= candidate;
    }
    // Not while a response at this revision remains: it may have to follow an operation that names no revision.
    if (write === undefined || (this.#responsesAt.get(this.#model.revision) ?? 0) > 0) return undefined;
    return this.#mayHavePredecessor(write) ? undefined : write;
  }

  /** An error or a lease operation names no revision, and may need the state before the write. */
  #mayHavePredecessor(write: Candidate): boolean {
    for (let index = this.#firstOpen; this.#known[index]?.call <= write.end; index++) {
      const { isTaken, operation } = this.#known[index];
      if (!isTaken && (operation.outcome.kind === "failed" || !isKv(operation.request))) return true;
    }
    return false;
  }

  /** Runs the operation on the model. @returns the step if the response matches; otherwise the model is unchanged. */
  #tryStep({ operation }: Candidate): Step | undefined {
    this.#steps += 1;
    const { request, outcome } = operation;
    if (outcome.kind === "ok" && cannotFitAt(outcome.result.revision, request, this.#model.revision)) return undefined;
    const step = this.#model.step(request);
    if ("rejected" in step) {
      return outcome.kind === "failed" && step.rejected.includes(outcome.reason) ? noOpStep : undefined;
    }
    const fits =
      outcome.kind === "unknown"
        ? step.events.length === 0 || this.#mayHaveCreated(this.#model.revision, step.events)
        : outcome.kind === "ok" && sameResult(step.result, outcome.result);
    // An acknowledged revocation names no revision, so only observations tell the order of two concurrent ones.
    const isRevocation = outcome.kind === "ok" && request.kind === "leaseRevoke" && step.events.length > 0;
    if (fits && (!isRevocation || this.#agreesWithSeen(step.events))) return step;
    step.undo();
    return undefined;
  }

  /**
   * Whether an operation with an unknown outcome can have created this revision: no acknowledged write did, and all
   * responses at the previous revision are linearized.
   */
  #mayHaveCreated(revision: number, events: readonly WatchEvent[]): boolean {
    if (this.#createdRevisions.has(revision) || (this.#responsesAt.get(revision - 1) ?? 0) > 0) return false;
    return this.#agreesWithSeen(events);
  }

  #countResponse({ operation: { request, outcome } }: Candidate, by: number): void {
    if (outcome.kind !== "ok" || !isKv(request)) return;
    const { revision } = outcome.result;
    this.#responsesAt.set(revision, (this.#responsesAt.get(revision) ?? 0) + by);
  }

  #agreesWithSeen(events: readonly WatchEvent[]): boolean {
    const { revision } = this.#model;
    const complete = this.#seen.complete?.get(revision);
    if (complete !== undefined) {
      const isSame = ({ type, key, value = "" }: WatchEvent, at: number): boolean =>
        type === complete[at].type && key === complete[at].key && value === (complete[at].value ?? "");
      return events.length === complete.length && events.every(isSame);
    }
    const seen = this.#seen.events.get(revision);
    for (const [key, observed] of seen ?? []) {
      const event = events.find((one) => one.key === key);
      if (event === undefined || event.type !== observed.type) return false;
      if (observed.type === "put" && !isSamePut(event, observed)) return false;
    }
    for (const { type, key } of events) {
      if (type === "delete" && lasted(this.#seen.alive, key, revision)) return false;
    }
    return events.every(({ key }) => seen?.has(key) === true || !this.#wasSeenUnchanged(revision, key));
  }

  /** Whether a reader or watcher observed that this key did not change at this revision. */
  #wasSeenUnchanged(revision: number, key: string): boolean {
    if (lasted(this.#seen.unchanged, key, revision)) return true;
    return this.#seen.watchedSpans.some(
      (silence) => revision >= silence.from && revision < silence.to && covers(silence, key),
    );
  }

  #take(frame: Frame, candidate: Candidate, step: Step): void {
    frame.taken = candidate;
    frame.step = step;
    candidate.isTaken = true;
    toggle(this.#takenHash, candidate.hash);
    if (candidate.isKnown) {
      this.#knownTaken += 1;
      this.#countResponse(candidate, -1);
    }
    if (this.#knownTaken > this.#deepest) {
      this.#deepest = this.#knownTaken;
      this.#deepestDetails = [];
    }
  }

  #backtrack(frame: Frame): void {
    const candidate = frame.taken!;
    if (this.#knownTaken === this.#deepest && this.#deepestDetails.length === 0)
      this.#deepestDetails = this.#describeState();
    frame.step?.undo();
    frame.taken = undefined;
    candidate.isTaken = false;
    toggle(this.#takenHash, candidate.hash);
    if (candidate.isKnown) {
      this.#knownTaken -= 1;
      this.#countResponse(candidate, 1);
      const index = this.#known.indexOf(candidate, Math.max(0, this.#firstOpen - 64));
      this.#firstOpen = Math.min(this.#firstOpen, index < 0 ? 0 : index);
      while (this.#firstOpen > 0 && !this.#known[this.#firstOpen - 1].isTaken) this.#firstOpen--;
    }
  }

  #isNew(): boolean {
    const name = `${this.#takenHash.high}.${this.#takenHash.low}.${this.#model.fingerprint}`;
    if (this.#memo.has(name)) return false;
    if (this.#memo.size < memoSize) this.#memo.add(name);
    return true;
  }

  #linearization(): Linearization {
    const effects = new Map<number, readonly WatchEvent[]>();
    const order: OrderedOperation[] = [];
    let revision = this.#firstRevision;
    for (const { taken, step } of this.#frames) {
      if (taken === undefined || step === undefined) continue;
      const { events } = step;
      if (events.length > 0) {
        revision += 1;
        effects.set(revision, events);
      }
      order.push({ operation: taken.operation, revision, events });
    }
    return { order, effects, finalRevision: this.#model.revision };
  }

  /** Describes the last linearized operations, the resulting state, and the candidates that do not match. */
  #describeState(): string[] {
    const details: string[] = [];
    const order = this.#frames.flatMap(({ taken }) => (taken === undefined ? [] : [taken.operation]));
    details.push(`${order.length} operations can be ordered; the last of them:`);
    for (const operation of order.slice(-6)) details.push(`  ${describeOperation(operation)}`);
    details.push(`then the revision is ${this.#model.revision}, and none of these fits:`);
    const open = this.#frame().candidates.slice(0, 12);
    const late = this.#known.filter(
      (candidate) => !candidate.isTaken && !open.includes(candidate) && hasRevision(candidate, this.#model.revision),
    );
    for (const { operation } of [...open, ...late.slice(0, 4)]) {
      details.push(`  ${describeOperation(operation)}`);
      const { request } = operation;
      if (request.kind === "range" && !request.revision) {
        const { pairs } = this.#model.range(request);
        const expected = pairs.map(({ key, value, modRevision }) => `${key}=${value}@${modRevision}`).join(", ");
        details.push(`    expected {${expected}} (revision ${this.#model.revision})`);
      }
    }
    return details;
  }

  #violation(): Violation {
    const details = this.#deepestDetails.length > 0 ? this.#deepestDetails : this.#describeState();
    return { checker: "linearizability", message: "no order of the operations explains their responses", details };
  }
}

function hasRevision({ operation: { outcome } }: Candidate, revision: number): boolean {
  return outcome.kind === "ok" && outcome.result.revision === revision;
}

function isKv({ kind }: Request): boolean {
  return kind === "range" || kind === "put" || kind === "delete" || kind === "txn";
}

function refersTo(request: Request, lease: string): boolean {
  return leasesOf(request).includes(lease);
}

/** Whether a response's revision is neither the current revision nor the next. */
function cannotFitAt(seenRevision: number, request: Request, revision: number): boolean {
  if (!isKv(request)) return false;
  return seenRevision < revision || seenRevision > revision + 1;
}

function toCandidate(operation: Operation, index: number): Candidate {
  const isKnown = operation.outcome.kind !== "unknown";
  return {
    operation,
    call: operation.call,
    end: isKnown && operation.return !== null ? operation.return : Infinity,
    isKnown,
    hash: { high: mix(index * 2 + 1), low: mix(-index * 7 - 3) },
    isTaken: false,
  };
}

/**
 * The leader may revoke a lease at any time after it may have been granted. `leases.ts` checks whether that was too
 * early.
 */
function expirations(operations: readonly Operation[]): Operation[] {
  const expirations: Operation[] = [];
  for (const { request, outcome, call } of operations) {
    if (request.kind !== "leaseGrant" || outcome.kind === "failed") continue;
    expirations.push({
      client: expiryClient,
      request: { kind: "leaseRevoke", lease: request.lease },
      call,
      return: null,
      outcome: { kind: "unknown", message: "expiry" },
    });
  }
  return expirations;
}
