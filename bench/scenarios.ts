/** Every benchmark scenario with its options. The header of a scenario's own file describes what it measures. */
import { faultsByName } from "./faults/faults.ts";
import { defaultMegabytes } from "./kubernetes/loads.ts";
import {
  count,
  flag,
  listOf,
  nonNegative,
  oneOf,
  type Options,
  positive,
  text,
  type Values,
  withDefault,
} from "./options.ts";
import { shapeNames } from "./size/objects.ts";

const rounds = withDefault(count, 3, 1);
const seconds = withDefault(positive, 3, 1);
const only = listOf(text("the name of a measurement"));
const json = text("a file for the results");
const go = text("upstream's etcd executable");
const baseline = text("a further etcd executable to compare");
const otherNode = text("a further Node.js executable to run quorate on");
const executables = { ...text("executables to compare instead of upstream's"), syntax: "positional" } as const;
const contender = {
  expected: "quorate or etcd",
  parse: (name: string) => oneOf("quorate", "etcd").parse({ ours: "quorate", go: "etcd" }[name] ?? name),
};
const connections = {
  expected: 'a positive integer or "each"',
  parse: (given: string) => (given === "each" ? Infinity : count.parse(given)),
};
const seedRange = {
  expected: "a number or a range such as 1-20",
  parse: (given: string) => {
    const [, first, last = first] = /^(\d+)(?:-(\d+))?$/.exec(given) ?? [];
    const length = Number(last) - Number(first) + 1;
    return length > 0 && length <= 1e6 ? Array.from({ length }, (_, index) => Number(first) + index) : undefined;
  },
};
const servers = { go, contender };
const programs = {
  go: text("a directory with upstream's etcd, etcdctl and etcdutl"),
  quorate: text("a directory with quorate's etcd, etcdctl and etcdutl"),
  contender,
};

export const commonOptions = {
  folder: text("a directory on the disk to measure"),
  root: withDefault(text("the built checkout to measure"), "."),
};

export const scenarios = {
  kubernetes: {
    summary: "Three members with mutual TLS and Kubernetes-sized objects; needs Go",
    options: {
      megabytes: withDefault(positive, defaultMegabytes, 35),
      rounds,
      quick: flag,
      ...servers,
      baseline,
      "other-node": otherNode,
      json,
    },
  },
  production: {
    summary: "Three members with mutual TLS and a small database",
    options: {
      generator: withDefault(oneOf("quorate", "etcd"), "quorate"),
      only,
      rounds,
      quick: flag,
      ...servers,
      baseline,
      "other-node": otherNode,
      json,
    },
  },
  matrix: {
    summary: "Each operation by number of streams",
    options: {
      members: withDefault(count, 1),
      streams: withDefault(listOf(count), [1, 10, 100, 1000]),
      connections: withDefault(connections, 10),
      keys: withDefault(count, 100_000),
      "warm-up": nonNegative,
      only,
      seconds,
      rounds,
      quick: flag,
      tls: flag,
      split: flag,
      ...servers,
      json,
    },
  },
  stalls: {
    summary: "Other clients' delay during large operations, and with a stalled client or disk",
    options: {
      only,
      sizes: withDefault(listOf(count), [100_000, 1_000_000]),
      seconds: positive,
      strict: flag,
      ...servers,
      json,
    },
  },
  bursts: {
    summary: "Failed calls, memory and CPU time of seeded loads under a memory limit; needs Go",
    options: {
      seeds: listOf(seedRange),
      fresh: { ...count, expected: "a number of random seeds" },
      plans: flag,
      explore: flag,
      contender: oneOf("quorate"),
      baseline,
      logs: text("a directory that keeps the server logs"),
      go,
      json,
    },
  },
  faults: {
    summary: "What a killed, frozen or partitioned member costs the clients of three members; needs root",
    options: {
      only: listOf(oneOf(...Object.keys(faultsByName))),
      rounds,
      quick: flag,
      ...servers,
      baseline,
      logs: text("a directory that keeps the server logs"),
      json,
    },
  },
  "slow-disks": {
    summary:
      "Latency with delayed, slow or hung fsyncs, and throughput with little disk bandwidth; needs Go, cc, strace and root",
    options: {
      only: oneOf("latency", "throughput"),
      "fsync-ms": withDefault(count, 5),
      "slow-fsync-ms": withDefault(count, 100),
      "round-trip-ms": withDefault(nonNegative, 2),
      // 200 of them are writes.
      rate: withDefault(positive, 286),
      seconds: withDefault(positive, 15, 5),
      "hang-seconds": withDefault(positive, 30, 3),
      // 0 is no limit.
      "megabytes-per-second": withDefault(nonNegative, 10),
      clients: withDefault(listOf(count), [1, 10, 100, 300], [100]),
      "value-bytes": withDefault(count, 5_000),
      rounds,
      quick: flag,
      ...servers,
      baseline,
      json,
    },
  },
  operations: {
    summary: "Restore, snapshot, defragmentation, compaction and backup under writes",
    options: {
      megabytes: withDefault(positive, 1024),
      revisions: withDefault(count, 1_000_000),
      only,
      rounds,
      "backup-store": withDefault(oneOf("directory", "SeaweedFS"), "directory"),
      "backup-seconds": withDefault(positive, 20),
      "backup-writes": withDefault(count, 300_000),
      peers: text("a directory with etcd36, etcdctl36 and etcdutl36"),
      contender,
    },
  },
  follower: {
    summary: "Lag, CPU time and memory of `quorate backup follow`, and its effect on upstream's latency",
    options: {
      members: withDefault(oneOf(1, 3), 3),
      megabytes: withDefault(positive, 350),
      rate: withDefault(positive, 500),
      seconds: withDefault(positive, 15),
      rounds,
      go,
      json,
    },
  },
  history: {
    summary: "A restore, `changes` and a mistyped key on an encrypted repository, beside the previous release",
    options: {
      megabytes: withDefault(positive, 350),
      minutes: withDefault(count, 360),
      baseline: text("a directory with another quorate executable; default: the previous release"),
      json,
    },
  },
  features: {
    summary: "The CPU time of each feature through each interface, on small and large data",
    options: {
      only,
      sizes: listOf(oneOf("small", "keys", "values")),
      rounds,
      quick: flag,
      ...programs,
      baseline,
      json,
    },
  },
  large: {
    summary: "Reads, snapshot, restart and compaction of a database of large values",
    options: {
      gigabytes: withDefault(positive, 10),
      "value-kib": withDefault(positive, 256),
      go,
      contender: withDefault(contender, "quorate"),
    },
  },
  size: {
    summary: "Each operation that depends on the size of the database, on one member with millions of keys",
    options: {
      shape: withDefault(oneOf(...shapeNames), "objects"),
      gibibytes: withDefault(positive, 16),
      count: { ...count, expected: "a number of keys, instead of --gibibytes" },
      ...programs,
    },
  },
  maintenance: {
    summary: "The Kubernetes guide's procedures on three members with a large database and steady writes; needs root",
    options: {
      gigabytes: withDefault(positive, 8),
      rate: withDefault(positive, 500),
      "memory-mib": withDefault(nonNegative, 2048),
      ...programs,
      json,
    },
  },
  leases: {
    summary: "CPU time of lease renewals through a follower",
    options: {
      leases: withDefault(count, 50_000),
      ttl: withDefault(count, 70),
      streams: withDefault(count, 1),
      etcd: executables,
    },
  },
  tenants: {
    summary: "A light tenant's latency, alone and next to a greedy tenant",
    options: {
      seconds: withDefault(positive, 15),
      rounds,
      members: withDefault(oneOf(1, 3, 5), 3),
      greedy: withDefault(oneOf("both", "lists", "writes"), "both"),
      etcd: executables,
    },
  },
  audit: {
    summary: "CPU time of a write with the audit log off and on",
    options: { rounds: withDefault(count, 30), puts: withDefault(count, 15_000) },
  },
  "auto-join": {
    summary: "The time until a member that lost its volume votes again",
    options: { megabytes: withDefault(nonNegative, 100), rounds },
  },
  client: {
    summary: "quorate/client compared with the etcd3 package",
    options: { rounds, etcd: { ...text("the server to use instead of quorate"), syntax: "positional" } },
  },
  start: {
    summary: "CPU time of the start of etcdctl and of a member",
    options: {
      bin: { ...text("a directory with etcd and etcdctl; may be repeated"), syntax: "repeated" },
      go: text("a directory with upstream's etcd and etcdctl"),
      rounds: withDefault(count, 20),
    },
  },
  limits: { summary: "The disk's fsync rate and latency", options: { seconds } },
  soak: {
    summary: "Growth of memory, file descriptors and latency over time; needs a C compiler",
    options: {
      minutes: withDefault(positive, 10),
      members: withDefault(count, 1),
      interval: positive,
      rate: withDefault(positive, 320),
      tls: flag,
      backup: flag,
      "kill-every": positive,
      "memory-limit": withDefault(count, 256),
      logs: text("a directory that keeps the server logs"),
      "no-auth": flag,
      "heap-limit": withDefault(nonNegative, 8),
      "descriptor-limit": withDefault(nonNegative, 10),
      "latency-limit": withDefault(nonNegative, 3),
      json,
    },
  },
  migration: {
    summary: "Five members under Kubernetes migrate to quorate and back, with delays and faults; needs root",
    options: {
      megabytes: withDefault(positive, 500, 10),
      rate: withDefault(positive, 30, 10),
      quick: flag,
      contender,
      logs: text("a directory that keeps all logs"),
      json,
    },
  },
} satisfies Record<string, { summary: string; options: Options }>;

export type ScenarioName = keyof typeof scenarios;

export type OptionsOf<Name extends ScenarioName> = Values<
  (typeof scenarios)[Name]["options"] & typeof commonOptions
> & {
  /** An empty directory in `--folder`, which the runner removes when it exits. */
  readonly work: string;
};
