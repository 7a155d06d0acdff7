/** A new member that its peers can dial, but that cannot dial some or all of them. */
import { afterEach, expect, test, vi } from "vitest";
import { PeerClient } from "../../src/peer/client.ts";
import { HistoryCheck } from "../../src/server/cluster/identity/history-check.ts";
import { backUp, isolatedCount, launch, memberOf, read, restore, startAll, write } from "../support/lost-volumes.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

let fleet: VirtualFleet;

afterEach(() => {
  fleet.close();
  vi.restoreAllMocks();
});

function blockDials(from: string, targets: readonly string[], how: "refused" | "dropped" = "refused"): void {
  for (const to of targets) fleet.internet.link(fleet.machine(from).host, fleet.machine(to).host).dials = how;
}

async function makeLeader(name: string, other: string): Promise<void> {
  const { raft, memberId } = memberOf(fleet, name);
  if (!raft.isLeader) await fleet.run(memberOf(fleet, other).moveLeader(memberId));
}

/** Leaves the members only what upstream etcd sends and serves. */
function withoutExtensions(): void {
  vi.spyOn(PeerClient.prototype, "history").mockResolvedValue(undefined);
  vi.spyOn(HistoryCheck.prototype, "isUnstarted").mockReturnValue(false);
}

const layouts = (["refused", "dropped"] as const).flatMap((how) => [
  { how, blocked: ["m1"], isUpstream: false },
  { how, blocked: ["m1"], isUpstream: true },
  { how, blocked: ["m1", "m2"], isUpstream: false },
]);

test.each(layouts)("an initial member serves: %j", async ({ how, blocked, isUpstream }) => {
  if (isUpstream) withoutExtensions();
  fleet = VirtualFleet.plan(3);
  await startAll(fleet, ["m1", "m2"]);
  await makeLeader("m1", "m2");
  await write(fleet, "m1", "early");
  blockDials("m3", blocked, how);
  launch(fleet, "m3");
  await fleet.advance(how === "refused" ? 2_000 : 15_000);
  expect(await read(fleet, "m3")).toBe("early");
});

test.each([false, true])("an added member serves; upstream peers: %s", async (isUpstream) => {
  if (isUpstream) withoutExtensions();
  fleet = await VirtualFleet.bootstrap(2, ["--strict-reconfig-check=false"]);
  await makeLeader("m1", "m2");
  await fleet.run(memberOf(fleet, "m2").changes.add([fleet.machine("m3").peerUrl], false));
  await write(fleet, "m1", "early");
  blockDials("m3", ["m1"]);
  void fleet.start("m3", ["--join=http://10.0.0.2:2380"]);
  await fleet.advance(3_000);
  expect(await read(fleet, "m3")).toBe("early");
});

test("two members bootstrap", async () => {
  fleet = VirtualFleet.plan(2);
  blockDials("m2", ["m1"]);
  for (const name of ["m1", "m2"]) launch(fleet, name);
  await fleet.advance(6_000);
  await write(fleet, "m2", "value");
  expect(await read(fleet, "m1")).toBe("value");
});

test("a member with an empty volume does not vote for a peer that lacks the last write", async () => {
  fleet = await VirtualFleet.bootstrap(3);
  await fleet.advance(300);
  fleet.kill("m2");
  await write(fleet, "m1", "acknowledged");
  fleet.kill("m1");
  fleet.wipe("m3");
  blockDials("m3", ["m1", "m2"]);
  for (const name of ["m2", "m3"]) launch(fleet, name);
  await fleet.advance(10_000);
  expect(fleet.machine("m3").hasLogged("cannot dial a peer to check")).toBe(true);
  await startAll(fleet, ["m1"]);
  await fleet.advance(5_000);
  expect([await read(fleet, "m1"), await read(fleet, "m3")]).toEqual(["acknowledged", "refused"]);
});

test("the peers isolate a member that was restored from another snapshot", async () => {
  fleet = await VirtualFleet.bootstrap(3);
  await write(fleet, "m1", "old");
  const old = backUp(fleet, "m1");
  await write(fleet, "m1", "new");
  const latest = backUp(fleet, "m1");
  for (const name of ["m1", "m2", "m3"]) await restore(fleet, name, name === "m3" ? old : latest);
  await startAll(fleet, ["m1", "m2"]);
  blockDials("m3", ["m1", "m2"]);
  launch(fleet, "m3");
  await fleet.advance(6_000);
  expect([await read(fleet, "m1"), await read(fleet, "m3")]).toEqual(["new", "refused"]);
  expect(isolatedCount(fleet, "m1") + isolatedCount(fleet, "m2")).toBeGreaterThan(0);
});
