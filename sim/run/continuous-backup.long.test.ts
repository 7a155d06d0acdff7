/** Continuous backup of three members in virtual time: which member uploads, and what happens during a store outage. */
import { describe, expect, test } from "vitest";
import { writeOrigin } from "../../src/backup/repository/origin.ts";
import { summarizeTimelines } from "../../src/backup/repository/timeline-summary.ts";
import { methods } from "../../src/client/methods.ts";
import { planRestore, type RestoreTarget } from "../../src/offline/restore/restore-plan.ts";
import { runPlan } from "../cli/run-seed.ts";
import { drawPlan } from "../plan/draw.ts";
import { dataDir, type Machine } from "../world/machine.ts";
import { World } from "../world/world.ts";
import { flagsOf, initialClusterOf } from "./recover-machines.ts";
import { restoreTarget, toolPlatform } from "./restored-repository.ts";

/** Runs the members; resolves when all serve. */
type Boot = (world: World, machines: readonly Machine[]) => Promise<unknown>;

const bootTogether: Boot = ({ scheduler }, machines) => scheduler.run(Promise.all(machines.map((each) => each.boot())));

const bootOnSlowStore: Boot = async (world, machines) => {
  const endFault = world.backupStore.inject("slow");
  await bootTogether(world, machines);
  await world.scheduler.runFor(8_000);
  endFault();
};

async function startCluster(flags: readonly string[] = [], { seed = 1, boot = bootTogether } = {}) {
  const world = new World({ seed, onEnd: (_, ending) => expect.unreachable(JSON.stringify(ending)) });
  const { scheduler } = world;
  const machines = ["m1", "m2", "m3"].map((name) => world.addMachine(name));
  const shared = [`--initial-cluster=${initialClusterOf(machines)}`, "--quorate-backup-url=s3://simulated", ...flags];
  for (const machine of machines) machine.flags = flagsOf(machine, shared);
  await boot(world, machines);
  const store = world.backupStore.open(toolPlatform(world));
  const running = (): Machine[] => machines.filter(({ isServing }) => isServing);
  let written = 0;
  const cluster = {
    world,
    machines,
    uploaders: () => running().filter(({ backup }) => backup?.isUploader),
    timelines: async () => (await scheduler.run(summarizeTimelines(store))).summaries.map(({ timeline }) => timeline),
    async write(count: number, pauseMs = 0, through = running()[0]): Promise<void> {
      const { client } = world.connect([through.clientUrl]);
      for (const end = written + count; written < end; written++) {
        await scheduler.run(client.call(methods.put, { key: Buffer.from(`key${written}`) }, { timeoutMs: 5_000 }));
        await scheduler.runFor(pauseMs);
      }
      client.close();
    },
    async settle(): Promise<void> {
      const isSettled = () =>
        running().every(({ backup }) => backup?.lagMs === 0 && backup.window?.to.revision === written + 1);
      for (let seconds = 0; seconds < 90 && !isSettled(); seconds++) await scheduler.runFor(1_000);
      expect(isSettled()).toBe(true);
    },
    plan: (target: RestoreTarget) => scheduler.run(planRestore({ store, identities: [] }, target)),
    async restoredCount(target: RestoreTarget = { kind: "latest" }): Promise<number> {
      return (await scheduler.run(restoreTarget(world, { store, identities: [] }, target))).result.count;
    },
  };
  await cluster.settle();
  return cluster;
}

test("one member uploads, an idle cluster uploads nothing, and another member takes over", async () => {
  const cluster = await startCluster();
  const { scheduler, backupStore } = cluster.world;
  await cluster.write(40, 200);
  await cluster.settle();
  expect(cluster.uploaders()).toHaveLength(1);
  const { puts } = backupStore;
  // A manifest, a base with its record, and a segment per second.
  expect(puts).toBeLessThan(16);
  const leader = cluster.machines.find(({ member }) => member?.raft.isLeader)!;
  await scheduler.run(leader.member!.transferLeadership());
  await scheduler.runFor(20_000);
  expect(backupStore.puts).toBe(puts);
  cluster.uploaders()[0].kill();
  await scheduler.runFor(3_000);
  await cluster.write(30, 200);
  expect(cluster.uploaders()).toHaveLength(1);
  await cluster.write(15, 200);
  for (const machine of cluster.machines) machine.kill();
  expect(await cluster.restoredCount()).toBeGreaterThanOrEqual(85 - 6);
  expect(await cluster.timelines()).toHaveLength(1);
});

test("members that start on a slow store agree on one timeline", async () => {
  let hasRaced = false;
  // Which seeds race depends on the number of requests.
  for (let seed = 1; seed <= 4 || (!hasRaced && seed <= 40); seed++) {
    const cluster = await startCluster([], { seed, boot: bootOnSlowStore });
    await cluster.write(5);
    await cluster.settle();
    expect(await cluster.timelines()).toHaveLength(1);
    expect(await cluster.restoredCount()).toBe(5);
    hasRaced ||=
      [...cluster.world.backupStore.objects.keys()].filter((key) => key.endsWith("timeline.json")).length > 1;
  }
  expect(hasRaced, "the members raced for at least one seed").toBe(true);
});

test("after an outage the members catch up from the WAL, with the times of the writes", async () => {
  const cluster = await startCluster(["--snapshot-count=10", "--snapshot-catchup-entries=2"]);
  const { scheduler, backupStore } = cluster.world;
  const endFault = backupStore.inject("down");
  await cluster.write(40, 100);
  const timeMs = cluster.machines[0].platform!.clock.now();
  await scheduler.runFor(100);
  await cluster.write(40, 100);
  for (const { backup, member } of cluster.machines) {
    expect(backup?.lagMs).toBeGreaterThan(8_000);
    expect(member?.committedLog.firstIndexInMemory).toBeGreaterThan(60);
  }
  endFault();
  await cluster.settle();
  expect(await cluster.timelines()).toHaveLength(1);
  expect(await cluster.restoredCount({ kind: "time", timeMs })).toBe(40);
  expect(await cluster.restoredCount()).toBe(80);
});

test("a member that lacks the entries reports the gap and starts a timeline with a new base", async () => {
  const cluster = await startCluster(["--snapshot-count=10", "--snapshot-catchup-entries=2"]);
  const { scheduler } = cluster.world;
  await cluster.write(5);
  await cluster.settle();
  const [first, second, third] = cluster.machines;
  // The numbers of the timelines in the repository that it was once restored from say nothing about this one.
  const parent = { timeline: "000009-00000000", index: 1, revision: 1, reason: "restore" } as const;
  writeOrigin(third.platform!.disk, `${dataDir}/member`, { parent });
  await scheduler.run(third.stop());
  for (const machine of [first, second]) machine.kill();
  for (const machine of [first, second]) machine.flags = machine.flags.filter((flag) => !flag.includes("backup"));
  await scheduler.run(Promise.all([first.boot(), second.boot()]));
  await cluster.write(40, 20);
  const timeMs = first.platform!.clock.now();
  // It receives a snapshot instead of the entries.
  await scheduler.run(third.boot());
  for (let seconds = 0; seconds < 40 && third.backup?.window?.to.revision !== 46; seconds++)
    await scheduler.runFor(1_000);
  expect(third.backup?.totals.gaps).toBe(1);
  const [old, next] = await cluster.timelines();
  expect(next.parent).toMatchObject({ timeline: old.id, revision: 6, reason: "gap" });
  expect(await cluster.restoredCount()).toBe(45);
  await expect(cluster.restoredCount({ kind: "time", timeMs })).rejects.toThrow(/in a gap .* revision 6 /);
});

test("members that still have the entries close the gap that another member declared", async () => {
  const cluster = await startCluster(["--snapshot-count=10", "--snapshot-catchup-entries=2"]);
  const { scheduler } = cluster.world;
  const [first, second, third] = cluster.machines;
  await scheduler.run(third.stop());
  const flags = [first.flags, second.flags];
  for (const machine of [first, second]) machine.kill();
  for (const machine of [first, second]) machine.flags = machine.flags.filter((flag) => !flag.includes("backup"));
  await scheduler.run(Promise.all([first.boot(), second.boot()]));
  await cluster.write(40, 20);
  await scheduler.run(third.boot());
  await scheduler.runFor(40_000);
  await expect(cluster.restoredCount({ kind: "revision", revision: 20 })).rejects.toThrow("is not restorable");
  first.kill();
  first.flags = flags[0];
  await scheduler.run(first.boot());
  await scheduler.runFor(20_000);
  expect(await cluster.restoredCount({ kind: "revision", revision: 20 })).toBe(19);
  expect(await cluster.restoredCount()).toBe(40);
});

/** Each makes a member miss the writes of its cluster, and returns the function that ends this. */
const absences: Record<string, (world: World, machine: Machine) => () => void> = {
  isolated({ internet, machines }, { host }) {
    const others = machines.filter((other) => other.host !== host);
    for (const other of others) internet.cut(other.host, host);
    return () => others.forEach((other) => internet.heal(other.host, host));
  },
  paused(_, { platform }) {
    platform!.clock.pause();
    return () => platform!.clock.resume();
  },
  "unable to fsync"(_, { platform, member }) {
    platform!.disk.times.isSyncStalled = true;
    return () => {
      expect(member!.counters.diskWaitMs).toBeGreaterThan(10_000);
      platform!.disk.resumeSyncs();
    };
  },
};

describe.each(Object.entries(absences))("a member that is %s", (_, begin) => {
  test("does not report that the backup is complete", async () => {
    const cluster = await startCluster();
    const { scheduler, backupStore } = cluster.world;
    backupStore.inject("down");
    begin(cluster.world, cluster.machines[2]);
    await scheduler.runFor(8_000);
    await cluster.write(1);
    for (const { platform } of cluster.machines) platform!.clock.wallOffsetMs -= 3_600_000;
    await scheduler.runFor(72_000);
    expect(Math.min(...cluster.machines.map(({ backup }) => backup!.lagMs))).toBeGreaterThan(60_000);
  });

  test.each([true, false])(
    "does not stamp the writes with the time of its return; takeover: %s",
    async (isTakenOver) => {
      const cluster = await startCluster();
      const { scheduler, backupStore } = cluster.world;
      await scheduler.runFor(35_000);
      await cluster.write(1);
      await cluster.settle();
      const [uploader] = cluster.uploaders();
      const other = cluster.machines.find((machine) => machine !== uploader)!;
      const end = begin(cluster.world, uploader);
      await scheduler.runFor(15_000);
      const endOutage = isTakenOver ? undefined : backupStore.inject("down");
      await cluster.write(5, 1_000, other);
      const target = { kind: "time", timeMs: other.platform!.clock.now() } as const;
      await scheduler.runFor(20_000);
      end();
      endOutage?.();
      await scheduler.runFor(10_000);
      await cluster.write(1, 0, other);
      await cluster.settle();
      const { revision, warnings } = await cluster.plan(target);
      if (isTakenOver || warnings.length === 0) expect(revision).toBe(7);
    },
  );
});

test("a member that makes progress, but lags, does not report that the backup is complete", async () => {
  const cluster = await startCluster();
  const slow = cluster.machines.find(({ member }) => !member!.raft.isLeader)!;
  slow.platform!.disk.times.syncMs = 8_000;
  await cluster.write(
    100,
    500,
    cluster.machines.find((machine) => machine !== slow),
  );
  expect(slow.backup!.lagMs).toBeGreaterThan(5_000);
});

test.each([600_000, -600_000])("a restore warns of a time during which the clock was off by %i ms", async (byMs) => {
  const cluster = await startCluster();
  const { scheduler } = cluster.world;
  const clocks = cluster.machines.map(({ platform }) => platform!.clock);
  await cluster.write(2, 2_000);
  await scheduler.runFor(700_000);
  const earlyMs = clocks[0].now() - 690_000;
  await cluster.write(1, 2_000);
  for (const clock of clocks) clock.wallOffsetMs += byMs;
  await cluster.write(2, 2_000);
  const timeMs = clocks[0].now() - byMs;
  await cluster.write(2, 2_000);
  for (const clock of clocks) clock.wallOffsetMs -= byMs;
  await cluster.write(2, 2_000);
  await cluster.settle();
  expect((await cluster.plan({ kind: "time", timeMs })).warnings).toEqual([expect.stringContaining("clock jumped")]);
  expect(await cluster.plan({ kind: "time", timeMs: earlyMs })).toMatchObject({ revision: 3, warnings: [] });
});

test("under steady writes the members upload once a second, and rarely list the repository", async () => {
  const cluster = await startCluster();
  const { backupStore } = cluster.world;
  await cluster.write(70, 500);
  const { puts, lists } = backupStore;
  await cluster.write(240, 500);
  expect(backupStore.puts - puts).toBeGreaterThan(115);
  expect(backupStore.lists - lists).toBeLessThan(15);
});

test("a standby takes over in an idle cluster, and passes on a request for a base", async () => {
  const cluster = await startCluster();
  const { scheduler, backupStore } = cluster.world;
  cluster.uploaders()[0].kill();
  await scheduler.runFor(65_000);
  expect(cluster.uploaders()).toHaveLength(1);
  const standby = cluster.machines.find(({ backup }) => backup?.isUploader === false)!;
  const { url } = await scheduler.run(standby.backup!.takeBase());
  expect(url).toContain(`-${cluster.uploaders()[0].member!.memberId.toString(16)}.db`);
  expect([...backupStore.objects.keys()].filter((key) => key.endsWith(".db"))).toHaveLength(2);
});

test("bases are renewed, verified and expired", async () => {
  const cluster = await startCluster(["--quorate-backup-base-interval=3s", "--quorate-backup-retention=2"]);
  await cluster.write(70, 200);
  await cluster.settle();
  // The base of the last writes expires another one, which must not happen during the restore below.
  await cluster.world.scheduler.runFor(10_000);
  const keys = [...cluster.world.backupStore.objects.keys()];
  expect(keys.filter((key) => key.endsWith(".db")).length).toBeLessThanOrEqual(3);
  const { window, verification } = cluster.uploaders()[0].backup!;
  expect(window?.from.revision).toBeGreaterThan(20);
  expect(verification.succeededMs).toBeGreaterThan(0);
  expect(await cluster.restoredCount({ kind: "revision", revision: window!.from.revision + 1 })).toBe(
    window?.from.revision,
  );
});

test("under faults of members and store, restores to random revisions equal the model", async () => {
  const plan = drawPlan({ seed: 3, minutes: 0.15, members: 3, backup: true });
  expect(plan.faults.map(({ kind }) => kind)).toContain("storeFault");
  const { violations, backupsChecked } = await runPlan(plan, undefined);
  expect(violations).toEqual([]);
  expect(backupsChecked).toBeGreaterThanOrEqual(3);
});
