/** Upstream followers of a quorate leader, which confirms their reads without heartbeats (decision 0025). */
import { describe, expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { bytes, connect } from "../support/client.ts";
import { type ClusterMember, eventually, TestCluster } from "../support/cluster.ts";
import { metricLines } from "../support/metrics.ts";
import { commandOf } from "./mixed-cluster.ts";
import { releasesOr, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

const key = bytes("key");
const reads = 300;
/** A heartbeat with a read's context is longer than this. */
const heartbeatBytesMin = 30;

async function bytesSent(from: ClusterMember, to: ClusterMember): Promise<number> {
  const { memberId } = await to.status();
  const lines = await metricLines(from.endpoint, "etcd_network_peer_sent_bytes_total");
  return Number(lines.find((line) => line.includes(`"${memberId.toString(16)}"`))?.split(" ")[1]);
}

for (const release of releasesOr("3.7")) {
  describe.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "reads at a follower of quorate"), () => {
    test("need no third member's messages, and are never stale after the leader was frozen", async () => {
      const cluster = await TestCluster.bootstrap([commandOf("quorate"), commandOf(release), commandOf(release)]);
      const [leader, follower, third] = cluster.members;
      const [atFollower, atThird] = [follower, third].map(({ endpoint }) => connect([endpoint]));
      onTestFinished(async () => {
        for (const client of [atFollower, atThird]) client.close();
        leader.process?.signal("SIGCONT");
        await cluster.close();
      });
      const put = (value: string) => atThird.call(methods.put, { key, value: bytes(value) }, { timeoutMs: 1_000 });
      const get = async () => Buffer.from((await atFollower.call(methods.range, { key })).kvs[0].value).toString();
      await cluster.moveLeader(leader);
      for (let round = 0; round < 50; round++) {
        await eventually("a write", () => put(`v${round}`));
        expect(await get()).toBe(`v${round}`);
      }

      const [before, startedMs] = [await bytesSent(leader, third), performance.now()];
      for (let count = 0; count < reads; count++) await get();
      const regularHeartbeats = (performance.now() - startedMs) / 100;
      expect((await bytesSent(leader, third)) - before).toBeLessThan(
        heartbeatBytesMin * (reads / 2 + 3 * regularHeartbeats),
      );

      // The leader finds this read's request when it resumes, and may confirm it in its old term.
      leader.process?.signal("SIGSTOP");
      const early = get().catch(() => undefined);
      await eventually("a write under the next leader", () => put("new"));
      const late = eventually("a read under the next leader", get);
      leader.process?.signal("SIGCONT");
      expect(await late).toBe("new");
      await early;
    });
  });
}
