/** Fair scheduling through gRPC, in virtual time. Waiting is measured in the work that is done first. */
import { expect, test, vi } from "vitest";
import { everyNth } from "../../../test/support/counts.ts";
import { call, put, ServiceMember, TypedStream } from "../../../test/support/service-member.ts";
import { methods } from "../../client/methods.ts";
import type { UnaryCall } from "../../grpc/calls.ts";
import type { GrpcClient } from "../../grpc/client.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { Code } from "../../wire/errors.ts";
import { identityOf } from "../contract/client-identity.ts";

const listed = { key: Buffer.from("k"), rangeEnd: Buffer.from("l") };
const times = <T>(count: number, make: (index: number) => T): T[] => Array.from({ length: count }, (_, at) => make(at));
const get = (client: GrpcClient, key: string) => call(client, methods.range, { key: Buffer.from(key) });

async function start(fairScheduling = true) {
  const running = await ServiceMember.start({ fairScheduling });
  const connect = (commonName: string | undefined, host = "127.0.0.1"): GrpcClient => {
    const { client, far } = running.connect();
    Object.assign(far, { remote: { host, port: 1 }, tls: commonName && { verified: true, commonName, alpn: "h2" } });
    return client;
  };
  const admissions = { steps: 0 };
  slicerOf(running.platform.clock).onStep = (operation) => {
    if (operation === "request admission") admissions.steps++;
  };
  return { running, connect, admissions };
}

/** Two active identities. The greedy one has more writes than fit in its window; `flood` resolves after all of them. */
async function startFlooded() {
  const { running, connect } = await start();
  const [light, greedy] = [connect("light"), connect("greedy")];
  await running.run(Promise.all([get(light, "a"), get(greedy, "a")]));
  const flood = Promise.all(times(900, (index) => put(greedy, "flood", String(index))));
  return { running, connect, light, greedy, flood };
}

test.each([
  ["lists", (client: GrpcClient) => call(client, methods.range, listed)],
  ["writes", (client: GrpcClient) => Promise.all(times(20, () => put(client, "w", "v")))],
  ["gets", (client: GrpcClient) => Promise.all(times(20, () => get(client, "k1")))],
])("a light tenant does not wait for the %s on 100 connections of another", async (name, load) => {
  const finishedBefore = async (lightName: string): Promise<number> => {
    const { running, connect } = await start();
    const [light, greedy] = [connect(lightName), times(100, () => connect("greedy"))];
    await running.run(Promise.all(times(300, (index) => put(greedy[index % 100], `k${index}`, "v".repeat(200)))));
    await running.run(get(light, "a"));
    let finished = 0;
    const loads = greedy.map((client) => load(client).then(() => finished++));
    // Only the disk takes virtual time, so any number of reads could finish during a write.
    await running.run(name === "writes" ? put(light, "a", "v") : call(light, methods.range, { ...listed, limit: 3n }));
    const before = finished;
    await running.run(Promise.all(loads));
    return before;
  };
  expect(await finishedBefore("light")).toBeLessThan(15);
  expect(await finishedBefore("greedy")).toBeGreaterThan(40);
});

test("a tenant's unapplied proposals stay within its window, in the order of their connection", async () => {
  const { running, light, flood } = await startFlooded();
  const propose = vi.spyOn(running.member, "propose");
  await running.scheduler.runUntil(() => running.member.store.currentRevision > 1);
  expect(propose.mock.calls.length).toBeLessThan(260);
  const { header } = await running.run(call(light, methods.put, { key: Buffer.from("a") }));
  expect(header?.revision).toBeLessThan(520n);
  const responses = (await running.run(flood)) as { header: { revision: bigint } }[];
  const revisions = responses.map((response) => Number(response.header.revision));
  expect(revisions).toEqual(revisions.toSorted((a, b) => a - b));
});

test.each([
  { what: "one certificate from two addresses", names: ["a", "a"], hosts: ["10.0.0.2", "10.0.0.3"], waits: false },
  { what: "two certificates from one address", names: ["a", "b"], hosts: ["10.0.0.2", "10.0.0.2"], waits: true },
  { what: "one address in two spellings", names: [], hosts: ["10.0.0.2", "::ffff:10.0.0.2"], waits: false },
  { what: "two addresses", names: [], hosts: ["10.0.0.2", "10.0.0.3"], waits: true },
])("$what: requests wait for turns is $waits", async ({ names, hosts, waits }) => {
  const { running, connect, admissions } = await start();
  const clients = hosts.map((host, index) => connect(names.at(index), host));
  await running.run(Promise.all(clients.flatMap((client) => times(200, () => put(client, "a", "v")))));
  expect(admissions.steps > 0).toBe(waits);
});

test("without fair scheduling, no request waits for a turn", async () => {
  const { running, connect, admissions } = await start(false);
  await running.run(
    Promise.all([connect("a"), connect("b")].flatMap((client) => times(600, () => put(client, "a", "v")))),
  );
  expect(admissions.steps).toBe(0);
});

test("the user of a token comes before the certificate", async () => {
  const { running, connect, admissions } = await start();
  const clients = [connect("a"), connect("b")];
  await running.run(call(clients[0], methods.userAdd, { name: "root", password: "secret" }));
  await running.run(call(clients[0], methods.userGrantRole, { user: "root", role: "root" }));
  await running.run(call(clients[0], methods.authEnable, {}));
  const { token } = await running.run(call(clients[0], methods.authenticate, { name: "root", password: "secret" }));
  const send = (client: GrpcClient) => call(client, methods.put, { key: listed.key }, { metadata: { token } });
  await running.run(Promise.all(clients.flatMap((client) => times(200, () => send(client)))));
  expect(admissions.steps).toBe(0);
});

test("a gateway request is identified by the certificate of its HTTP client", async () => {
  const { running } = await start();
  const origin = { protocol: "http", tls: { verified: true, commonName: "a" } };
  const call = { metadata: () => undefined, remote: { host: "10.0.0.2", port: 1 }, origin } as unknown as UnaryCall;
  expect(identityOf(call, running.member.auth).tenant).toBe("name a");
});

test("contention ends when the other identity has been idle", async () => {
  const { running, connect, admissions } = await start();
  const greedy = connect("greedy");
  await running.run(Promise.all([get(connect("light"), "a"), get(greedy, "a")]));
  await running.scheduler.runFor(2_500);
  await running.run(Promise.all(times(500, () => put(greedy, "a", "v"))));
  expect(admissions.steps).toBe(0);
});

test("more identities than the table holds are all served", async () => {
  const { running, connect } = await start();
  await running.run(Promise.all(times(1100, (index) => put(connect(`tenant ${index}`), "a", "v"))));
  expect(running.member.store.currentRevision).toBe(1101);
});

test("a waiting write whose call has ended is never proposed", async () => {
  const { running, connect, greedy, flood } = await startFlooded();
  const abort = new AbortController();
  const cancelled = call(greedy, methods.put, { key: Buffer.from("cancelled") }, { signal: abort.signal });
  await running.scheduler.runUntil(() => running.member.store.currentRevision > 1);
  abort.abort();
  await expect(running.run(cancelled)).rejects.toMatchObject({ code: Code.Canceled });
  await running.run(flood.then(() => put(greedy, "last", "v")));
  expect((await running.run(get(connect("light"), "cancelled"))).count).toBe(0n);
});

test("an invalid request that has waited gets its usual error", async () => {
  const { running, greedy, flood } = await startFlooded();
  await expect(running.run(put(greedy, "", "v"))).rejects.toThrow("key is not provided");
  await running.run(flood);
});

test("a revocation is proposed after the waiting writes of its connection", async () => {
  const { running, light, greedy, flood } = await startFlooded();
  await running.run(call(light, methods.leaseGrant, { ID: 7n, TTL: 60n }));
  const attached = call(greedy, methods.put, { key: Buffer.from("attached"), lease: 7n });
  await running.run(Promise.all([attached, call(greedy, methods.leaseRevoke, { ID: 7n }), flood]));
  expect((await running.run(get(light, "attached"))).count).toBe(0n);
});

test("other calls on its connection do not release a tenant's waiting writes", async () => {
  const { running, greedy, flood } = await startFlooded();
  const propose = vi.spyOn(running.member, "propose");
  const others = [call(greedy, methods.status, {}), call(greedy, methods.txn, guarded("/a/leases/kube-system/s"))];
  await running.scheduler.runUntil(() => running.member.store.currentRevision > 1);
  expect(propose.mock.calls.length).toBeLessThan(260);
  await running.run(Promise.all([flood, ...others]));
});

test("a wide transaction does not wait for the backlog of another tenant", async () => {
  const { running, connect } = await start();
  const [light, greedy] = [connect("light"), times(100, () => connect("greedy"))];
  await running.run(Promise.all([light, ...greedy].map((client) => get(client, "a"))));
  await running.scheduler.runFor(2_500);
  const compare = times(20, () => ({ key: Buffer.from("a") }));
  const wide = { success: [{ requestPut: { key: listed.key } }, ...times(100, () => ({ requestTxn: { compare } }))] };
  const propose = vi.spyOn(running.member, "propose");
  const backlog = greedy.map((client) => call(client, methods.txn, wide));
  await running.scheduler.runUntil(() => propose.mock.calls.length > 0);
  const { header } = await running.run(call(light, methods.txn, wide));
  expect(header?.revision).toBeLessThan(50n);
  await running.run(Promise.all(backlog));
});

const write = (key: string): object => ({ requestPut: { key: Buffer.from(key) } });
const padding = times(100, () => ({ requestTxn: { compare: times(20, () => ({ key: Buffer.from("a") })) } }));

test.each(
  everyNth(4, [
    ["a range", { success: [{ requestRange: { ...listed, countOnly: true } }, write("w")] }],
    ["a compare", { compare: [listed], success: [write("w")], failure: [write("w")] }],
    ["a Lease's compare", { compare: [{ ...listed, result: 1 }], success: [write("/a/leases/n/l")] }],
    ["a nested range", { success: [{ requestTxn: { failure: [{ requestRange: listed }] } }, write("w")] }],
    ["a wide transaction", { success: [{ requestRange: { ...listed, countOnly: true } }, write("w"), ...padding] }],
    ["a range without a write", { success: [{ requestRange: { ...listed, countOnly: true } }, { requestTxn: {} }] }],
  ]),
)("a light tenant waits for few of the entries that scan many keys in %s", async (_name, txn) => {
  const { running, connect } = await start();
  const [light, greedy] = [connect("light"), times(20, () => connect("greedy"))];
  for (let batch = 0; batch < 5; batch++) {
    const success = times(100, (at) => ({
      requestPut: { key: Buffer.from(`k${batch}/${at}`), value: Buffer.alloc(8192) },
    }));
    await running.run(call(greedy[0], methods.txn, { success }));
  }
  await running.run(Promise.all([light, ...greedy].map((client) => get(client, "a"))));
  const firstIndex = running.member.raft.commitIndex;
  const load = greedy.map((client) => call(client, methods.txn, txn));
  await running.scheduler.runUntil(() => running.member.raft.commitIndex > firstIndex);
  await running.run(put(light, "a", "v"));
  expect(running.member.raft.appliedIndex - firstIndex).toBeLessThan(6);
  await running.run(Promise.all(load));
});

const guarded = (key: string): object => ({
  compare: [{ key: Buffer.from(key) }],
  success: [{ requestPut: { key: Buffer.from(key) } }],
  failure: [{ requestRange: { key: Buffer.from(key) } }],
});

test.each([
  ["a Lease renewal", (client: GrpcClient) => call(client, methods.txn, guarded("/a/leases/kube-system/s")), false],
  ["another update", (client: GrpcClient) => call(client, methods.txn, guarded("/a/pods/kube-system/s")), true],
  ["a health check", (client: GrpcClient) => get(client, "/registry/health"), false],
  ["another get", (client: GrpcClient) => get(client, "/registry/pods/a"), true],
])("%s of a backlogged tenant", async (_name, send, waits) => {
  const { running, connect } = await start();
  const [probe, greedy] = [connect("greedy"), times(300, () => connect("greedy"))];
  await running.run(Promise.all([connect("light"), probe, ...greedy].map((client) => get(client, "a"))));
  const [propose, readIndex] = [vi.spyOn(running.member, "propose"), vi.spyOn(running.member, "readIndex")];
  const load = greedy.flatMap((client) => [put(client, "b", "v"), get(client, "b")]);
  await running.run(Promise.all([...load, send(probe)]));
  // The probe is the only transaction, or the only read of a long key.
  const position = Math.max(
    propose.mock.calls.findIndex(([kind]) => kind === "txn"),
    readIndex.mock.calls.findIndex(([, owner]) => (owner as UnaryCall).totalReceivedBytes > 10),
  );
  expect(position).toBeGreaterThanOrEqual(0);
  expect(position > 100).toBe(waits);
});

test("large responses on many connections are sent in the turns of their tenant", async () => {
  const finishedBefore = async (lightName: string): Promise<number> => {
    const { running, connect } = await start();
    const [light, greedy] = [connect(lightName), times(12, () => connect("greedy"))];
    await running.run(
      Promise.all([put(light, "large", Buffer.alloc(400_000)), ...greedy.map((each) => get(each, "a"))]),
    );
    let finished = 0;
    const loads = greedy.map((client) => get(client, "large").then(() => finished++));
    await running.run(get(light, "large"));
    const before = finished;
    await running.run(Promise.all(loads));
    return before;
  };
  expect(await finishedBefore("light")).toBeLessThan(3);
  expect(await finishedBefore("greedy")).toBeGreaterThan(9);
});

test("a watch does not wait for the turn of a response on its connection", async () => {
  const { running, connect } = await start();
  const [light, watching, greedy] = [connect("light"), connect("greedy"), times(50, () => connect("greedy"))];
  await running.run(Promise.all([watching, ...greedy].map((each) => get(each, "a"))));
  await running.run(put(light, "large", Buffer.alloc(100_000)));
  const watch = new TypedStream(watching, methods.watch);
  let finished = 0;
  const loads = [...greedy, watching].map((client) => get(client, "large").then(() => finished++));
  await running.scheduler.runUntil(() => finished >= 10);
  watch.send({ createRequest: { key: Buffer.from("large"), startRevision: 1n } });
  await running.run(watch.next());
  expect((await running.run(watch.next())).events).toHaveLength(1);
  expect(finished).toBeLessThan(30);
  await running.run(Promise.all(loads));
});
