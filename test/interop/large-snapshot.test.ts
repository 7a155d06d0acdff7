/**
 * Snapshots of hundreds of megabytes from quorate to quorate, quorate to upstream and upstream to quorate. quorate's
 * memory use must not grow with the snapshot size. The first member is the leader and is filled with data; learners
 * receive the snapshot.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { afterEach, describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { put, withClient } from "../support/client.ts";
import { type ClusterMember, eventually, TestCluster } from "../support/cluster.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";
import { retrying } from "./workload.ts";

const valueBytes = 256 << 10;
const valueCount = 1_200;
const dataBytes = valueBytes * valueCount;
const concurrentPuts = 8;

/** The maximum memory growth of a member while it sends or receives; far less than the data. */
const maxGrowthBytes = 160 << 20;
/** The baseline memory of a new quorate process. */
const baselineBytes = 120 << 20;

let cluster: TestCluster | undefined;
afterEach(async () => {
  await cluster?.close();
});

const flags = (command: string): string[] =>
  command === upstreamEtcd("3.6")?.etcd || command.endsWith("bin/etcd")
    ? ["--snapshot-count=100", "--snapshot-catchup-entries=10"]
    : [];

async function fill({ endpoint }: ClusterMember): Promise<void> {
  await withClient(endpoint, async (client) => {
    const caller = retrying(client);
    let next = 0;
    const writeNext = async (): Promise<void> => {
      while (next < valueCount) {
        const index = next++;
        // No two pages are equal.
        await put(caller, `large/${index}`, Buffer.alloc(valueBytes, `${index}/`));
      }
    };
    await Promise.all(Array.from({ length: concurrentPuts }, writeNext));
  });
}

/** Resident bytes of a process: current, and the peak since {@link resetPeak}. */
function memoryOf({ process }: ClusterMember): { now: number; peak: number } {
  const status = readFileSync(`/proc/${process?.pid}/status`, "latin1");
  const bytes = (name: string): number => Number(new RegExp(`^${name}:\\s+(\\d+)`, "m").exec(status)?.[1] ?? 0) * 1024;
  return { now: bytes("VmRSS"), peak: bytes("VmHWM") };
}

function resetPeak({ process }: ClusterMember): void {
  writeFileSync(`/proc/${process?.pid}/clear_refs`, "5");
}

const megabytes = (bytes: number): number => Math.round(bytes / 1e6);

/** Adds a learner and waits for its snapshot. @returns the sender's memory growth and the receiver's peak memory. */
async function receive(name: string, sender: ClusterMember, command?: string): Promise<[number, number]> {
  const before = memoryOf(sender).now;
  resetPeak(sender);
  const started = performance.now();
  const learner = await cluster!.join(name, { command, isLearner: true });
  expect(await learner.process?.waitForLine("applied snapshot")).toBe(true);
  const tookMs = performance.now() - started;
  const [sent, received] = [memoryOf(sender).peak - before, memoryOf(learner).peak];
  console.log(
    `${name}: ${megabytes(dataBytes)} MB in ${Math.round(tookMs)} ms; the sender grew by ${megabytes(sent)} MB to ` +
      `${megabytes(before + sent)} MB, the receiver held ${megabytes(received)} MB at most`,
  );
  return [sent, received];
}

async function promote(learner: ClusterMember): Promise<void> {
  const { memberId } = await learner.status();
  await eventually("the learner may be promoted", async () => {
    const leader = await cluster!.leader();
    await withClient(leader.endpoint, (client) => client.call(methods.memberPromote, { ID: memberId }));
  });
}

describe.skipIf(upstreamEtcd("3.6") === undefined)(titleFor("3.6", "large snapshots"), () => {
  test("memory stays bounded while snapshots of hundreds of megabytes are sent to and received from quorate and upstream", async () => {
    cluster = await TestCluster.bootstrap([undefined], flags);
    const [first] = cluster.members;
    await cluster.step("the first member is filled", () => fill(first), 300_000);
    await cluster.step("quorate to quorate", async () => {
      const [sent, received] = await receive("quorate-to-quorate", first);
      expect(sent).toBeLessThan(maxGrowthBytes);
      expect(received).toBeLessThan(baselineBytes + maxGrowthBytes);
    });
    await cluster.step("quorate to upstream", async () => {
      // One learner at a time is allowed.
      await promote(cluster!.members[1]);
      const [sent] = await receive("quorate-to-upstream", first, requireUpstreamEtcd("3.6").etcd);
      expect(sent).toBeLessThan(maxGrowthBytes);
    });
    const third = cluster.members[2];
    await cluster.step("upstream becomes the leader", async () => {
      await promote(third);
      await eventually("the learner is promoted", async () => expect((await third.status()).isLearner).toBe(false));
      await cluster!.moveLeader(third);
      // Its Raft log reaches back to when it joined; further writes trigger snapshots that compact the log.
      await withClient(third.endpoint, async (client) => {
        for (let index = 0; index < 300; index++) await put(retrying(client), "small", `${index}`);
      });
    });
    await cluster.step("upstream to quorate", async () => {
      const [, received] = await receive("upstream-to-quorate", third);
      expect(received).toBeLessThan(baselineBytes + maxGrowthBytes);
    });
    await cluster.step("all have equal data", async () => {
      await promote(cluster!.members[3]);
      await eventually("equal hashes", async () => {
        const [hash, ...others] = await cluster!.hashes();
        for (const other of others) expect(other).toEqual(hash);
      });
    });
  });
});
