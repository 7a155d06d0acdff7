/** What the console's polls cost, and the timeline, on a cluster of quorate members. */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { quorateVersion } from "../../src/embed/version.ts";
import type { Inspector } from "../../src/tools/diagnosis/inspector.ts";
import { statisticsMethods } from "../../src/tools/diagnosis/statistics-methods.ts";
import { put, withClient } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { inspectorOf } from "../support/inspector.ts";
import { metricsOf } from "../support/mixin.ts";
import { expectOnlyClientLoad, expectTimeline } from "../support/timeline-cases.ts";

let cluster: TestCluster;
let inspector: Inspector;

beforeAll(async () => {
  // Every request that is counted is slow.
  const flags = ["--strict-reconfig-check=false", "--warning-apply-duration=1us"];
  cluster = await TestCluster.bootstrap([undefined, undefined, undefined], flags);
  inspector = inspectorOf([cluster.members[0].endpoint]);
});

afterAll(() => {
  inspector.close();
  return cluster.close();
});

test("polls are small, and are neither load nor slow requests", async () => {
  const startedAt = Date.now();
  await expectOnlyClientLoad(cluster, inspector);
  const { slowRequests } = await inspector.load();
  expect(slowRequests.filter(({ at }) => at > startedAt).map(({ method }) => method)).toEqual(["Put"]);
  const sentBytes = async (): Promise<number> =>
    Number(/^etcd_network_client_grpc_sent_bytes_total (.*)/m.exec(await metricsOf(cluster.members[0].endpoint))?.[1]);
  const before = await sentBytes();
  const { members } = await inspector.diagnose();
  expect((await sentBytes()) - before).toBeLessThan(10_000);
  expect(members[0]).toMatchObject({ product: "quorate", quorateVersion });
  expect(members[0].residentBytes).toBeGreaterThan(10_000_000);
});

test("the timeline has each event once, and a restart neither loses nor repeats one", async () => {
  await expectTimeline(cluster, inspector);
  const replicated = (source: Inspector): unknown[] =>
    source
      .timeline()
      .filter(({ kind }) => kind === "alarm" || kind === "membership")
      .map(({ summary }) => summary);
  const leader = await cluster.leader();
  const follower = cluster.members.findLast((member) => member !== leader)!;
  await follower.kill();
  await withClient(leader.endpoint, async (client) => {
    await client.call(methods.compact, { revision: BigInt(await put(client, "key", "")) });
  });
  await cluster.start(follower);
  await eventually("the restart is in the timeline", async () => {
    await inspector.observe();
    const starts = inspector.timeline().filter(({ summary }) => summary === "Started quorate");
    expect(starts).toHaveLength(4);
  });
  const fresh = inspectorOf([follower.endpoint]);
  onTestFinished(() => fresh.close());
  await fresh.observe();
  expect(replicated(fresh)).toHaveLength(4);
  expect(replicated(inspector)).toEqual(replicated(fresh));
  // The last point of each member is still open.
  const closedPoints = async (source: Inspector): Promise<unknown[]> =>
    (await source.metrics()).members.map(({ points }) => points.slice(0, -1));
  await eventually("incremental polls add up to a complete one", async () => {
    const complete = inspectorOf([follower.endpoint]);
    expect(await closedPoints(inspector)).toEqual(await closedPoints(complete).finally(() => complete.close()));
  });
});

test("a health response continues the one whose cursor it was given, unless that is from another run", async () => {
  await withClient((await cluster.leader()).endpoint, async (client) => {
    const request = { historySeconds: 3_600, metrics: ["etcd_server_has_"] };
    const first = await client.call(statisticsMethods.health, request);
    expect(first).toMatchObject({ isIncremental: false, metrics: "etcd_server_has_leader 1\n" });
    await client.call(methods.defragment, {});
    const next = await client.call(statisticsMethods.health, { ...request, after: first.cursor });
    expect(next).toMatchObject({ isIncremental: true, events: [{ kind: "compaction", level: "notable" }] });
    expect(next.history).toHaveLength(next.cursor!.points - first.cursor!.points + 1);
    const other = await client.call(statisticsMethods.health, { ...request, after: { ...first.cursor!, run: 1 } });
    expect(other).toMatchObject({ isIncremental: false, events: [...first.events, ...next.events] });
  });
});
