/**
 * Compares status codes, messages and responses of every API method with upstream etcd 3.7: on a single member, on a
 * learner, on a member without a leader, and with authentication enabled for each kind of caller.
 */
import { afterEach, describe, expect, test } from "vitest";
import { type Method, methods } from "../../src/client/methods.ts";
import { GrpcClient, type Metadata } from "../../src/grpc/client.ts";
import { GrpcError } from "../../src/grpc/status.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import { eventually, type ClusterMember, TestCluster } from "../support/cluster.ts";
import { call, TypedStream } from "../support/service-member.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

const platform = createNodePlatform({ log: createStderrLogger("fatal") });
const key = Buffer.from("k");
const future = 99_999n;

type Name = keyof typeof methods;
type Request = readonly [name: Name, fields: object];

const kvRequests: readonly Request[] = [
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
const leaseRequests: readonly Request[] = [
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
const clusterRequests: readonly Request[] = [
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
const authRequests: readonly Request[] = [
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
const requests = [...kvRequests, ...leaseRequests, ...clusterRequests, ...authRequests];

const streamed: readonly Name[] = ["rangeStream", "watch", "leaseKeepAlive"];
/** Fields that differ between two clusters or over time. */
const identityFields = ["ID", "clusterId", "memberId", "leader", "peerURLs", "clientURLs", "name", "hash", "token"];
const volatileFields = ["raftTerm", "raftIndex", "raftAppliedIndex", "dbSize", "dbSizeInUse", "storageVersion", "TTL"];
const maskedFields = new Set([...identityFields, ...volatileFields]);

function normalize(response: unknown): string {
  return JSON.stringify(response, (name, value: unknown) => {
    if (maskedFields.has(name)) return Boolean(value);
    // The upstream build may be an earlier patch release.
    if (name === "version" && typeof value === "string") return value.replace(/^(3\.\d+)\.[1-9]\d*$/, "$1.x");
    return typeof value === "bigint" ? String(value) : value;
  });
}

async function responseTo(client: GrpcClient, [name, fields]: Request, metadata: Metadata): Promise<string> {
  const method = methods[name] as Method<object, unknown>;
  const options = { metadata, timeoutMs: 2_000 };
  try {
    if (!streamed.includes(name)) return normalize(await call(client, method, fields, options));
    const stream = new TypedStream(client, method, options);
    stream.send(fields);
    if (name === "rangeStream") stream.stream.halfClose();
    const response = await stream.next();
    stream.stream.cancel();
    return normalize(response);
  } catch (error) {
    if (!(error instanceof GrpcError)) throw error;
    // For a call without a response, either the client's or the server's deadline may fire first.
    const isTimeout = error.message === "context deadline exceeded" || error.message.includes("RST_STREAM");
    return isTimeout ? "no response" : `${error.code} ${error.message}`;
  }
}

async function connect({ ports }: ClusterMember): Promise<GrpcClient> {
  const connection = await platform.network.connect({ host: "127.0.0.1", port: ports.client });
  return new GrpcClient(connection, { clock: platform.clock, authority: "member" });
}

/** Sends the same requests to both members, one at a time. @param metadata - the request metadata for each member. */
async function compare(
  members: readonly ClusterMember[],
  metadata: readonly Metadata[] = [{}, {}],
  list: readonly Request[] = requests,
): Promise<void> {
  const clients = await Promise.all(members.map(connect));
  const differing: object[] = [];
  for (const request of list) {
    const [quorate, upstream] = await Promise.all(
      clients.map((client, at) => responseTo(client, request, metadata[at])),
    );
    if (quorate !== upstream) differing.push({ name: request[0], request: normalize(request[1]), quorate, upstream });
  }
  for (const client of clients) client.close();
  expect(differing).toEqual([]);
}

const openClusters: TestCluster[] = [];
afterEach(async () => {
  await Promise.all(openClusters.splice(0).map((cluster) => cluster.close()));
});

/** Starts a quorate cluster in 3.7 mode and an upstream cluster, each of `count` members. */
async function startClusters(count: number): Promise<TestCluster[]> {
  const { etcd } = requireUpstreamEtcd("3.7");
  const flags = (command: string): string[] => [
    "--bcrypt-cost=4",
    ...(command === etcd ? [] : ["--quorate-etcd-version=3.7"]),
  ];
  const both = await Promise.all(
    [undefined, etcd].map((command) =>
      TestCluster.bootstrap(
        Array.from({ length: count }, () => command),
        flags,
      ),
    ),
  );
  openClusters.push(...both);
  await waitForVersion37(both.flatMap(({ members }) => members));
  return both;
}

/** Waits until the members report cluster version and storage version 3.7. */
async function waitForVersion37(members: readonly ClusterMember[]): Promise<void> {
  for (const { name, endpoint } of members) {
    await eventually(`${name} reports version 3.7`, async () => {
      const versions: unknown = await (await fetch(`${endpoint}/version`)).json();
      expect(versions).toMatchObject({ etcdcluster: "3.7.0", storage: "3.7.0" });
    });
  }
}

const firstMembers = (clusters: readonly TestCluster[]): ClusterMember[] => clusters.map(({ members }) => members[0]);

describe.skipIf(upstreamEtcd("3.7") === undefined)(titleFor("3.7", "every method"), () => {
  test("a single member", async () => {
    const both = firstMembers(await startClusters(1));
    await compare(both);
    const invalidVersion = { "client-api-version": "\xFF" };
    await compare(both, [invalidVersion, invalidVersion]);
  });

  test("a learner", async () => {
    const { etcd } = requireUpstreamEtcd("3.7");
    const cluster = await TestCluster.bootstrap([etcd], ["--max-learners=2"]);
    openClusters.push(cluster);
    const learners = [
      await cluster.join("quorate", { isLearner: true }),
      await cluster.join("upstream", { isLearner: true, command: etcd }),
    ];
    await waitForVersion37(learners);
    // Only quorate defragments a learner.
    await compare(
      learners,
      undefined,
      requests.filter(([name]) => name !== "defragment"),
    );
  });

  test("a member without a leader, for a client that requires one", async () => {
    const both = await startClusters(2);
    await Promise.all(both.map(({ members }) => members[1].kill()));
    await Promise.all(
      firstMembers(both).map((member) =>
        eventually("the member has no leader", async () => (await member.status()).leaderId === 0n),
      ),
    );
    await compare(firstMembers(both), [{ hasleader: "true" }, { hasleader: "true" }]);
  });

  test("with authentication enabled: no token, an invalid token, a reader and root", async () => {
    const both = firstMembers(await startClusters(1));
    const tokens = await Promise.all(both.map(setUp));
    const invalidToken = { token: "abcdefghijklmnop.4" };
    await compare(both);
    await compare(both, [invalidToken, invalidToken]);
    await compare(
      both,
      tokens.map(({ reader }) => reader),
      [
        ...requests,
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

/** Creates root, a user who may read one key, and a lease on another key. Returns the tokens of both users. */
async function setUp(member: ClusterMember): Promise<{ reader: Metadata; root: Metadata }> {
  const client = await connect(member);
  const steps: readonly Request[] = [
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
