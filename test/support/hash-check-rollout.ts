/** A cluster changes to this build one member at a time, under writes and compactions, while the leader compares compaction hashes. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { SeededRandom } from "../../src/platform/virtual/random.ts";
import { DeleteRangeRequest, PutRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { bytes, withClient } from "./client.ts";
import { eventually, TestCluster } from "./cluster.ts";
import { program } from "./process.ts";

const confirmation = "successfully checked hash on whole cluster";
const suspicion = /hash mismatch|hashes must match|"alarm":"CORRUPT"|"level":"(fatal|panic)"/;
const retainedEntries = 20;

/** The releases' hash rules differ most at deletions, so many compactions end at one, or leave no key. */
async function writeAndCompact(endpoint: string, random: SeededRandom): Promise<void> {
  await withClient(endpoint, async (client) => {
    const options = { timeoutMs: 2_000 };
    const key = (): string => `key/${random.below(6)}`;
    const remove = (from: string, to = "") => ({
      requestDeleteRange: DeleteRangeRequest.create({ key: bytes(from), rangeEnd: bytes(to) }),
    });
    const store = (name: string, value: string) => ({
      requestPut: PutRequest.create({ key: bytes(name), value: bytes(value) }),
    });
    for (let count = random.below(8); count >= 0; count--)
      await client.call(methods.put, store(key(), "x".repeat(random.below(3_000))).requestPut, options);
    const success = [
      [store(key(), "last")],
      [remove(key())],
      [remove("key/", "key0")],
      [remove("key/0", "key/3"), store("key/4", "")],
    ][random.below(4)];
    const { header } = await client.call(methods.txn, { success }, options);
    const revision = (header?.revision ?? 0n) - BigInt([0, 0, 1, 3][random.below(4)]);
    await client.call(methods.compact, { revision, physical: random.below(2) === 0 }, options);
  });
}

/**
 * Each member leads in each mix until it has confirmed a compaction. m1 restarts gracefully, m2 crashes, and m3 needs a snapshot.
 *
 * An upstream leader raises a false alarm, also for an upstream follower, if a compaction leaves no key; test/interop/hash-check.test.ts
 * shows why. One key therefore stays for as long as an upstream member runs.
 *
 * @param from - the program that the members run first.
 * @param upstream - its release, unless it is quorate. 3.5 has only the experimental names of the flags.
 */
export async function expectNoFalseAlarm(from: string, upstream?: "3.5" | "3.6" | "3.7"): Promise<void> {
  const flagsOf = (command: string): string[] => {
    const isOld = upstream === "3.5" && command === from;
    const prefix = isOld ? "--experimental-" : "--";
    return [
      isOld ? "--experimental-compact-hash-check-enabled" : "--feature-gates=CompactHashCheck=true",
      `${prefix}compact-hash-check-time=150ms`,
      `${prefix}snapshot-catchup-entries=${retainedEntries}`,
      `--snapshot-count=${retainedEntries}`,
    ];
  };
  const cluster = await TestCluster.bootstrap([from, from, from], flagsOf);
  const { members } = cluster;
  const lastKey = { key: bytes("last") };
  if (upstream !== undefined) await members[0].withClient((client) => client.call(methods.put, lastKey));
  const random = new SeededRandom(1);
  const state = { isWriting: true, compactions: 0 };
  let running = members;
  const load = (async () => {
    while (state.isWriting) {
      // Requests fail during restarts, and for revisions that are already compacted.
      const { endpoint } = running[random.below(running.length)];
      await writeAndCompact(endpoint, random).then(
        () => state.compactions++,
        () => undefined,
      );
      await sleep(random.below(100));
    }
  })();
  const waitForCompactions = (count: number): Promise<boolean> => {
    const target = state.compactions + count;
    return eventually(`${count} more compactions`, () => state.compactions >= target);
  };
  const expectNoSuspicion = (): void =>
    expect(members.flatMap(({ lines }) => lines).filter((line) => suspicion.test(line))).toEqual([]);
  try {
    for (const [position, member] of members.entries()) {
      await cluster.step(`${member.name} is replaced`, async () => {
        running = members.filter((other) => other !== member);
        await (position === 1 ? member.kill() : member.stop());
        await waitForCompactions(position === 2 ? retainedEntries : 2);
        expectNoSuspicion();
        await cluster.start(member, program("etcd"));
        running = members;
        if (position < 2) return;
        expect(await member.process!.waitForLine("applied snapshot")).toBe(true);
        await member.withClient((client) => client.call(methods.deleteRange, lastKey));
      });
      for (const leader of members) {
        await cluster.step(`${leader.name} confirms compactions after the replacement of ${member.name}`, async () => {
          await cluster.moveLeader(leader);
          const count = (): number => leader.lines.filter((line) => line.includes(confirmation)).length;
          const target = count() + 5;
          await eventually("the leader confirms hashes", () => count() >= target).finally(expectNoSuspicion);
        });
      }
    }
    for (const { endpoint } of members)
      expect(await withClient(endpoint, (client) => client.call(methods.alarm, {}))).toMatchObject({ alarms: [] });
  } finally {
    state.isWriting = false;
    await cluster.close();
    await load;
  }
}
