/** A cluster that was restored under its old IDs keeps its data when an old member returns, and starts from one state. */
import { afterEach, describe, expect, test, vi } from "vitest";
import { PeerClient } from "../../src/peer/client.ts";
import { AuthRoleAddRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import {
  backUp,
  compact,
  isolation,
  launch,
  memberOf,
  read,
  removeIdentity,
  restore,
  startAll,
  write,
} from "../support/lost-volumes.ts";
import { leaseGrant, propose, put } from "../support/member.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

const all = ["m1", "m2", "m3"];
const restored = ["m1", "m2"];

let fleet: VirtualFleet;

afterEach(() => {
  fleet.close();
  vi.restoreAllMocks();
});

async function restart(names: readonly string[]): Promise<void> {
  for (const name of names) fleet.kill(name);
  await startAll(fleet, names);
}

describe("an old member with a compacted log and a compacted MVCC history", () => {
  interface Scenario {
    /** The old cluster was bootstrapped by upstream etcd or an earlier release. */
    readonly isUpgraded?: boolean;
    /** The old cluster was itself restored from the same backup. */
    readonly isRepeated?: boolean;
    /** The backup has the last state of the old cluster. */
    readonly isLate?: boolean;
    /** After the backup, the old cluster creates keys that outlive its compaction. */
    readonly createsKeys?: boolean;
    readonly bump?: number;
  }

  /** m3 is down with the old history and the higher term. m1 and m2 are restored and have acknowledged writes. */
  async function restoreWithoutM3(scenario: Scenario): Promise<void> {
    fleet = await VirtualFleet.bootstrap(3, ["--snapshot-count=20", "--snapshot-catchup-entries=5"]);
    await write(fleet, "m1", "base", 3);
    let backup = backUp(fleet, "m1");
    if (scenario.isRepeated === true) for (const name of all) await restore(fleet, name, backup);
    for (const name of all) fleet.kill(name);
    if (scenario.isUpgraded === true) for (const name of all) removeIdentity(fleet, name);
    await startAll(fleet, all);
    await write(fleet, "m1", "old", scenario.createsKeys === true ? 6 : 3);
    for (let count = 0; count < 42; count++) await fleet.run(put(memberOf(fleet, "m1"), `key-${count % 3}`, "old"));
    if (scenario.createsKeys === true) await write(fleet, "m1", "old", 6);
    await compact(fleet, "m1");
    if (scenario.isLate === true) backup = backUp(fleet, "m1");
    fleet.kill("m3");
    for (const name of restored) await restore(fleet, name, backup, scenario.bump);
    await startAll(fleet, restored);
    for (let count = 0; count < 6; count++) await write(fleet, "m1", "restored");
  }

  async function returnWithoutQuorum(): Promise<void> {
    fleet.kill("m2");
    await fleet.advance(3_000);
    launch(fleet, "m3");
    await fleet.advance(12_000);
  }

  async function expectRestoredData(): Promise<void> {
    expect(await read(fleet, "m3")).toBe("refused");
    await startAll(fleet, ["m2"]);
    expect([await read(fleet, "m1"), await read(fleet, "m2")]).toEqual(["restored", "restored"]);
  }

  function withoutHistoryEndpoint(): void {
    vi.spyOn(PeerClient.prototype, "history").mockResolvedValue(undefined);
  }

  test.each<Scenario>([{}, { isUpgraded: true }, { isRepeated: true }])("gets no vote: %o", async (scenario) => {
    await restoreWithoutM3(scenario);
    await returnWithoutQuorum();
    for (const name of ["m1", "m3"]) expect(fleet.machine(name).hasLogged("two different data directories")).toBe(true);
    await expectRestoredData();
  });

  test.each<Scenario>([{ isLate: true, bump: 1_000 }, { createsKeys: true }])(
    "cannot install a snapshot that contradicts the restored revisions, without directory IDs: %o",
    async (scenario) => {
      withoutHistoryEndpoint();
      await restoreWithoutM3(scenario);
      await returnWithoutQuorum();
      expect(fleet.machine("m1").hasLogged("contradicts the newest revisions")).toBe(true);
      await expectRestoredData();
    },
  );

  test("leaves the restored database on disk if nothing distinguishes the histories", async () => {
    withoutHistoryEndpoint();
    await restoreWithoutM3({});
    await returnWithoutQuorum();
    const snapDir = "/etcd/member/snap";
    const kept = fleet
      .diskOf("m1")
      .list(snapDir)
      .filter((name) => name.endsWith(".replaced"));
    expect(kept.map((name) => Buffer.from(backUp(fleet, "m1", `${snapDir}/${name}`)).includes("restored"))).toEqual([
      true,
    ]);
  });

  test("is isolated when it acknowledges entries that the leader lacks", async () => {
    withoutHistoryEndpoint();
    await restoreWithoutM3({ bump: 1_000 });
    // The restored log gets the higher term, so m3 votes for m1.
    for (let count = 0; count < 3; count++) await restart(restored);
    await returnWithoutQuorum();
    expect(fleet.machine("m1").failure).toBeUndefined();
    expect(fleet.machine("m1").hasLogged("lacks an entry that the peer has committed")).toBe(true);
    await expectRestoredData();
  });
});

test.each([
  { kind: "leaseGrant", request: leaseGrant(7n, 3_600n) },
  { kind: "authRoleAdd", request: AuthRoleAddRequest.encode({ name: "role" }).finish() },
] as const)(
  "a member whose backup lacks only a $kind does not serve until it is restored again",
  async ({ kind, request }) => {
    fleet = await VirtualFleet.bootstrap(3);
    await write(fleet, "m1", "value");
    const earlier = backUp(fleet, "m1");
    await fleet.run(propose(memberOf(fleet, "m1"), kind, request));
    await fleet.advance(300);
    const later = backUp(fleet, "m1");
    for (const name of all) await restore(fleet, name, name === "m3" ? earlier : later);
    await startAll(fleet, restored);
    await restart(restored);
    launch(fleet, "m3");
    await fleet.advance(5_000);
    expect([await read(fleet, "m3"), fleet.machine("m3").hasLogged(isolation)]).toEqual(["refused", true]);
    await restore(fleet, "m3", later);
    await startAll(fleet, ["m3"]);
    expect(await read(fleet, "m3")).toBe("value");
  },
);

test("a lagging member is admitted after its directory was copied without the identity files", async () => {
  fleet = await VirtualFleet.bootstrap(3, ["--snapshot-count=10", "--snapshot-catchup-entries=5"]);
  await write(fleet, "m1", "first");
  fleet.kill("m3");
  removeIdentity(fleet, "m3");
  await write(fleet, "m1", "second", 130);
  await startAll(fleet, ["m3"]);
  expect([await read(fleet, "m3"), fleet.machine("m3").hasLogged(isolation)]).toEqual(["second", false]);
});
