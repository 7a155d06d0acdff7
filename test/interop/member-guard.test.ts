/**
 * Changes of the group that could cost the quorum, asked for on a cluster of ours and on one of Go's: each is refused by both, in
 * the same words, or by none. The whole table of the rules is in src/server/cluster/reconfiguration.test.ts.
 */
import { describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { withClient } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { goEtcd, theGoEtcd, titleFor } from "./go-etcd.ts";

const neverStarted = (at: number): string => `http://127.0.0.1:${at}`;

const within = { timeoutMs: 20_000 };

/** What became of each request, in order. */
async function observe(command: string | undefined): Promise<string[]> {
  const cluster = await TestCluster.found([command, command, command]);
  try {
    const [asked, second, third] = cluster.members;
    const [secondId, thirdId] = [(await second.status()).memberId, (await third.status()).memberId];
    const seen: string[] = [];
    const ids = new Map<string, bigint>();
    const add = (url: string, isLearner = false): Promise<void> =>
      withClient(asked.endpoint, async (client) => {
        const { member } = await client.call(methods.memberAdd, { peerURLs: [url], isLearner }, within);
        ids.set(url, member?.ID ?? 0n);
      });
    const remove = (id: bigint): Promise<unknown> =>
      withClient(asked.endpoint, (client) => client.call(methods.memberRemove, { ID: id }, within));
    const note = async (what: string, request: Promise<unknown>): Promise<void> => {
      const outcome = await request.then(
        () => "done",
        (error: unknown) => String(error),
      );
      seen.push(`${what}: ${outcome}`);
    };

    // Members count when they have been reachable for five seconds.
    await eventually("a member may be added", () => add(neverStarted(1)));
    await note("a second that is not started", add(neverStarted(2)));
    await note("a third", add(neverStarted(3)));
    await note("a learner", add(neverStarted(4), true));
    await note("one that runs goes", remove(secondId));
    await note("one that never ran goes", remove(ids.get(neverStarted(2)) ?? 0n));
    await note("the other one goes", remove(ids.get(neverStarted(1)) ?? 0n));

    await cluster.moveLeader(asked);
    await third.kill();
    await asked.process?.waitForLine("peer became inactive");
    await note("one more, with one down", add(neverStarted(5)));
    await note("a learner, with one down", add(neverStarted(6), true));
    await note("one that runs goes, with one down", remove(secondId));
    await note("who is unknown goes", remove(12n));
    await note("the one that is down goes", remove(thirdId));
    await note("one of the two that are left goes", remove(secondId));
    return seen;
  } finally {
    await cluster.close();
  }
}

describe.skipIf(goEtcd("3.6") === undefined)(titleFor("3.6", "the guard of the quorum"), () => {
  test("both refuse the same changes in the same words", async () => {
    const [theirs, ours] = await Promise.all([observe(theGoEtcd("3.6").etcd), observe(undefined)]);
    const refusals = theirs.filter((line) => !line.endsWith(": done"));
    expect(refusals.some((line) => line.includes("not enough started members"))).toBe(true);
    expect(refusals.some((line) => line.includes("unhealthy cluster"))).toBe(true);
    expect(refusals.length).toBeLessThan(theirs.length);
    expect(ours).toEqual(theirs);
  });
});
