/** Requests that a follower forwards to the leader over HTTP survive a hung connection and the leader's loss. In virtual time. */
import { describe, expect, test } from "vitest";
import { promised } from "../../src/base/promised.ts";
import { leaseGrant, propose } from "../support/member.ts";
import { VirtualCluster } from "../support/virtual-cluster.ts";
import { VirtualPeerPorts } from "../support/virtual-peer-ports.ts";

describe.each([
  ["renewal", "/quorate/leases", 1_200],
  ["timeToLive", "/leases/internal", 1_200],
  ["promotion", "/members/promote/", 2_600],
] as const)("%s", (kind, path, hungMsMax) => {
  async function startCluster() {
    const cluster = await VirtualCluster.bootstrap(3);
    const ports = await VirtualPeerPorts.observe(cluster);
    const learnerId = kind === "promotion" ? (await cluster.addLearner()).member.memberId : 0n;
    const leader = await cluster.leader();
    const { member, platform } = cluster.members.find((each) => each !== leader)!;
    // A new leader's first entry must not make the learner count as lagging.
    for (let id = 1n; id <= 20n; id++) await cluster.run(propose(member, "leaseGrant", leaseGrant(id, 60n)));
    await cluster.scheduler.runFor(6_000);
    const requests = {
      renewal: async () => (await promised<number>((done) => member.renewLease(1n, done))) === 60,
      timeToLive: async () => (await member.leaseTimeToLive(1n, false)).grantedTtlSeconds === 60,
      promotion: async () => (await member.changes.promote(learnerId, undefined)).every(({ isLearner }) => !isLearner),
    };
    const durationMs = async (): Promise<number> => {
      const startedMs = platform.clock.monotonic();
      expect(await cluster.run(requests[kind]())).toBe(true);
      return platform.clock.monotonic() - startedMs;
    };
    return { cluster, ports, leader, durationMs };
  }

  test.each(["request", "response"])("is repeated if its %s hangs", async (part) => {
    const { ports, durationMs } = await startCluster();
    let hung: unknown;
    ports.hangs = (text, sender) => {
      if (text.startsWith(`POST ${path}`)) hung ??= part === "request" ? sender : sender.peer;
      return sender === hung;
    };
    expect(await durationMs()).toBeLessThan(hungMsMax);
    expect(hung).toBeDefined();
  });

  test.each([
    ["killed", 700],
    ["frozen", 2_200],
  ])("moves on from a %s leader", async (how, msMax) => {
    const { cluster, ports, leader, durationMs } = await startCluster();
    if (how === "killed") {
      cluster.crash(leader);
      cluster.internet.leave(leader.host, "killed");
    } else {
      ports.hangs = (_text, { host, peer }) => host === leader.host || peer?.host === leader.host;
    }
    expect(await durationMs()).toBeLessThan(msMax);
  });
});
