import { describe, expect, test } from "vitest";
import { VirtualClock, VirtualDisk } from "../../src/platform/virtual/index.ts";
import { SupersededError } from "../../src/server/contract/start-error.ts";
import { initialClusterOf } from "../run/recover-machines.ts";
import { dataDir, type Machine } from "../world/machine.ts";
import { Fleet } from "./fleet.ts";
import { isSuperseded, publish, replaceCluster, type Scenario, serve, setAutoJoin } from "./revivals.ts";

const recovery: Scenario = { seed: 1, size: 3, replacement: "recovery", isDisjoint: false };

async function expectSuperseded(fleet: Fleet, machines: readonly Machine[]): Promise<void> {
  await fleet.runFor(12_000);
  expect(fleet.machines.filter(isSuperseded).map(({ name }) => name)).toEqual(machines.map(({ name }) => name));
}

/** The times of the acknowledged writes of each cluster. */
function writeTimes({ acknowledged }: Fleet): number[][] {
  return [...acknowledged.values()].map((keys) => [...keys.values()]);
}

function deleteMarker({ world }: Fleet, { drive }: Machine): void {
  const disk = new VirtualDisk(drive, new VirtualClock(world.scheduler));
  const [marker] = disk.list(`${dataDir}/member`).filter((name) => name.startsWith("superseded-by-"));
  disk.remove(`${dataDir}/member/${marker}`);
}

describe("a replaced cluster", { timeout: 60_000 }, () => {
  test("stays out while its successor is down, until the operator resumes it", async () => {
    const { fleet, current, retained } = await replaceCluster({ ...recovery, isDisjoint: true });
    await serve(fleet, current);
    fleet.start(...retained);
    await expectSuperseded(fleet, retained);
    for (const machine of retained) deleteMarker(fleet, machine);
    await expectSuperseded(fleet, retained);
    fleet.halt(current[0]);
    for (const machine of retained) machine.powerFail();
    fleet.start(...retained);
    await expectSuperseded(fleet, retained);
    expect(fleet.problems).toEqual([]);

    for (const machine of retained) deleteMarker(fleet, machine);
    await serve(fleet, retained);
    fleet.start(...current);
    await expectSuperseded(fleet, current);
    await fleet.finish();
  });

  test("is resumed on all its members if only one had the marker", async () => {
    const { fleet, current, retained } = await replaceCluster(recovery);
    await serve(fleet, current);
    fleet.start(retained[0]);
    await expectSuperseded(fleet, [retained[0]]);
    fleet.halt(current[0]);
    deleteMarker(fleet, retained[0]);
    await serve(fleet, retained);
    for (const machine of retained) fleet.halt(machine);
    fleet.start(retained[1]);
    await fleet.runFor(1_000);
    fleet.start(...current);
    await expectSuperseded(fleet, current);
    await fleet.finish();
  });

  test("yields to members that joined its successor before the recovered member got the flag", async () => {
    const { fleet, current, retained } = await replaceCluster(recovery);
    const joined = [fleet.addMachine(), fleet.addMachine()];
    setAutoJoin(current, false);
    fleet.start(...current, ...joined);
    await fleet.requireSettled([...current, ...joined]);
    setAutoJoin(current, true);
    current[0].kill();
    await serve(fleet, current);
    fleet.start(...retained);
    await expectSuperseded(fleet, retained);
    expect(await fleet.finish()).toEqual([]);
  });

  test("yields to its recovery even if that machine's clock is behind", async () => {
    const { fleet, current, retained } = await replaceCluster(recovery);
    current[0].wallOffsetMs = -3_600_000;
    await serve(fleet, current);
    fleet.start(...retained);
    await expectSuperseded(fleet, retained);
    expect(await fleet.finish()).toEqual([]);
  });

  test("does not serve even if it needs no election, and only DNS leads to its successor", async () => {
    const fleet = new Fleet({ seed: 1, size: 1, flags: ["--quorate-auto-join-dns-name=peers"] });
    fleet.expectedErrors.push(SupersededError);
    const [m1, m2] = [fleet.machines[0], fleet.addMachine()];
    m2.flags = [...m2.flags, `--initial-cluster=m2=${m2.peerUrl}`];
    publish(fleet, [m1]);
    await serve(fleet, [m1]);
    fleet.halt(m1);
    fleet.abandon();
    publish(fleet, [m2]);
    await serve(fleet, [m2]);
    publish(fleet, [m1, m2]);
    fleet.start(m1);
    await expectSuperseded(fleet, [m1]);
    expect(await fleet.finish()).toEqual([]);
  });

  test.each([false, true])(
    "does not serve while its successor responds without a quorum (predates the flag: %s)",
    async (predatesFlag) => {
      const { fleet, current, retained } = await replaceCluster({ ...recovery, size: 5, predatesFlag });
      await serve(fleet, current);
      fleet.halt(current[0]);
      fleet.start(...retained);
      await fleet.runFor(12_000);
      expect(retained.map(({ isServing }) => isServing)).toEqual([false, false, false]);
      await serve(fleet, current);
      await expectSuperseded(fleet, retained);
      expect(await fleet.finish()).toEqual([]);
    },
  );

  test.each([
    [false, true],
    [true, false],
    [true, true],
  ])(
    "stops whichever cluster ran without the flag first (old: %s, new: %s)",
    async (predatesFlag, startsWithoutFlag) => {
      const { fleet, current, retained } = await replaceCluster({ ...recovery, predatesFlag });
      setAutoJoin(current, !startsWithoutFlag);
      await serve(fleet, current);
      fleet.halt(current[0]);
      await serve(fleet, retained);
      setAutoJoin(current, true);
      await serve(fleet, current);
      await expectSuperseded(fleet, retained);
      await fleet.finish();
    },
  );

  test.each(["recovery", "installation"] as const)(
    "stops before the cluster of a later %s serves again",
    async (replacement) => {
      const { fleet, current, retained } = await replaceCluster({ ...recovery, replacement });
      await serve(fleet, current);
      fleet.halt(current[0]);
      await serve(fleet, retained);
      const returnedMs = fleet.world.nowMs;
      current[0].flags = [
        ...current[0].flags,
        ...retained[0].flags.filter((flag) => flag.startsWith("--initial-cluster=")),
      ];
      await fleet.world.scheduler.run(current[0].boot());
      expect(retained.map(({ isServing }) => isServing)).toEqual([false, false]);
      await expectSuperseded(fleet, retained);
      expect(writeTimes(fleet)[1].at(-1)).toBeGreaterThan(returnedMs);
      expect(retained[0].log.lines().at(-1)).toContain("may lack its last writes");
      await fleet.finish();
    },
  );
});

describe("a cluster that serves", { timeout: 60_000 }, () => {
  test("supersedes a recovery that has not served yet", async () => {
    const { fleet, current, retained } = await replaceCluster(recovery);
    await serve(fleet, retained);
    fleet.start(...current);
    await expectSuperseded(fleet, current);
    expect(await fleet.finish()).toEqual([]);
    expect(fleet.acknowledged.size).toBe(1);
  });

  test.each([
    ["bootstrapped", []],
    ["restored", ["--quorate-backup-url=s3://simulated/etcd", "--quorate-auto-join-restore"]],
  ])("supersedes a cluster that was %s during a partition", async (_, flags) => {
    const fleet = new Fleet({ seed: 1, size: 1, flags });
    fleet.expectedErrors.push(SupersededError);
    const [m1, ...unlisted] = [fleet.machines[0], fleet.addMachine(), fleet.addMachine()];
    fleet.start(...fleet.machines);
    await fleet.requireSettled();
    for (const { host } of unlisted) fleet.world.internet.cut(m1.host, host);
    fleet.wipe(m1);
    fleet.halt(unlisted[0]);
    await serve(fleet, fleet.machines);
    // Neither a restart nor the corrected list changes the result.
    for (const machine of fleet.machines) fleet.halt(machine);
    await serve(fleet, unlisted);
    m1.flags = [...m1.flags, `--initial-cluster=${initialClusterOf(fleet.machines)}`];
    fleet.start(m1);
    fleet.world.internet.healAll();
    await expectSuperseded(fleet, [m1]);
    await fleet.finish();
  });

  test("ignores an unrelated cluster that has taken over a voter's name and URL", async () => {
    const fleet = new Fleet({ seed: 1, size: 3 });
    const [m1, m2, m3] = fleet.machines;
    await serve(fleet, fleet.machines);
    for (const machine of fleet.machines) fleet.halt(machine);
    m3.replaceDrive(1);
    m3.flags = [...m3.flags, `--initial-cluster=m3=${m3.peerUrl}`];
    await serve(fleet, [m3]);
    await serve(fleet, [m1, m2, m3]);
    expect(fleet.machines.map(({ boots }) => boots)).toEqual([2, 2, 2]);
    await fleet.finish();
  });

  test("does not delay a restart for a silent peer", async () => {
    const fleet = new Fleet({ seed: 1, size: 5 });
    await serve(fleet, fleet.machines);
    const [restarted, silent] = fleet.machines.filter(({ member }) => member?.raft.leaderId !== member?.memberId);
    fleet.world.internet.cut(restarted.host, silent.host);
    restarted.kill();
    const startMs = fleet.world.nowMs;
    await fleet.world.scheduler.run(restarted.boot());
    expect(fleet.world.nowMs - startMs).toBeLessThan(1_000);
    expect(await fleet.finish()).toEqual([]);
  });
});
