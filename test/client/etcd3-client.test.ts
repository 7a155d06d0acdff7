/** The npm client `etcd3`, which uses grpc-js, against an in-process member from `quorate/testing`. */
import { Etcd3, EtcdLockFailedError, type Watcher } from "etcd3";
import { afterAll, beforeAll, expect, test } from "vitest";
import { startEtcd, type TestEtcd } from "../../src/testing/index.ts";

let etcd: TestEtcd;
let client: Etcd3;

beforeAll(async () => {
  etcd = await startEtcd();
  client = new Etcd3({ hosts: etcd.endpoint });
});

afterAll(async () => {
  client.close();
  await etcd[Symbol.asyncDispose]();
});

test("put, get, delete", async () => {
  await client.put("foo").value("bar");
  expect(await client.get("foo").string()).toBe("bar");
  expect((await client.delete().key("foo")).deleted).toBe("1");
  expect(await client.get("foo").string()).toBeNull();
});

test("ranges by prefix, sorted and limited", async () => {
  for (const name of ["c", "a", "b"]) await client.put(`range/${name}`).value(name);
  expect(await client.getAll().prefix("range/").strings()).toEqual({ "range/a": "a", "range/b": "b", "range/c": "c" });
  expect(await client.getAll().prefix("range/").sort("Key", "Descend").limit(2).keys()).toEqual(["range/c", "range/b"]);
  expect(await client.getAll().prefix("range/").count()).toBe(3);
});

test("a conditional transaction takes one branch", async () => {
  await client.put("account").value("10");
  const first = await client.if("account", "Value", "==", "10").then(client.put("account").value("5")).commit();
  expect(first.succeeded).toBe(true);
  const second = await client.if("account", "Value", "==", "10").then(client.put("account").value("0")).commit();
  expect(second.succeeded).toBe(false);
  expect(await client.get("account").string()).toBe("5");
});

test("a watcher sees puts and deletes in order", async () => {
  const watcher: Watcher = await client.watch().prefix("watched/").create();
  const seen: string[] = [];
  const complete = new Promise<void>((resolve) => {
    watcher.on("put", (kv) => void seen.push(`put ${kv.key.toString()}=${kv.value.toString()}`));
    watcher.on("delete", (kv) => {
      seen.push(`delete ${kv.key.toString()}`);
      resolve();
    });
  });
  await client.put("watched/a").value("1");
  await client.put("watched/a").value("2");
  await client.delete().key("watched/a");
  await complete;
  expect(seen).toEqual(["put watched/a=1", "put watched/a=2", "delete watched/a"]);
  await watcher.cancel();
});

test("revoking a lease deletes its keys", async () => {
  const lease = client.lease(30);
  await lease.put("leased").value("x");
  expect(await client.get("leased").string()).toBe("x");
  await lease.revoke();
  expect(await client.get("leased").string()).toBeNull();
});

test("only one of many contenders holds a lock", async () => {
  let holders = 0;
  let maxHolders = 0;
  await Promise.all(
    Array.from({ length: 5 }, () =>
      client.lock("mutex").do(async () => {
        maxHolders = Math.max(maxHolders, ++holders);
        await client.get("mutex-work").string();
        holders--;
      }),
    ),
  ).catch((error: unknown) => {
    // etcd3's lock fails instead of waiting when it is held.
    expect(error).toBeInstanceOf(EtcdLockFailedError);
  });
  expect(maxHolders).toBe(1);
});

test("a campaign wins an election and is reported as the leader", async () => {
  const election = client.election("singleton", 5);
  const campaign = election.campaign("candidate-1");
  await new Promise<void>((resolve, reject) => {
    campaign.on("elected", () => resolve());
    campaign.on("error", reject);
  });
  expect(await election.leader()).toBe("candidate-1");
  await campaign.resign();
});

test("a namespace prefixes its keys and locks", async () => {
  const namespaced = client.namespace("tenant/");
  await namespaced.put("name").value("ours");
  expect(await client.get("tenant/name").string()).toBe("ours");
  expect(await namespaced.getAll().strings()).toEqual({ name: "ours" });
  await namespaced.lock("job").do(async () => {
    expect(await client.getAll().prefix("tenant/job").count()).toBe(1);
  });
});

test("an STM transaction is retried after a conflicting write", async () => {
  await client.put("stm").value("1");
  let attempts = 0;
  await client.stm().transact(async (tx) => {
    const value = Number(await tx.get("stm").number());
    attempts += 1;
    if (attempts === 1) await client.put("stm").value("10");
    await tx.put("stm").value(value + 1);
  });
  expect(attempts).toBe(2);
  expect(await client.get("stm").number()).toBe(11);
});

test('a lease that another client revokes emits "lost"', async () => {
  const lease = client.lease(60);
  await lease.put("leased-until-lost").value("x");
  const lost = new Promise<string>((resolve) => lease.on("lost", ({ message }) => resolve(message)));
  await etcd.client.revokeLease(BigInt(await lease.grant()));
  await lease.keepaliveOnce().catch(() => undefined);
  expect(await lost).toMatch(/lease/i);
  expect(await client.get("leased-until-lost").string()).toBeNull();
});

test("a watcher resumes after a crash and receives each change once", async () => {
  const watcher = await client.watch().prefix("survivor/").create();
  const seen: string[] = [];
  watcher.on("put", ({ value }) => void seen.push(value.toString()));
  await client.put("survivor/1").value("before");
  await expect.poll(() => seen, { timeout: 30_000 }).toEqual(["before"]);
  etcd.crash();
  await etcd.restart();
  await etcd.client.put("survivor/2", "after");
  await expect.poll(() => seen, { timeout: 30_000 }).toEqual(["before", "after"]);
  await watcher.cancel();
});

test("users have exactly the permissions of their roles", async () => {
  await using secured = await startEtcd();
  const root = new Etcd3({ hosts: secured.endpoint, auth: { username: "root", password: "admin" } });
  const anonymous = new Etcd3({ hosts: secured.endpoint });
  await anonymous.role("root").create();
  await anonymous.user("root").create("admin");
  await anonymous.user("root").addRole("root");
  await anonymous.role("reader").create();
  await anonymous.role("reader").grant({ permission: "Read", range: anonymous.range({ prefix: "public/" }) });
  await anonymous.user("guest").create("secret");
  await anonymous.user("guest").addRole("reader");
  await anonymous.auth.authEnable();
  const guest = new Etcd3({ hosts: secured.endpoint, auth: { username: "guest", password: "secret" } });
  await root.put("public/a").value("1");
  expect(await guest.get("public/a").string()).toBe("1");
  await expect(guest.put("public/a").value("2")).rejects.toThrow("permission denied");
  await expect(guest.get("private").string()).rejects.toThrow("permission denied");
  for (const each of [root, anonymous, guest]) each.close();
});
