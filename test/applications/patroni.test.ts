/** Patroni keeps one PostgreSQL primary through the JSON gateway, and demotes it only when the quorum is lost. */
import { describe, expect, test } from "vitest";
import { implementations } from "../interop/upstream-etcd.ts";
import { eventually } from "../support/eventually.ts";
import { ApplicationCluster, kindOf, switchesTo } from "./application-cluster.ts";
import { PatroniCluster } from "./patroni-cluster.ts";

describe.each(implementations())("Patroni on %s", (implementation) => {
  const kind = kindOf(implementation);

  for (const { from, to } of switchesTo(implementation)) {
    test(`keeps its primary during a rolling switch from ${from} to ${to}`, async () => {
      const cluster = await ApplicationCluster.bootstrap(from);
      const patroni = await PatroniCluster.bootstrap(cluster);
      await cluster.switchTo(to, () => patroni.healthy(["a"]));
      const [a, b] = patroni.nodes;
      await a.switchOverTo(b);
      await patroni.finish(["a", "b"]);
    });
  }

  test("keeps its primary when the leader is killed", async () => {
    const cluster = await ApplicationCluster.bootstrap(kind);
    const patroni = await PatroniCluster.bootstrap(cluster);
    // Each member in turn, so that the primary also loses the member that it uses.
    for (const member of cluster.members) {
      await cluster.killAsLeader(member);
      await patroni.healthy(["a"]);
      await cluster.start(member);
    }
    await patroni.finish(["a"]);
  });

  test("keeps its primary when a lagging member still names the previous one", async () => {
    const cluster = await ApplicationCluster.bootstrap(kind, { canLag: true });
    const patroni = await PatroniCluster.bootstrap(cluster, { keepsOrder: true });
    const [a, b] = patroni.nodes;
    const [first, lagging] = cluster.members;
    await cluster.lag({
      partitioned: async () => {
        await a.switchOverTo(b);
        await patroni.healthy(["a", "b"]);
      },
      catchingUp: async () => {
        const start = b.lines.length;
        await first.stop();
        await eventually("the primary tries the lagging member", () =>
          b.lines.slice(start).some((line) => line.includes(`Retrying on ${lagging.endpoint}`)),
        );
        await cluster.start(first);
        await patroni.healthy(["a", "b"]);
      },
    });
    await patroni.finish(["a", "b"]);
  });

  test("demotes its primary without a quorum, and promotes one node when the quorum returns", async () => {
    const cluster = await ApplicationCluster.bootstrap(kind);
    const patroni = await PatroniCluster.bootstrap(cluster);
    await cluster.loseQuorum(async () => {
      await patroni.readOnly();
      expect(patroni.primaries).toEqual(["a"]);
    });
    await patroni.finish(["a", expect.stringMatching(/^[ab]$/)]);
  });
});
