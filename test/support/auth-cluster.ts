/** Checks that users, roles and tokens created through one member work on every other member, also in a mixed cluster. */
import { expect } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { GrpcClient } from "../../src/grpc/client.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import { eventually, type ClusterMember, type TestCluster } from "./cluster.ts";
import { defaultTimeoutMs } from "./process.ts";
import { call, TypedStream } from "./service-member.ts";

const platform = createNodePlatform({ log: createStderrLogger("fatal") });
const bytes = (text: string): Uint8Array => Buffer.from(text, "latin1");
const callOptions = { timeoutMs: defaultTimeoutMs };

async function connect({ ports }: ClusterMember): Promise<GrpcClient> {
  const connection = await platform.network.connect({ host: "127.0.0.1", port: ports.client });
  return new GrpcClient(connection, { clock: platform.clock, authority: "127.0.0.1" });
}

/**
 * Creates users through different members, then uses each member's tokens on all members. Only upstream members get
 * time to catch up.
 */
export async function checkUsersInCluster(cluster: TestCluster, isUpstream: readonly boolean[] = []): Promise<void> {
  const clients = await Promise.all(cluster.members.map(connect));
  try {
    await setUp(clients);
    for (const from of clients) {
      const { token } = await call(from, methods.authenticate, { name: "al", password: "al" }, callOptions);
      for (const [position, at] of clients.entries()) {
        // Upstream waits only for the entry before the token's entry.
        if (isUpstream[position]) await eventually("the token is known", () => readWith(at, token));
        await useToken(at, token);
      }
    }
    // Sent to an upstream member, this transaction makes the cluster diverge: only the proposer rejects it.
    await expectRejectedEverywhere(clients, clients[Math.max(0, isUpstream.indexOf(false))]);
  } finally {
    for (const client of clients) client.close();
  }
}

function readWith(client: GrpcClient, token: string): Promise<unknown> {
  return call(client, methods.range, { key: bytes("al/k") }, { ...callOptions, metadata: { token } });
}

async function setUp(clients: readonly GrpcClient[]): Promise<void> {
  const [first, second, third] = clients;
  await call(first, methods.userAdd, { name: "root", password: "root" }, callOptions);
  await call(second, methods.userGrantRole, { user: "root", role: "root" }, callOptions);
  await call(third, methods.userAdd, { name: "al", password: "al" }, callOptions);
  await call(first, methods.roleAdd, { name: "r" }, callOptions);
  const perm = { permType: 2, key: bytes("al/"), rangeEnd: bytes("al0") } as const;
  await call(second, methods.roleGrantPermission, { name: "r", perm }, callOptions);
  await call(third, methods.userGrantRole, { user: "al", role: "r" }, callOptions);
  await call(first, methods.authEnable, {}, callOptions);
}

/** Sends a unary call and opens two streams. The member must wait until it has applied the token, not reject them. */
async function useToken(client: GrpcClient, token: string): Promise<void> {
  const options = { ...callOptions, metadata: { token } };
  const put = call(client, methods.put, { key: bytes("al/k"), value: bytes("v") }, options);
  const watch = new TypedStream(client, methods.watch, options);
  watch.send({ createRequest: { key: bytes("al/k") } });
  const keepAlive = new TypedStream(client, methods.leaseKeepAlive, options);
  keepAlive.send({ ID: 1n });
  expect(await put).toBeTypeOf("object");
  expect(await watch.next()).toMatchObject({ created: true, canceled: false });
  expect(await keepAlive.next()).toMatchObject({ TTL: 0n });
  watch.stream.cancel();
  keepAlive.stream.cancel();
  const denied = call(client, methods.put, { key: bytes("x") }, options);
  await expect(denied).rejects.toThrow("etcdserver: permission denied");
}

/** A transaction with a forbidden top-level range must be rejected by every member, so all hashes stay equal. */
async function expectRejectedEverywhere(clients: readonly GrpcClient[], quorateClient: GrpcClient): Promise<void> {
  const { token: alToken } = await call(clients[1], methods.authenticate, { name: "al", password: "al" }, callOptions);
  const mixed = { success: [{ requestRange: { key: bytes("x") } }, { requestPut: { key: bytes("al/never") } }] };
  await eventually("the token is known", () => readWith(quorateClient, alToken));
  const rejected = call(quorateClient, methods.txn, mixed, { ...callOptions, metadata: { token: alToken } });
  await expect(rejected).rejects.toThrow("etcdserver: permission denied");
  const { token } = await call(clients[0], methods.authenticate, { name: "root", password: "root" }, callOptions);
  const asRoot = { ...callOptions, metadata: { token } };
  const hashes = await eventually("all members have applied everything", async () => {
    const all = await Promise.all(clients.map((client) => call(client, methods.hashKv, {}, asRoot)));
    for (const { header } of all) expect(header?.revision).toBe(all[0].header?.revision);
    return all.map(({ hash }) => hash);
  });
  for (const hash of hashes) expect(hash).toBe(hashes[0]);
}
