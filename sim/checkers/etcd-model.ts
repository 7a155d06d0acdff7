/**
 * A sequential reference model of etcd, with revisions. It favours simplicity over speed. Every step can be undone, so
 * that the linearizability search can backtrack.
 */
import {
  type Compare,
  covers,
  type FailureReason,
  type KvRequest,
  type KvResult,
  type Pair,
  type RangeRequest,
  type RangeResult,
  type Request,
  type Result,
  type TxnRequest,
  type WatchEvent,
} from "../history/history.ts";
import { type Hash, hashText, toggle } from "./hash.ts";

/** An executed request. */
export interface Step {
  readonly result: Result;
  /** The resulting watch events, in order; empty if the revision did not change. */
  readonly events: readonly WatchEvent[];
  undo(): void;
}

/** A transaction may fail for several reasons. Which one is reported depends on the etcd version. */
export type StepOrRejection = Step | { readonly rejected: readonly FailureReason[] };

/** The result of a range at a given revision. The model has no history; `stale-reads.ts` checks the pairs. */
const historicalRange: RangeResult = { kind: "range", revision: 0, pairs: [], count: -1 };

export class EtcdModel {
  revision: number;
  compactRevision: number;
  readonly pairs = new Map<string, Pair>();
  readonly leases = new Set<string>();
  /** Hash of `pairs` and `leases`. */
  readonly #hash: Hash = { high: 0, low: 0 };

  /** @param compactedAt - the initial revision of a store that is not new. */
  constructor(compactedAt = 0) {
    this.revision = Math.max(1, compactedAt);
    this.compactRevision = compactedAt;
  }

  /** Equal for equal states. */
  get fingerprint(): string {
    return `${this.#hash.high}.${this.#hash.low}.${this.revision}.${this.compactRevision}`;
  }

  step(request: Request): StepOrRejection {
    switch (request.kind) {
      case "range":
      case "put":
      case "delete":
      case "txn":
        return this.#kv(request);
      case "compact":
        return this.#compact(request.revision);
      case "leaseGrant":
        return this.#setLease(request.lease, true);
      case "leaseRevoke":
        return this.#revoke(request.lease);
      case "leaseKeepAlive": {
        const exists = this.leases.has(request.lease);
        const result: Result = { kind: "leaseKeepAlive", revision: this.revision, ttlSeconds: exists ? 1 : 0 };
        return { result, events: [], undo: () => undefined };
      }
    }
  }

  /** The current pairs in a range. */
  range(request: Pick<RangeRequest, "key" | "end" | "limit">): Pick<RangeResult, "pairs" | "count"> {
    return rangeOf(this.pairs, request);
  }

  #kv(request: KvRequest): StepOrRejection {
    // All comparisons and checks, nested ones included, see the state before the transaction.
    const branches = new Map<TxnRequest, boolean>();
    const rejected = this.#check(request, branches);
    if (rejected.length > 0) return { rejected };
    const changes = new Changes(this);
    const result = this.#execute(request, branches, changes);
    if (changes.events.length > 0) this.revision += 1;
    return {
      result: { ...result, revision: this.revision },
      events: changes.events,
      undo: () => {
        if (changes.events.length > 0) this.revision -= 1;
        changes.undo();
      },
    };
  }

  /** @param branches - receives the result of each transaction's comparisons. @returns the errors that apply. */
  #check(request: KvRequest, branches: Map<TxnRequest, boolean>): FailureReason[] {
    switch (request.kind) {
      case "range": {
        const { revision = 0 } = request;
        if (revision > this.revision) return ["futureRevision"];
        return revision > 0 && revision < this.compactRevision ? ["compacted"] : [];
      }
      case "put": {
        const { key, lease = "0", ignoresValue } = request;
        const errors: FailureReason[] = [];
        if (lease !== "0" && !this.leases.has(lease)) errors.push("leaseNotFound");
        if (ignoresValue === true && !this.pairs.has(key)) errors.push("keyNotFound");
        return errors;
      }
      case "delete":
        return [];
      case "txn": {
        const succeeded = request.compare.every((one) => evaluateCompare(one, this.pairs.get(one.key)));
        branches.set(request, succeeded);
        return (succeeded ? request.success : request.failure).flatMap((inner) => this.#check(inner, branches));
      }
    }
  }

  #execute(request: KvRequest, branches: ReadonlyMap<TxnRequest, boolean>, changes: Changes): KvResult {
    switch (request.kind) {
      case "range":
        return request.revision ? historicalRange : { kind: "range", revision: 0, ...this.range(request) };
      case "put": {
        const currentValue = request.ignoresValue === true ? this.pairs.get(request.key)?.value : undefined;
        const previous = changes.put(request.key, currentValue ?? request.value, request.lease ?? "0");
        return { kind: "put", revision: 0, previous };
      }
      case "delete": {
        const deleted = rangeOf(this.pairs, request).pairs;
        for (const { key } of deleted) changes.delete(key);
        return { kind: "delete", revision: 0, deleted: deleted.length };
      }
      case "txn": {
        const succeeded = branches.get(request) === true;
        const branch = succeeded ? request.success : request.failure;
        const responses = branch.map((inner) => this.#execute(inner, branches, changes));
        return { kind: "txn", revision: 0, succeeded, responses };
      }
    }
  }

  #compact(revision: number): StepOrRejection {
    if (revision <= this.compactRevision) return { rejected: ["compacted"] };
    if (revision > this.revision) return { rejected: ["futureRevision"] };
    const before = this.compactRevision;
    this.compactRevision = revision;
    return {
      result: { kind: "compact", revision: this.revision },
      events: [],
      undo: () => (this.compactRevision = before),
    };
  }

  #setLease(lease: string, isGranted: boolean): StepOrRejection {
    if (this.leases.has(lease) === isGranted) return { rejected: [isGranted ? "leaseExists" : "leaseNotFound"] };
    this.#toggleLease(lease);
    return {
      result: { kind: "leaseGrant", revision: this.revision },
      events: [],
      undo: () => this.#toggleLease(lease),
    };
  }

  #revoke(lease: string): StepOrRejection {
    if (!this.leases.has(lease)) return { rejected: ["leaseNotFound"] };
    const changes = new Changes(this);
    const deleted = [...this.pairs.values()].filter((pair) => pair.lease === lease).map(({ key }) => key);
    // Sorted, as in etcd, so that all members delete the keys in the same order.
    for (const key of deleted.sort()) changes.delete(key);
    if (deleted.length > 0) this.revision += 1;
    this.#toggleLease(lease);
    return {
      result: { kind: "leaseRevoke", revision: this.revision },
      events: changes.events,
      undo: () => {
        this.#toggleLease(lease);
        if (deleted.length > 0) this.revision -= 1;
        changes.undo();
      },
    };
  }

  #toggleLease(lease: string): void {
    if (!this.leases.delete(lease)) this.leases.add(lease);
    toggle(this.#hash, hashText(`lease ${lease}`));
  }

  /** Sets or removes a pair; for {@link Changes} only. */
  replace(key: string, pair: Pair | undefined): void {
    const before = this.pairs.get(key);
    if (before !== undefined) toggle(this.#hash, hashPair(before));
    if (pair === undefined) this.pairs.delete(key);
    else {
      this.pairs.set(key, pair);
      toggle(this.#hash, hashPair(pair));
    }
  }
}

/** The changes of one revision, with an undo log. */
class Changes {
  readonly events: WatchEvent[] = [];
  readonly #model: EtcdModel;
  readonly #before: { readonly key: string; readonly pair: Pair | undefined }[] = [];

  constructor(model: EtcdModel) {
    this.#model = model;
  }

  put(key: string, value: string, lease: string): Pair | null {
    const before = this.#model.pairs.get(key);
    const modRevision = this.#model.revision + 1;
    const createRevision = before?.createRevision ?? modRevision;
    const version = (before?.version ?? 0) + 1;
    this.#set(key, { key, value, createRevision, modRevision, version, lease });
    this.events.push({ type: "put", key, value, modRevision, createRevision, version, ...previousOf(before) });
    return before ?? null;
  }

  delete(key: string): void {
    const before = this.#model.pairs.get(key);
    this.#set(key, undefined);
    this.events.push({ type: "delete", key, modRevision: this.#model.revision + 1, ...previousOf(before) });
  }

  undo(): void {
    for (const { key, pair } of this.#before.reverse()) this.#model.replace(key, pair);
  }

  #set(key: string, pair: Pair | undefined): void {
    this.#before.push({ key, pair: this.#model.pairs.get(key) });
    this.#model.replace(key, pair);
  }
}

function previousOf(before: Pair | undefined): Pick<WatchEvent, "previous"> {
  return before === undefined ? {} : { previous: { value: before.value, modRevision: before.modRevision } };
}

function hashPair({ key, value, createRevision, modRevision, version, lease }: Pair): Hash {
  return hashText(`${key}\0${value}\0${createRevision} ${modRevision} ${version} ${lease}`);
}

function rangeOf(
  pairs: ReadonlyMap<string, Pair>,
  request: Pick<RangeRequest, "key" | "end" | "limit">,
): Pick<RangeResult, "pairs" | "count"> {
  if (request.end === undefined || request.end === "") {
    const pair = pairs.get(request.key);
    return pair === undefined ? { pairs: [], count: 0 } : { pairs: [pair], count: 1 };
  }
  const found = [...pairs.values()].filter(({ key }) => covers(request, key)).sort(byKey);
  const { limit = 0 } = request;
  return { pairs: limit > 0 ? found.slice(0, limit) : found, count: found.length };
}

function byKey(a: Pair, b: Pair): number {
  return a.key < b.key ? -1 : a.key > b.key ? 1 : 0;
}

function evaluateCompare({ target, is, to }: Compare, pair: Pair | undefined): boolean {
  if (target === "value" && pair === undefined) return false;
  const found = target === "value" ? pair?.value : (pair?.[target] ?? 0);
  if (found === undefined) return false;
  switch (is) {
    case "=":
      return found === to;
    case "!=":
      return found !== to;
    case "<":
      return found < to;
    case ">":
      return found > to;
  }
}

/** Whether an observed response matches the model's. `previous` is compared only if the response includes it. */
export function sameResult(model: Result, seen: Result, { ignoresRevision = false } = {}): boolean {
  if (model.kind !== seen.kind) {
    // The model does not distinguish responses that have no content.
    return seen.kind === "compact" || seen.kind === "leaseGrant" || seen.kind === "leaseRevoke";
  }
  if (!ignoresRevision && model.revision !== seen.revision && !hasImpreciseRevision(seen)) return false;
  switch (seen.kind) {
    case "range":
      if (model.kind !== "range") return false;
      return (
        model.count === historicalRange.count || (model.count === seen.count && samePairs(model.pairs, seen.pairs))
      );
    case "put":
      if (seen.previous === undefined) return true;
      return model.kind === "put" && samePair(model.previous ?? null, seen.previous);
    case "delete":
      return model.kind === "delete" && model.deleted === seen.deleted;
    case "txn":
      return (
        model.kind === "txn" &&
        model.succeeded === seen.succeeded &&
        model.responses.length === seen.responses.length &&
        model.responses.every((inner, index) => sameResult(inner, seen.responses[index], { ignoresRevision: true }))
      );
    case "leaseKeepAlive":
      return model.kind === "leaseKeepAlive" && (model.ttlSeconds ?? 0) > 0 === (seen.ttlSeconds ?? 0) > 0;
    case "compact":
    case "leaseGrant":
    case "leaseRevoke":
      return true;
  }
}

/** The header of these responses is filled in when they are sent, not when the request is applied. */
function hasImpreciseRevision({ kind }: Result): boolean {
  return kind === "compact" || kind === "leaseGrant" || kind === "leaseRevoke" || kind === "leaseKeepAlive";
}

function samePairs(a: readonly Pair[], b: readonly Pair[]): boolean {
  return a.length === b.length && a.every((pair, index) => samePair(pair, b[index]));
}

function samePair(a: Pair | null, b: Pair | null): boolean {
  if (a === null || b === null) return a === b;
  return (
    a.key === b.key &&
    a.value === b.value &&
    a.createRevision === b.createRevision &&
    a.modRevision === b.modRevision &&
    a.version === b.version &&
    a.lease === b.lease
  );
}
