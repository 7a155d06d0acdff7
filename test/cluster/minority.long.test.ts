/** A member without a quorum reports its state correctly to probes and clients. */
import { expect, test } from "vitest";
import { observeMinority } from "../support/minority.ts";

const noLeader = "etcdserver: no leader";

test("health, status, reads and streams on a member without a quorum", async () => {
  const observed = await observeMinority([undefined, undefined, undefined]);
  const healthy = { status: 200, body: '{"health":"true","reason":""}' };
  expect(observed["healthy"]).toMatchObject({ "/health": healthy, "/readyz": { status: 200, body: "ok" } });
  expect(observed["alone"]).toMatchObject({
    "/health": { status: 503, body: '{"health":"false","reason":"RAFT NO LEADER"}' },
    "/health?serializable=true": healthy,
    "/livez": { status: 200, body: "ok" },
    "/readyz": { status: 503 },
    "/readyz/non_learner": { status: 200, body: "ok" },
  });
  expect(observed).toMatchObject({
    status: { hasHeader: true, leader: 0n, errors: [noLeader], hasIndex: true },
    guardedStream: noLeader,
    guardedWrite: noLeader,
    guardedWatch: noLeader,
    localRead: "answered",
    otherStream: "open",
  });
});
