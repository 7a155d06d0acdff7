/** A mixed cluster of two loses its leader by removal. Upstream then serves reads without a quorum check until it exits. */
import { describe, expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { bytes, connect } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { upstreamEtcd, titleFor } from "./upstream-etcd.ts";
import { commandOf } from "./mixed-cluster.ts";

const key = bytes("key");
const shortTimeout = { timeoutMs: 300 };

describe.skipIf(upstreamEtcd("3.6") === undefined)(titleFor("3.6", "the leader of two members is removed"), () => {
  test.each([
    ["3.6", "quorate"],
    ["quorate", "3.6"],
  ] as const)("%s serves no stale read after %s has acknowledged a write", async (...kinds) => {
    const cluster = await TestCluster.bootstrap(kinds.map(commandOf), ["--strict-reconfig-check=false"]);
    const [leader] = cluster.members;
    const [removed, last] = cluster.members.map(({ endpoint }) => connect([endpoint]));
    onTestFinished(async () => {
      for (const client of [removed, last]) client.close();
      await Promise.all([leader.kill(), cluster.close()]);
    });
    await cluster.moveLeader(leader);
    await removed.call(methods.put, { key, value: bytes("old") });

    await cluster.remove(leader);
    await eventually("the last member accepts a write", () =>
      last.call(methods.put, { key, value: bytes("new") }, shortTimeout),
    );
    await expect(removed.call(methods.range, { key }, shortTimeout)).rejects.toThrow();
  });
});
