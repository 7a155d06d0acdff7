/** Every metric that etcd's monitoring mixin (alerts and dashboard) reads is on `/metrics` once a cluster has been used. */
import { afterAll, beforeAll, expect, test } from "vitest";
import type { TestCluster } from "../support/cluster.ts";
import { metricsOf, readMetrics, exercisedCluster } from "../support/mixin.ts";

let cluster: TestCluster;
let metrics: string;

beforeAll(async () => {
  cluster = await exercisedCluster();
  const { endpoint } = await cluster.leader();
  // These appear late: a send failure is counted at the next message to the killed member, and peers are probed
  // periodically.
  const lateSeries = ["etcd_network_peer_sent_failures_total{", "etcd_network_peer_round_trip_time_seconds_bucket{"];
  do metrics = await metricsOf(endpoint);
  while (!lateSeries.every((text) => metrics.includes(text)));
}, 120_000);

afterAll(() => cluster.close());

test.each(Object.entries(readMetrics()))("%s", (name, { type, labels, series = [] }) => {
  expect(new RegExp(`^# TYPE ${name} (.*)$`, "m").exec(metrics)?.[1]).toBe(type);
  const line = new RegExp(`^${name}${type === "histogram" ? "_bucket" : ""}(?:\\{(.*)\\})? (\\S+)$`, "gm");
  const found = [...metrics.matchAll(line)].map(([, text = ""]) => text);
  expect(found.length).toBeGreaterThan(0);
  for (const text of found) {
    const names = [...text.matchAll(/(\w+)="/g)].map(([, label]) => label).filter((label) => label !== "le");
    expect(names).toEqual(labels);
  }
  for (const part of series)
    expect(
      found.some((text) => text.includes(part)),
      part,
    ).toBe(true);
});
