/** The JSON API between the console's page and its server. It is private to them, and changes with both. */
import type { BackupSummary } from "../../base/backup-summary.ts";
import type { LimitsReport } from "../diagnosis/quota-types.ts";
import type {
  Diagnosis,
  Finding,
  LoadOrder,
  LoadReport,
  MemberSummary,
  MetricsHistory,
  PrefixHeatMap,
  TimelineEvent,
} from "../diagnosis/types.ts";

/** `POST /api/METHOD`: the request and the response of each method. */
export interface Api {
  session: [object, Session];
  diagnosis: [object, Omit<Diagnosis, "members"> & { members: readonly Member[]; timeline: readonly TimelineEvent[] }];
  member: [{ id: string }, MemberDetail];
  users: [{ from: string }, AccountPage<User>];
  roles: [{ from: string }, AccountPage<Role>];
  metrics: [{ seconds: number }, MetricsHistory];
  heat: [object, PrefixHeatMap];
  backups: [object, BackupStatus];
  load: [{ windowSeconds: number; order: LoadOrder }, LoadReport];
  space: [object, { members: readonly Space[]; limitsDifferences: readonly string[] }];
  list: [ListRequest, Listing];
  deleted: [{ prefix: ByteString; from: ByteString }, DeletedKeys];
  lastValue: [{ key: ByteString; deletedAt: number } & ViewOptions, Value];
  existing: [{ keys: readonly ByteString[] }, { keys: readonly ByteString[] }];
  change: [{ prefix: ByteString; revision: number }, object];
  key: [{ key: ByteString }, KeyState];
  value: [VersionRequest & { isRaw: boolean }, Value];
  history: [{ key: ByteString; before: number }, History];
  diff: [VersionRequest, Diff & { isPreviousCompacted: boolean }];
  activity: [{ seconds: number }, WriteChart];
  changes: [{ readId: string } & ChangeSelection, ChangeSummary];
  changesProgress: [{ readId: string }, ReadProgress];
  changeRows: [{ readId: string; from: string }, ChangeRows];
  changeWrites: [{ readId: string; key: ByteString; from: number } & ViewOptions, ChangeWrites];
  endChanges: [{ readId: string }, object];
  leases: [{ from: string }, LeasePage];
  lease: [{ id: string }, LeaseDetail];
  draft: [VersionRequest, Draft];
  preview: [WriteRequest & ViewOptions, Preview];
  write: [WriteRequest & { isConfirmed: boolean }, { revision: number }];
}

/** The body of every error response. */
export interface Failure {
  readonly kind: FailureKind;
  readonly message: string;
}

/** `rejected` comes from the console, and `not-permitted` from the cluster. */
export type FailureKind =
  | "invalid"
  | "no-token"
  | "rejected"
  | "not-permitted"
  | "not-found"
  | "conflict"
  | "compacted"
  | "too-large"
  | "failed"
  | "unreachable"
  | "outcome-unknown";

export interface Session {
  readonly endpoints: readonly string[];
  readonly user: string | undefined;
  readonly allowsWrites: boolean;
  /** Set if `--from` names a backup. */
  readonly hasBackup?: true;
  /** The path of the file that the console shows instead of a cluster. The API then has only `session` and `space`. */
  readonly snapshot?: string;
}

/** Bytes as a string with one character, up to U+00FF, per byte. */
export type ByteString = string;

/** A key or a prefix. */
export interface Name {
  readonly id: ByteString;
  /** Printable, and shortened if it is very long. */
  readonly text: string;
}

export interface ListRequest {
  readonly prefix: ByteString;
  /** Unless empty, lists the keys at any depth whose name contains it, ignoring case. */
  readonly contains: string;
  /** The `next` of the previous page, or empty. */
  readonly from: ByteString;
  readonly limit: number;
}

export type Entry =
  | { readonly type: "folder"; readonly name: Name; keys: number }
  | { readonly type: "key"; readonly name: Name; readonly modRevision: number; readonly hasLease: boolean };

export interface Listing {
  /** May be fewer than the limit, also when there is a `next`. */
  readonly entries: readonly Entry[];
  readonly next?: ByteString | undefined;
  /** Keys that a search examined. */
  readonly searched?: number;
  /** Readable keys with the prefix. */
  readonly total: number;
  /** The folders that lead to the prefix, from the top. */
  readonly folders: readonly Name[];
  readonly revision: number;
  /** Whether the user's roles cover only a part of the prefix. */
  readonly isFiltered: boolean;
  /** Whether it was read without a quorum. */
  readonly isStale: boolean;
}

export interface DeletedKeys {
  /** In key order. May be empty also when there is a `next`. */
  readonly keys: readonly DeletedKey[];
  readonly next: ByteString | undefined;
  /** 0 if the cluster was never compacted. */
  readonly compactRevision: number;
  /** Every key that existed for at least this many revisions was found. 1: none is missing. */
  readonly resolution: number;
  /** Whether the user's roles cover only a part of the prefix. */
  readonly isFiltered: boolean;
  /** Restores those of `keys` that have the latest revision. Undefined if no command can select them. */
  readonly command: string | undefined;
}

export interface DeletedKey {
  readonly name: Name;
  /** The revision that deleted it. */
  readonly revision: number;
  /** Restores only this key. Undefined if the key cannot be an argument. */
  readonly command: string | undefined;
}

export interface KeyState {
  readonly name: Name;
  readonly isStale: boolean;
  /** Absent if the key does not exist. */
  readonly current?: {
    readonly createRevision: number;
    readonly modRevision: number;
    readonly version: number;
    readonly leaseId?: string;
    readonly lease?: Lease | undefined;
  };
}

export interface ViewOptions {
  readonly revealSecrets: boolean;
  readonly showManagedFields: boolean;
}

export interface VersionRequest extends ViewOptions {
  readonly key: ByteString;
  /** The revision that wrote the version. */
  readonly revision: number;
}

export interface Value {
  readonly label: string;
  readonly syntax: "yaml" | "json" | "plain";
  /** Control characters are escaped. */
  readonly text: string;
  readonly isTruncated: boolean;
  readonly isKubernetes: boolean;
  readonly isMasked: boolean;
  readonly isEditable: boolean;
  readonly isEncrypted: boolean;
  readonly problem: string | undefined;
}

export interface History {
  /** Newest first. A deletion has version 0. */
  readonly versions: readonly { readonly revision: number; readonly version: number; readonly bytes: number }[];
  readonly hasMore: boolean;
  /** Set if the search for an earlier deletion stopped at its limit. As `before`, it continues the search. */
  readonly unsearchedBefore?: number | undefined;
  readonly compactRevision: number;
}

export interface Diff {
  readonly hunks: readonly {
    readonly oldStart: number;
    readonly newStart: number;
    readonly lines: readonly {
      readonly type: "context" | "added" | "removed";
      readonly text: string;
      readonly lacksNewline?: true;
    }[];
  }[];
  /** Why there are no hunks. */
  readonly summary: string | undefined;
  readonly isMasked: boolean;
  readonly isTruncated: boolean;
}

/** The arguments of `quorate changes`. Empty ones are not given. */
export interface ChangeSelection {
  readonly prefix: ByteString;
  readonly namespace: string;
  readonly kind: string;
  readonly manager: string;
  /** A revision or a time. */
  readonly since: string;
  readonly until: string;
  readonly showsAll: boolean;
}

export interface WriteChart {
  readonly axis: "time" | "revision";
  /** Consecutive, in milliseconds since 1970 or in revisions. `end` is exclusive. Null: the backup has a gap. */
  readonly buckets: readonly { readonly start: number; readonly end: number; readonly writes: number | null }[];
}

export interface ReadProgress {
  readonly message: string | undefined;
  /** Of the current step, from 0 to 1. */
  readonly share: number | undefined;
}

export interface ChangeSummary {
  /** The writes after `since` and up to `until`. */
  readonly since: number;
  readonly until: number;
  /** The same range in milliseconds since 1970, as far as it is known. */
  readonly sinceMs: number | undefined;
  readonly untilMs: number | undefined;
  /** Listed keys by the type of their change. */
  readonly counts: Readonly<Partial<Record<string, number>>>;
  /** Of the listed writes. */
  readonly chart: WriteChart;
  /** What the list omits on purpose. */
  readonly omissions: readonly string[];
  /** Gaps, and other reasons why the list may be incomplete. */
  readonly warnings: readonly string[];
  /** Reverts the selection. */
  readonly command: string;
}

export interface ChangeRows {
  readonly rows: readonly ChangeRow[];
  readonly next: string | undefined;
}

/** Texts are printable. */
export interface ChangeRow {
  readonly name: Name;
  /** A Kubernetes object's kind, namespace and name. */
  readonly object: string | undefined;
  /** Set for a dependent: the key of its topmost owner if that is listed, and the owner's description. */
  readonly owner: { readonly key: ByteString | undefined; readonly text: string } | undefined;
  readonly type: string;
  readonly revision: number | undefined;
  readonly timeMs: number | undefined;
  readonly managers: readonly string[];
  /** Undefined if some of the writes lie in a gap. */
  readonly writeCount: number | undefined;
}

export interface ChangeWrites {
  /** Oldest first. */
  readonly writes: readonly {
    /** Undefined for the difference between the two sides of a gap. */
    readonly revision: number | undefined;
    readonly timeMs: number | undefined;
    readonly manager: string | undefined;
    readonly note: string | undefined;
    readonly diff: Diff;
  }[];
  readonly next: number | undefined;
  /** Reverts only this key. Undefined if the key cannot be an argument. */
  readonly command: string | undefined;
}

export interface Lease {
  readonly id: string;
  /** Negative if the lease has expired. */
  readonly secondsLeft: number;
  readonly grantedSeconds: number;
}

export interface LeasePage {
  readonly leases: readonly Lease[];
  readonly total: number;
  readonly next: string | undefined;
}

export interface LeaseDetail extends Lease {
  readonly keys: readonly Name[];
  readonly total: number;
}

export interface Draft {
  readonly encoding: "text" | "text-crlf" | "base64";
  readonly text: string;
}

export type Change =
  | ({ readonly type: "put" } & Draft)
  | { readonly type: "delete" }
  | { readonly type: "restore"; readonly fromRevision: number };

export type WriteRequest = {
  readonly key: ByteString;
  /** The key's revision that the operator saw; 0 if it did not exist. */
  readonly modRevision: number;
} & Change;

export interface Preview {
  readonly name: Name;
  readonly diff: Diff;
  readonly notes: readonly string[];
  /** Whether the write needs `isConfirmed`. */
  readonly isKubernetes: boolean;
}

export interface SpaceUsage {
  readonly keys: number;
  readonly liveBytes: number;
  readonly historyBytes: number;
}

/** A part of the key space. The parts of a member are disjoint. */
export interface SpacePart extends SpaceUsage {
  /** Undefined for all keys outside the other parts. */
  readonly name: Name | undefined;
  readonly isKey: boolean;
  /** Whether longer prefixes were subtracted, because they are parts themselves. */
  readonly isRemainder: boolean;
  readonly bytesPerMinute: number | undefined;
}

export interface Space {
  readonly endpoint: string;
  /** Set for a file. `compactRevision` is 0 if there was no compaction. */
  readonly snapshot: { readonly revision: number; readonly compactRevision: number } | undefined;
  readonly fileBytes: number;
  readonly freeBytes: number;
  readonly quotaBytes: number | undefined;
  readonly volumeFreeBytes: number | undefined;
  /** False for upstream etcd, which reports only key counts. */
  readonly hasSizes: boolean;
  readonly total: SpaceUsage;
  readonly bytesPerMinute: number | undefined;
  /** Such as "3 hours". Undefined unless the database grows. */
  readonly timeUntilFull: string | undefined;
  readonly shortage: { readonly reason: string; readonly until: string; readonly command: string } | undefined;
  /** Undefined without a limits file. */
  readonly limits: LimitsReport | undefined;
  /** Largest first. */
  readonly parts: readonly SpacePart[];
  readonly largestKeys: readonly (SpaceUsage & { readonly name: Name })[];
  readonly mostRevisedKeys: readonly (SpaceUsage & { readonly name: Name; readonly oldRevisions: number })[];
}

export interface Member extends MemberSummary {
  /** Set for an unreachable member whose version and figures are those of this earlier instant. */
  readonly lastSeenAt?: number;
}

export interface MemberDetail extends Member {
  readonly at: number;
  readonly clusterId: string | undefined;
  readonly clientUrls: readonly string[];
  readonly peerUrls: readonly string[];
  readonly usesTls: boolean;
  /** Earliest expiry first. */
  readonly certificates: readonly { readonly use: string; readonly subject: string; readonly notAfter: number }[];
  /** Whether the member listed its certificates. Otherwise they are only those that handshakes have shown. */
  readonly reportsCertificates: boolean;
  /** Of all members, because any alarm restricts the whole cluster. Undefined if no member reports them. */
  readonly alarms: readonly { readonly type: string; readonly member: string; readonly isOwn: boolean }[] | undefined;
  readonly findings: readonly Finding[];
}

export interface AccountPage<Account> {
  readonly isAuthEnabled: boolean;
  /** Whether the console's user may see only their own account and roles. */
  readonly isFiltered: boolean;
  /** By name. */
  readonly accounts: readonly Account[];
  readonly total: number;
  readonly next: string | undefined;
}

/** The names are printable. Overlapping and adjacent ranges are merged. */
export interface Role {
  readonly name: string;
  readonly reads: readonly PermittedRange[];
  readonly writes: readonly PermittedRange[];
}

/** With the ranges of all their roles. */
export interface User extends Role {
  readonly roles: readonly string[];
}

export type PermittedRange =
  | { readonly type: "all" }
  | { readonly type: "key" | "prefix" | "from"; readonly start: Name }
  | { readonly type: "range"; readonly start: Name; readonly end: Name };

/** Instants are milliseconds since 1970; 0 means never. */
export interface BackupStatus {
  readonly at: number;
  /** Whether any member's metrics were read. */
  readonly isKnown: boolean;
  /** Undefined unless a member backs up continuously. */
  readonly continuous:
    | {
        /** The newest restorable window. */
        readonly window: { fromAt: number; fromRevision: number; toAt: number; toRevision: number } | undefined;
        readonly lagSeconds: number;
        readonly lastBaseAt: number;
        readonly lastVerifiedAt: number;
      }
    | undefined;
  /** Undefined unless a member has a backup schedule. */
  readonly lastSnapshotAt: number | undefined;
  readonly summaries: readonly BackupSummary[];
}
