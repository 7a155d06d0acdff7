/**
 * What the diagnosis library returns. Everything is plain JSON: sizes are bytes, instants are milliseconds since 1970, and IDs
 * are hexadecimal. Names, prefixes, user agents and errors are printable: control characters and invalid UTF-8 are escaped.
 */
import type { BackupSummary } from "../../base/backup-summary.ts";

export type Severity = "critical" | "warning" | "info";

export type CheckName =
  | "quorum"
  | "data-directory"
  | "inconsistent-data"
  | "snapshot-conflict"
  | "different-history"
  | "second-cluster"
  | "unreachable-member"
  | "unknown-endpoint"
  | "lagging-member"
  | "slow-disk"
  | "slow-commit"
  | "broken-link"
  | "slow-link"
  | "cpu-starvation"
  | "frequent-elections"
  | "clock-drift"
  | "space"
  | "prefix-quota"
  | "limits-file"
  | "audit-log"
  | "settings"
  | "missing-compaction"
  | "alarm"
  | "expiring-certificate"
  | "certificate-files"
  | "stale-backup"
  | "revision-drop"
  | "uncompared-backup"
  | "learner"
  | "heavy-client"
  | "heavy-load"
  | "client-budget"
  | "high-latency"
  | "request-errors"
  | "slow-watcher"
  | "versions";

/** `none` only reads, `low` is safe while serving, `disruptive` interrupts clients, and `destructive` cannot be undone. */
export type Risk = "none" | "low" | "disruptive" | "destructive";

export interface Step {
  readonly action: string;
  readonly risk: Risk;
  readonly consequence: string;
  /** Where to perform it, such as `this machine` or `m2 (10.0.0.2)`. */
  readonly host: string;
  /** Complete shell commands, with the connection flags that they need. Empty for a manual step. */
  readonly commands: readonly string[];
}

export interface Finding {
  readonly check: CheckName;
  readonly severity: Severity;
  /** One sentence that names the member or client. */
  readonly summary: string;
  /** Names of the members at fault; empty if the finding concerns the cluster or a client. */
  readonly members: readonly string[];
  readonly client?: ClientIdentity | undefined;
  readonly evidence: readonly string[];
  readonly advice: string;
  /** Least destructive first. A later step is needed only if the problem remains. */
  readonly steps: readonly Step[];
  /** The commands of all steps. */
  readonly commands: readonly string[];
}

export interface Diagnosis {
  readonly at: number;
  readonly clusterId: string | undefined;
  readonly hasQuorum: boolean;
  readonly members: readonly MemberSummary[];
  /** Most severe first. */
  readonly findings: readonly Finding[];
  /** The revision up to which the hashes of all responding voters were compared. */
  readonly comparedRevision?: number | undefined;
  /** Of the repository that the user has named, or else as the members report them. */
  readonly backups: readonly BackupSummary[];
  /** What could not be checked, and why. */
  readonly limitations: readonly string[];
}

/** `available`, or why a member's request statistics are missing. `unsupported`: upstream etcd or an older quorate. */
export type StatisticsAccess = "available" | "unsupported" | "not-permitted" | "unreachable";

/** Undefined: unknown. */
export interface MemberProcess {
  readonly product: "quorate" | "etcd" | undefined;
  readonly quorateVersion: string | undefined;
  readonly residentBytes: number | undefined;
  /** The part of `residentBytes` that the kernel cannot reclaim. */
  readonly anonymousBytes: number | undefined;
  readonly memoryLimitBytes: number | undefined;
  /** CPU time per second, over the last half minute. */
  readonly cpuCores: number | undefined;
}

export interface MemberSummary extends MemberProcess {
  /** Empty if only the endpoint is known. */
  readonly id: string;
  /** The ID or the endpoint if the member has no name. */
  readonly name: string;
  /** Undefined for a member that has never started. */
  readonly endpoint: string | undefined;
  readonly role: "leader" | "follower" | "learner" | "unknown";
  readonly isReachable: boolean;
  readonly error: string | undefined;
  readonly statistics: StatisticsAccess;
  readonly version: string | undefined;
  readonly term: number | undefined;
  readonly revision: number | undefined;
  readonly appliedIndex: number | undefined;
  /** Committed entries that this member has not applied. */
  readonly lagEntries: number | undefined;
  readonly dbBytes: number | undefined;
  readonly dbBytesInUse: number | undefined;
  /** Undefined if unknown or unlimited. */
  readonly quotaBytes: number | undefined;
  readonly startedAt: number | undefined;
}

/** Every field may be empty. */
export interface ClientIdentity {
  /** The authenticated user, or else the common name of the client certificate. */
  readonly user: string;
  /** Without the port. */
  readonly address: string;
  readonly userAgent: string;
}

export interface KeyPrefix {
  /** Printable. */
  readonly text: string;
  /** The exact bytes. */
  readonly base64: string;
}

/** Totals over the window of the report. */
export interface Load {
  readonly requests: number;
  readonly errors: number;
  readonly receivedBytes: number;
  readonly sentBytes: number;
  /** Sum of the latencies. Watch and keep-alive streams add none. */
  readonly timeMs: number;
  readonly maxMs: number;
}

/** A row has the fields by which its table is grouped. `prefix` is also absent for requests without a key. */
export interface LoadRow extends Load {
  readonly client?: ClientIdentity | undefined;
  readonly method?: string | undefined;
  readonly prefix?: KeyPrefix | undefined;
  /** The remainder of the table: rows beyond the limit, and rows that a member evicted. Always last. */
  readonly isOther?: boolean | undefined;
}

export type LoadOrder = "time" | "requests" | "bytes" | "errors";

/** These add up to the request's duration. For a read, `replicationMs` is the wait for the read index. */
export interface Phases {
  readonly queueMs: number;
  readonly fsyncMs: number;
  readonly replicationMs: number;
  readonly applyMs: number;
  readonly sendMs: number;
}

export interface SlowRequest {
  readonly member: string;
  /** When it ended. */
  readonly at: number;
  readonly client: ClientIdentity;
  readonly method: string;
  readonly prefix: KeyPrefix | undefined;
  /** The gRPC status, such as `OK`. */
  readonly code: string;
  readonly receivedBytes: number;
  readonly sentBytes: number;
  readonly totalMs: number;
  readonly phases: Phases;
}

/** The watch streams of one client on one member and prefix. */
export interface WatcherGroup {
  readonly member: string;
  /** Undefined for upstream members, which report only totals. */
  readonly client: ClientIdentity | undefined;
  readonly prefix: KeyPrefix | undefined;
  readonly streams: number;
  readonly watchers: number;
  /** Watchers that have not received the current revision. */
  readonly slowWatchers: number;
  readonly lagRevisions: number;
  /** How long a stream has had slow watchers without interruption. */
  readonly lagSeconds: number;
  /** Responses that wait for the client to read. */
  readonly bufferedBytes: number;
}

/** The disk latency of a member that is read through `/metrics`. A figure is undefined if nothing was written. */
export interface DiskLoad {
  readonly member: string;
  /** Of the WAL. */
  readonly fsyncs: number;
  readonly fsyncMeanMs: number | undefined;
  readonly fsyncP99Ms: number | undefined;
  /** Of the database. */
  readonly commitMeanMs: number | undefined;
  readonly commitP99Ms: number | undefined;
}

export interface LoadReport {
  readonly at: number;
  /** The time that the totals cover: divide by it for rates. 0 before the second sample of an upstream cluster. */
  readonly seconds: number;
  readonly members: readonly {
    readonly name: string;
    readonly statistics: StatisticsAccess;
    /** The member's part of the total. Absent if unknown. */
    readonly total?: Load;
  }[];
  readonly total: Load;
  readonly clients: readonly LoadRow[];
  readonly methods: readonly LoadRow[];
  readonly prefixes: readonly LoadRow[];
  /** By client, method and prefix. */
  readonly requests: readonly LoadRow[];
  /** Most lag first. */
  readonly watchers: readonly WatcherGroup[];
  /** Newest first, from the last hour. */
  readonly slowRequests: readonly SlowRequest[];
  /** How many key-value and lease requests took a second or more, on the members that count them. */
  readonly overdueRequests?: number;
  /** Absent if no member was read through `/metrics`. */
  readonly disks?: readonly DiskLoad[];
  readonly limitations: readonly string[];
}

/** Counts cover the `seconds` before `at`; sizes are as of `at`. Undefined: the member does not report the figure. */
export interface HistoryPoint {
  readonly at: number;
  readonly seconds: number;
  readonly reads: number;
  readonly writes: number;
  readonly errors: number;
  readonly receivedBytes: number;
  readonly sentBytes: number;
  /** An upper bound on the snapshots' part of `sentBytes`. Only in points sampled from `/metrics`. */
  readonly snapshotBytes?: number | undefined;
  /** Covers unary requests; undefined if there were none. */
  readonly latencyMeanMs?: number | undefined;
  readonly latencyP99Ms?: number | undefined;
  readonly fsyncs: number;
  /** Fsyncs that took longer than 512 ms. */
  readonly slowFsyncs: number;
  readonly fsyncMeanMs?: number | undefined;
  readonly fsyncP99Ms?: number | undefined;
  readonly cpuMs?: number | undefined;
  /** Time that the event loop was runnable but had no CPU. */
  readonly cpuWaitMs?: number | undefined;
  readonly residentBytes?: number | undefined;
  readonly dbBytes: number;
  readonly dbBytesInUse: number;
  readonly keys: number;
  readonly watchers: number;
  /** Calls that wait for memory, as of `at`. */
  readonly memoryWaiters?: number | undefined;
  readonly evictions?: number | undefined;
}

export interface MemberHistory {
  readonly name: string;
  /** `member`: its own last hour, every 10 seconds. `sampled`: what this inspector has read from `/metrics` so far. */
  readonly source: "member" | "sampled";
  /** Oldest first. */
  readonly points: readonly HistoryPoint[];
}

/** Traffic of the whole cluster by prefix and minute. */
export interface PrefixHeatMap {
  /** Start of each minute, oldest first. */
  readonly minutes: readonly number[];
  /** Busiest first. Each array has one value per minute. The row without a prefix is the remainder. */
  readonly rows: readonly {
    readonly prefix: KeyPrefix | undefined;
    readonly requests: readonly number[];
    readonly bytes: readonly number[];
  }[];
}

export interface MetricsHistory {
  readonly members: readonly MemberHistory[];
  readonly limitations: readonly string[];
}

export interface History extends MetricsHistory {
  readonly heatMap: PrefixHeatMap;
}

export interface TimelineEvent {
  /** On the local clock. */
  readonly at: number;
  /** Set for an event that no member recorded: it occurred between this observation and the one at `at`. */
  readonly notBefore?: number | undefined;
  /** `compaction` includes defragmentation. `member`: a start, or lost contact. */
  readonly kind: "election" | "membership" | "alarm" | "compaction" | "repair" | "backup" | "member";
  readonly level: "routine" | "notable" | "problem";
  /** Undefined for an event of the whole cluster. */
  readonly member: string | undefined;
  readonly summary: string;
}
