/** Sustained updates when every member's block device has little bandwidth, and the bytes that reach the devices. */
import assert from "node:assert/strict";
import { serversOf } from "../contenders.ts";
import { buildGenerator, Generator } from "../kubernetes/generator.ts";
import { percentile } from "../quantiles.ts";
import { markdownTable } from "../report.ts";
import { alternate, type Sample, type Server, summary, valuesOf } from "../samples.ts";
import type { OptionsOf } from "../scenarios.ts";
import { makeCertificate } from "../servers.ts";
import { type DelayedCluster, startDelayedCluster } from "./cluster.ts";

type Options = OptionsOf<"slow-disks">;

/** Enough that a client seldom waits for another client's update of the same key. */
const keysPerClient = 20;
/** The size of the load that estimates the rate. */
const trialUpdates = (clients: number): number => 200 + 3 * clients;
const loadOf = (clients: number): string => (clients === 1 ? "1 client" : `${clients} clients`);

export async function compareThroughput(options: Options): Promise<Sample[]> {
  const servers = serversOf(options);
  const executable = buildGenerator();
  const samples = await alternate(servers, options.rounds, (server) => runCluster(options, executable, server));
  const figures = Object.keys(samples[0].values);
  const lines = options.clients
    .map(loadOf)
    .flatMap((load) =>
      servers.map(([name]) => [load, name, ...figures.map((figure) => summary(valuesOf(samples, name, load, figure)))]),
    );
  console.log(`\n${markdownTable([["Load", "Server", ...figures], ...lines])}\n`);
  console.log("Each cell is the median and range of the rounds. The device's figures are means over the members.");
  return samples;
}

async function* runCluster(options: Options, executable: string, [server, contender]: Server): AsyncGenerator<Sample> {
  const { work, seconds, "round-trip-ms": roundTripMs } = options;
  const bytesPerSecond = 1e6 * options["megabytes-per-second"];
  const objects = { pods: keysPerClient * Math.max(...options.clients), nodes: 0, podBytes: options["value-bytes"] };
  const tls = makeCertificate(work);
  const disks = { fsyncsMs: [0, 0, 0], canHang: false, hasOwnDisks: true };
  const cluster = await startDelayedCluster({ contender, work, tls, executable, roundTripMs, ...disks });
  const generator = new Generator(executable, cluster.ports, tls, objects);
  const update = (clients: number, total: number) =>
    generator.run({ name: loadOf(clients), operation: "update", clients, total: Math.ceil(total) });
  try {
    await generator.run({ name: "create", operation: "create", total: objects.pods, clients: 100 });
    await Promise.all(cluster.disks.map((disk) => disk.limit(bytesPerSecond)));
    for (const clients of options.clients) {
      const values = await cluster.withLeader(0, async () => {
        const trial = await update(clients, trialUpdates(clients));
        return measure(cluster, () => update(clients, (seconds * trial.latenciesMs.length) / trial.seconds));
      });
      const isLimited = bytesPerSecond === 0 || 1e6 * values["Device MB/s"] < 1.1 * bytesPerSecond;
      assert.ok(isLimited, "the disks exceeded their bandwidth");
      yield { load: loadOf(clients), server, values };
    }
  } finally {
    generator.stop();
    await Promise.all(cluster.disks.map((disk) => disk.limit(0)));
    await cluster.stop();
  }
}

async function measure({ disks }: DelayedCluster, load: () => ReturnType<Generator["run"]>): Promise<Sample["values"]> {
  const meanWritten = (): number => disks.reduce((sum, disk) => sum + disk.writtenBytes, 0) / disks.length;
  const [bytesBefore, startedMs] = [meanWritten(), performance.now()];
  const { latenciesMs, retries } = await load();
  // This includes the wait until every member has applied the load.
  const [bytes, seconds] = [meanWritten() - bytesBefore, (performance.now() - startedMs) / 1000];
  if (retries > 0) console.log(`${retries} requests failed and were retried.`);
  return {
    "Updates/s": latenciesMs.length / seconds,
    "Update p99 ms": percentile(latenciesMs, 0.99),
    "Device kB/update": bytes / 1000 / latenciesMs.length,
    "Device MB/s": bytes / 1e6 / seconds,
  };
}
