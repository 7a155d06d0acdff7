/** Runs watches against a cluster whose leaders are killed repeatedly. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { expect } from "vitest";
import { Watches } from "../../src/client/tools/watches.ts";
import { bytes, connect, put, withClient } from "./client.ts";
import { eventually, type TestCluster } from "./cluster.ts";

/**
 * Fails unless a watch of quorate's client library and a watch of this etcdctl both receive every event once and in
 * order.
 */
export async function checkWatchAcrossLeaderLoss(cluster: TestCluster, etcdctl: string): Promise<void> {
  const endpoints = cluster.members.map(({ endpoint }) => endpoint);
  const seen: string[] = [];
  const client = connect(endpoints);
  const watches = new Watches(client);
  const prefix = { key: bytes("w/"), rangeEnd: bytes("w0"), startRevision: 1n };
  watches.watch(prefix, {
    response: ({ events }) => void seen.push(...events.map(({ kv }) => Buffer.from(kv?.key ?? []).toString())),
    closed: () => undefined,
  });
  const tool = spawn(etcdctl, ["--endpoints", endpoints.join(), "watch", "--prefix", "w/", "--rev=1"], {
    stdio: ["ignore", "pipe", "ignore"],
  });
  let printed = "";
  tool.stdout.on("data", (chunk: Buffer) => (printed += chunk.toString()));
  const keysPrinted = (): string[] => printed.split("\n").filter((line) => line.startsWith("w/"));
  try {
    const keys: string[] = [];
    for (let round = 0; round < 3; round++) {
      for (let count = 0; count < 20; count++) {
        const key = `w/${round}-${count}`;
        const via = cluster.running();
        await eventually(`${key} is written`, () => withClient(via.endpoint, (each) => put(each, key, "v")));
        keys.push(key);
      }
      const leader = await cluster.leader();
      await leader.kill();
      await cluster.leader();
      await cluster.start(leader);
    }
    // A retried put may have been applied twice; no other event may repeat.
    await eventually("the library has received all events", async () =>
      expect(seen).toEqual(expect.arrayContaining(keys)),
    );
    await eventually("etcdctl has printed all events", async () => expect(keysPrinted()).toEqual(seen));
    expect(seen.filter((key, index) => key !== seen[index - 1])).toEqual(keys);
  } finally {
    watches.close();
    client.close();
    tool.kill("SIGKILL");
    await once(tool, "exit");
  }
}
