/** An initial member that first starts when the cluster compacts more often than a peer can scan its database. */
import { afterEach, expect, test, vi } from "vitest";
import { PeerClient } from "../../src/peer/client.ts";
import { sleep } from "../../src/platform/sleep.ts";
import { CompactionRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { memberOf } from "../support/lost-volumes.ts";
import { propose, put } from "../support/member.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

const compactionIntervalMs = 2_000;
const scanMs = 1.5 * compactionIntervalMs;

let fleet: VirtualFleet;
afterEach(() => {
  vi.restoreAllMocks();
  fleet.close();
});

/** Starts m3 under writes and compactions, and gives it the time of forty scans. @param flippedBits - in the peers' hashes. */
async function startLate(flippedBits: number): Promise<void> {
  fleet = VirtualFleet.plan(3);
  await fleet.run(Promise.all([fleet.restart("m1"), fleet.restart("m2")]));
  const member = memberOf(fleet, "m1");
  member.lifecycle.every(130, () => void put(member, "counter", "x").catch(() => undefined));
  member.lifecycle.every(compactionIntervalMs, () => {
    const request = { revision: BigInt(member.store.currentRevision - 1), physical: false };
    propose(member, "compaction", CompactionRequest.encode(request).finish()).catch(() => undefined);
  });
  await fleet.advance(5_000);
  const { hashKv } = Object.getOwnPropertyDescriptors(PeerClient.prototype);
  vi.spyOn(PeerClient.prototype, "hashKv").mockImplementation(async function (this: PeerClient, ...args) {
    const response = await hashKv.value!.apply(this, args);
    await sleep(member.platform.clock, scanMs);
    return { ...response, hash: (response.hash ^ flippedBits) >>> 0 };
  });
  void fleet.restart("m3");
  await fleet.advance(40 * scanMs);
}

test("it serves if its data is equal", async () => {
  await startLate(0);
  expect(fleet.machine("m3").running).toBeDefined();
});

test("it does not serve if its data differs, and logs why", async () => {
  await startLate(1);
  expect(fleet.machine("m3").running).toBeUndefined();
  expect(fleet.machine("m3").hasLogged("HashKV at revision")).toBe(true);
});
