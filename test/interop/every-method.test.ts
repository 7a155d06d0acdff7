/**
 * Every method of the API in every situation that decides how it is answered, beside Go's etcd 3.7: a member alone, a learner, one
 * without a leader, and with authentication on for each kind of caller. Codes, messages and answers are the same.
 */
import { afterEach, describe, expect, test } from "vitest";
import { type Method, methods } from "../../src/client/methods.ts";
import { GrpcClient, type Metadata } from "../../src/grpc/client.ts";
import { GrpcError } from "../../src/grpc/status.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import { eventually, type ClusterMember, TestCluster } from "../support/cluster.ts";
import { call, TypedStream } from "../support/service-member.ts";
import { goEtcd, theGoEtcd, titleFor } from "./go-etcd.ts";

const platform = createNodePlatform({ log: createStderrLogger("fatal") });
const key = Buffer.from("k");
const future = 99_999n;

type Name = keyof typeof methods;
type Ask = readonly [name: Name, fields: object];

const keyValues: readonly Ask[] = [
  ["range", { key }],
  ["range", { key, serializable: true }],
  ["range", {}],
  ["range", { key, serializable: true, revision: future }],
  ["rangeStream", { key }],
  ["rangeStream", { key, serializable: true }],
  ["rangeStream", {}],
  ["rangeStream", { key, sortOrder: 2 }],
  ["put", { key }],
  ["put", {}],
  ["deleteRange", { key }],
  ["txn", {}],
  ["txn", { success: [{ requestRange: { key, serializable: true } }] }],
  ["txn", { success: [{ requestRange: { key } }] }],
  ["txn", { success: [{ requestPut: { key } }] }],
  ["compact", { revision: future }],
  ["watch", { createRequest: { key } }],
];
const leases: readonly Ask[] = [
  ["leaseGrant", { ID: 5n, TTL: 60n }],
  ["leaseGrant", { ID: 5n, TTL: 60n }],
  ["leaseKeepAlive", { ID: 5n }],
  ["leaseKeepAlive", { ID: 6n }],
  ["leaseTimeToLive", { ID: 5n, keys: true }],
  ["leaseTimeToLive", { ID: 6n }],
  ["leaseList", {}],
  ["leaseRevoke", { ID: 5n }],
  ["leaseRevoke", { ID: 5n }],
];
const clusters: readonly Ask[] = [
  ["memberList", {}],
  ["memberList", { linearizable: true }],
  ["memberAdd", {}],
  ["memberRemove", { ID: 1n }],
  ["memberUpdate", { ID: 1n, peerURLs: ["http://127.0.0.1:2"] }],
  ["memberPromote", { ID: 1n }],
  ["alarm", {}],
  ["alarm", { action: 1, alarm: 1, memberID: 77n }],
  ["alarm", { action: 2, alarm: 1, memberID: 77n }],
  ["status", {}],
  ["hashKv", {}],
  ["hashKv", { revision: future }],
  ["moveLeader", { targetID: 1n }],
  ["defragment", {}],
  ["downgrade", { action: 0, version: "3.6" }],
  ["downgrade", { action: 0, version: "3.5" }],
  ["downgrade", { action: 0, version: "3.7" }],
  ["downgrade", { action: 0, version: "x" }],
  ["downgrade", { action: 2 }],
];
const users: readonly Ask[] = [
  ["authStatus", {}],
  ["authenticate", { name: "root", password: "x" }],
  ["userAdd", { name: "" }],
  ["userGet", { name: "no" }],
  ["userList", {}],
  ["userDelete", { name: "no" }],
  ["userChangePassword", { name: "no", password: "x" }],
  ["userGrantRole", { user: "no", role: "no" }],
  ["userRevokeRole", { name: "no", role: "no" }],
  ["roleAdd", { name: "" }],
  ["roleGet", { role: "no" }],
  ["roleList", {}],
  ["roleDelete", { role: "no" }],
  ["roleGrantPermission", { name: "no" }],
  ["roleRevokePermission", { role: "no", key }],
];
const asks = [...keyValues, ...leases, ...clusters, ...users];

const streamed: readonly Name[] = ["rangeStream", "watch", "leaseKeepAlive"];
/** What differs between two clusters, or from one moment to the next. */
const ids = ["ID", "clusterId", "memberId", "leader", "peerURLs", "clientURLs", "name", "hash", "token"];
const moments = ["raftTerm", "raftIndex", "raftAppliedIndex", "dbSize", "dbSizeInUse", "storageVersion", "TTL"];
const own = new Set([...ids, ...moments]);

function shown(answer: unknown): string {
  return JSON.stringify(answer, (name, value: unknown) => {
    if (own.has(name)) return Boolean(value);
    // The upstream build may be an earlier patch release.
    if (name === "version" && typeof value === "string") return value.replace(/^(3\.\d+)\.[1-9]\d*$/, "$1.x");
    return typeof value === "bigint" ? String(value) : value;
  });
}

async function answerOf(client: GrpcClient, [name, fields]: Ask, metadata: Metadata): Promise<string> {
  const method = methods[name] as Method<object, unknown>;
  const options = { metadata, timeoutMs: 2_000 };
  try {
    if (!streamed.includes(name)) return shown(await call(client, method, fields, options));
    const stream = new TypedStream(client, method, options);
    stream.send(fields);
    if (name === "rangeStream") stream.stream.halfClose();
    const answer = await stream.next();
    stream.stream.cancel();
    return shown(answer);
  } catch (error) {
    if (!(error instanceof GrpcError)) throw error;
    // Whose clock ends a call that nobody answers is chance.
    const isLate = error.message === "context deadline exceeded" || error.message.includes("RST_STREAM");
    return isLate ? "no answer" : `${error.code} ${error.message}`;
  }
}

async function connect({ ports }: ClusterMember): Promise<GrpcClient> {
  const connection = await platform.network.connect({ host: "127.0.0.1", port: ports.client });
  return new GrpcClient(connection, { clock: platform.clock, authority: "member" });
}

/** Asks both the same, one thing after the other. @param metadata - of the callers at each. */
async function compare(
  members: readonly ClusterMember[],
  metadata: readonly Metadata[] = [{}, {}],
  list: readonly Ask[] = asks,
): Promise<void> {
  const clients = await Promise.all(members.map(connect));
  const differing: object[] = [];
  for (const ask of list) {
    const [ours, theirs] = await Promise.all(clients.map((client, at) => answerOf(client, ask, metadata[at])));
    if (ours !== theirs) differing.push({ name: ask[0], asked: shown(ask[1]), ours, theirs });
  }
  for (const client of clients) client.close();
  expect(differing).toEqual([]);
}

const clustersHere: TestCluster[] = [];
afterEach(async () => {
  await Promise.all(clustersHere.splice(0).map((cluster) => cluster.close()));
});

/** A cluster of ours that says 3.7, and one of Go's, of so many members. */
async function found(count: number): Promise<TestCluster[]> {
  const { etcd } = theGoEtcd("3.7");
  const flags = (command: string): string[] => [
    "--bcrypt-cost=4",
    ...(command === etcd ? [] : ["--quorate-etcd-version=3.7"]),
  ];
  const both = await Promise.all(
    [undefined, etcd].map((command) =>
      TestCluster.found(
        Array.from({ length: count }, () => command),
        flags,
      ),
    ),
  );
  clustersHere.push(...both);
  await areOf37(both.flatMap(({ members }) => members));
  return both;
}

/** Waits until the members know the version of their cluster, and have brought their storage to it. */
async function areOf37(members: readonly ClusterMember[]): Promise<void> {
  for (const { name, endpoint } of members) {
    await eventually(`${name} is one of 3.7`, async () => {
      const versions: unknown = await (await fetch(`${endpoint}/version`)).json();
      expect(versions).toMatchObject({ etcdcluster: "3.7.0", storage: "3.7.0" });
    });
  }
}

const firsts = (clustersOfBoth: readonly TestCluster[]): ClusterMember[] =>
  clustersOfBoth.map(({ members }) => members[0]);

describe.skipIf(goEtcd("3.7") === undefined)(titleFor("3.7", "every method"), () => {
  test("a member alone", async () => {
    const both = firsts(await found(1));
    await compare(both);
    const odd = { "client-api-version": "\xFF" };
    await compare(both, [odd, odd]);
  });

  test("a learner", async () => {
    const { etcd } = theGoEtcd("3.7");
    const cluster = await TestCluster.found([etcd], ["--max-learners=2"]);
    clustersHere.push(cluster);
    const learners = [
      await cluster.join("ours", { isLearner: true }),
      await cluster.join("theirs", { isLearner: true, command: etcd }),
    ];
    await areOf37(learners);
    await compare(learners);
  });

  test("a member without a leader, for a client that requires one", async () => {
    const both = await found(2);
    await Promise.all(both.map(({ members }) => members[1].kill()));
    await Promise.all(
      firsts(both).map((member) =>
        eventually("it knows no leader", async () => (await member.status()).leaderId === 0n),
      ),
    );
    await compare(firsts(both), [{ hasleader: "true" }, { hasleader: "true" }]);
  });

  test("with authentication on: nobody, a stranger's token, a reader and root", async () => {
    const both = firsts(await found(1));
    const tokens = await Promise.all(both.map(setUp));
    const stranger = { token: "abcdefghijklmnop.4" };
    await compare(both);
    await compare(both, [stranger, stranger]);
    await compare(
      both,
      tokens.map(({ reader }) => reader),
      [
        ...asks,
        ["leaseKeepAlive", { ID: 9n }],
        ["leaseTimeToLive", { ID: 9n, keys: true }],
        ["leaseTimeToLive", { ID: 9n }],
        ["leaseRevoke", { ID: 9n }],
        ["watch", { createRequest: { key: Buffer.from("hidden") } }],
        ["put", { key, lease: 9n }],
      ],
    );
    await compare(
      both,
      tokens.map(({ root }) => root),
    );
  });
});

/** A reader of one key, a lease on another, and root. */
async function setUp(member: ClusterMember): Promise<{ reader: Metadata; root: Metadata }> {
  const client = await connect(member);
  const steps: readonly Ask[] = [
    ["userAdd", { name: "root", password: "p" }],
    ["roleAdd", { name: "root" }],
    ["userGrantRole", { user: "root", role: "root" }],
    ["userAdd", { name: "reader", password: "p" }],
    ["roleAdd", { name: "r" }],
    ["roleGrantPermission", { name: "r", perm: { permType: 0, key } }],
    ["userGrantRole", { user: "reader", role: "r" }],
    ["leaseGrant", { ID: 9n, TTL: 600n }],
    ["put", { key: Buffer.from("hidden"), lease: 9n }],
    ["authEnable", {}],
  ];
  for (const [name, fields] of steps) await call(client, methods[name] as Method<object, unknown>, fields);
  const tokenOf = async (name: string): Promise<Metadata> => {
    const { token } = await call(client, methods.authenticate, { name, password: "p" });
    return { token };
  };
  const tokens = { reader: await tokenOf("reader"), root: await tokenOf("root") };
  client.close();
  return tokens;
}
