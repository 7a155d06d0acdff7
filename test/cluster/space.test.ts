/** Automatic space management, over minutes of virtual time and without manual compaction, defragmentation or disarming. */
import { afterEach, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { startCluster, type TestCluster } from "../../src/testing/index.ts";
import { AlarmRequest_AlarmAction as AlarmAction } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { connectFrom } from "../support/client.ts";

const noSpace = "etcdserver: mvcc: database space exceeded";
const minute = 60_000;
const quotaBytes = 4 << 20;
const value = "v".repeat(32 << 10);

let cluster: TestCluster;
afterEach(() => cluster[Symbol.asyncDispose]());

async function alarms(): Promise<number> {
  const raw = connectFrom(cluster.clientPlatform, cluster.members[0].endpoint);
  return (await cluster.run(raw.call(methods.alarm, { action: AlarmAction.GET }))).alarms.length;
}
const status = () => cluster.run(cluster.client.status());
const firstVersion = () => cluster.run(cluster.client.get("key0", { revision: 2 }));

/** Writes until a write is rejected. @returns the number of accepted writes. */
async function fill(keyOf: (number: number) => string, maxWrites = 1_000): Promise<number> {
  for (let count = 0; count < maxWrites; count++) {
    try {
      await cluster.run(cluster.client.put(keyOf(count), value));
    } catch (error) {
      expect(String(error)).toContain(noSpace);
      return count;
    }
  }
  return maxWrites;
}

test("a database full of history accepts writes again automatically, and keeps recent history", async () => {
  const flags = [`--quota-backend-bytes=${quotaBytes}`, "--quorate-space-history=30s"];
  cluster = await startCluster({ clock: "manual", flags });
  const accepted = await fill((count) => `key${count % 4}`);
  expect(accepted).toBeLessThan(1_000);
  expect(await alarms()).toBeGreaterThan(0);
  await cluster.advance(20_000);
  expect(await firstVersion(), "history of the last 30 seconds is readable").toMatchObject({ modRevision: 2 });
  await cluster.advance(1.5 * minute);
  expect(await alarms()).toBe(0);
  expect((await status()).dbSize).toBeLessThan(quotaBytes / 4);
  await cluster.run(cluster.client.put("key0", "after"));
});

test.each([
  {
    when: "with --quorate-space-compact=false",
    more: ["--quorate-space-compact=false", "--quorate-space-history=1s"],
    minutes: 2,
  },
  { when: "by default", more: [], minutes: 12 },
])("history is kept $when", async ({ more, minutes }) => {
  const flags = [`--quota-backend-bytes=${quotaBytes}`, ...more];
  cluster = await startCluster({ size: 1, clock: "manual", flags });
  await fill((count) => `key${count % 4}`);
  await cluster.advance(minutes * minute);
  expect(await alarms()).toBe(1);
  expect(await firstVersion()).toMatchObject({ modRevision: 2 });
});

test("with live data at the quota only new data is rejected, and no alarm blocks other writes", async () => {
  const flags = [`--quota-backend-bytes=${quotaBytes}`, `--quorate-space-reserve-bytes=${1 << 20}`];
  cluster = await startCluster({ clock: "manual", flags });
  const { client } = cluster;
  await cluster.run(client.put("compact_rev_key", "1"));
  await cluster.run(client.put("lease", "holder=a"));
  const accepted = await fill((count) => `object${count}`);
  expect(accepted * value.length).toBeGreaterThan(quotaBytes / 2);
  expect(await alarms()).toBe(0);

  await cluster.run(client.put("lease", "holder=b"));
  await cluster.run(client.put("compact_rev_key", "2"));
  const lease = await cluster.run(client.grantLease(60));
  const lock = { compare: [{ key: "lock", modRevision: 0 }], success: [{ put: "lock", value: "me", lease }] };
  expect(await cluster.run(client.txn(lock))).toMatchObject({ succeeded: true });
  await expect(cluster.run(client.put("object-new", value))).rejects.toThrow(noSpace);

  for (let count = 0; count < accepted; count += 2) await cluster.run(client.delete(`object${count}`));
  await cluster.run(client.compact((await status()).revision));
  await cluster.advance(10_000);
  expect(await fill((count) => `object${count}`, 10), "free pages are reused for new data").toBe(10);
  expect(await alarms()).toBe(0);
});
