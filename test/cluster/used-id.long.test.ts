/** A member whose volume is lost never takes part under its old ID, and every legitimate first start still works. */
import { afterEach, describe, expect, test, vi } from "vitest";
import { replaceMember } from "../../src/repair/replace-member.ts";
import { FirstPublication } from "../../src/server/cluster/identity/first-publication.ts";
import { SnapshotVerifier } from "../../src/server/cluster/snapshots/snapshot-verifier.ts";
import { UsedIdError } from "../../src/server/contract/start-error.ts";
import {
  grownCluster,
  isolatedCount,
  isolation,
  launch,
  memberOf,
  read,
  removeIdentity,
  startAll,
  write,
} from "../support/lost-volumes.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

const existing = ["--initial-cluster-state=existing"];

let fleet: VirtualFleet;

afterEach(() => fleet.close());

/** Starts the member, runs `meanwhile`, and expects it to exit without having voted or followed a leader. */
async function expectRejected(name: string, flags: readonly string[], meanwhile?: () => Promise<void>): Promise<void> {
  const machine = fleet.machine(name);
  machine.lines.length = 0;
  launch(fleet, name, flags);
  await meanwhile?.();
  await fleet.advance(4_000);
  expect(machine.failure).toBeInstanceOf(UsedIdError);
  expect(machine.failure?.message).toMatch(/^member [0-9a-f]+ has already been bootstrapped$/);
  expect(machine.lines.filter((line) => /cast Msg(Pre)?Vote|elected leader/.test(line))).toEqual([]);
}

/** Runs `quorate member replace` up to the start of the new member. */
function replaceInPlace(name: string, via: string): Promise<void> {
  const replacement = { old: name, name, peerUrls: [fleet.machine(name).peerUrl] };
  return fleet.run(
    replaceMember({ access: fleet.access(via), replacement, print: () => undefined, isStartedByCaller: true }),
  );
}

describe("a member with an empty volume is rejected", () => {
  test.each([{ flags: [] }, { flags: existing }])("by a peer that lacks the last write: $flags", async ({ flags }) => {
    fleet = await VirtualFleet.bootstrap(3);
    await fleet.advance(300);
    fleet.kill("m3");
    await write(fleet, "m1", "acknowledged");
    fleet.kill("m1");
    fleet.wipe("m2");
    launch(fleet, "m3");
    await fleet.advance(300);
    await expectRejected("m2", flags);
    await startAll(fleet, ["m1"]);
    expect(await read(fleet, "m1")).toBe("acknowledged");
  });

  test.each([{ flags: [] }, { flags: existing }])("although the first peer is stale: $flags", async ({ flags }) => {
    fleet = VirtualFleet.plan(3);
    await startAll(fleet, ["m1", "m3"]);
    fleet.kill("m1");
    await startAll(fleet, ["m2"]);
    await fleet.advance(300);
    fleet.wipe("m2");
    fleet.internet.cut("10.0.0.1", "10.0.0.3");
    launch(fleet, "m1");
    await fleet.advance(300);
    await expectRejected("m2", flags);
  });

  test.each([
    { restarts: 0, flags: [] },
    { restarts: 2, flags: [] },
    { restarts: 1, flags: ["--pre-vote=false"] },
  ])("by a peer that starts later, after $restarts restarts: $flags", async ({ restarts, flags }) => {
    fleet = await VirtualFleet.bootstrap(3, flags);
    await write(fleet, "m1", "acknowledged");
    fleet.kill("m1");
    fleet.kill("m3");
    fleet.wipe("m2");
    for (let count = 0; count < restarts; count++) {
      launch(fleet, "m2");
      await fleet.advance(4_000);
      fleet.kill("m2");
    }
    await expectRejected("m2", [], async () => {
      await fleet.advance(4_000);
      expect(fleet.machine("m2").failure).toBeUndefined();
      launch(fleet, "m3");
    });
    await expectRejected("m2", []);
  });

  test("by a quorum of members that its flags do not list", async () => {
    fleet = await VirtualFleet.bootstrap(2, ["--strict-reconfig-check=false"]);
    const unlisted = ["m3", "m4", "m5"];
    for (const name of unlisted) {
      await fleet.run(memberOf(fleet, "m1").changes.add([fleet.machine(name).peerUrl], false));
      await fleet.run(fleet.start(name, ["--join=http://10.0.0.1:2380"]));
    }
    fleet.kill("m2");
    fleet.wipe("m1");
    await write(fleet, "m3", "acknowledged");
    await expectRejected("m1", []);
  });

  test("for a member that was added, and the remedy in the message works", async () => {
    fleet = await VirtualFleet.bootstrap(2);
    await fleet.advance(6_000);
    const { peerUrl } = fleet.machine("m3");
    const cluster = `--initial-cluster=${[...fleet.machines.values()].map((one) => `${one.name}=${one.peerUrl}`).join(",")}`;
    await fleet.run(memberOf(fleet, "m1").changes.add([peerUrl], false));
    await startAll(fleet, ["m3"], [...existing, cluster]);
    await write(fleet, "m3", "acknowledged");
    fleet.wipe("m3");
    await expectRejected("m3", [...existing, cluster]);
    expect(fleet.machine("m3").failure).toHaveProperty(
      "advice",
      expect.stringContaining(`\`quorate member replace m3 --with m3=${peerUrl}\``),
    );
    const print = (line: string): void => {
      if (line.startsWith("Start it now")) void fleet.start("m3", ["--join=http://10.0.0.1:2380"]);
    };
    const replacement = { old: "m3", name: "m3", peerUrls: [peerUrl] };
    await fleet.run(replaceMember({ access: fleet.access("m1"), replacement, print }));
    expect(await read(fleet, "m3")).toBe("acknowledged");
  });

  test("for the first member of a cluster that has grown, whose flags name no peer; also after a restart", async () => {
    fleet = await grownCluster();
    fleet.wipe("m1");
    for (let count = 0; count < 2; count++) {
      launch(fleet, "m1");
      await fleet.advance(4_000);
      expect(fleet.machine("m1").failure).toBeInstanceOf(UsedIdError);
    }
    await write(fleet, "m2", "later");
    expect(await read(fleet, "m3")).toBe("later");
  });

  test("for that member when a quorum boots a minute later, although it has taken writes", async () => {
    fleet = await grownCluster();
    for (const name of ["m2", "m3"]) fleet.kill(name);
    fleet.wipe("m1");
    await startAll(fleet, ["m1"]);
    await write(fleet, "m1", "second");
    for (const name of ["m2", "m3"]) {
      await fleet.advance(30_000);
      launch(fleet, name, [`--initial-cluster=${name}=${fleet.machine(name).peerUrl}`]);
    }
    await fleet.advance(5_000);
    expect(fleet.machine("m1").failure).toBeInstanceOf(UsedIdError);
  });

  test("for that member after it was replaced in place", async () => {
    fleet = await grownCluster();
    fleet.wipe("m1");
    await fleet.advance(6_000);
    await replaceInPlace("m1", "m2");
    launch(fleet, "m1");
    await fleet.advance(6_000);
    expect(fleet.machine("m1").failure).toBeInstanceOf(UsedIdError);
    expect(await read(fleet, "m2")).toBe("acknowledged");
  });

  test("for a learner, which `member replace` removes and adds again", async () => {
    fleet = await VirtualFleet.bootstrap(3);
    await write(fleet, "m1", "acknowledged");
    await fleet.advance(6_000);
    const join = ["--join=http://10.0.0.1:2380"];
    await fleet.run(memberOf(fleet, "m1").changes.add([fleet.machine("m4").peerUrl], true));
    await fleet.run(fleet.start("m4", join));
    fleet.wipe("m4");
    await expect(fleet.run(fleet.start("m4", join))).rejects.toThrow("quorate member replace m4");
    await replaceInPlace("m4", "m1");
    await fleet.run(fleet.start("m4", join));
    await fleet.advance(20_000);
    expect(await read(fleet, "m4")).toBe("acknowledged");
  });

  test("until it is replaced, even if only its WAL and database were deleted", async () => {
    fleet = await grownCluster();
    fleet.wipe("m1");
    launch(fleet, "m1");
    await fleet.advance(6_000);
    expect(fleet.diskOf("m1").exists("/etcd/member/used-id")).toBe(true);
    await replaceInPlace("m1", "m2");
    fleet.wipe("m1");
    const disk = fleet.diskOf("m1");
    for (const directory of ["/etcd", "/etcd/member"])
      if (!disk.exists(directory)) disk.makeDirectory(directory, 0o700);
    disk.open("/etcd/member/used-id", "create", 0o600).close();
    const join = ["--join=http://10.0.0.2:2380"];
    await fleet.run(fleet.start("m1", join));
    await fleet.advance(20_000);
    fleet.kill("m1");
    await fleet.run(fleet.start("m1", join));
    expect(await read(fleet, "m1")).toBe("acknowledged");
  });

  test("until --force-new-cluster adopts the directory", async () => {
    fleet = await grownCluster();
    fleet.wipe("m1");
    launch(fleet, "m1");
    await fleet.advance(4_000);
    expect(fleet.diskOf("m1").exists("/etcd/member/used-id")).toBe(true);
    for (const name of ["m1", "m2", "m3"]) fleet.kill(name);
    await startAll(fleet, ["m1"], ["--force-new-cluster"]);
    await write(fleet, "m1", "forced");
    fleet.kill("m1", "powerFailed");
    await startAll(fleet, ["m1"]);
    expect(await read(fleet, "m1")).toBe("forced");
  });

  test("for the first member if its peers arrive between its election and its publication", async () => {
    fleet = await grownCluster(["--snapshot-count=10", "--snapshot-catchup-entries=5"]);
    fleet.wipe("m1");
    await write(fleet, "m2", "later", 130);
    const delayed = vi.spyOn(FirstPublication.prototype, "whenAllowed").mockImplementation((publish) => {
      fleet.machine("m1").platform?.clock.setTimer(publish, 6_000);
    });
    for (const host of ["10.0.0.2", "10.0.0.3"]) fleet.internet.cut(host, "10.0.0.1");
    launch(fleet, "m1");
    await fleet.advance(1_500);
    delayed.mockRestore();
    fleet.internet.healAll();
    await fleet.advance(12_000);
    expect(fleet.machine("m1").hasLogged("applied snapshot")).toBe(false);
    expect(fleet.machine("m1").failure).toBeInstanceOf(UsedIdError);
  });
});

describe("a refusal ends with its cause", () => {
  const marker = "/etcd/member/used-id";

  test("the only member starts once its former peers have stopped", async () => {
    fleet = await grownCluster();
    fleet.wipe("m1");
    launch(fleet, "m1");
    await fleet.advance(4_000);
    expect(fleet.machine("m1").failure).toBeInstanceOf(UsedIdError);
    for (const name of ["m2", "m3"]) fleet.kill(name);
    await startAll(fleet, ["m1"]);
    expect(fleet.diskOf("m1").exists(marker)).toBe(false);
  });

  test("a refused member takes part in a new bootstrap once the peers are empty too", async () => {
    fleet = await VirtualFleet.bootstrap(3);
    await write(fleet, "m1", "first");
    for (const name of ["m1", "m2"]) fleet.kill(name);
    fleet.wipe("m3");
    await expectRejected("m3", [], () => fleet.advance(2_000).then(() => launch(fleet, "m1")));
    for (const name of ["m1", "m2"]) fleet.wipe(name);
    await startAll(fleet, ["m1", "m2", "m3"]);
    expect(fleet.diskOf("m3").exists(marker)).toBe(false);
  });

  test("a member that has caught up under upstream etcd starts, although it lags and has another directory ID", async () => {
    fleet = await VirtualFleet.bootstrap(3, ["--snapshot-count=10", "--snapshot-catchup-entries=5"]);
    await write(fleet, "m1", "first");
    const id = memberOf(fleet, "m3").memberId.toString(16);
    fleet.kill("m3");
    removeIdentity(fleet, "m3");
    for (const path of [marker, `/etcd/member/directory-${id}-1`]) fleet.diskOf("m3").open(path, "create").close();
    await write(fleet, "m1", "second", 130);
    await startAll(fleet, ["m3"]);
    expect([await read(fleet, "m3"), fleet.diskOf("m3").exists(marker)]).toEqual(["second", false]);
  });

  test.each([
    { what: "one former peer, immediately", peers: ["m2"], afterMs: 0, writes: 1 },
    { what: "one former peer, later", peers: ["m2"], afterMs: 11_000, writes: 0 },
    { what: "a former quorum, later", peers: ["m2", "m3"], afterMs: 301_000, writes: 1 },
  ])("the only member keeps serving beside $what", async ({ peers, afterMs, writes }) => {
    fleet = await grownCluster();
    for (const name of ["m2", "m3"]) fleet.kill(name);
    fleet.wipe("m1");
    await startAll(fleet, ["m1"]);
    await write(fleet, "m1", "second", writes);
    await fleet.advance(afterMs);
    for (const name of peers) launch(fleet, name, [`--initial-cluster=${name}=${fleet.machine(name).peerUrl}`]);
    await fleet.advance(12_000);
    expect([await read(fleet, "m1"), isolatedCount(fleet, "m1")]).toEqual([
      writes > 0 ? "second" : undefined,
      peers.length,
    ]);
  });
});

describe("a first start works", () => {
  test.each([{ flags: [] }, { flags: existing }])("long after the peers started: $flags", async ({ flags }) => {
    fleet = VirtualFleet.plan(3, ["--snapshot-count=10", "--snapshot-catchup-entries=5"]);
    await startAll(fleet, ["m1", "m2"]);
    await write(fleet, "m1", "early", 30);
    await startAll(fleet, ["m3"], flags);
    expect(await read(fleet, "m3")).toBe("early");
    expect([...fleet.machines.values()].some((machine) => machine.hasLogged(isolation))).toBe(false);
  });

  test.each([{ flags: [] }, { flags: existing }])(
    "after an earlier release published early: $flags",
    async ({ flags }) => {
      fleet = VirtualFleet.plan(3, ["--snapshot-count=10", "--snapshot-catchup-entries=5"]);
      await startAll(fleet, ["m1", "m2"]);
      await write(fleet, "m1", "early", 30);
      // The publication is forwarded once the leader is known, and the leader's snapshot is never saved.
      const early = vi.spyOn(FirstPublication.prototype, "whenAllowed").mockImplementation((publish) => {
        fleet.machine("m3").platform?.clock.setTimer(publish, 1_000);
      });
      const stalled = vi
        .spyOn(SnapshotVerifier.prototype, "verifyReceived")
        .mockReturnValue(new Promise(() => undefined));
      launch(fleet, "m3", flags);
      await fleet.advance(3_000);
      fleet.kill("m3");
      early.mockRestore();
      stalled.mockRestore();
      expect(
        memberOf(fleet, "m1")
          .membership.members()
          .flatMap(({ clientUrls }) => clientUrls),
      ).toHaveLength(3);
      removeIdentity(fleet, "m3");
      await startAll(fleet, ["m3"], flags);
      expect(await read(fleet, "m3")).toBe("early");
    },
  );

  test.each([{ flags: [] }, { flags: existing }])("after a power loss at any write: $flags", async ({ flags }) => {
    fleet = VirtualFleet.plan(3, ["--heartbeat-interval=500", "--election-timeout=2500"]);
    await startAll(fleet, ["m1", "m2"]);
    await write(fleet, "m1", "early");
    const machine = fleet.machine("m3");
    // Every attempt starts on what the previous one left, and gets one disk operation further.
    for (let operations = 1; machine.running === undefined; operations++) {
      let hasCrashed = false;
      machine.drive.crashAt(machine.drive.operationCount + operations, () => {
        hasCrashed = true;
        machine.platform?.clock.stop();
      });
      launch(fleet, "m3", flags);
      await fleet.scheduler.runUntil(() => hasCrashed || (machine.running ?? machine.failure) !== undefined);
      expect(machine.failure).not.toBeInstanceOf(UsedIdError);
      if (hasCrashed) fleet.kill("m3", "powerFailed");
      else {
        expect(machine.failure).toBeUndefined();
        expect(operations).toBeGreaterThan(5);
      }
    }
    fleet.kill("m3", "powerFailed");
    machine.drive.crashAt(Infinity, () => undefined);
    await startAll(fleet, ["m3"], flags);
    expect(await read(fleet, "m3")).toBe("early");
  });
});
