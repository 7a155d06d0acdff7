/** An orderly stop of the leader: it hands over first, so that clients who are sent away find a cluster that has a leader. */
import { setTimeout } from "node:timers/promises";
import { expect, test } from "vitest";
import { LeaseKeeper } from "../../src/client/tools/lease-keeper.ts";
import { methods } from "../../src/client/methods.ts";
import { Watches } from "../../src/client/tools/watches.ts";
import { startCluster } from "../../src/testing/index.ts";
import { WatchCreateRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { bytes, connect, put } from "../support/client.ts";
import { eventually } from "../support/cluster.ts";

const root = { user: "root", password: "root" };

/** Some beats a second until `promise` settles. */
async function* until(promise: Promise<unknown>): AsyncGenerator<void> {
  let isOver = false;
  const over = promise.finally(() => (isOver = true));
  while (!isOver) {
    yield;
    await Promise.race([over, setTimeout(20)]);
  }
}

/** @returns whether the member has ended a stream that its client holds open. */
async function heldStream(endpoint: string): Promise<() => boolean> {
  const client = connect(endpoint, root);
  const stream = await client.open(methods.watch);
  await stream.send({ createRequest: { ...WatchCreateRequest.create(), key: bytes("held") } });
  const messages = stream[Symbol.asyncIterator]();
  await messages.next();
  let isOver = false;
  const end = (): void => {
    isOver = true;
    client.close();
  };
  messages.next().then(end, end);
  return () => isOver;
}

test("watches, leases and writes of known users go on", async () => {
  await using cluster = await startCluster();
  const { raw } = cluster.client;
  await raw.call(methods.userAdd, { name: "root", password: "root" });
  await raw.call(methods.userGrantRole, { user: "root", role: "root" });
  await raw.call(methods.authEnable, {});
  const leader = cluster.leader();
  const others = cluster.followers().map(({ endpoint }) => endpoint);
  const client = connect([leader.endpoint, ...others], root);
  const writer = connect(others, root);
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
  const { ID: lease } = await client.call(methods.leaseGrant, { TTL: 2n });
  const keeper = LeaseKeeper.start(client, lease, {
    response: () => undefined,
    ended: () => void ended.push("the lease"),
  });
  try {
    await eventually("the watch is there", async () => {
      await put(writer, "w/before", "v", lease);
      expect(seen).toContain("w/before");
    });
    const isSentAway = await heldStream(leader.endpoint);
    const stopped = cluster.stop(leader);
    await eventually("another one leads", async () => cluster.leader());
    expect(isSentAway()).toBe(false);
    const written: string[] = [];
    for await (const _ of until(stopped)) {
      const key = `w/${written.length}`;
      await put(writer, key, "v");
      written.push(key);
    }
    await put(writer, "w/last", "v");
    await eventually("the watch has seen all", async () => expect(seen).toContain("w/last"));
    expect(seen.filter((key) => key !== "w/before")).toEqual([...written, "w/last"]);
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
