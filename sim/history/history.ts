/**
 * The client history, as plain data: the only input of the checkers. The simulator records it in virtual time, and the
 * torture test of real processes in real time.
 *
 * An operation lasts from `call` to `return` on a clock that all clients share (fractional milliseconds; virtual, or
 * the monotonic clock of the process that runs the clients). It has one of three outcomes:
 *
 * ```text
 *   ok        a response arrived: it took effect between call and return
 *   failed    it certainly had no effect, as its error guarantees
 *   unknown   timeout, lost connection or no leader: it may take effect at any time after call, or never
 * ```
 *
 * Keys and values are Latin-1 strings, revisions are numbers and leases are decimal strings, so that a history is valid
 * JSON. Workloads should never write the same value twice, so that the value identifies a write with an unknown
 * outcome.
 */

/** A half-open range when `end` is given; `"\0"` as `end` means everything from `key` on, as in etcd. */
export interface KeyRange {
  readonly key: string;
  readonly end?: string | undefined;
}

export interface RangeRequest extends KeyRange {
  readonly kind: "range";
  /** The revision to read; 0 or omitted for the latest. */
  readonly revision?: number | undefined;
  readonly limit?: number | undefined;
  /** Served from the member's local state, which may be stale. */
  readonly isSerializable?: boolean | undefined;
}

export interface PutRequest {
  readonly kind: "put";
  readonly key: string;
  readonly value: string;
  readonly lease?: string | undefined;
  /** Keeps the current value; `value` is empty. */
  readonly ignoresValue?: boolean | undefined;
}

export interface DeleteRequest extends KeyRange {
  readonly kind: "delete";
}

/** `version` 0 compares as "does not exist". */
export interface Compare {
  readonly key: string;
  readonly target: "value" | "modRevision" | "createRevision" | "version";
  readonly is: "=" | "!=" | "<" | ">";
  readonly to: string | number;
}

export interface TxnRequest {
  readonly kind: "txn";
  readonly compare: readonly Compare[];
  readonly success: readonly KvRequest[];
  readonly failure: readonly KvRequest[];
}

export interface CompactRequest {
  readonly kind: "compact";
  readonly revision: number;
}

export interface LeaseGrantRequest {
  readonly kind: "leaseGrant";
  readonly lease: string;
  readonly ttlSeconds: number;
}

export interface LeaseRevokeRequest {
  readonly kind: "leaseRevoke";
  readonly lease: string;
}

export interface LeaseKeepAliveRequest {
  readonly kind: "leaseKeepAlive";
  readonly lease: string;
}

export type KvRequest = RangeRequest | PutRequest | DeleteRequest | TxnRequest;
export type Request = KvRequest | CompactRequest | LeaseGrantRequest | LeaseRevokeRequest | LeaseKeepAliveRequest;

export interface Pair {
  readonly key: string;
  readonly value: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** `"0"` when none. */
  readonly lease: string;
}

/** `revision` is the response header's; it is 0 in the nested responses of a transaction. */
interface ResultBase {
  readonly revision: number;
  /** The response header's Raft term; omitted if it was not recorded. */
  readonly term?: number | undefined;
}

export interface RangeResult extends ResultBase {
  readonly kind: "range";
  readonly pairs: readonly Pair[];
  /** The number of keys in the range, ignoring the limit. */
  readonly count: number;
}

export interface PutResult extends ResultBase {
  readonly kind: "put";
  /** `null` if the key did not exist; omitted if not requested. */
  readonly previous?: Pair | null | undefined;
}

export interface DeleteResult extends ResultBase {
  readonly kind: "delete";
  readonly deleted: number;
}

export interface TxnResult extends ResultBase {
  readonly kind: "txn";
  readonly succeeded: boolean;
  readonly responses: readonly KvResult[];
}

/** Responses whose revision is not checked. */
export interface OtherResult extends ResultBase {
  readonly kind: "compact" | "leaseGrant" | "leaseRevoke" | "leaseKeepAlive";
  /** Keep-alive only: the remaining TTL; 0 if the lease does not exist. */
  readonly ttlSeconds?: number | undefined;
}

export type KvResult = RangeResult | PutResult | DeleteResult | TxnResult;
export type Result = KvResult | OtherResult;

/** Why a request was rejected. The model can check every reason except `other`. */
export type FailureReason = "compacted" | "futureRevision" | "leaseNotFound" | "leaseExists" | "keyNotFound" | "other";

export type Outcome =
  | { readonly kind: "ok"; readonly result: Result }
  | { readonly kind: "failed"; readonly reason: FailureReason; readonly message: string }
  | { readonly kind: "unknown"; readonly message: string };

export interface Operation {
  readonly client: number;
  readonly request: Request;
  readonly call: number;
  /** `null` when the outcome is unknown. */
  readonly return: number | null;
  readonly outcome: Outcome;
  /** The member that received the request, for reports. */
  readonly endpoint?: string | undefined;
  /** Shared by the puts that one client sent in order over one connection. */
  readonly pipeline?: number | undefined;
}

export interface WatchEvent {
  readonly type: "put" | "delete";
  readonly key: string;
  /** Put only. */
  readonly value?: string | undefined;
  readonly modRevision: number;
  readonly createRevision?: number | undefined;
  readonly version?: number | undefined;
  /** The previous pair, if it was requested and existed. */
  readonly previous?: { readonly value: string; readonly modRevision: number } | undefined;
}

/** One message of a watch stream as it arrived. `revision` is the header's. */
export type WatchMessage =
  | { readonly kind: "created"; readonly at: number; readonly revision: number }
  /** `isFragment`: more of the same revision follow in the next message. */
  | {
      readonly kind: "events";
      readonly at: number;
      readonly revision: number;
      readonly events: readonly WatchEvent[];
      readonly isFragment?: boolean | undefined;
    }
  /** A progress notification (bookmark): every event up to `revision` has been delivered. */
  | { readonly kind: "progress"; readonly at: number; readonly revision: number }
  /**
   * Cancelled by the server because the revisions before `compactRevision` are compacted, or for another reason if it
   * is 0.
   */
  | { readonly kind: "cancelled"; readonly at: number; readonly compactRevision: number };

/** One watch on one stream. A watcher resumes by opening another watch after the last revision that it received. */
export interface WatchRecord extends KeyRange {
  readonly client: number;
  /** Shared by all watches of one resuming watcher. */
  readonly watcher: number;
  /** 0 starts after the current revision. */
  readonly startRevision: number;
  readonly withPrevious?: boolean | undefined;
  /** After a lost stream, its client continues after the last event or bookmark, like etcd's Go client. */
  readonly isResumed?: boolean | undefined;
  /** When the create request was sent. */
  readonly call: number;
  readonly messages: readonly WatchMessage[];
  readonly endpoint?: string | undefined;
}

export interface History {
  readonly operations: readonly Operation[];
  readonly watches: readonly WatchRecord[];
}

/** A checker's finding. `details` lists the facts that contradict each other. */
export interface Violation {
  readonly checker: string;
  readonly message: string;
  readonly details: readonly string[];
}

/** The leases that a request names, in any branch. */
export function leasesOf(request: Request): string[] {
  if (request.kind === "txn") return [...request.success, ...request.failure].flatMap(leasesOf);
  return "lease" in request && request.lease !== undefined ? [request.lease] : [];
}

/** Whether `key` lies in `range`. */
export function covers(range: KeyRange, key: string): boolean {
  if (range.end === undefined || range.end === "") return key === range.key;
  return key >= range.key && (range.end === "\0" || key < range.end);
}
