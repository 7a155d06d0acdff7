/**
 * Graceful shutdown of the leader: it transfers leadership first, so the clients that it disconnects find a cluster
 * with a leader.
 */
import { setTimeout } from "node:timers/promises";
import { expect, test } from "vitest";
import { LeaseKeeper } from "../../src/client/tools/lease-keeper.ts";
import { methods } from "../../src/client/methods.ts";
import { Watches } from "../../src/client/tools/watches.ts";
import { startCluster } from "../../src/testing/index.ts";
import { WatchCreateRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { bytes, connect, put, withClient } from "../support/client.ts";
import { eventually } from "../support/cluster.ts";

const root = { user: "root", password: "root" };

/** Yields every 20 ms until `promise` settles. */
async function* until(promise: Promise<unknown>): AsyncGenerator<void> {
  let isDone = false;
  const settled = promise.finally(() => (isDone = true));
  while (!isDone) {
    yield;
    await Promise.race([settled, setTimeout(20)]);
  }
}

/** Opens a watch stream and keeps it open. @returns a function that reports whether the member has closed it. */
async function openIdleStream(endpoint: string): Promise<() => boolean> {
  const client = connect(endpoint, root);
  const stream = await client.open(methods.watch);
  await stream.send({ createRequest: { ...WatchCreateRequest.create(), key: bytes("held") } });
  const messages = stream[Symbol.asyncIterator]();
  await messages.next();
  let isDone = false;
  const end = (): void => {
    isDone = true;
    client.close();
  };
  messages.next().then(end, end);
  return () => isDone;
}

test("watches, leases and writes of authenticated users continue while the leader shuts down", async () => {
  await using cluster = await startCluster();
  await withClient(cluster.leader().endpoint, async (raw) => {
    await raw.call(methods.userAdd, { name: "root", password: "root" });
    await raw.call(methods.userGrantRole, { user: "root", role: "root" });
    await raw.call(methods.authEnable, {});
  });
  const leader = cluster.leader();
  const followers = cluster.followers().map(({ endpoint }) => endpoint);
  const client = connect([leader.endpoint, ...followers], root);
  const writer = connect(followers, root);
  const seen: string[] = [];
  const ended: unknown[] = [];
  const watches = new Watches(client);
  watches.watch(
    { key: bytes("w/"), rangeEnd: bytes("w0") },
    {
      response: ({ events }) => void seen.push(...events.map(({ kv }) => Buffer.from(kv?.key ?? []).toString())),
      closed: (error) => void ended.push(error),
    },
  );
  // The TTL must cover a third of itself, the delay before the stream is reopened, and a login on a busy machine.
  const { ID: lease } = await client.call(methods.leaseGrant, { TTL: 6n });
  let renewals = 0;
  const keeper = LeaseKeeper.start(client, lease, {
    response: () => void renewals++,
    ended: () => void ended.push("the lease"),
  });
  try {
    await eventually("the watch is established", async () => {
      await put(writer, "w/before", "v", lease);
      expect(seen).toContain("w/before");
    });
    const isDisconnected = await openIdleStream(leader.endpoint);
    const stopped = cluster.stop(leader);
    await eventually("another member is the leader", async () => cluster.leader());
    expect(isDisconnected()).toBe(false);
    const written: string[] = [];
    for await (const _ of until(stopped)) {
      const key = `w/${written.length}`;
      await put(writer, key, "v");
      written.push(key);
    }
    await put(writer, "w/last", "v");
    await eventually("the watch has received every event", async () => expect(seen).toContain("w/last"));
    expect(seen.filter((key) => key !== "w/before")).toEqual([...written, "w/last"]);
    renewals = 0;
    await eventually("another member has renewed the lease", () => renewals > 0);
    expect(ended).toEqual([]);
    const { TTL } = await writer.call(methods.leaseTimeToLive, { ID: lease });
    expect(TTL).toBeGreaterThan(0n);
  } finally {
    keeper.stop();
    watches.close();
    client.close();
    writer.close();
  }
});
