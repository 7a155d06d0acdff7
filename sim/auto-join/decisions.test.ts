import { describe, expect, test } from "vitest";
import { rejoinDelayMs } from "../../src/auto-join/waiting-member.ts";
import { VirtualClock, VirtualDisk, VirtualDrive } from "../../src/platform/virtual/index.ts";
import { LogMismatchError } from "../../src/raft/errors.ts";
import { copyContents } from "../../test/support/copied-drive.ts";
import { fullOr } from "../../test/support/counts.ts";
import { flipBit } from "../../test/support/flip-bit.ts";
import { initialClusterOf } from "../run/recover-machines.ts";
import { dataDir, type Machine } from "../world/machine.ts";
import { Fleet, type FleetOptions } from "./fleet.ts";

const withoutFlag = "--quorate-auto-join=false";
const backupFlags = ["--quorate-backup-url=s3://simulated/etcd"];

async function formed(options: Partial<FleetOptions> = {}): Promise<Fleet> {
  const fleet = new Fleet({ seed: 1, size: 3, ...options });
  fleet.start(...fleet.machines);
  await fleet.requireSettled();
  await fleet.runFor(6_000);
  return fleet;
}

function lastWait({ log }: Machine): string | undefined {
  return log.lines().findLast((line) => line.includes("waiting to join a cluster"));
}

function idOf({ member }: Machine): bigint {
  if (member === undefined) throw new Error("the member does not serve");
  return member.memberId;
}

function quarantined({ drive }: Machine): string[] {
  const directory = drive.find(dataDir);
  return directory?.kind === "directory"
    ? [...directory.current.keys()].filter((name) => name.endsWith(".broken"))
    : [];
}

async function expectWaiting(fleet: Fleet, machine: Machine, reason: RegExp): Promise<void> {
  await fleet.runFor(12_000);
  expect(machine.isUp).toBe(true);
  expect(machine.isServing).toBe(false);
  expect(lastWait(machine)).toMatch(reason);
}

async function expectComplete(fleet: Fleet): Promise<void> {
  await fleet.requireSettled();
  expect(await fleet.finish()).toEqual([]);
}

function restartWith(fleet: Fleet, flags: readonly string[]): void {
  for (const machine of fleet.machines) {
    fleet.halt(machine);
    machine.flags = [...machine.flags, ...flags];
  }
  fleet.start(...fleet.machines);
}

describe("bootstrap", { timeout: 60_000 }, () => {
  test("needs a response from every listed member", async () => {
    const fleet = new Fleet({ seed: 1, size: 3 });
    fleet.start(...fleet.machines.slice(0, 2));
    await expectWaiting(fleet, fleet.machines[0], /no response from m3/);
    fleet.start(fleet.machines[2]);
    await expectComplete(fleet);
  });

  test("needs the same list on every member", async () => {
    const fleet = new Fleet({ seed: 1, size: 3 });
    const [m1, m2] = fleet.machines;
    m2.flags = [...m2.flags, `--initial-cluster=m1=${m1.peerUrl},m2=${m2.peerUrl}`];
    fleet.start(...fleet.machines);
    await expectWaiting(fleet, m1, /m2 has another --initial-cluster/);
    expect(await fleet.finish()).toEqual([]);
    expect(fleet.acknowledged.size).toBe(0);
  });

  test("gives each cluster a new ID", async () => {
    const fleet = await formed({ size: 1 });
    fleet.wipe(fleet.machines[0]);
    await fleet.requireSettled();
    await fleet.runFor(3_000);
    expect(fleet.acknowledged.size).toBe(2);
    await expectComplete(fleet);
  });

  test("does not happen while the only member with data is down or has no quorum", async () => {
    const fleet = await formed();
    const [m1, m2, m3] = fleet.machines;
    fleet.halt(m3);
    for (const machine of [m1, m2]) fleet.wipe(machine);
    await expectWaiting(fleet, m1, /no response from m3/);
    fleet.start(m3);
    await expectWaiting(fleet, m1, /has no quorum.*quorate recover/);
    expect(await fleet.finish()).toEqual([]);
  });

  test("does not happen while a member that is not listed has data, even after it stops", async () => {
    const fleet = await formed();
    const listed = [...fleet.machines];
    fleet.start(fleet.addMachine());
    await fleet.requireSettled();
    for (const machine of listed) fleet.wipe(machine);
    await expectWaiting(fleet, listed[0], /10\.0\.0\.4:2380 has no quorum/);
    fleet.halt(fleet.machines[3]);
    await expectWaiting(fleet, listed[0], /m1 has seen a member with data at http:..10\.0\.0\.4/);
    expect(await fleet.finish()).toEqual([]);
    expect(fleet.acknowledged.size).toBe(1);
  });
});

describe("with a backup repository", { timeout: 60_000 }, () => {
  test("empty members wait until it is readable and they may restore it", async () => {
    const fleet = await formed({ flags: backupFlags });
    const [m1] = fleet.machines;
    const backedUp = [...[...fleet.acknowledged.values()][0].keys()];
    await fleet.runFor(3_000);
    const endFault = fleet.world.backupStore.inject("down");
    for (const machine of fleet.machines) fleet.wipe(machine);
    await fleet.runFor(30_000);
    await expectWaiting(fleet, m1, /repository cannot be read/);
    endFault();
    await expectWaiting(fleet, m1, /holds data.*--quorate-auto-join-restore/);
    restartWith(fleet, ["--quorate-auto-join-restore"]);
    await fleet.requireSettled();
    expect([...((await fleet.keysOn(m1))?.keys ?? [])]).toEqual(expect.arrayContaining(backedUp));
    await expectComplete(fleet);
  });

  test.each([
    ["--quorate-auto-join-timeline=1", /selects 1, but no repository holds a backup/],
    ["--initial-cluster-state=existing", /there is no backup, but --initial-cluster-state is existing/],
  ])("a restore with %s waits if the repository is empty", async (flag, reason) => {
    const fleet = new Fleet({ seed: 1, size: 3, flags: [...backupFlags, "--quorate-auto-join-restore", flag] });
    fleet.start(...fleet.machines);
    await expectWaiting(fleet, fleet.machines[0], reason);
    expect(await fleet.finish()).toEqual([]);
    expect(fleet.acknowledged.size).toBe(0);
  });

  test("a timeline is restored again if its cluster has returned and written to it", async () => {
    const fleet = await formed({ size: 1, flags: [...backupFlags, "--quorate-auto-join-restore"] });
    const [m1] = fleet.machines;
    const { drive } = m1;
    m1.flags = [...m1.flags, "--quorate-auto-join-timeline=1"];
    fleet.wipe(m1);
    await fleet.runFor(12_000);
    m1.kill();
    m1.drive = drive;
    fleet.start(m1);
    await fleet.runFor(6_000);
    const latest = [...[...fleet.acknowledged.values()][0].keys()].at(-1);
    await fleet.runFor(6_000);
    fleet.wipe(m1);
    await fleet.runFor(12_000);
    expect((await fleet.keysOn(m1))?.keys).toContain(latest);
    await fleet.finish();
  });

  test("a timeline that was already restored is not restored again", async () => {
    const fleet = await formed({ flags: [...backupFlags, "--quorate-auto-join-restore"] });
    for (const machine of fleet.machines) machine.flags = [...machine.flags, "--quorate-auto-join-timeline=1"];
    for (const machine of fleet.machines) fleet.wipe(machine);
    await fleet.requireSettled();
    await fleet.runFor(6_000);
    const second = [...[...fleet.acknowledged.values()][1].keys()][0];
    for (const machine of fleet.machines) fleet.wipe(machine);
    await expectWaiting(fleet, fleet.machines[0], /which timeline 000002-\w+ continues/);
    restartWith(fleet, ["--quorate-auto-join-timeline="]);
    await fleet.requireSettled();
    expect((await fleet.keysOn(fleet.machines[0]))?.keys).toContain(second);
    await expectComplete(fleet);
  });
});

describe("replacement", { timeout: 60_000 }, () => {
  test("gives the member a new ID", async () => {
    const fleet = await formed();
    const [m1] = fleet.machines;
    const before = idOf(m1);
    fleet.wipe(m1);
    await fleet.requireSettled();
    expect(idOf(m1)).not.toBe(before);
    await expectComplete(fleet);
  });

  test.each(fullOr([2, 3], [2]))(
    "of the only listed member resumes after a crash with %i members in the cluster",
    async (count) => {
      const fleet = await formed({ size: 1 });
      const [m1, m2, m3] = [fleet.machines[0], fleet.addMachine(), fleet.addMachine()];
      fleet.start(m2, m3);
      await fleet.requireSettled();
      await fleet.runFor(6_000);
      fleet.wipe(m1);
      await fleet.world.scheduler.runUntil(() => m2.member?.membership.members().length === 2);
      fleet.halt(m1);
      await fleet.runFor(3_000);
      // Without the learner, the state is that of a leader failure between the two changes.
      const learner = m2.member?.membership.members().find(({ isLearner }) => isLearner);
      if (count === 2) await fleet.world.scheduler.run(Promise.resolve(m2.member?.changes.remove(learner?.id ?? 0n)));
      expect(m2.member?.membership.members()).toHaveLength(count);
      fleet.start(m1);
      await expectComplete(fleet);
    },
  );

  test("follows the rollback of a volume", async () => {
    const fleet = await formed();
    fleet.expectedErrors.push(LogMismatchError);
    const [follower] = fleet.machines.filter(({ member }) => member?.raft.leaderId !== member?.memberId);
    const [before, copy] = [idOf(follower), new VirtualDrive({ seed: 1 })];
    copyContents(follower.drive.root, copy.root);
    await fleet.runFor(1_000);
    follower.kill();
    follower.drive = copy;
    fleet.start(follower);
    await fleet.requireSettled();
    expect(idOf(follower)).not.toBe(before);
    expect(quarantined(follower)).toHaveLength(1);
    await expectComplete(fleet);
  });

  test("spares the voters that a rolled-back volume does not know", async () => {
    const fleet = await formed({ size: 1 });
    const [m1, m2, m3] = [fleet.machines[0], fleet.addMachine(), fleet.addMachine()];
    const copy = new VirtualDrive({ seed: 1 });
    copyContents(m1.drive.root, copy.root);
    fleet.start(m2, m3);
    await fleet.requireSettled();
    await fleet.runFor(1_000);
    const written = [...[...fleet.acknowledged.values()][0].keys()];
    for (const machine of fleet.machines) fleet.halt(machine);
    m1.drive = copy;
    fleet.start(m1, m2);
    await expectWaiting(fleet, m2, /does not list this member/);
    fleet.start(m3);
    await fleet.runFor(10_000);
    expect([...((await fleet.keysOn(m2))?.keys ?? [])]).toEqual(expect.arrayContaining(written));
    await fleet.finish();
  });

  test("leaves a member that responds at the peer URL", async () => {
    const fleet = await formed();
    const [m1, m2] = fleet.machines;
    const twin = fleet.addMachine();
    const copied = [`--initial-advertise-peer-urls=${m2.peerUrl}`, `--advertise-client-urls=${m2.clientUrl}`];
    twin.flags = [...twin.flags, "--name=m2", ...copied];
    fleet.start(twin);
    await expectWaiting(fleet, twin, /another member responds/);
    expect(m1.member?.membership.member(idOf(m2))).toBeDefined();
    expect(await fleet.finish()).toEqual([]);
  });

  test("leaves a partitioned member that responds to clients", async () => {
    const fleet = await formed();
    const [m1, m2, m3] = fleet.machines;
    for (const { host } of [m1, m3]) fleet.world.internet.cut(m2.host, host);
    const twin = fleet.addMachine();
    twin.flags = [...twin.flags, "--name=m2", `--initial-advertise-peer-urls=${m2.peerUrl}`];
    fleet.start(twin);
    await expectWaiting(fleet, twin, /still responds at/);
    expect(await fleet.finish()).toEqual([]);
  });

  test("does not join a cluster that only had a member at the same address", async () => {
    const fleet = await formed();
    const [m1, , m3] = fleet.machines;
    const id = idOf(m3);
    m3.flags = [...m3.flags, `--initial-cluster=m3=${m3.peerUrl},m4=http://10.0.0.4:2380`];
    fleet.wipe(m3);
    await expectWaiting(fleet, m3, /has none of the other members of --initial-cluster/);
    expect(m1.member?.membership.member(id)).toBeDefined();
    expect(await fleet.finish()).toEqual([]);
  });

  test("by --quorate-repair serves clients only after the promotion", async () => {
    const fleet = await formed({ flags: ["--quorate-repair", "--snapshot-count=10000"] });
    const [, m2] = fleet.machines;
    const before = idOf(m2);
    fleet.halt(m2);
    const disk = new VirtualDisk(m2.drive, new VirtualClock(fleet.world.scheduler));
    flipBit(disk, `${dataDir}/member/wal/0000000000000000-0000000000000000.wal`, m2.clientUrl);
    await fleet.world.scheduler.run(m2.boot());
    expect(idOf(m2)).not.toBe(before);
    expect(m2.member?.raft.isLearner).toBe(false);
    await expectComplete(fleet);
  });

  test.each(fullOr([1, 2], [2]))(
    "keeps the old member while another learner takes the only place (own limit: %d)",
    async (limit) => {
      const fleet = await formed();
      const [m1, , m3] = fleet.machines;
      const id = idOf(m3);
      await fleet.world.scheduler.run(Promise.resolve(m1.member?.changes.add(["http://10.0.0.9:2380"], true)));
      m3.flags = [...m3.flags, `--max-learners=${limit}`];
      fleet.wipe(m3);
      await expectWaiting(fleet, m3, /too many learner.*etcdctl member remove/);
      expect(m1.member?.membership.member(id)).toBeDefined();
      expect(await fleet.finish()).toEqual([]);
    },
  );

  test.each(fullOr([0, 1], [1]))(
    "joins beside another learner only when told to, if %d of two voters have the flag",
    async (count) => {
      const fleet = await formed({ flags: [withoutFlag, "--max-learners=2"] });
      const [m1, m2, m3] = fleet.machines;
      const { scheduler } = fleet.world;
      const id = idOf(m3);
      const other = await scheduler.run(Promise.resolve(m1.member?.changes.add(["http://10.0.0.9:2380"], true)));
      for (const machine of [m3, m2].slice(0, 1 + count)) {
        machine.flags = [...machine.flags, "--quorate-auto-join"];
        fleet.halt(machine);
        fleet.start(machine);
      }
      await fleet.runFor(3_000);
      fleet.wipe(m3);
      await expectWaiting(fleet, m3, /may not allow another.*member remove.*member add m3 --learner/);
      await scheduler.run(Promise.resolve(m1.member?.changes.remove(id)));
      await scheduler.run(Promise.resolve(m1.member?.changes.add([m3.peerUrl], true)));
      await fleet.runFor(25_000);
      expect(m3.isServing).toBe(true);
      await scheduler.run(Promise.resolve(m1.member?.changes.remove(other?.id ?? 0n)));
      await expectComplete(fleet);
    },
  );

  test("names the remedy if the quorum needs this member, which was added as a voter", async () => {
    const fleet = await formed({ size: 1 });
    const added = fleet.addMachine();
    await fleet.world.scheduler.run(Promise.resolve(fleet.machines[0].member?.changes.add([added.peerUrl], false)));
    fleet.start(added);
    await expectWaiting(fleet, added, /a voter that has not started.*--join=/);
    expect(await fleet.finish()).toEqual([]);
  });

  test("names the remedy if the quorum needs this member, whose initial directory was never installed", async () => {
    const fleet = new Fleet({ seed: 1, size: 3 });
    const [m1, m2] = fleet.machines;
    // Like a recovered member, m1 has the data of a cluster whose other members have not started.
    m1.flags = [...m1.flags, withoutFlag];
    fleet.start(m1);
    await fleet.runFor(3_000);
    fleet.start(m2);
    await expectWaiting(fleet, m2, /a voter that has not started.*quorate recover send/);
    expect(await fleet.finish()).toEqual([]);
  });

  test("does not add a second member with one name", async () => {
    const fleet = await formed();
    const [m1, , m3] = fleet.machines;
    const moved = fleet.addMachine();
    moved.flags = [...moved.flags, "--name=m2", `--initial-cluster=m1=${m1.peerUrl},m3=${m3.peerUrl}`];
    fleet.start(moved);
    await expectWaiting(fleet, moved, /the member named m2 has another peer URL/);
    expect(await fleet.finish()).toEqual([]);
  });
});

describe("a learner that was added without the flag", { timeout: 60_000 }, () => {
  /** Returns after the learner has restarted with the flag. */
  async function addLearner(fleet: Fleet, isListed = false): Promise<Machine> {
    const learner = fleet.addMachine();
    const list = `--initial-cluster=${initialClusterOf(fleet.machines)}`;
    const flags = [...learner.flags, ...(isListed ? [list] : []), "--quorate-auto-join"];
    await fleet.world.scheduler.run(Promise.resolve(fleet.machines[0].member?.changes.add([learner.peerUrl], true)));
    learner.flags = [...flags, list, withoutFlag, "--initial-cluster-state=existing"];
    fleet.start(learner);
    await fleet.runFor(3_000);
    fleet.halt(learner);
    learner.flags = flags;
    await fleet.world.scheduler.run(learner.boot());
    fleet.start(learner);
    return learner;
  }

  test("is not removed by a rolled-back volume that does not know it", async () => {
    const fleet = await formed({ size: 1 });
    const [m1] = fleet.machines;
    const [volume, copy] = [m1.drive, new VirtualDrive({ seed: 1 })];
    copyContents(volume.root, copy.root);
    const learner = await addLearner(fleet);
    const id = idOf(learner);
    for (const drive of [copy, volume]) {
      for (const machine of fleet.machines) fleet.halt(machine);
      m1.drive = drive;
      fleet.start(m1, learner);
      await fleet.runFor(12_000);
    }
    expect(idOf(learner)).toBe(id);
    await fleet.finish();
  });

  test("stays a learner, and does not rejoin after its removal", async () => {
    const fleet = await formed();
    const learner = await addLearner(fleet);
    const id = idOf(learner);
    await fleet.runFor(15_000);
    expect([learner.isServing, learner.member?.raft.isLearner]).toEqual([true, true]);
    fleet.halt(learner);
    await fleet.world.scheduler.run(Promise.resolve(fleet.machines[0].member?.changes.remove(id)));
    fleet.start(learner);
    await expectWaiting(fleet, learner, /removed as a learner that an operator had added/);
    expect(await fleet.finish()).toEqual([]);
  });

  test.each([
    ["it is not listed", [], false],
    ["no voter has the flag", [withoutFlag], true],
  ])("is replaced only after its removal if %s", async (_, flags, isListed) => {
    const fleet = await formed({ flags });
    const learner = await addLearner(fleet, isListed);
    const id = idOf(learner);
    fleet.wipe(learner);
    await expectWaiting(fleet, learner, /is a learner, and its replacement would become a voter/);
    await fleet.world.scheduler.run(Promise.resolve(fleet.machines[0].member?.changes.remove(id)));
    await expectComplete(fleet);
  });
});

describe("among voters without the flag, a new member", { timeout: 60_000 }, () => {
  async function join(flags: readonly string[]): Promise<[Fleet, Machine]> {
    const fleet = await formed({ flags: [withoutFlag] });
    const joiner = fleet.addMachine();
    joiner.flags = [...joiner.flags, "--quorate-auto-join", ...flags];
    fleet.start(joiner);
    return [fleet, joiner];
  }

  test("is not added if nothing listens at its peer URL", async () => {
    const [fleet, joiner] = await join(["--listen-peer-urls=http://10.0.0.4:2390"]);
    await expectWaiting(fleet, joiner, /cannot reach its own peer URL/);
    expect(fleet.machines[0].member?.membership.members()).toHaveLength(3);
    expect(await fleet.finish()).toEqual([]);
  });

  test("gives up the learner's place if only its own machine reaches its peer URL", async () => {
    const url = "http://127.0.0.1:2390";
    const [fleet, joiner] = await join([`--listen-peer-urls=${url}`, `--initial-advertise-peer-urls=${url}`]);
    await expectWaiting(fleet, joiner, /no voter has connected to/);
    await fleet.runFor(5_000);
    expect(fleet.machines[0].member?.membership.members()).toHaveLength(3);
    expect(await fleet.finish()).toEqual([]);
  });
});

describe("a removed member", { timeout: 120_000 }, () => {
  test("that was down keeps its data in quarantine and rejoins without exiting", async () => {
    const fleet = await formed();
    const [m1, m2] = fleet.machines;
    const id = idOf(m2);
    fleet.halt(m2);
    await fleet.runFor(3_000);
    await fleet.world.scheduler.run(Promise.resolve(m1.member?.changes.remove(id)));
    fleet.start(m2);
    await fleet.requireSettled();
    expect(m2.boots).toBe(2);
    expect(quarantined(m2)).toHaveLength(1);
    await expectComplete(fleet);
  });

  test("that was still a learner waits like one that served", async () => {
    const fleet = await formed();
    const [{ member }, joiner] = [fleet.machines[0], fleet.addMachine()];
    fleet.start(joiner);
    const learner = () => member?.membership.members().find(({ isLearner, name }) => isLearner && name !== "");
    await fleet.world.scheduler.runUntil(() => learner() !== undefined);
    await fleet.world.scheduler.run(Promise.resolve(member?.changes.remove(learner()?.id ?? 0n)));
    await expectWaiting(fleet, joiner, /removed while it was running/);
    expect(await fleet.finish()).toEqual([]);
  });

  test("that is stopped right after its removal waits like one that has exited", async () => {
    const fleet = await formed();
    const [, , m3] = fleet.machines;
    // The request completes when m3 has applied its own removal.
    await fleet.world.scheduler.run(Promise.resolve(m3.member?.changes.remove(idOf(m3))));
    await fleet.world.scheduler.run(m3.stop());
    fleet.start(m3);
    await expectWaiting(fleet, m3, /removed while it was running/);
    expect(await fleet.finish()).toEqual([]);
  });

  test.each(["the delay has passed", "an operator adds it"])("that was running rejoins when %s", async (event) => {
    const fleet = await formed();
    const [m1, , m3] = fleet.machines;
    await fleet.world.scheduler.run(Promise.resolve(m1.member?.changes.remove(idOf(m3))));
    await expectWaiting(fleet, m3, /removed while it was running.*etcdctl member add m3/);
    expect(quarantined(m3)).toEqual([]);
    if (event === "an operator adds it") {
      await fleet.world.scheduler.run(Promise.resolve(m1.member?.changes.add([m3.peerUrl], true)));
    } else if (m3.platform !== undefined) {
      m3.platform.clock.wallOffsetMs += rejoinDelayMs;
    }
    await expectComplete(fleet);
    expect(quarantined(m3)).toHaveLength(1);
  });
});
