/**
 * Is there an order of all operations, each between its call and its return, that a single etcd could have answered so?
 *
 * The search is Wing and Gong's with Lowe's memory of what was tried: take any operation that could be next (its call is
 * before every return still to come), let the model answer it, go on; when the answer differs, try another; when none
 * is left, take back the last. A set of operations taken, with the state it led to, is searched once.
 *
 * What makes it fast here is that etcd numbers its changes. An answered write can only be next when the model's
 * revision is one below its own, so it never has a rival; a read that fits may always be taken at once. Real choices
 * remain for operations with unknown outcome, and for them {@link Seen} helps: what watchers and readers saw at a
 * revision. An unknown operation fits there only if it does all of that.
 *
 * Leases expire by themselves: for each lease there is a revocation that may happen at any time after the grant.
 * An error such as "compacted" or "key not found" is a read: it has no effect, and the state at its position must explain it.
 * Serializable reads are not in the order. `stale-reads.ts` checks their pairs, and the pairs of reads at a given revision.
 */
import { covers, leasesOf, type Operation, type Request, type Violation, type WatchEvent } from "../history/history.ts";
import { describeOperation } from "../history/describe.ts";
import { EtcdModel, sameResult, type Step } from "./etcd-model.ts";
import { changedRevision } from "./durability.ts";
import { type Hash, mix, toggle } from "./hash.ts";
import { isSamePut, lasted, nothingSeen, type Seen } from "./seen.ts";

/** The client of the revocations that the cluster makes itself when a lease expires. */
export const expiryClient = -1;
/** Operations that the search tries before it gives up undecided. */
export const searchStepsMax = 5_000_000;
/** Remembered dead ends: about 100 bytes each. */
const memorySize = 2_000_000;

export interface OrderedOperation {
  readonly operation: Operation;
  /** Of the store after it. */
  readonly revision: number;
  readonly events: readonly WatchEvent[];
}

export interface Linearization {
  /** An order that explains all answers, with what was done by nobody: see {@link expiryClient}. */
  readonly order: readonly OrderedOperation[];
  /** The events of every revision from 2 on. */
  readonly effects: ReadonlyMap<number, readonly WatchEvent[]>;
  readonly finalRevision: number;
}

export type LinearizabilityResult =
  | { readonly kind: "linearizable"; readonly linearization: Linearization }
  | { readonly kind: "violated"; readonly violation: Violation }
  /** The search gave up; `story` is where it came furthest. */
  | { readonly kind: "undecided"; readonly story: readonly string[] };

/** An operation as the search sees it. */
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

const nothing: Step = {
  result: { kind: "compact", revision: 0 },
  events: [],
  undo: () => undefined,
};

export function checkLinearizability(
  operations: readonly Operation[],
  seen: Seen = nothingSeen,
  stepsMax = searchStepsMax,
): LinearizabilityResult {
  return new Search(operations, seen).run(stepsMax);
}

/** Whether an operation takes part in the one order that all agree on. */
function isOrdered({ request, outcome }: Operation): boolean {
  if (request.kind === "leaseKeepAlive") return false;
  // A read whose answer never came says nothing.
  if (request.kind === "range" && (outcome.kind === "unknown" || request.isSerializable === true)) return false;
  return !(outcome.kind === "failed" && outcome.reason === "other");
}

class Search {
  readonly #model = new EtcdModel();
  readonly #seen: Seen;
  /** By call. */
  readonly #known: readonly Candidate[];
  readonly #unknown: readonly Candidate[];
  readonly #total: number;
  /** Revisions that answered writes made. */
  readonly #madeRevisions: ReadonlySet<number>;
  /** Known answers by the revision they name, those that are not taken: the store cannot go past it before. */
  readonly #answersAt = new Map<number, number>();
  readonly #frames: Frame[] = [];
  readonly #takenHash: Hash = { high: 0, low: 0 };
  readonly #memory = new Set<string>();
  #steps = 0;
  #firstOpen = 0;
  #knownTaken = 0;
  #deepest = -1;
  #deepestStory: string[] = [];

  constructor(operations: readonly Operation[], seen: Seen) {
    this.#seen = seen;
    const all = [...operations.filter(isOrdered), ...expirations(operations)].map(toCandidate);
    const byCall = (a: Candidate, b: Candidate): number => a.call - b.call;
    this.#known = all.filter(({ isKnown }) => isKnown).sort(byCall);
    this.#unknown = all.filter(({ isKnown }) => !isKnown).sort(byCall);
    this.#total = this.#known.length;
    for (const candidate of this.#known) this.#countAnswer(candidate, 1);
    this.#madeRevisions = new Set(this.#known.flatMap(({ operation }) => changedRevision(operation) ?? []));
  }

  run(stepsMax: number): LinearizabilityResult {
    if (this.#total === 0) return { kind: "linearizable", linearization: this.#linearization() };
    this.#frames.push(this.#frame());
    while (this.#steps < stepsMax) {
      const frame = this.#frames[this.#frames.length - 1];
      if (frame === undefined) return { kind: "violated", violation: this.#violation() };
      if (frame.taken !== undefined) this.#takeBack(frame);
      const candidate = frame.candidates[frame.next++];
      if (candidate === undefined) {
        this.#frames.pop();
        continue;
      }
      const step = this.#fits(candidate);
      if (step === undefined) continue;
      this.#take(frame, candidate, step);
      if (this.#knownTaken === this.#total) {
        this.#takeLateWrites();
        return { kind: "linearizable", linearization: this.#linearization() };
      }
      if (this.#isNew()) this.#frames.push(this.#frame());
    }
    return { kind: "undecided", story: this.#violation().story };
  }

  /** A write of unknown outcome may take effect behind everything that was answered: then only watchers know of it. */
  #takeLateWrites(): void {
    while (this.#seen.events.has(this.#model.revision + 1)) {
      if (!this.#unknown.some((candidate) => !candidate.isTaken && this.#takeIfItWrites(candidate))) return;
    }
  }

  #takeIfItWrites(candidate: Candidate): boolean {
    const step = this.#fits(candidate);
    if (step === undefined || step.events.length === 0) {
      step?.undo();
      return false;
    }
    const frame: Frame = { candidates: [candidate], next: 1, taken: undefined, step: undefined };
    this.#frames.push(frame);
    this.#take(frame, candidate, step);
    return true;
  }

  /** The operations that may be next: known ones first, a certain one alone. */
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
    const certain = this.#certain(open);
    if (certain !== undefined) return { candidates: [certain], next: 0, taken: undefined, step: undefined };
    const mightHaveHappened: Candidate[] = [];
    for (const candidate of this.#unknown) {
      if (candidate.call > firstEnd) break;
      if (candidate.isTaken) continue;
      if (this.#matters(candidate, open)) mightHaveHappened.push(candidate);
    }
    return { candidates: [...open, ...mightHaveHappened], next: 0, taken: undefined, step: undefined };
  }

  /**
   * Whether it makes a difference that an operation of unknown outcome happens now. One that changes no key can as well
   * happen later, unless it is what an open operation was refused for.
   */
  #matters(candidate: Candidate, open: readonly Candidate[]): boolean {
    const step = this.#fits(candidate);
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

  /** Whether an operation could use this lease now: one that did, or one of unknown outcome. */
  #needsLease(lease: string, open: readonly Candidate[]): boolean {
    const uses = ({ operation: { request, client } }: Candidate): boolean =>
      request.kind !== "leaseGrant" && client !== expiryClient && refersTo(request, lease);
    const foundIt = ({ operation: { request, outcome } }: Candidate): boolean =>
      outcome.kind === "failed" && outcome.reason === "leaseExists" && refersTo(request, lease);
    return (
      open.some((candidate) => foundIt(candidate) || (candidate.operation.outcome.kind === "ok" && uses(candidate))) ||
      this.#unknown.some((candidate) => !candidate.isTaken && uses(candidate))
    );
  }

  /**
   * One that need not be tried against others: what has no effect and fits now can be taken now; and when nothing of that
   * kind is left, a write whose answer has the next revision is the only one that can make it.
   */
  #certain(open: readonly Candidate[]): Candidate | undefined {
    let write: Candidate | undefined;
    for (const candidate of open) {
      const { request } = candidate.operation;
      const step = this.#fits(candidate);
      if (step === undefined) continue;
      step.undo();
      if (step === nothing) return candidate;
      if (!isKv(request)) continue;
      if (step.events.length === 0) return candidate;
      write ??= candidate;
    }
    // Not while somebody who saw this revision has not been taken: he may stand behind an operation that says nothing of it.
    if (write === undefined || (this.#answersAt.get(this.#model.revision) ?? 0) > 0) return undefined;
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

  /** Lets the model answer. @returns the step if the answer is the one seen; nothing has happened otherwise. */
  #fits({ operation }: Candidate): Step | undefined {
    this.#steps += 1;
    const { request, outcome } = operation;
    if (outcome.kind === "ok" && cannotFitAt(outcome.result.revision, request, this.#model.revision)) return undefined;
    const step = this.#model.step(request);
    if ("refused" in step) {
      return outcome.kind === "failed" && step.refused.includes(outcome.reason) ? nothing : undefined;
    }
    const fits =
      outcome.kind === "unknown"
        ? step.events.length === 0 || this.#mayHaveMade(this.#model.revision, step.events)
        : outcome.kind === "ok" && sameResult(step.result, outcome.result);
    if (fits) return step;
    step.undo();
    return undefined;
  }

  /** Whether an operation of unknown outcome can be what made a revision: nobody else did, and all who saw the one before are taken. */
  #mayHaveMade(revision: number, events: readonly WatchEvent[]): boolean {
    if (this.#madeRevisions.has(revision) || (this.#answersAt.get(revision - 1) ?? 0) > 0) return false;
    return this.#agreesWithSeen(events);
  }

  #countAnswer({ operation: { request, outcome } }: Candidate, by: number): void {
    if (outcome.kind !== "ok" || !isKv(request)) return;
    const { revision } = outcome.result;
    this.#answersAt.set(revision, (this.#answersAt.get(revision) ?? 0) + by);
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
    for (const [key, what] of seen ?? []) {
      const event = events.find((one) => one.key === key);
      if (event === undefined || event.type !== what.type) return false;
      if (what.type === "put" && !isSamePut(event, what)) return false;
    }
    for (const { type, key } of events) {
      if (type === "delete" && lasted(this.#seen.alive, key, revision)) return false;
    }
    return events.every(({ key }) => seen?.has(key) === true || !this.#sawNothing(revision, key));
  }

  /** Whether somebody would have seen a change of this key. */
  #sawNothing(revision: number, key: string): boolean {
    if (lasted(this.#seen.unchanged, key, revision)) return true;
    return this.#seen.silences.some(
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
      this.#countAnswer(candidate, -1);
    }
    if (this.#knownTaken > this.#deepest) {
      this.#deepest = this.#knownTaken;
      this.#deepestStory = [];
    }
  }

  #takeBack(frame: Frame): void {
    const candidate = frame.taken!;
    if (this.#knownTaken === this.#deepest && this.#deepestStory.length === 0) this.#deepestStory = this.#tellStory();
    frame.step?.undo();
    frame.taken = undefined;
    candidate.isTaken = false;
    toggle(this.#takenHash, candidate.hash);
    if (candidate.isKnown) {
      this.#knownTaken -= 1;
      this.#countAnswer(candidate, 1);
      const index = this.#known.indexOf(candidate, Math.max(0, this.#firstOpen - 64));
      this.#firstOpen = Math.min(this.#firstOpen, index < 0 ? 0 : index);
      while (this.#firstOpen > 0 && !this.#known[this.#firstOpen - 1].isTaken) this.#firstOpen--;
    }
  }

  #isNew(): boolean {
    const name = `${this.#takenHash.high}.${this.#takenHash.low}.${this.#model.fingerprint}`;
    if (this.#memory.has(name)) return false;
    if (this.#memory.size < memorySize) this.#memory.add(name);
    return true;
  }

  #linearization(): Linearization {
    const effects = new Map<number, readonly WatchEvent[]>();
    const order: OrderedOperation[] = [];
    let revision = 1;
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

  /** The last operations that fit, the state they lead to, and what could be next and does not fit. */
  #tellStory(): string[] {
    const story: string[] = [];
    const order = this.#frames.flatMap(({ taken }) => (taken === undefined ? [] : [taken.operation]));
    story.push(`${order.length} operations can be ordered; the last of them:`);
    for (const operation of order.slice(-6)) story.push(`  ${describeOperation(operation)}`);
    story.push(`then the revision is ${this.#model.revision}, and none of these fits:`);
    const open = this.#frame().candidates.slice(0, 12);
    const late = this.#known.filter(
      (candidate) => !candidate.isTaken && !open.includes(candidate) && names(candidate, this.#model.revision),
    );
    for (const { operation } of [...open, ...late.slice(0, 4)]) {
      story.push(`  ${describeOperation(operation)}`);
      const { request } = operation;
      if (request.kind === "range" && !request.revision) {
        const { pairs } = this.#model.range(request);
        const expected = pairs.map(({ key, value, modRevision }) => `${key}=${value}@${modRevision}`).join(", ");
        story.push(`    expected {${expected}} (revision ${this.#model.revision})`);
      }
    }
    return story;
  }

  #violation(): Violation {
    const story = this.#deepestStory.length > 0 ? this.#deepestStory : this.#tellStory();
    return { checker: "linearizability", message: "no order of the operations explains their answers", story };
  }
}

function names({ operation: { outcome } }: Candidate, revision: number): boolean {
  return outcome.kind === "ok" && outcome.result.revision === revision;
}

function isKv({ kind }: Request): boolean {
  return kind === "range" || kind === "put" || kind === "delete" || kind === "txn";
}

function refersTo(request: Request, lease: string): boolean {
  return leasesOf(request).includes(lease);
}

/** Whether an answer names a revision that this state, or the next one, does not have. */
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

/** The leader may revoke a lease at any time after it may have been granted. Whether it was too early is not asked here. */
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
