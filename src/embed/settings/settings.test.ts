import { expect, test } from "vitest";
import type { LogFields, Logger } from "../../platform/logger.ts";
import { gatesForMetrics } from "./feature-gates.ts";
import { parseArguments } from "./parse.ts";
import { parseAutoCompaction, resolveSettings, type Settings } from "./settings.ts";

interface Line {
  readonly level: string;
  readonly message: string;
  readonly fields: LogFields;
}

function recordingLogger(lines: Line[]): Logger {
  const log =
    (level: string) =>
    (message: string, fields: LogFields = {}) =>
      void lines.push({ level, message, fields });
  return {
    enabled: () => true,
    log: (level, message, fields) => log(level)(message, fields),
    debug: log("debug"),
    info: log("info"),
    warn: log("warn"),
    error: log("error"),
    fatal: log("fatal"),
    withCaller: () => recordingLogger(lines),
  };
}

function resolve(
  args: string[],
  {
    environment = {},
    files = {},
    lines = [],
  }: { environment?: Record<string, string>; files?: Record<string, string>; lines?: Line[] } = {},
): Settings {
  return resolveSettings(parseArguments(args), {
    environment,
    log: recordingLogger(lines),
    readFile(path) {
      const text = files[path];
      if (text === undefined) throw new Error(`open ${path}: no such file or directory`);
      return text;
    },
  });
}

test("without flags the settings are etcd's defaults", () => {
  const { values, member } = resolve([]);
  expect(values["listen-client-urls"]).toEqual(["http://localhost:2379"]);
  expect(values["data-dir"]).toBe("default.etcd");
  expect(member.initialCluster).toEqual([{ name: "default", peerUrls: ["http://localhost:2380"] }]);
  expect(member.snapshotCount).toBe(10_000);
  expect(member.autoCompaction).toEqual({ mode: "off" });
});

test("the data directory and initial cluster default to values derived from the name", () => {
  const { values, member } = resolve(["--name", "infra0", "--initial-advertise-peer-urls=http://10.0.0.1:2380"]);
  expect(values["data-dir"]).toBe("infra0.etcd");
  expect(member.initialCluster).toEqual([{ name: "infra0", peerUrls: ["http://10.0.0.1:2380"] }]);
});

test("a flag can be written -x v, --x v, -x=v or --x=v, and the last value wins", () => {
  for (const form of [["-name", "b"], ["--name", "b"], ["-name=b"], ["--name=b"]]) {
    expect(resolve(["--name=a", ...form]).values.name).toBe("b");
  }
});

test("a boolean flag takes a value only after an equals sign", () => {
  expect(resolve(["--pre-vote=false"]).values["pre-vote"]).toBe(false);
  expect(resolve(["--pre-vote"]).values["pre-vote"]).toBe(true);
  expect(() => resolve(["--pre-vote", "false"])).toThrow('"false" is not a valid flag');
});

test.each([
  [["--bogus"], "flag provided but not defined: -bogus"],
  [["--name"], "flag needs an argument: -name"],
  [["--pre-vote=x"], 'invalid boolean value "x" for -pre-vote: parse error'],
  [["--max-wals=x"], 'invalid value "x" for flag -max-wals: parse error'],
  [["--max-wals=-1"], 'invalid value "-1" for flag -max-wals: value out of range'],
  [["--v2-deprecation=not-yet"], 'invalid value "not-yet" for flag -v2-deprecation: invalid value "not-yet"'],
  [["--initial-cluster-state=foo"], 'invalid value "foo" for flag -initial-cluster-state: invalid value'],
  [
    ["--listen-client-urls=x"],
    'invalid value "x" for flag -listen-client-urls: URL scheme must be http, https, unix, or unixs: x',
  ],
  [
    ["--listen-client-urls=http://a"],
    'invalid value "http://a" for flag -listen-client-urls: URL address does not have the form "host:port": http://a',
  ],
  [
    ["--listen-client-urls=http://a:1/b"],
    'invalid value "http://a:1/b" for flag -listen-client-urls: URL must not contain a path: http://a:1/b',
  ],
  [["--feature-gates=Nope=true"], 'invalid value "Nope=true" for flag -feature-gates: unrecognized feature gate: Nope'],
  [["--feature-gates=LeaseCheckpoint"], "missing bool value for LeaseCheckpoint"],
])("%j is a usage error", (args, message) => {
  expect(() => parseArguments(args)).toThrow(message);
});

test.each([
  [["foo"], '"foo" is not a valid flag'],
  [
    ["--listen-client-urls=http://127.0.0.1:1"],
    "--advertise-client-urls is required when --listen-client-urls is set explicitly",
  ],
  [["--listen-peer-urls=http://foo:2379"], "expected IP in URL for binding (http://foo:2379)"],
  [
    ["--election-timeout=400"],
    "--election-timeout[400ms] should be at least as 5 times as --heartbeat-interval[100ms]",
  ],
  [["--election-timeout=60000"], "--election-timeout[60000ms] is too long, and should be set less than 50000ms"],
  [["--heartbeat-interval=0"], "--heartbeat-interval must be >0 (set to 0ms)"],
  [["--auto-compaction-mode=x"], 'unknown auto-compaction-mode "x"'],
  [["--compact-hash-check-time=0s"], "--compact-hash-check-time must be >0 (set to 0s)"],
  [["--logger=x"], 'unknown logger option "x"'],
  [["--log-format=x"], "unknown log format: x, supported values json, console"],
  [
    ["--tls-min-version=TLS1.3", "--tls-max-version=TLS1.2"],
    "min version (TLS1.3) is greater than max version (TLS1.2)",
  ],
  [["--discovery-token=a"], "both --discovery-token and --discovery-endpoints must be set"],
  [["--discovery-endpoints=http://d:1"], "both --discovery-token and --discovery-endpoints must be set"],
  [
    ["--discovery-proxy=http://p:1", "--discovery-user=u"],
    "both v2 discovery settings (discovery, discovery-proxy) and",
  ],
  [["--initial-cluster=a=http://a:1", "--discovery-srv=x"], "multiple discovery or bootstrap flags are set."],
  [["--discovery-fallback=proxy"], 'v2 proxy is deprecated, and --discovery-fallback can\'t be configured as "proxy"'],
  [["--feature-gates=LeaseCheckpointPersist=true"], "requires enabling feature gate LeaseCheckpoint"],
  [
    ["--compaction-batch-limit=1", "--experimental-compaction-batch-limit=2"],
    "cannot set --experimental-compaction-batch-limit and --compaction-batch-limit at the same time",
  ],
  [
    ["--experimental-initial-corrupt-check", "--feature-gates=InitialCorruptCheck=false"],
    "cannot specify both flags: --experimental-initial-corrupt-check=true and --feature-gates=InitialCorruptCheck=false",
  ],
])("%j is rejected with etcd's message", (args, message) => {
  expect(() => resolve(args)).toThrow(message);
});

test("--discovery-proxy is rejected with an https v2 discovery URL, which is unsupported", () => {
  const proxy = "--discovery-proxy=http://proxy.example.com";
  expect(() => resolve(["--discovery=https://d.example.com/t", proxy])).toThrow(/cannot be used/);
  expect(resolve(["--discovery=http://d.example.com/t", proxy]).member.initialClusterToken).toBe(
    "http://d.example.com/t",
  );
});

test("an environment variable applies if its flag is not set, and is logged", () => {
  const lines: Line[] = [];
  const { values } = resolve([], { environment: { ETCD_NAME: "e", ETCD_MAX_WALS: "" }, lines });
  expect(values.name).toBe("e");
  expect(values["max-wals"]).toBe(5);
  expect(lines).toContainEqual({
    level: "info",
    message: "recognized and used environment variable",
    fields: { "variable-name": "ETCD_NAME", "variable-value": "e" },
  });
});

test("quotes and a trailing carriage return are stripped from a variable", () => {
  const environment = { ETCD_NAME: '"e"\r', ETCD_INITIAL_CLUSTER_STATE: "existing\r", ETCD_MAX_WALS: "7\r" };
  const { values } = resolve([], { environment });
  expect(values).toMatchObject({ name: "e", "initial-cluster-state": "existing", "max-wals": 7 });
  const named = { environment: { ETCD_CONFIG_FILE: '"/etc/etcd.yml"\r' }, files: { "/etc/etcd.yml": "name: m1" } };
  expect(resolve([], named).values.name).toBe("m1");
});

test.each([
  [["--name=\u201cm1\u201d"], "for flag -name: it is enclosed in typographic quotes"],
  [["--data-dir", "/d\u200b"], "for flag -data-dir: it contains a zero-width space (U+200B)"],
  [["--max-wals=\u22121"], "parse error (it contains a minus sign (U+2212): type it again)"],
  [["\u2013name", "m1"], "is not a valid flag (it contains a dash (U+2013): type it again)"],
])("%j, pasted from a word processor, is rejected with the offending character", (args, message) => {
  expect(() => resolve(args)).toThrow(message);
});

test("setting both a flag and its variable is rejected", () => {
  expect(() => resolve(["--name=a"], { environment: { ETCD_NAME: "e" } })).toThrow(
    "conflicting environment variable is shadowed by corresponding command-line flag",
  );
});

test("the error for an invalid variable names the variable", () => {
  expect(() => resolve([], { environment: { ETCD_MAX_WALS: "x" } })).toThrow(
    'invalid value "x" for ETCD_MAX_WALS: parse error',
  );
});

test("an unknown ETCD_ variable is only a warning", () => {
  const lines: Line[] = [];
  resolve([], { environment: { ETCD_NOPE: "1" }, lines });
  expect(lines.map((line) => line.message)).toEqual(["unrecognized environment variable"]);
});

test("a deprecated flag name sets the new flag and warns", () => {
  const { member, warnings } = resolve(["--name=a", "--data-dir=a", "--experimental-compaction-batch-limit=7"]);
  expect(member.compactionBatchLimit).toBe(7);
  expect(warnings).toEqual([
    "--experimental-compaction-batch-limit is deprecated in v3.6 and will be decommissioned in v3.7. Use '--compaction-batch-limit' instead.",
  ]);
});

test("metrics list the gates by name, including AllAlpha and AllBeta", () => {
  const text = "AllAlpha=true,SetMemberLocalAddr=false";
  const shown = gatesForMetrics(resolve([`--feature-gates=${text}`]).gates, text);
  expect(shown.map(({ name, stage, enabled }) => `${name} ${stage} ${enabled}`)).toEqual([
    "AllAlpha ALPHA true",
    "AllBeta BETA false",
    "CompactHashCheck ALPHA true",
    "FastLeaseKeepAlive BETA true",
    "InitialCorruptCheck ALPHA true",
    "LeaseCheckpoint ALPHA true",
    "LeaseCheckpointPersist ALPHA true",
    "PriorityRequest ALPHA true",
    "SetMemberLocalAddr ALPHA false",
    "StopGRPCServiceOnDefrag ALPHA true",
    "TxnModeWriteWithSharedBuffer BETA true",
  ]);
});

test("the log lists the gates set by repeated flags, by a stage and by 3.5 flags", () => {
  expect(resolve(["--feature-gates=PriorityRequest=1", "--feature-gates", "SetMemberLocalAddr=f"]).gatesText).toBe(
    "PriorityRequest=true,SetMemberLocalAddr=false",
  );
  expect(resolve(["--feature-gates=AllBeta=false,FastLeaseKeepAlive=true"]).gatesText).toBe(
    "AllBeta=false,FastLeaseKeepAlive=true,TxnModeWriteWithSharedBuffer=false",
  );
  expect(resolve(["--experimental-initial-corrupt-check"]).gatesText).toBe("InitialCorruptCheck=true");
  expect(resolve([]).gatesText).toBe("");
});

test("gates come from --feature-gates, AllAlpha, and 3.5's flags", () => {
  expect(resolve(["--feature-gates=AllAlpha=true,SetMemberLocalAddr=false"]).gates.LeaseCheckpoint).toBe(true);
  expect(resolve(["--experimental-enable-lease-checkpoint"]).member.leaseCheckpoint).toBe(true);
});

test("with a configuration file, flags and variables are ignored", () => {
  const yaml =
    "name: f\nmax-wals: 9\ngrpc-keepalive-min-time: 1000000000\nlisten-client-urls: http://127.0.0.1:1,http://127.0.0.1:2\nsocket-options: {reuse-address: true}\n";
  const { values, file } = resolve(["--config-file", "c.yaml", "--name=x"], {
    environment: { ETCD_MAX_SNAPSHOTS: "3" },
    files: { "c.yaml": yaml },
  });
  expect(file).toBe("c.yaml");
  expect(values.name).toBe("f");
  expect(values["max-wals"]).toBe(9);
  expect(values["max-snapshots"]).toBe(5);
  expect(values["grpc-keepalive-min-time"]).toBe(1000);
  expect(values["listen-client-urls"]).toEqual(["http://127.0.0.1:1", "http://127.0.0.1:2"]);
  expect(values["socket-reuse-address"]).toBe(true);
});

test.each([
  ["grpc-keepalive-min-time: soon", 'c, line 1: grpc-keepalive-min-time: "soon" is not a duration'],
  ["initial-cluster-state: x", 'unexpected clusterState "x"'],
  [
    "listen-peer-urls: x",
    "unexpected error setting up listen-peer-urls: URL scheme must be http, https, unix, or unixs: x",
  ],
  ["advertise-client-urls: x", "unexpected error setting up advertise-peer-urls: "],
  ["name: [", "error converting YAML to JSON"],
])("a file with %j is rejected", (yaml, message) => {
  expect(() => resolve(["--config-file=c"], { files: { c: yaml } })).toThrow(message);
});

test("the error for a missing file names the file", () => {
  expect(() => resolve(["--config-file=nope"])).toThrow("open nope: no such file or directory");
});

test("the initial cluster is only this member with v3 discovery, whose token it uses, and is empty with DNS discovery", () => {
  const registry = resolve(["--name=m1", "--discovery-token=t", "--discovery-endpoints=http://d:1"]).member;
  expect(registry.initialCluster).toEqual([{ name: "m1", peerUrls: ["http://localhost:2380"] }]);
  expect(registry.initialClusterToken).toBe("t");
  expect(resolve(["--discovery-srv=example.com"]).member.initialCluster).toEqual([]);
});

test.each([
  ["periodic", "-1", 'time: missing unit in duration "-1"'],
  ["revision", "-1", 'time: missing unit in duration "-1"'],
  ["periodic", "-5m", "must not be negative"],
])("a negative retention (%s %s) is rejected instead of compacting continuously", (mode, retention, text) => {
  expect(() => parseAutoCompaction(mode, retention)).toThrow(text);
});

test("an empty retention disables compaction; in revision mode a duration counts as nanoseconds, with a warning", () => {
  expect(parseAutoCompaction("periodic", "")).toEqual({ mode: "off" });
  expect(parseAutoCompaction("revision", "")).toEqual({ mode: "off" });
  expect(parseAutoCompaction("revision", "1h")).toEqual({ mode: "revision", retentionRevisions: 3.6e12 });
  const mode = "--auto-compaction-mode=revision";
  const revisionWarning = expect.stringContaining("counts revisions") as unknown;
  expect(resolve([mode, "--auto-compaction-retention=1h"]).warnings).toContainEqual(revisionWarning);
  expect(resolve([mode, "--auto-compaction-retention=1000"]).warnings).not.toContainEqual(revisionWarning);
});

test("a data directory that etcd created with quotes in its name is still used; otherwise the quotes are stripped", () => {
  const dataDirOf = (environment: Record<string, string>, ...existing: string[]): string => {
    const exists = (path: string): boolean => existing.includes(path);
    const sources = { environment, exists, log: recordingLogger([]), readFile: () => "" };
    return resolveSettings(parseArguments([]), sources).values["data-dir"];
  };
  expect(dataDirOf({ ETCD_DATA_DIR: '"/data"' })).toBe("/data");
  expect(dataDirOf({ ETCD_DATA_DIR: '"/data"' }, '"/data"/member', "/data")).toBe('"/data"');
  expect(dataDirOf({ ETCD_DATA_DIR: '"/data"' }, '"/data"/member', "/data/member")).toBe("/data");
  expect(dataDirOf({ ETCD_DATA_DIR: "/data\r" }, "/data\r/member")).toBe("/data\r");
});

test("numbers may have underscores between their digits, as in Go", () => {
  expect(resolve(["--quota-backend-bytes=8_589_934_592"]).values["quota-backend-bytes"]).toBe(8_589_934_592);
  expect(resolve(["--snapshot-count=0x_ff"]).values["snapshot-count"]).toBe(255);
  for (const invalid of ["1__0", "_1", "1_"])
    expect(() => resolve([`--snapshot-count=${invalid}`])).toThrow("parse error");
});

test("retention is hours, a duration, or revisions", () => {
  expect(parseAutoCompaction("periodic", "2")).toEqual({ mode: "periodic", retentionMs: 7_200_000 });
  expect(parseAutoCompaction("periodic", "90m")).toEqual({ mode: "periodic", retentionMs: 5_400_000 });
  expect(parseAutoCompaction("revision", "1000")).toEqual({ mode: "revision", retentionRevisions: 1000 });
  expect(() => parseAutoCompaction("periodic", "x")).toThrow(
    'error parsing CompactionRetention: time: invalid duration "x"',
  );
});

test("scheduled backups need a schedule and a directory; the other settings have defaults", () => {
  const required = ["--quorate-backup-schedule=0 */6 * * *", "--quorate-backup-dir=/b"];
  expect(resolve([]).backup).toBeUndefined();
  expect(resolve(required).backup).toMatchObject({ directory: "/b", retention: { count: 0, ageMs: 0 } });
  const { backup } = resolve([], {
    environment: {
      ETCD_QUORATE_BACKUP_SCHEDULE: "@daily",
      ETCD_QUORATE_BACKUP_DIR: "/b",
      ETCD_QUORATE_BACKUP_RETENTION: "14,30d",
      ETCD_QUORATE_BACKUP_AGE_RECIPIENTS: "age1x,/etc/recipients",
    },
  });
  expect(backup).toMatchObject({ retention: { count: 14, ageMs: 2_592_000_000 } });
  expect(backup?.recipientSources).toEqual(["age1x", "/etc/recipients"]);
  const yaml = "quorate-backup-schedule: '@hourly'\nquorate-backup-dir: /c\nquorate-backup-age-recipients: [age1y]";
  const fromFile = resolve(["--config-file=c"], { files: { c: yaml } }).backup;
  expect(fromFile).toMatchObject({ directory: "/c", recipientSources: ["age1y"] });
  const leapDays = ["--quorate-backup-schedule=0 0 29 2 *", "--quorate-backup-dir=/d/etcd2", "--data-dir=/d/etcd"];
  expect(resolve(leapDays).backup?.schedule.next(Date.UTC(1896, 1, 29))).toBe(Date.UTC(1904, 1, 29));
});

test.each([
  [["--quorate-backup-dir=/b"], "--quorate-backup-dir has no effect without --quorate-backup-schedule"],
  [["--quorate-backup-schedule=@daily"], "--quorate-backup-schedule needs --quorate-backup-dir"],
  [
    ["--quorate-backup-schedule=@dayly", "--quorate-backup-dir=/b"],
    '--quorate-backup-schedule: "@dayly" is not one of',
  ],
  [
    ["--quorate-backup-schedule=@daily", "--quorate-backup-dir=/b", "--quorate-backup-retention=0"],
    '--quorate-backup-retention: "0" would keep nothing',
  ],
  [
    ["--quorate-backup-schedule=@daily", "--quorate-backup-dir=/b", "--quorate-backup-retention=3,4"],
    '--quorate-backup-retention: "3,4" has two numbers',
  ],
  [
    ["--quorate-backup-schedule=@daily", "--quorate-backup-dir=/b", "--quorate-backup-retention=3x"],
    "--quorate-backup-retention: time: unknown unit",
  ],
  [
    ["--quorate-backup-schedule=0 0 31 2,4 *", "--quorate-backup-dir=/b"],
    '--quorate-backup-schedule: "0 0 31 2,4 *" never matches a date',
  ],
  [
    ["--quorate-backup-schedule=@daily", "--quorate-backup-dir=/d/etcd/backups", "--data-dir=/d/etcd/"],
    "--quorate-backup-dir is in the data directory",
  ],
  [
    ["--quorate-backup-schedule=@daily", "--quorate-backup-dir=default.etcd"],
    "--quorate-backup-dir is in the data directory",
  ],
])("%j is rejected", (args, message) => {
  expect(() => resolve(args)).toThrow(message);
});

test("--join clears the defaults that the cluster supplies, and conflicts with other bootstrap flags", () => {
  const { values } = resolve(["--name=m4", "--join=http://10.0.0.2:2380"]);
  expect(values).toMatchObject({
    "initial-cluster-state": "existing",
    "initial-cluster": "",
    "listen-peer-urls": [],
    "initial-advertise-peer-urls": [],
    "listen-client-urls": [],
    "advertise-client-urls": [],
  });
  const join = "--join=http://10.0.0.2:2380";
  expect(() => resolve([join, "--initial-cluster=a=http://10.0.0.1:2380"])).toThrow(
    "--join gets the members from the cluster: omit either --initial-cluster or --join",
  );
  expect(() => resolve([join, "--initial-cluster-state=new"])).toThrow(
    "omit either --initial-cluster-state=new or --join",
  );
  expect(resolve([join, "--initial-cluster-state=existing"]).values.join).toEqual(["http://10.0.0.2:2380"]);
});
