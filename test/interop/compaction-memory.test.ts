/** Unlike quorate, upstream stores large and small rows in the same leaf, and a commit holds a partly deleted leaf whole. */
import { readFileSync, writeFileSync } from "node:fs";
import { describe, expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { put } from "../support/client.ts";
import { TestCluster } from "../support/cluster.ts";
import { requireUpstreamEtcd, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

describe.skipIf(upstreamEtcd("3.6") === undefined)(titleFor("3.6", "compaction of upstream's database"), () => {
  test("memory stays bounded if large old values lie between small live keys", async () => {
    const flags = ["--unsafe-no-fsync", "--snapshot-count=10", "--backend-batch-interval=10s"];
    const cluster = await TestCluster.bootstrap([requireUpstreamEtcd("3.6").etcd], flags);
    onTestFinished(() => cluster.close());
    const [member] = cluster.members;
    await member.withClient(async (client) => {
      for (let at = 0; at < 300; at++) {
        await put(client, "large", Buffer.alloc(400_000));
        await put(client, `small${at}`, "v");
      }
    });
    await member.stop();
    await cluster.launch(member, { env: { GOMEMLIMIT: "192MiB" } }).ready();
    const proc = `/proc/${member.process?.pid}`;
    const peakMiB = (): number => Number(/^VmHWM:\s+(\d+)/m.exec(readFileSync(`${proc}/status`, "latin1"))?.[1]) / 1024;
    const { revision } = await member.status();
    // Resets the peak.
    writeFileSync(`${proc}/clear_refs`, "5");
    const beforeMiB = peakMiB();
    await member.withClient((client) => client.call(methods.compact, { revision: BigInt(revision), physical: true }));
    expect(peakMiB() - beforeMiB).toBeLessThan(64);
  });
});
