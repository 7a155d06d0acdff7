import { expect, test, vi } from "vitest";
import { CompactedError, LeaseLostError, UnknownOutcomeError } from "../client/api/index.ts";
import { startCluster, startEtcd } from "./index.ts";

test("connect returns the public client, with its results and errors", async () => {
  await using etcd = await startEtcd();
  const client = await etcd.connect();
  await client.put("k", "1");
  await using lease = await client.lease(60);
  expect(await client.put("k", "2", { lease })).toStrictEqual({ revision: 3 });
  const entry = { key: "k", value: "2", createRevision: 2, modRevision: 3, version: 2, lease: lease.id };
  for await (const listed of await client.list({ prefix: "" })) expect(listed).toStrictEqual(entry);
  expect([...(await client.bytes.get("k"))!.value]).toEqual([0x32]);
  await etcd.client.compact(3);
  await expect(client.get("k", { revision: 2 })).rejects.toBeInstanceOf(CompactedError);
});

test("connect passes options on, and rejects endpoints", async () => {
  await using etcd = await startEtcd();
  await expect(etcd.connect({ endpoints: etcd.endpoint } as object)).rejects.toThrow("Cannot set endpoints");
  await expect(etcd.connect({ tls: {} })).rejects.toThrow("unencrypted");
  await etcd.stop();
  await expect(etcd.connect({ timeoutMs: 1 })).rejects.toMatchObject({ code: "DeadlineExceeded" });
  const controller = new AbortController();
  const connecting = etcd.connect({ signal: controller.signal });
  controller.abort(new Error("enough"));
  await expect(connecting).rejects.toThrow("enough");
});

test.each(["stop", "crash"] as const)("a write and a watch continue after %s and restart", async (fault) => {
  await using etcd = await startEtcd();
  const client = await etcd.connect({ timeoutMs: 60_000 });
  const watch = await client.watch("k");
  for (const value of ["1", "2", "3"]) {
    await Promise.resolve(etcd[fault]());
    await Promise.all([client.put("k", value), etcd.restart()]);
    expect((await watch.next()).value).toMatchObject({ value });
  }
});

test("close closes the clients, and ends a connect in progress", async () => {
  const etcd = await startEtcd();
  const client = await etcd.connect();
  const lock = await client.lock("job");
  const next = (await client.watch("k")).next();
  const connecting = etcd.connect().catch(String);
  await etcd.close();
  expect(await next).toMatchObject({ done: true });
  expect(lock.signal.reason).toBeInstanceOf(LeaseLostError);
  await expect(client.get("k")).rejects.toThrow("closed");
  expect(await connecting).toContain("was closed");
  await expect(etcd.connect()).rejects.toThrow("was closed");
});

test.each([startEtcd, startCluster, () => startCluster({ clock: "manual" })])(
  "`client` is one client, which close closes, also if it is first read afterwards: %#",
  async (start) => {
    const [used, unused] = [await start(), await start()];
    expect(used.client).toBe(used.client);
    for (const etcd of [used, unused]) {
      await etcd.close();
      await expect(etcd.client.get("k")).rejects.toThrow("closed");
    }
  },
);

test("a write immediately after the leader's crash succeeds, whichever member the client uses", async () => {
  await using cluster = await startCluster({ clock: "manual" });
  const clients = [];
  for (let count = 0; count < 6; count++) clients.push(await cluster.connect());
  await cluster.run(Promise.all(clients.map((client) => client.get("k"))));
  cluster.crash(cluster.leader());
  await cluster.run(Promise.all(clients.map((client) => client.put("k", "v"))));
  expect(await cluster.run(clients[0].get("k"))).toMatchObject({ version: 6 });
});

test("a member's client stays on its side of a partition, and close does not need a quorum", async () => {
  const cluster = await startCluster({ clock: "manual" });
  const isolated = await cluster.leader().connect();
  const lease = await cluster.run(isolated.lease(600));
  cluster.partition(cluster.leader());
  await expect(cluster.run(isolated.put("k", "lost"))).rejects.toBeInstanceOf(UnknownOutcomeError);
  const other = await cluster.run((await cluster.waitForLeader()).connect());
  expect(await cluster.run(other.get("k"))).toBeUndefined();
  for (const member of cluster.members) cluster.crash(member);
  await cluster.close();
  expect(lease.signal.aborted).toBe(true);
  await expect(cluster.members[0].connect()).rejects.toThrow("was closed");
});

test("with the real clock, a member's client reconnects after the member's restart", async () => {
  await using cluster = await startCluster();
  const [member] = cluster.followers();
  const client = await member.connect({ timeoutMs: 60_000 });
  await cluster.client.put("k", "v");
  cluster.crash(member);
  const [entry] = await Promise.all([client.get("k"), cluster.restart(member)]);
  expect(entry?.value).toBe("v");
});

test("methods keep their identity and accept spies, and a delayed write keeps its bytes", async () => {
  await using cluster = await startCluster();
  const client = await cluster.connect();
  expect(Reflect.get(client, "get")).toBe(Reflect.get(client, "get"));
  vi.spyOn(client, "put");
  const value = Buffer.from("one");
  cluster.crash(cluster.members.find((member) => member !== cluster.leader())!);
  const put = client.put("k", value);
  value.write("two");
  await put;
  expect(Reflect.get(client, "put")).toHaveBeenCalledOnce();
  expect((await client.get("k"))?.value).toBe("one");
});
