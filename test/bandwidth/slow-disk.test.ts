/** One member's block device is the limit for a client with large values. No client waits long, with or without applying ahead. */
import { setTimeout as sleep } from "node:timers/promises";
import { describe, expect, onTestFinished, test } from "vitest";
import { ThrottledDisk } from "../support/throttled-disk.ts";
import { Site } from "./site.ts";

const bytesPerSecond = 2e6;
/** A member that applied ahead without regard to its disk would reach every limit in bytes within this time. */
const loadMs = 45_000;
const large = { valueBytes: 1e6, putsPerSecond: Infinity };
const small = { valueBytes: 100, putsPerSecond: 4 };

const cases = [
  ["a follower's disk is slow", { isLeaderSlow: false, losesVoter: false }],
  ["the leader's disk is slow", { isLeaderSlow: true, losesVoter: false }],
  ["a follower's disk is slow, and the other follower crashes", { isLeaderSlow: false, losesVoter: true }],
] as const;

describe.each([false, true])("--quorate-apply-ahead=%s", (appliesAhead) => {
  test.each(cases)("%s", async (_, { isLeaderSlow, losesVoter }) => {
    const site = await Site.plan([`--quorate-apply-ahead=${appliesAhead}`, "--quorate-memory-limit=1GiB"]);
    const { cluster } = site;
    const [slow, healthy, third] = cluster.members;
    const disk = await ThrottledDisk.mount(slow.dataDir);
    onTestFinished(async () => {
      await disk.limit(0);
      await slow.kill();
      disk.remove();
    });
    await Promise.all(cluster.members.map((member) => cluster.start(member)));
    await cluster.moveLeader(isLeaderSlow ? slow : healthy);

    await disk.limit(bytesPerSecond);
    const [bytesBefore, startedMs] = [disk.writtenBytes, performance.now()];
    const writers = {
      "the large puts at the slow member": site.startWriter(slow, large),
      "the small puts at the slow member": site.startWriter(slow, small),
      "the small puts at a healthy member": site.startWriter(healthy, small),
    };
    await sleep(loadMs / 2);
    if (losesVoter) await third.kill();
    await sleep(loadMs / 2);
    await Promise.all(Object.values(writers).map((writer) => writer.stop()));
    const utilization = (1000 * (disk.writtenBytes - bytesBefore)) / (performance.now() - startedMs) / bytesPerSecond;

    for (const [name, writer] of Object.entries(writers)) {
      console.log(`${name}: ${writer.acknowledgedBytes} bytes, and the longest wait was ${writer.longestWaitMs} ms`);
      writer.expectBoundedWaits(name);
    }
    expect(utilization, "the share of the bandwidth that was used").toBeGreaterThan(0.6);
    expect(utilization, "the share of the bandwidth that was used").toBeLessThan(1.1);

    await disk.limit(0);
    if (losesVoter) await cluster.start(third);
    await site.expectEqualHashes();
  });
});
