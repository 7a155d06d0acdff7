/**
 * Three members with mutual TLS. In each round a follower is killed, loses its data directory and is restarted. Prints the
 * time from that start until it votes, and the failures of a client that writes and reads through all three endpoints.
 */
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { methods } from "../src/client/methods.ts";
import { AutoJoinCluster } from "../test/support/auto-join-cluster.ts";
import { get, put } from "../test/support/client.ts";
import { fill } from "./database.ts";
import type { OptionsOf } from "./scenarios.ts";

const valueBytes = 4096;
const fillStreams = 32;
const all = [0, 1, 2];
const launchOptions = { env: { ETCD_VERIFY: "" } };

async function measure(cluster: AutoJoinCluster): Promise<string> {
  const statuses = await Promise.all(all.map((index) => cluster.connect(index).call(methods.status, {})));
  const victim = statuses.findIndex(({ header, leader }) => header?.memberId !== leader);
  await cluster.wipe(victim);
  const client = cluster.connect(...all);
  const load = { isOver: false, requests: 0, failures: 0, longestMs: 0 };
  const send = async (): Promise<void> => {
    while (!load.isOver) {
      const startedMs = performance.now();
      const request = load.requests++ % 2 === 0 ? put(client, "load", "value") : get(client, "load");
      await request.catch(() => load.failures++);
      load.longestMs = Math.max(load.longestMs, performance.now() - startedMs);
      await sleep(10);
    }
  };
  const senders = Array.from({ length: 4 }, send);
  const startedMs = performance.now();
  await cluster.start([victim], launchOptions);
  const seconds = (performance.now() - startedMs) / 1000;
  // Also lets the members be connected for the five seconds that the next change requires.
  await sleep(6_000);
  load.isOver = true;
  await Promise.all(senders);
  const { failures, requests, longestMs } = load;
  return `votes after ${seconds.toFixed(1)} s; ${failures} of ${requests} requests failed; the longest took ${longestMs.toFixed(0)} ms`;
}

export async function autoJoin(options: OptionsOf<"auto-join">): Promise<void> {
  process.env["QUORATE_BIN"] ??= resolve(options.root, "bin");
  // The cluster keeps its data in the temporary directory.
  process.env["TMPDIR"] = options.work;
  const cluster = await AutoJoinCluster.create();
  try {
    await cluster.start(all, launchOptions);
    await fill(cluster.connect(...all), {
      puts: Math.ceil((options.megabytes * 1e6) / valueBytes),
      valueBytes,
      streams: fillStreams,
    });
    for (let round = 1; round <= options.rounds; round++) console.log(`round ${round}: ${await measure(cluster)}`);
  } finally {
    await cluster.close();
  }
}
