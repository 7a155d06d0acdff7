/** The space reserve under pressure, in virtual time. It holds six requests of the maximum size, as by default. */
import { afterEach, expect, test } from "vitest";
import { readMemberSpace } from "../../src/tools/diagnosis/space.ts";
import { spaceText } from "../../src/cli/quorate/space/text.ts";
import { methods } from "../../src/client/methods.ts";
import { startCluster, type TestCluster } from "../../src/testing/index.ts";
import { connectFrom } from "../support/client.ts";

const [quotaBytes, requestBytes] = [4_000_000, 150_000];
const reserveBytes = 6 * requestBytes;
const value = "v".repeat(requestBytes - 500);
const lease = "/registry/leases/kube-system/leader";

let cluster: TestCluster;
afterEach(() => cluster.close());

async function start(size: number, ...more: string[]): Promise<void> {
  const flags = [
    `--quota-backend-bytes=${quotaBytes}`,
    `--quorate-space-reserve-bytes=${reserveBytes}`,
    `--max-request-bytes=${requestBytes}`,
    "--quorate-space-compact=true",
    ...more,
  ];
  cluster = await startCluster({ size, clock: "manual", flags });
}

/** @returns false if it was rejected for lack of space. */
async function tryPut(key: string, text: string, member = 0): Promise<boolean> {
  try {
    await cluster.members[member % cluster.members.length].client.put(key, text);
    return true;
  } catch (error) {
    expect(String(error)).toContain("database space exceeded");
    return false;
  }
}

/**
 * Attempts to write more than the quota, one commit per write, while a Kubernetes lease is renewed.
 *
 * @returns the keys written.
 */
async function fill(keyOf: (count: number) => string): Promise<string[]> {
  const keys: string[] = [];
  for (let count = 0; count < 35; count++) {
    if (await cluster.run(tryPut(keyOf(count), value, count))) keys.push(keyOf(count));
    await cluster.run(cluster.client.put(lease, `renewal ${count}`));
    await cluster.advance(150);
  }
  expect(keys.length * value.length).toBeLessThan(quotaBytes - reserveBytes / 2);
  return [...new Set(keys)];
}

const raw = () => connectFrom(cluster.clientPlatform, cluster.members[0].endpoint);
const alarms = async () => (await cluster.run(raw().call(methods.alarm, {}))).alarms;
const space = () => cluster.run(readMemberSpace(raw(), { endpoint: "m1", limit: 1, timeoutMs: 5_000 }));

test.each([
  ["live data", (count: number) => `object-${count}`],
  ["history", (count: number) => `object-${count % 8}`],
])(
  "in a database full of %s, all maximum-size objects can concurrently be marked for deletion and lose a finalizer",
  async (_, keyOf) => {
    await start(3);
    const keys = await fill(keyOf);
    for (const suffix of ["deleted, two finalizers", "deleted, one"]) {
      const steps = [...keys.map((key, member) => tryPut(key, value + suffix, member)), tryPut(lease, suffix)];
      expect(await cluster.run(Promise.all(steps))).not.toContain(false);
    }
    expect(await alarms()).toEqual([]);
  },
);

test("a file that deletions have grown beyond the quota is shrunk, and accepts writes again", async () => {
  await start(1);
  const { client } = cluster;
  const status = () => cluster.run(client.status());
  const keys = await fill((count) => `object-${count}`);
  await cluster.run(Promise.all(keys.map((key) => client.put(key, `${value}deleted`))));
  for (const key of keys.slice(0, 3)) await cluster.run(client.delete(key));
  await cluster.run(client.compact((await status()).revision, { physical: true }));
  expect((await space()).usage?.shortage?.cause).toBe("free-pages");
  await cluster.advance(13_000);
  expect((await status()).dbSize).toBeLessThan(quotaBytes);
  expect(await cluster.run(tryPut("new", value))).toBe(true);
});

test("a burst through all members fills the database up to the reserve and no further", async () => {
  await start(3);
  const burst = Array.from({ length: 60 }, (_, count) => tryPut(`object-${count}`, value, count));
  const storedBytes = (await cluster.run(Promise.all(burst))).filter(Boolean).length * value.length;
  expect(Math.abs(storedBytes - (quotaBytes - reserveBytes))).toBeLessThan(reserveBytes / 2);
  expect(await alarms()).toEqual([]);
});

test("lease renewals continue after their history has exceeded the reserve", async () => {
  await start(1);
  await fill((count) => `object-${count}`);
  for (let bytes = 0; bytes < 2 * reserveBytes; bytes += 4_000) {
    await cluster.run(cluster.client.put(lease, "r".repeat(4_000)));
    await cluster.advance(10);
  }
  expect(await alarms()).toEqual([]);
});

test.each(["--quorate-space-compact=false", "--auto-compaction-retention=1h"])(
  "with %s deletions compact no history, and leave space for the lease",
  async (flag) => {
    await start(1, flag);
    const keys = await fill((count) => `object-${count}`);
    const marked = await cluster.run(Promise.all(keys.map((key) => tryPut(key, `${value}deleted`))));
    expect(new Set(marked)).toEqual(new Set([true, false]));
    await cluster.run(cluster.client.put(lease, "renewed"));
    await cluster.run(cluster.client.get(lease, { revision: 2 }));
  },
);

test.each(["command", "time"])(
  "after a deletion, rejections end with the %s that quorate space names",
  async (remedy) => {
    await start(1, "--quorate-space-history=60s");
    const keys = await fill((count) => `object-${count}`);
    expect((await space()).usage?.shortage?.cause).toBe("live-data");
    for (const key of keys.slice(8)) await cluster.run(cluster.client.delete(key));
    await cluster.advance(20_000);
    const member = await space();
    const text = spaceText([member]);
    expect(text).toMatch(/Why: .* MB are history.*\n +Until: +the automatic compaction, due by \S+Z \(in 4\ds\)/);
    expect(await cluster.run(tryPut("new", value))).toBe(false);

    const revision = Number(/To end it now: +\S+ etcdctl compaction --physical (\d+)\n/.exec(text)![1]);
    if (remedy === "time") await cluster.advance((member.usage!.shortage!.secondsLeft! + 2) * 1_000);
    else await cluster.run(cluster.client.compact(revision, { physical: true }));
    expect(await cluster.run(tryPut("new", value))).toBe(true);
    expect((await space()).usage?.shortage).toBeUndefined();
  },
);
