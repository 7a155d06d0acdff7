/** Watches of `quorate/client` across compactions, and across restores from an older snapshot. */
import { describe, expect, test } from "vitest";
import { type Client, RestoredError, type Watch } from "../../src/client/api/index.ts";
import { openClient } from "../../src/client/api/open-client.ts";
import { everyNth } from "../support/counts.ts";
import { clientHost, connectTo, failure, fleet, follower, machines, other, platformOf, useFleet } from "./fleet.ts";
import { aborted, collect } from "./support.ts";

useFleet();

async function write(client: Client, key: string, value: string, count: number): Promise<void> {
  for (let index = 0; index < count; index++) await fleet.run(client.put(key, value));
}

test.each(everyNth(4, [0, 1000, 2000, 3000, 4000, 5000, 6000]))(
  "a watch survives a compaction %i ms into a quiet period",
  async (delayMs) => {
    const next = (await fleet.run((await connectTo(follower)).watch("k"))).next();
    await fleet.advance(13_000 + delayMs);
    await write(other, "other", "v", 3);
    await fleet.run(other.compact(4));
    await fleet.advance(60_000);
    await write(other, "k", "v", 1);
    expect((await fleet.run(next)).value?.value).toBe("v");
  },
);

test("a filtered watch resumes after the events that it did not ask for", async () => {
  const next = (await fleet.run((await connectTo(follower)).watch("k", { only: "delete" }))).next();
  await write(other, "k", "v", 3);
  await fleet.advance(7000);
  fleet.kill(follower.name);
  await fleet.run(other.delete("k"));
  expect((await fleet.run(next)).value).toMatchObject({ type: "delete", modRevision: 5 });
});

test.each(["put", "delete"] as const)(
  "a watch of only %s events resumes after a revision with both for one key",
  async (only) => {
    await write(other, "z/a", "v", 1);
    const watch = await fleet.run((await connectTo(follower)).watch("z/a", { only }));
    const operations = [{ put: "z/a", value: "v" }, { delete: { start: "z" } }];
    await fleet.run(other.txn({ success: only === "put" ? operations : operations.reverse() }));
    await fleet.run(watch.next());
    fleet.kill(follower.name);
    await write(other, "z/a", "v", 1);
    await fleet.run(other.delete("z/a"));
    expect((await fleet.run(watch.next())).value?.type).toBe(only);
  },
);

describe("after the cluster is replaced with its state at revision 1", () => {
  /** The client reconnects only after `change`. */
  async function replaceCluster(change: (client: Client) => Promise<void>, flags: string[] = []): Promise<void> {
    for (const { name, host } of machines) {
      fleet.wipe(name);
      fleet.internet.cut(host, clientHost);
    }
    await fleet.run(Promise.all(machines.map(({ name }) => fleet.restart(name, flags))));
    await change(await fleet.run(openClient(platformOf("10.0.2.3"), { endpoints: follower.clientUrl })));
    fleet.internet.healAll();
  }

  async function watchAfter(key: string): Promise<Watch> {
    const watch = await fleet.run((await connectTo(follower)).watch("k"));
    await write(other, key, "old", 10);
    for (let count = key === "k" ? 10 : 0; count > 0; count--) await fleet.run(watch.next());
    return watch;
  }

  test.each([
    ["its revision is lower", "other", "k", 3, "the revision fell from 11 to 4"],
    ["its last event differs", "k", "k", 25, "revision 11 differs"],
    ["its last event is missing", "k", "other", 25, "revision 11 differs"],
    ["quiet revisions have events", "other", "k", 25, "revision 2 has an event"],
  ])("a watch throws if %s", async (_, oldKey, newKey, count, evidence) => {
    const next = (await watchAfter(oldKey)).next().catch((error: unknown) => error);
    await fleet.advance(7000);
    await replaceCluster((client) => write(client, newKey, "new", count));
    const error = await fleet.run(next);
    expect(error).toBeInstanceOf(RestoredError);
    expect(String(error)).toContain(evidence);
  });

  test.each([
    ["another value", "k/a", "k/a"],
    ["a key that it did not have", "other", "k/a"],
    ["lost a key", "k/a", "other"],
  ])("a watch without events throws if its range has %s before its start", async (_, oldKey, newKey) => {
    await write(other, oldKey, "old", 5);
    const watch = await fleet.run((await connectTo(follower)).watch({ prefix: "k/" }, { fromRevision: 7 }));
    await fleet.advance(500);
    await replaceCluster((client) => write(client, newKey, "new", 5));
    expect(String(await failure(watch.next()))).toContain("revision 6 differs");
  });

  test("a watch throws if the cluster ID differs", async () => {
    const watch = await watchAfter("k");
    await replaceCluster((client) => write(client, "k", "old", 25), ["--initial-cluster-token=restored"]);
    expect(String(await failure(watch.next()))).toContain("the cluster ID changed");
  });

  test("a watch continues if it has missed nothing", async () => {
    const watch = await watchAfter("k");
    await replaceCluster((client) => write(client, "k", "old", 12));
    expect((await fleet.run(collect(watch, 2))).map(({ modRevision }) => modRevision)).toEqual([12, 13]);
  });

  test("a lock ends long before its TTL, and an observer sees that", async () => {
    const client = await connectTo(follower);
    const lock = await fleet.run(client.campaign("vote", "me", { ttlSeconds: 3000 }));
    const states = collect(client.observe("vote"), 2);
    await fleet.advance(1000);
    const startMs = fleet.scheduler.nowMs;
    await replaceCluster(() => Promise.resolve());
    await fleet.run(aborted(lock.signal));
    expect((await fleet.run(states)).map((entry) => entry?.value)).toEqual(["me", undefined]);
    expect(fleet.scheduler.nowMs - startMs).toBeLessThan(20_000);
  });
});
