/**
 * Membership changes that could lose the quorum: quorate and upstream etcd must reject the same ones, with the same
 * message. The full table of rules is in src/server/cluster/reconfiguration.test.ts.
 */
import { describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { withClient } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

const unusedUrl = (port: number): string => `http://127.0.0.1:${port}`;

const callOptions = { timeoutMs: 20_000 };

/** The outcome of each request, in order. */
async function observe(command: string | undefined): Promise<string[]> {
  const cluster = await TestCluster.bootstrap([command, command, command]);
  try {
    const [first, second, third] = cluster.members;
    const [secondId, thirdId] = [(await second.status()).memberId, (await third.status()).memberId];
    const outcomes: string[] = [];
    const ids = new Map<string, bigint>();
    const add = (url: string, isLearner = false): Promise<void> =>
      withClient(first.endpoint, async (client) => {
        const { member } = await client.call(methods.memberAdd, { peerURLs: [url], isLearner }, callOptions);
        ids.set(url, member?.ID ?? 0n);
      });
    const remove = (id: bigint): Promise<unknown> =>
      withClient(first.endpoint, (client) => client.call(methods.memberRemove, { ID: id }, callOptions));
    const record = async (what: string, request: Promise<unknown>): Promise<void> => {
      const outcome = await request.then(
        () => "done",
        (error: unknown) => String(error),
      );
      outcomes.push(`${what}: ${outcome}`);
    };

    // A peer counts as healthy once it has been connected for five seconds.
    await eventually("a member may be added", () => add(unusedUrl(1)));
    await record("add a second unstarted member", add(unusedUrl(2)));
    await record("add a third unstarted member", add(unusedUrl(3)));
    await record("add a learner", add(unusedUrl(4), true));
    await record("remove a running member", remove(secondId));
    await record("remove the second unstarted member", remove(ids.get(unusedUrl(2)) ?? 0n));
    await record("remove the first unstarted member", remove(ids.get(unusedUrl(1)) ?? 0n));

    await cluster.moveLeader(first);
    await third.kill();
    expect(await first.process?.waitForLine("peer became inactive")).toBe(true);
    await record("add a member while one is down", add(unusedUrl(5)));
    await record("add a learner while a member is down", add(unusedUrl(6), true));
    await record("remove a running member while one is down", remove(secondId));
    await record("remove an unknown member", remove(12n));
    await record("remove the member that is down", remove(thirdId));
    await record("remove one of the last two members", remove(secondId));
    return outcomes;
  } finally {
    await cluster.close();
  }
}

describe.skipIf(upstreamEtcd("3.6") === undefined)(titleFor("3.6", "the strict reconfiguration check"), () => {
  test("quorate rejects the same changes as upstream, with the same messages", async () => {
    const [upstream, quorate] = await Promise.all([observe(requireUpstreamEtcd("3.6").etcd), observe(undefined)]);
    const rejections = upstream.filter((line) => !line.endsWith(": done"));
    expect(rejections.some((line) => line.includes("not enough started members"))).toBe(true);
    expect(rejections.some((line) => line.includes("unhealthy cluster"))).toBe(true);
    expect(rejections.length).toBeLessThan(upstream.length);
    expect(quorate).toEqual(upstream);
  });
});
