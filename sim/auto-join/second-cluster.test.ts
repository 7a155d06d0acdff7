import { describe, expect, test } from "vitest";
import { formatId } from "../../src/membership/member.ts";
import { VirtualClock, VirtualDisk } from "../../src/platform/virtual/index.ts";
import { FencedError } from "../../src/server/contract/start-error.ts";
import { everyNth, fullOr } from "../../test/support/counts.ts";
import { dataDir, type Machine } from "../world/machine.ts";
import { Fleet } from "./fleet.ts";
import { isWaitingFor, publish, replaceCluster, type Scenario, serve, setAutoJoin } from "./revivals.ts";

const recovery: Scenario = { seed: 1, size: 3, replacement: "recovery", isDisjoint: false };
/** Longer than a report is valid. */
const expiryMs = 15_000;

async function expectWaiting(fleet: Fleet, machines: readonly Machine[], reason = "has a quorum at"): Promise<void> {
  await fleet.runFor(expiryMs);
  const waiting = fleet.machines.filter((machine) => isWaitingFor(machine, reason));
  expect(waiting.map(({ name }) => name)).toEqual(machines.map(({ name }) => name));
}

/** For scenarios in which both clusters may acknowledge writes. No member may exit, and no cluster may lose a write. */
async function finishWithTwoClusters(fleet: Fleet): Promise<void> {
  expect((await fleet.finish()).filter((problem) => !problem.endsWith("while another cluster exists"))).toEqual([]);
}

function diskOf({ world }: Fleet, { drive }: Machine): VirtualDisk {
  return new VirtualDisk(drive, new VirtualClock(world.scheduler));
}

/** The name and state of each member in the machine's gauge. */
async function reportedBy(fleet: Fleet, machine: Machine): Promise<string[]> {
  const samples = (await fleet.metricsOf(machine)).samples("quorate_network_second_cluster_peers");
  return samples.map(({ labels }) => `${labels["remote_member"]?.split("=")[0]} ${labels["remote_state"]}`).sort();
}

/** Two clusters of one member each, which only the DNS name links. Both are down. */
async function unlistedClusters(): Promise<Fleet> {
  const fleet = new Fleet({ seed: 1, size: 1, flags: ["--quorate-auto-join-dns-name=peers"] });
  const m2 = fleet.addMachine();
  m2.flags = [...m2.flags, `--initial-cluster=m2=${m2.peerUrl}`];
  for (const machine of fleet.machines) {
    publish(fleet, [machine]);
    await serve(fleet, [machine]);
    fleet.halt(machine);
    fleet.abandon();
  }
  publish(fleet, fleet.machines);
  return fleet;
}

describe("a cluster that starts", { timeout: 60_000 }, () => {
  test("waits and is reported until the other cluster stops", async () => {
    const { fleet, current, retained } = await replaceCluster(recovery);
    await serve(fleet, current);
    fleet.start(...retained);
    const [old, recovered] = [...fleet.acknowledged.keys()].map(formatId);
    await expectWaiting(fleet, retained, `data of cluster ${old}, but cluster ${recovered} has a quorum at m1=`);
    expect(await reportedBy(fleet, current[0])).toEqual(["m2 waiting", "m3 waiting"]);
    expect(await reportedBy(fleet, retained[0])).toEqual(["m1 serving"]);
    expect(current[0].log.lines().join("\n")).toMatch(new RegExp(`of a second cluster .*${recovered} .*m2=.*${old}`));
    expect(fleet.problems).toEqual([]);

    fleet.halt(current[0]);
    await fleet.runFor(expiryMs);
    expect(retained.map(({ isServing }) => isServing)).toEqual([true, true]);
    expect(await reportedBy(fleet, retained[0])).toEqual([]);
    fleet.start(...current);
    await expectWaiting(fleet, current);
    await finishWithTwoClusters(fleet);
  });

  test("keeps waiting while a member of the other cluster restarts, or a report is lost", async () => {
    const { fleet, current, retained } = await replaceCluster(recovery);
    await serve(fleet, retained);
    fleet.start(...current);
    for (const machine of everyNth(2, retained)) {
      await expectWaiting(fleet, current);
      machine.kill();
      await fleet.runFor(4_000);
      await serve(fleet, retained);
    }
    for (const { host } of retained) fleet.world.internet.cut(current[0].host, host);
    await fleet.runFor(5_000);
    fleet.world.internet.healAll();
    await expectWaiting(fleet, current);
    expect(await fleet.finish()).toEqual([]);
  });

  test("waits even if it needs no election, and only DNS leads to the other cluster", async () => {
    const fleet = await unlistedClusters();
    const [m1, m2] = fleet.machines;
    await serve(fleet, [m2]);
    fleet.start(m1);
    await expectWaiting(fleet, [m1]);
    expect(await reportedBy(fleet, m2)).toEqual(["m1 waiting"]);
    expect(await fleet.finish()).toEqual([]);
  });

  test("does not serve together with a cluster that starts at the same time", async () => {
    const fleet = await unlistedClusters();
    fleet.start(...fleet.machines);
    await fleet.runFor(expiryMs);
    expect(fleet.machines.map(({ isServing }) => isServing)).toContain(false);
    await finishWithTwoClusters(fleet);
  });

  test.each(fullOr([false, true], [true]))(
    "serves beside an old member without a quorum (open to clients: %s)",
    async (isOpen) => {
      const { fleet, current, retained } = await replaceCluster({ ...recovery, replacement: "installation" });
      await serve(fleet, current);
      fleet.halt(current[0]);
      if (isOpen) await serve(fleet, retained);
      fleet.halt(retained[1]);
      fleet.start(retained[0]);
      await fleet.runFor(1_000);
      await serve(fleet, current);
      await fleet.runFor(expiryMs);
      expect(await reportedBy(fleet, current[0])).toEqual(["m2 no-quorum"]);
      await finishWithTwoClusters(fleet);
    },
  );

  test("serves beside a member without a quorum whose cluster was created later", async () => {
    const { fleet, current, retained } = await replaceCluster({ ...recovery, size: 5 });
    await serve(fleet, current);
    for (const machine of current) fleet.halt(machine);
    fleet.start(current[0]);
    await serve(fleet, retained);
    for (const machine of retained) machine.kill();
    await serve(fleet, retained);
    expect(await reportedBy(fleet, retained[0])).toEqual(["m1 no-quorum"]);
    await finishWithTwoClusters(fleet);
  });

  test("serves its data after the members ran once without their volumes", async () => {
    const fleet = new Fleet({ seed: 1, size: 3 });
    const { machines } = fleet;
    await serve(fleet, machines);
    const [clusterId, volumes] = [machines[0].member?.clusterId, machines.map(({ drive }) => drive)];
    for (const machine of machines) fleet.wipe(machine);
    await serve(fleet, machines);
    for (const [at, machine] of machines.entries()) {
      machine.kill();
      machine.drive = volumes[at];
      fleet.start(machine);
      await fleet.runFor(8_000);
    }
    expect(machines.map(({ member }) => member?.clusterId)).toEqual([clusterId, clusterId, clusterId]);
    await finishWithTwoClusters(fleet);
  });

  test.each(["superseded-by-ab", "superseded-by-ab-while-serving"])(
    "honors %s of an earlier release, and ignores that release's other records",
    async (marker) => {
      const fleet = new Fleet({ seed: 1, size: 1 });
      const [m1] = fleet.machines;
      await serve(fleet, [m1]);
      fleet.halt(m1);
      const disk = diskOf(fleet, m1);
      for (const [name, text] of [
        [marker, ""],
        ["first-served.json", '{"atMs":1,"createdBy":"operator"}'],
        ["auto-join.json", '{"isNewCluster":true,"supersededBy":"ab"}'],
      ]) {
        const file = disk.open(`${dataDir}/member/${name}`, "create");
        file.truncate(0);
        file.writeSync(Buffer.from(text), 0);
        file.close();
      }
      fleet.start(m1);
      await expectWaiting(fleet, [m1], "cluster ab has superseded");
      disk.remove(`${dataDir}/member/${marker}`);
      await serve(fleet, [m1]);
      expect(await fleet.finish()).toEqual([]);
    },
  );
});

describe("a cluster that serves", { timeout: 60_000 }, () => {
  test.each(fullOr([false, true], [true]))("outlasts a copy that has served (with the flag: %s)", async (hadFlag) => {
    const { fleet, current, retained } = await replaceCluster(recovery);
    await serve(fleet, retained);
    for (const { host } of retained) fleet.world.internet.cut(current[0].host, host);
    setAutoJoin(current, hadFlag);
    await serve(fleet, current);
    fleet.halt(current[0]);
    fleet.world.internet.healAll();
    setAutoJoin(current, true);
    fleet.start(...current);
    await expectWaiting(fleet, current);
    expect(retained.map(({ isServing }) => isServing)).toEqual([true, true]);
    await finishWithTwoClusters(fleet);
  });

  test("reports a cluster that was bootstrapped during a partition, until its member joins", async () => {
    const fleet = new Fleet({ seed: 1, size: 1 });
    const [m1, ...unlisted] = [fleet.machines[0], fleet.addMachine(), fleet.addMachine()];
    fleet.start(...fleet.machines);
    await fleet.requireSettled();
    for (const { host } of unlisted) fleet.world.internet.cut(m1.host, host);
    fleet.wipe(m1);
    await serve(fleet, fleet.machines);
    fleet.world.internet.healAll();
    await serve(fleet, fleet.machines);
    expect(await reportedBy(fleet, m1)).toEqual(["m2 serving", "m3 serving"]);
    expect(await reportedBy(fleet, unlisted[0])).toEqual(["m1 serving"]);
    fleet.wipe(m1);
    await fleet.runFor(expiryMs);
    await fleet.requireSettled();
    for (const machine of fleet.machines) expect(await reportedBy(fleet, machine)).toEqual([]);
    await finishWithTwoClusters(fleet);
  });

  test("keeps reporting a cluster to which only DNS leads", async () => {
    const fleet = await unlistedClusters();
    const [m1, m2] = fleet.machines;
    await serve(fleet, [m1]);
    fleet.start(m2);
    await expectWaiting(fleet, [m2]);
    m2.kill();
    publish(fleet, []);
    await fleet.world.scheduler.run(m2.boot());
    publish(fleet, [m1, m2]);
    await fleet.runFor(2 * expiryMs);
    expect(await reportedBy(fleet, m1)).toEqual(["m2 serving"]);
    await finishWithTwoClusters(fleet);
  });

  test("neither stops for a report of an earlier release, nor stores it, nor sends what would stop that release", async () => {
    const fleet = new Fleet({ seed: 1, size: 1 });
    const [m1] = fleet.machines;
    await serve(fleet, [m1]);
    const files = diskOf(fleet, m1).list(`${dataDir}/member`);
    const [clusterId, list] = [formatId(m1.member?.clusterId ?? 0n), `m1=${m1.peerUrl}`];
    const common = { initialCluster: list, dnsName: "", hasQuorum: true };
    const firstServed = { atMs: 2 ** 50, createdBy: "operator", replaces: clusterId };
    for (let number = 0; number < 65; number++) {
      const report = { ...common, clusterId: "ab", member: `x"${number}=http://x:1`, firstServed, servingSinceMs: 1 };
      const response: unknown = JSON.parse(await fleet.fetch(m1.peerUrl, "/quorate/join/report", report));
      expect(response).toEqual({ ...common, clusterId, member: list, servingSinceMs: expect.any(Number) as unknown });
    }
    expect(await reportedBy(fleet, m1)).toHaveLength(64);
    await fleet.runFor(expiryMs);
    expect(await reportedBy(fleet, m1)).toEqual([]);
    expect(diskOf(fleet, m1).list(`${dataDir}/member`)).toEqual(files);
    expect(await fleet.finish()).toEqual([]);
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

test("a majority keeps its writes beside a lagging member that was forced, and serves once that stops", async () => {
  const fleet = new Fleet({ seed: 1, size: 3 });
  const [forced, ...majority] = fleet.machines;
  fleet.expectedErrors.push(FencedError);
  await serve(fleet, fleet.machines);
  fleet.halt(forced);
  await fleet.runFor(8_000);
  for (const machine of majority) fleet.halt(machine);
  for (const host of fleet.world.clientHosts) fleet.world.internet.cut(host, forced.host);
  forced.flags = [...forced.flags, "--quorate-auto-join=false", "--force-new-cluster"];
  await serve(fleet, [forced]);
  fleet.start(...majority);
  await fleet.runFor(10_000);
  expect(majority.map(({ isServing }) => isServing)).toEqual([false, false]);
  fleet.halt(forced);
  await serve(fleet, majority);
  expect(await fleet.finish()).toEqual([]);
}, 60_000);
