/**
 * The server flags: type, default, help text and path in the configuration file.
 * Parsing, environment, file, help and validation all read this table.
 */
import { defaultBaseIntervalMs, defaultIntervalMs } from "../../backup/backup-settings.ts";
import { memoryLimitFlag } from "./memory-limit.ts";
import {
  bool,
  duration,
  int,
  int64,
  oneOf,
  quotingRejected,
  origins,
  outputs,
  strings,
  text,
  uint,
  uint32,
  uint64,
  uniqueStrings,
  urls,
  type ValueKind,
} from "./values.ts";

export interface Flag<T> {
  readonly kind: ValueKind<T>;
  readonly default: T;
  readonly section: Section;
  readonly help: string;
  /** Dotted path in the configuration file when it is not the flag's name; null when a file cannot set it. */
  readonly file?: string | null;
  /** The 3.5 name of a flag that 3.6 renamed: printed as a warning when used. */
  readonly deprecated?: string;
}

export const sections = [
  "Member",
  "Clustering",
  "Security",
  "Auth",
  "Profiling and Monitoring",
  "Logging",
  "Distributed tracing",
  "Checks, compaction and watches",
  "Version (quorate only)",
  "Space (quorate only)",
  "Backups (quorate only)",
  "Audit log (quorate only)",
  "Unsafe",
  "Miscellaneous",
  "Deprecated names (etcd 3.5)",
] as const;

export type Section = (typeof sections)[number];

function flag<T>(
  section: Section,
  kind: ValueKind<T>,
  initial: NoInfer<T>,
  help: string,
  file?: string | null,
): Flag<T> {
  return file === undefined
    ? { kind, default: initial, section, help }
    : { kind, default: initial, section, help, file };
}

/** A 3.5 name; `successor` is its flag or feature gate in 3.6. */
function former<T>(kind: ValueKind<T>, initial: NoInfer<T>, successor: string, warning: string): Flag<T> {
  return {
    kind,
    default: initial,
    section: "Deprecated names (etcd 3.5)",
    help: `Deprecated; use --${successor}.`,
    deprecated: warning,
  };
}

const clientSecurity = "client-transport-security";
const peerSecurity = "peer-transport-security";
const discovery = "discovery-config.client";

/** etcd's deprecation warning. Upstream spells the version numbers differently for some flags. */
function renamed(name: string, successor: string, prefix = "v3"): string {
  const [from, to] = prefix === "v3" ? ["v3.6", "v3.7"] : ["3.6", "3.7"];
  return `--${name} is deprecated in ${from} and will be decommissioned in ${to}. Use ${successor} instead.`;
}

export const flags = {
  name: flag("Member", text, "default", "Human-readable name of this member."),
  "data-dir": flag("Member", text, "", "Path to the data directory. Defaults to <name>.etcd."),
  "wal-dir": flag(
    "Member",
    text,
    "",
    "Path to a dedicated WAL directory. Defaults to member/wal in the data directory.",
  ),
  "snapshot-count": flag("Member", uint64, 10_000, "Number of applied entries between Raft snapshots."),
  "heartbeat-interval": flag("Member", uint, 100, "Interval between the leader's heartbeats, in milliseconds."),
  "election-timeout": flag(
    "Member",
    uint,
    1000,
    "Time without contact from the leader before a member starts an election, in milliseconds.",
  ),
  "initial-election-tick-advance": flag(
    "Member",
    bool,
    true,
    "Advance the election timer at startup, so that the first election starts sooner.",
  ),
  "listen-peer-urls": flag("Member", urls, ["http://localhost:2380"], "URLs to listen on for peer traffic."),
  "listen-client-urls": flag(
    "Member",
    urls,
    ["http://localhost:2379"],
    "URLs to listen on for client gRPC traffic, and for HTTP unless --listen-client-http-urls is set.",
  ),
  "listen-client-http-urls": flag(
    "Member",
    urls,
    [],
    "URLs to listen on for client HTTP traffic. If set, --listen-client-urls serves only gRPC.",
  ),
  "max-snapshots": {
    ...flag("Member", uint, 5, "Number of Raft snapshot files to retain; 0 retains all."),
    deprecated: "--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8.",
  },
  "max-wals": flag("Member", uint, 5, "Number of WAL segment files to retain; 0 retains all."),
  "memory-mlock": flag(
    "Member",
    bool,
    false,
    "Logs a warning and locks nothing, because quorate does not memory-map the database.",
  ),
  "quorate-apply-ahead": flag(
    "Member",
    bool,
    false,
    "Apply committed entries before they are in this member's WAL, so that its slow or stalled disk delays only heavy writers. Set it on every member.",
  ),
  "quorate-fair-scheduling": flag(
    "Member",
    bool,
    true,
    "Share the member's time equally between client identities. Set to false to serve requests in order of arrival.",
  ),
  "quorate-memory-limit": flag(
    "Member",
    memoryLimitFlag,
    "",
    "Memory budget used to size caches, buffers and the heap, such as 512MiB, or 'off'. Default: the lower of GOMEMLIMIT and the cgroup limit.",
  ),
  "quota-backend-bytes": flag(
    "Member",
    int64,
    0,
    "Database size at which the NOSPACE alarm is raised; 0 means 2 GiB, and a negative value disables the quota.",
  ),
  "backend-bbolt-freelist-type": flag(
    "Member",
    text,
    "",
    "bbolt freelist type, map or array. Accepted for compatibility; has no effect.",
  ),
  "backend-batch-interval": flag(
    "Member",
    duration,
    0,
    "Maximum time before the database commits buffered writes; 0 means 100ms.",
  ),
  "backend-batch-limit": flag(
    "Member",
    int,
    0,
    "Maximum number of buffered writes before the database commits; 0 means 10000.",
  ),
  "max-txn-ops": flag("Member", uint, 128, "Maximum number of operations in a transaction."),
  "max-request-bytes": flag("Member", uint, 1_572_864, "Maximum size of a client request, in bytes."),
  "max-concurrent-streams": flag(
    "Member",
    uint32,
    0xffff_ffff,
    "Maximum number of concurrent streams on one client connection.",
  ),
  "grpc-keepalive-min-time": flag(
    "Member",
    duration,
    5000,
    "Minimum interval between keepalive pings from a client, except on a TLS port that also serves HTTP.",
  ),
  "grpc-keepalive-interval": flag(
    "Member",
    duration,
    7_200_000,
    "Interval between keepalive pings from the server; 0 selects the default interval and timeout.",
  ),
  "grpc-keepalive-timeout": flag(
    "Member",
    duration,
    20_000,
    "Time to wait for a keepalive ping response before closing the connection; 0 selects the default interval and timeout.",
  ),
  "socket-reuse-port": flag("Member", bool, false, "Set SO_REUSEPORT on listeners.", "socket-options.reuse-port"),
  "socket-reuse-address": flag("Member", bool, false, "Set SO_REUSEADDR on listeners.", "socket-options.reuse-address"),
  "enable-grpc-gateway": flag("Member", bool, true, "Serve the JSON gRPC gateway under /v3/."),
  "raft-read-timeout": flag(
    "Member",
    duration,
    5000,
    "Read timeout of peer connections; values below 5s are raised to 5s.",
    null,
  ),
  "raft-write-timeout": flag(
    "Member",
    duration,
    5000,
    "Write timeout of peer connections; values below 5s are raised to 5s.",
    null,
  ),
  "snapshot-catchup-entries": flag(
    "Member",
    uint64,
    5000,
    "Number of entries retained for lagging followers when the Raft log is compacted.",
  ),
  "max-learners": flag("Member", int, 1, "Maximum number of learners in the cluster."),
  "bootstrap-defrag-threshold-megabytes": flag(
    "Member",
    uint,
    0,
    "Defragment the database at startup if that frees at least this many megabytes; 0 disables it.",
  ),

  "initial-advertise-peer-urls": flag(
    "Clustering",
    urls,
    ["http://localhost:2380"],
    "Peer URLs of this member to advertise to the rest of the cluster.",
  ),
  "advertise-client-urls": flag(
    "Clustering",
    urls,
    ["http://localhost:2379"],
    "Client URLs of this member to advertise to clients.",
  ),
  "initial-cluster": flag("Clustering", text, "", "Initial members for bootstrap, as name=url,name=url,..."),
  "initial-cluster-state": flag(
    "Clustering",
    oneOf("new", "existing"),
    "new",
    "'new' to bootstrap a cluster, 'existing' to join a running cluster.",
  ),
  join: flag(
    "Clustering",
    urls,
    [],
    "Peer URLs of a running cluster to join. --initial-cluster and any URL flags that are not set are derived from that cluster.",
  ),
  "quorate-auto-join": flag(
    "Clustering",
    bool,
    false,
    "With an empty or removed data directory, join the cluster in --initial-cluster as a learner, in place of any member with this peer URL. Bootstrap a cluster only if all listed members are empty.",
  ),
  "quorate-auto-join-dns-name": flag(
    "Clustering",
    text,
    "",
    "DNS name that resolves to the addresses of all members, such as a headless Service. --quorate-auto-join bootstraps a cluster only if each address belongs to a member of --initial-cluster. A starting member also checks these addresses for a second cluster.",
  ),
  "quorate-auto-join-restore": flag(
    "Clustering",
    bool,
    false,
    "If all members are empty and the backup repository holds data, restore its latest state instead of waiting. With a backup directory that holds none, they wait.",
  ),
  "quorate-auto-join-restore-url": flag(
    "Clustering",
    text,
    "",
    "Directory or s3://bucket/prefix that --quorate-auto-join-restore reads instead of this cluster's own backup repository. It is never written to. The --quorate-backup-s3-* flags and the AWS credentials apply to both.",
  ),
  "quorate-auto-join-timeline": flag(
    "Clustering",
    text,
    "",
    "Timeline for --quorate-auto-join-restore, by ID or number, if the latest state is ambiguous or the repository holds several deployments.",
  ),
  "quorate-auto-join-identity-file": flag(
    "Clustering",
    text,
    "",
    "File with age identities that decrypt the backup for --quorate-auto-join-restore.",
  ),
  "quorate-auto-promote": flag(
    "Clustering",
    bool,
    false,
    "Promote this learner to a voting member automatically once it has stayed caught up with the leader for 10 seconds.",
  ),
  "quorate-repair": flag(
    "Clustering",
    bool,
    false,
    "Repair this member automatically. If the WAL is corrupt, rejoin as a learner. If the data differs from the majority's, restart and install a copy from any peer, once an independent source confirms it.",
  ),
  "initial-cluster-token": flag(
    "Clustering",
    text,
    "etcd-cluster",
    "Token that makes the cluster ID and member IDs unique at bootstrap.",
  ),
  discovery: flag("Clustering", text, "", "URL of a v2 discovery service used for bootstrap."),
  "discovery-proxy": flag("Clustering", text, "", "HTTP proxy for the v2 discovery service."),
  "discovery-fallback": flag(
    "Clustering",
    oneOf("exit", "proxy"),
    "exit",
    "Behavior when discovery fails. Only 'exit' is supported; etcd removed the v2 proxy.",
    null,
  ),
  "discovery-srv": flag("Clustering", text, "", "DNS domain whose SRV records list the initial members."),
  "discovery-srv-name": flag("Clustering", text, "", "Suffix of the SRV service name for DNS discovery."),
  "discovery-token": flag(
    "Clustering",
    text,
    "",
    "Token of this cluster in the v3 discovery service.",
    "discovery-config.token",
  ),
  "discovery-endpoints": flag(
    "Clustering",
    uniqueStrings,
    [],
    "Endpoints of the v3 discovery service.",
    `${discovery}.endpoints`,
  ),
  "discovery-dial-timeout": flag(
    "Clustering",
    duration,
    2000,
    "Timeout for connecting to the v3 discovery service.",
    `${discovery}.dial-timeout`,
  ),
  "discovery-request-timeout": flag(
    "Clustering",
    duration,
    5000,
    "Timeout for requests to the v3 discovery service.",
    `${discovery}.request-timeout`,
  ),
  "discovery-keepalive-time": flag(
    "Clustering",
    duration,
    2000,
    "Interval between keepalive pings to the v3 discovery service.",
    `${discovery}.keepalive-time`,
  ),
  "discovery-keepalive-timeout": flag(
    "Clustering",
    duration,
    6000,
    "Time to wait for a keepalive ping response from the v3 discovery service.",
    `${discovery}.keepalive-timeout`,
  ),
  "discovery-insecure-transport": flag(
    "Clustering",
    bool,
    true,
    "Connect to the v3 discovery service without TLS.",
    `${discovery}.secure.insecure-transport`,
  ),
  "discovery-insecure-skip-tls-verify": flag(
    "Clustering",
    bool,
    false,
    "Skip verification of the v3 discovery service's certificate. For testing only.",
    `${discovery}.secure.insecure-skip-tls-verify`,
  ),
  "discovery-cert": flag(
    "Clustering",
    text,
    "",
    "Client certificate file for the v3 discovery service.",
    `${discovery}.secure.cert`,
  ),
  "discovery-key": flag("Clustering", text, "", "Private key file for --discovery-cert.", `${discovery}.secure.key`),
  "discovery-cacert": flag(
    "Clustering",
    text,
    "",
    "CA file used to verify the v3 discovery service's certificate.",
    `${discovery}.secure.cacert`,
  ),
  "discovery-user": flag(
    "Clustering",
    text,
    "",
    "User name for the v3 discovery service.",
    `${discovery}.auth.username`,
  ),
  "discovery-password": flag("Clustering", text, "", "Password for --discovery-user.", `${discovery}.auth.password`),
  "strict-reconfig-check": flag("Clustering", bool, true, "Reject membership changes that would cause quorum loss."),
  "pre-vote": flag(
    "Clustering",
    bool,
    true,
    "Enable the Raft pre-vote phase, so that a member that cannot win an election does not increase the term.",
  ),
  "auto-compaction-retention": flag(
    "Clustering",
    text,
    "0",
    "History retained by automatic compaction; 0 disables automatic compaction.",
  ),
  "auto-compaction-mode": flag(
    "Clustering",
    text,
    "periodic",
    "Meaning of --auto-compaction-retention: a duration for 'periodic' (hours if it has no unit), a number of revisions for 'revision'.",
  ),
  "v2-deprecation": {
    ...flag(
      "Clustering",
      quotingRejected(oneOf("write-only", "write-only-skip-check", "write-only-drop-data", "gone")),
      "write-only",
      "Deprecation stage of the v2 store; only write-only-skip-check has an effect.",
    ),
    deprecated:
      "--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring user input.",
  },

  "cert-file": flag(
    "Security",
    text,
    "",
    "Server certificate file for client listeners.",
    `${clientSecurity}.cert-file`,
  ),
  "key-file": flag("Security", text, "", "Private key file for --cert-file.", `${clientSecurity}.key-file`),
  "client-cert-file": flag(
    "Security",
    text,
    "",
    "Client certificate file that this member presents to client listeners. Defaults to --cert-file.",
    `${clientSecurity}.client-cert-file`,
  ),
  "client-key-file": flag(
    "Security",
    text,
    "",
    "Private key file for --client-cert-file.",
    `${clientSecurity}.client-key-file`,
  ),
  "client-cert-auth": flag(
    "Security",
    bool,
    false,
    "Require client certificates signed by --trusted-ca-file.",
    `${clientSecurity}.client-cert-auth`,
  ),
  "client-crl-file": flag(
    "Security",
    text,
    "",
    "Certificate revocation list (CRL) file for client certificates.",
    null,
  ),
  "client-cert-allowed-hostname": flag(
    "Security",
    strings,
    [],
    "Allowed host names; a client certificate must be valid for one of them.",
    `${clientSecurity}.allowed-hostname`,
  ),
  "trusted-ca-file": flag(
    "Security",
    text,
    "",
    "CA file used to verify client certificates.",
    `${clientSecurity}.trusted-ca-file`,
  ),
  "auto-tls": flag(
    "Security",
    bool,
    false,
    "Generate a self-signed certificate for client listeners.",
    `${clientSecurity}.auto-tls`,
  ),
  "peer-cert-file": flag(
    "Security",
    text,
    "",
    "Server certificate file for peer listeners.",
    `${peerSecurity}.cert-file`,
  ),
  "peer-key-file": flag("Security", text, "", "Private key file for --peer-cert-file.", `${peerSecurity}.key-file`),
  "peer-client-cert-file": flag(
    "Security",
    text,
    "",
    "Client certificate file for connections to peers. Defaults to --peer-cert-file.",
    `${peerSecurity}.client-cert-file`,
  ),
  "peer-client-key-file": flag(
    "Security",
    text,
    "",
    "Private key file for --peer-client-cert-file.",
    `${peerSecurity}.client-key-file`,
  ),
  "peer-client-cert-auth": flag(
    "Security",
    bool,
    false,
    "Require peer certificates signed by --peer-trusted-ca-file.",
    `${peerSecurity}.client-cert-auth`,
  ),
  "peer-trusted-ca-file": flag(
    "Security",
    text,
    "",
    "CA file used to verify peer certificates.",
    `${peerSecurity}.trusted-ca-file`,
  ),
  "peer-cert-allowed-cn": flag(
    "Security",
    strings,
    [],
    "Allowed common names; a peer certificate must have one of them.",
    `${peerSecurity}.allowed-cn`,
  ),
  "peer-cert-allowed-hostname": flag(
    "Security",
    strings,
    [],
    "Allowed host names; a peer certificate must be valid for one of them.",
    `${peerSecurity}.allowed-hostname`,
  ),
  "peer-auto-tls": flag(
    "Security",
    bool,
    false,
    "Generate a self-signed certificate for peer traffic.",
    `${peerSecurity}.auto-tls`,
  ),
  "peer-crl-file": flag("Security", text, "", "Certificate revocation list (CRL) file for peer certificates.", null),
  "peer-skip-client-san-verification": flag(
    "Security",
    bool,
    false,
    "Do not check a peer's address against the subject alternative names (SANs) of its client certificate.",
    `${peerSecurity}.skip-client-san-verification`,
  ),
  "self-signed-cert-validity": flag(
    "Security",
    uint,
    1,
    "Validity of the certificates generated by --auto-tls and --peer-auto-tls, in years.",
  ),
  "cipher-suites": flag("Security", strings, [], "Allowed TLS cipher suites."),
  "tls-min-version": flag("Security", text, "TLS1.2", "Minimum TLS version: TLS1.2 or TLS1.3."),
  "tls-max-version": flag("Security", text, "", "Maximum TLS version: TLS1.2 or TLS1.3. Defaults to the latest."),
  cors: flag("Security", origins, ["*"], "Origins allowed for cross-origin (CORS) requests."),
  "host-whitelist": flag("Security", uniqueStrings, ["*"], "Host names allowed in the Host header of HTTP requests."),

  "auth-token": flag(
    "Auth",
    text,
    "simple",
    "Authentication token type and options: simple, or jwt,sign-method=...,pub-key=...",
  ),
  "bcrypt-cost": flag("Auth", uint, 10, "bcrypt cost factor for password hashing."),
  "auth-token-ttl": flag("Auth", uint, 300, "Lifetime of a simple token, in seconds."),

  "enable-pprof": flag("Profiling and Monitoring", bool, false, "Serve runtime profiles under /debug/pprof/."),
  metrics: flag(
    "Profiling and Monitoring",
    text,
    "basic",
    "Level of detail of the metrics: 'basic', or 'extensive' to add gRPC latency histograms.",
  ),
  "listen-metrics-urls": flag(
    "Profiling and Monitoring",
    urls,
    [],
    "Additional URLs that serve the metrics and health endpoints.",
  ),
  "quorate-metrics-prefixes": flag(
    "Profiling and Monitoring",
    bool,
    false,
    "Show key prefixes in /metrics to every scraper. By default, only a scraper that could read the keys sees them.",
  ),

  logger: flag("Logging", text, "zap", "Logger type; only 'zap' (structured logging) is supported."),
  "log-outputs": flag(
    "Logging",
    outputs,
    ["default"],
    "Log destinations: stderr, stdout, systemd/journal or file paths. 'default' means stderr.",
  ),
  "log-level": flag("Logging", text, "info", "Minimum log level: debug, info, warn, error, panic or fatal."),
  "log-format": flag("Logging", text, "json", "Log format: json or console."),
  "enable-log-rotation": flag("Logging", bool, false, "Rotate the log file. --log-outputs must name exactly one file."),
  "log-rotation-config-json": flag(
    "Logging",
    text,
    '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}',
    "Log rotation settings: maxsize (megabytes), maxage (days), maxbackups (files), localtime and compress.",
  ),

  "quorate-audit-log": flag(
    "Audit log (quorate only)",
    text,
    "",
    "File that records who made which request, as JSON lines. Its directory must exist. Empty disables the audit log.",
  ),
  "quorate-audit-rules": flag(
    "Audit log (quorate only)",
    text,
    "",
    "YAML file that selects the recorded requests. By default: administration, authentication, denials, snapshots and writes.",
  ),
  "quorate-audit-strict": flag(
    "Audit log (quorate only)",
    bool,
    false,
    "Refuse the requests that the audit log should record while it cannot be written, instead of losing their records.",
  ),
  "quorate-audit-rotation": flag(
    "Audit log (quorate only)",
    text,
    "",
    "Rotation of the audit log, in the format of --log-rotation-config-json. By default maxsize is 100 and maxbackups is 10.",
  ),

  "enable-distributed-tracing": flag("Distributed tracing", bool, false, "Export OpenTelemetry traces."),
  "distributed-tracing-address": flag(
    "Distributed tracing",
    text,
    "localhost:4317",
    "Address of the OpenTelemetry collector.",
  ),
  "distributed-tracing-service-name": flag("Distributed tracing", text, "etcd", "Service name reported in traces."),
  "distributed-tracing-instance-id": flag("Distributed tracing", text, "", "Service instance ID reported in traces."),
  "distributed-tracing-sampling-rate": flag("Distributed tracing", int, 0, "Number of spans sampled per million."),

  "corrupt-check-time": flag(
    "Checks, compaction and watches",
    duration,
    0,
    "Interval between periodic corruption checks; 0 disables them.",
  ),
  "compact-hash-check-time": flag(
    "Checks, compaction and watches",
    duration,
    60_000,
    "Interval at which the leader compares its compaction hashes with its followers'.",
  ),
  "compaction-batch-limit": flag(
    "Checks, compaction and watches",
    int,
    0,
    "Maximum number of revisions per compaction batch; 0 means 1000.",
  ),
  "compaction-sleep-interval": flag(
    "Checks, compaction and watches",
    duration,
    0,
    "Pause between compaction batches, unless writes outpace the compaction; 0 means 10ms.",
  ),
  "watch-progress-notify-interval": flag(
    "Checks, compaction and watches",
    duration,
    0,
    "Interval between watch progress notifications; 0 means 10m.",
  ),
  "warning-apply-duration": flag(
    "Checks, compaction and watches",
    duration,
    100,
    "Log a warning when applying a request takes longer than this.",
  ),
  "warning-unary-request-duration": flag(
    "Checks, compaction and watches",
    duration,
    0,
    "Log a warning when a unary request takes longer than this; 0 means 300ms.",
  ),
  "downgrade-check-time": flag(
    "Checks, compaction and watches",
    duration,
    5000,
    "Interval between downgrade status checks.",
  ),

  "quorate-etcd-version": flag(
    "Version (quorate only)",
    oneOf("3.6", "3.7"),
    "3.6",
    "etcd version that this member implements. With 3.7, a new cluster starts at 3.7, and a 3.6 cluster upgrades once every member runs 3.7.",
  ),

  "quorate-space-reclaim": flag(
    "Space (quorate only)",
    bool,
    true,
    "Defragment automatically, one member at a time, once the database reaches 80% of the quota.",
  ),
  "quorate-space-compact": flag<boolean | undefined>(
    "Space (quorate only)",
    bool,
    undefined,
    "Compact automatically near the quota: true in any store, false in none. If unset, only a store of Kubernetes is compacted, or history beyond an explicit --auto-compaction-retention or --quorate-space-history.",
  ),
  "quorate-space-history": flag(
    "Space (quorate only)",
    duration,
    600_000,
    "History that a compaction near the quota retains. Under Kubernetes or with --quorate-space-compact=true, less is retained if leader election or deletions need the space.",
  ),
  "quorate-space-disarm": flag(
    "Space (quorate only)",
    bool,
    true,
    "Disarm the NOSPACE alarm automatically once every member has enough free space.",
  ),
  "quorate-space-reserve-bytes": flag(
    "Space (quorate only)",
    int64,
    0,
    "Part of the quota reserved for leader election and deletions; 0 derives it from the quota and --max-request-bytes, and a negative value disables the reserve.",
  ),
  "quorate-space-volume-reserve-bytes": flag(
    "Space (quorate only)",
    int64,
    0,
    "Free space to preserve on the data volume by rejecting writes; 0 means 128 MiB or 5%, and a negative value disables the reserve.",
  ),
  "quorate-limits-file": flag(
    "Space (quorate only)",
    text,
    "",
    "Path to a YAML file with quotas for key prefixes. It is reloaded when it changes.",
  ),

  "quorate-backup-url": flag(
    "Backups (quorate only)",
    text,
    "",
    "Repository for continuous backup: a directory or s3://bucket/prefix. Empty disables continuous backup.",
  ),
  "quorate-backup-interval": flag(
    "Backups (quorate only)",
    duration,
    defaultIntervalMs,
    "Time between uploads of changes. Losing the cluster loses the writes of about this period.",
  ),
  "quorate-backup-base-interval": flag(
    "Backups (quorate only)",
    duration,
    defaultBaseIntervalMs,
    "Longest time between two base snapshots of a continuous backup, while there are writes.",
  ),
  "quorate-backup-s3-endpoint": flag(
    "Backups (quorate only)",
    text,
    "",
    "URL of an S3-compatible server. Empty uses AWS_ENDPOINT_URL, the AWS profile, or Amazon S3.",
  ),
  "quorate-backup-s3-region": flag(
    "Backups (quorate only)",
    text,
    "",
    "S3 region. Empty uses AWS_REGION, the AWS profile, or us-east-1.",
  ),
  "quorate-backup-s3-addressing": flag(
    "Backups (quorate only)",
    text,
    "auto",
    "Bucket addressing: path, virtual, or auto (path with a custom endpoint).",
  ),
  "quorate-backup-s3-ca-file": flag(
    "Backups (quorate only)",
    text,
    "",
    "CA certificates of the S3 server. Empty uses AWS_CA_BUNDLE, the AWS profile, or the system's CAs.",
  ),
  "quorate-backup-s3-sse": flag(
    "Backups (quorate only)",
    text,
    "",
    "Server-side encryption of uploads: AES256, aws:kms or aws:kms:dsse. Empty uses the bucket's default.",
  ),
  "quorate-backup-s3-sse-kms-key-id": flag(
    "Backups (quorate only)",
    text,
    "",
    "ID, alias or ARN of the KMS key for server-side encryption. Implies aws:kms.",
  ),
  "quorate-backup-s3-storage-class": flag(
    "Backups (quorate only)",
    text,
    "",
    "S3 storage class of uploads, such as STANDARD_IA. Objects below its minimum billable size stay in STANDARD.",
  ),
  "quorate-backup-schedule": flag(
    "Backups (quorate only)",
    text,
    "",
    "Backup schedule of this member, as a cron expression in UTC ('0 */6 * * *', @hourly, @daily). Empty disables scheduled backups.",
  ),
  "quorate-backup-dir": flag(
    "Backups (quorate only)",
    text,
    "",
    "Directory or s3://bucket/prefix for scheduled backups. Empty uses --quorate-backup-url.",
  ),
  "quorate-backup-retention": flag(
    "Backups (quorate only)",
    text,
    "",
    "Backups to retain: a count, an age (30d, 72h), or both separated by a comma. With both, continuous backup keeps what either limit keeps (1,30d: 30 days), and scheduled backup deletes what either limit expires (1,30d: one snapshot). Empty retains all.",
  ),
  "quorate-backup-age-recipients": flag(
    "Backups (quorate only)",
    strings,
    [],
    "Encrypt backups to these age recipients (age1...), or to those in these files, one per line. Without any, a member stores nothing in a repository whose newest backup is encrypted.",
  ),
  "quorate-backup-allow-unencrypted": flag(
    "Backups (quorate only)",
    bool,
    false,
    "Store unencrypted backups even if the newest one in the repository is encrypted.",
  ),

  "unsafe-no-fsync": flag("Unsafe", bool, false, "Disable fsync. A crash of the machine can lose acknowledged writes."),
  "force-new-cluster": flag(
    "Unsafe",
    bool,
    false,
    "Create a one-member cluster from this data directory, removing all other members.",
  ),

  "feature-gates": flag("Miscellaneous", text, "", "Comma-separated list of Feature=true|false pairs."),
  "config-file": flag(
    "Miscellaneous",
    text,
    "",
    "Path to a YAML configuration file. If set, other flags and environment variables are ignored.",
    null,
  ),
  version: flag("Miscellaneous", bool, false, "Print the version and exit.", null),

  "experimental-initial-corrupt-check": former(bool, false, "feature-gates=InitialCorruptCheck=true", ""),
  "experimental-compact-hash-check-enabled": former(
    bool,
    false,
    "feature-gates=CompactHashCheck=true",
    renamed("experimental-compact-hash-check-enabled", "'--feature-gates=CompactHashCheck=true'", ""),
  ),
  "experimental-enable-lease-checkpoint": former(bool, false, "feature-gates=LeaseCheckpoint=true", ""),
  "experimental-enable-lease-checkpoint-persist": former(bool, false, "feature-gates=LeaseCheckpointPersist=true", ""),
  "experimental-txn-mode-write-with-shared-buffer": former(
    bool,
    true,
    "feature-gates=TxnModeWriteWithSharedBuffer=true",
    renamed("experimental-txn-mode-write-with-shared-buffer", "'--feature-gates=TxnModeWriteWithSharedBuffer=true'"),
  ),
  "experimental-stop-grpc-service-on-defrag": former(bool, false, "feature-gates=StopGRPCServiceOnDefrag=true", ""),
  "experimental-corrupt-check-time": formerName(duration, 0, "corrupt-check-time"),
  "experimental-compact-hash-check-time": former(
    duration,
    60_000,
    "compact-hash-check-time",
    renamed("experimental-compact-hash-check-time", "'--compact-hash-check-time'", ""),
  ),
  "experimental-compaction-batch-limit": formerName(int, 0, "compaction-batch-limit"),
  "experimental-compaction-sleep-interval": former(
    duration,
    0,
    "compaction-sleep-interval",
    renamed("experimental-compaction-sleep-interval", "'compaction-sleep-interval'"),
  ),
  "experimental-watch-progress-notify-interval": formerName(duration, 0, "watch-progress-notify-interval"),
  "experimental-warning-apply-duration": formerName(duration, 100, "warning-apply-duration"),
  "experimental-warning-unary-request-duration": former(duration, 0, "warning-unary-request-duration", ""),
  "experimental-bootstrap-defrag-threshold-megabytes": formerName(uint, 0, "bootstrap-defrag-threshold-megabytes"),
  "experimental-memory-mlock": formerName(bool, false, "memory-mlock"),
  "experimental-snapshot-catchup-entries": formerName(uint64, 5000, "snapshot-catchup-entries"),
  "experimental-downgrade-check-time": formerName(duration, 5000, "downgrade-check-time"),
  "experimental-peer-skip-client-san-verification": former(bool, false, "peer-skip-client-san-verification", ""),
  "experimental-enable-distributed-tracing": formerTracing(bool, false, "enable-distributed-tracing"),
  "experimental-distributed-tracing-address": formerTracing(text, "localhost:4317", "distributed-tracing-address"),
  "experimental-distributed-tracing-service-name": formerTracing(text, "etcd", "distributed-tracing-service-name"),
  "experimental-distributed-tracing-instance-id": formerTracing(text, "", "distributed-tracing-instance-id"),
  "experimental-distributed-tracing-sampling-rate": formerTracing(int, 0, "distributed-tracing-sampling-rate"),
} as const satisfies Record<string, unknown>;

function formerName<T>(kind: ValueKind<T>, initial: NoInfer<T>, successor: string): Flag<T> {
  return former(kind, initial, successor, renamed(`experimental-${successor}`, `'--${successor}'`));
}

function formerTracing<T>(kind: ValueKind<T>, initial: NoInfer<T>, successor: string): Flag<T> {
  return former(kind, initial, successor, renamed(`experimental-${successor}`, `--${successor}`, ""));
}

export type FlagName = keyof typeof flags;

/** The value of every flag, by name. */
export type FlagValues = { -readonly [K in FlagName]: (typeof flags)[K] extends Flag<infer T> ? T : never };

export const flagNames = Object.keys(flags) as FlagName[];

export function isFlagName(name: string): name is FlagName {
  return Object.hasOwn(flags, name);
}

/** Obsolete flags that etcd accepts with a warning and ignores. */
export const ignoredFlags: readonly string[] = [
  "cluster-active-size",
  "cluster-remove-delay",
  "cluster-sync-interval",
  "config",
  "force",
  "max-result-buffer",
  "max-retry-attempts",
  "peer-heartbeat-interval",
  "peer-election-timeout",
  "retry-interval",
  "snapshot",
  "v",
  "vv",
  "test.coverprofile",
  "test.outputdir",
];

export function defaultValues(): FlagValues {
  return Object.fromEntries(flagNames.map((name) => [name, flags[name].default])) as unknown as FlagValues;
}

/** Former names that only rename a flag: old → new. */
export const formerNames = flagNames
  .filter((name) => name.startsWith("experimental-") && isFlagName(name.slice("experimental-".length)))
  .map((name) => [name, name.slice("experimental-".length) as FlagName] as const);
