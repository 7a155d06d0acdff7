import { expect, test } from "vitest";
import { VirtualClock, VirtualDisk } from "../../src/platform/virtual/index.ts";
import { defaultPageSize, encodeNewFile } from "../../src/storage/bbolt/format.ts";
import { dataDir, type Machine } from "../world/machine.ts";
import { Fleet } from "./fleet.ts";

const restoreFlags = ["--quorate-backup-url=s3://simulated/etcd", "--quorate-auto-join-restore"];
const directories = ["--data-dir=/var/lib/etcd", "--wal-dir=/mnt/fast/wal"];

/** A power failure may lose the entries of these directories, and with them all data. */
function unsyncedParents({ drive }: Machine): string[] {
  return ["/", "/var", "/var/lib", "/mnt", "/mnt/fast"].filter((path) => drive.find(path)?.pending.length !== 0);
}

test.each([
  ["bootstrap", 1, []],
  ["restore", 1, restoreFlags],
  ["replacement", 3, []],
])("the directories are durable when a member serves after a %s", { timeout: 60_000 }, async (_, size, flags) => {
  const fleet = new Fleet({ seed: 1, size, flags: [...directories, ...flags] });
  const [m1] = fleet.machines;
  fleet.start(...fleet.machines);
  await fleet.runFor(9_000);
  fleet.wipe(m1);
  await fleet.requireSettled();
  expect(unsyncedParents(m1)).toEqual([]);
  expect(await fleet.finish()).toEqual([]);
});

test("a restore and a quarantine keep the WAL directory, which may be a mount point", { timeout: 60_000 }, async () => {
  const fleet = new Fleet({ seed: 1, size: 3, flags: ["--wal-dir=/wal", ...restoreFlags] });
  const { machines, world } = fleet;
  const [m1, m2] = machines;
  fleet.start(...machines);
  await fleet.runFor(9_000);
  for (const machine of machines) fleet.wipe(machine);
  const disk = () => new VirtualDisk(m1.drive, new VirtualClock(world.scheduler));
  disk().makeDirectory("/wal/lost+found");
  const mountPoint = m1.drive.find("/wal");
  await fleet.requireSettled();
  const id = m1.member?.memberId ?? 0n;
  fleet.halt(m1);
  await fleet.runFor(6_000);
  await world.scheduler.run(Promise.resolve(m2.member?.changes.remove(id)));
  fleet.start(m1);
  await fleet.requireSettled();
  expect(m1.drive.find("/wal") === mountPoint).toBe(true);
  const [quarantine] = disk()
    .list("/wal")
    .filter((name) => name.endsWith(".broken"));
  expect(disk().list(`/wal/${quarantine}`)).toEqual([expect.stringMatching(/\.wal$/)]);
  expect(await fleet.finish()).toEqual([]);
});

test.each([true, false])(
  "a torn first write of the database is repeated (auto-join: %s)",
  { timeout: 60_000 },
  async (isOn) => {
    const newFile = encodeNewFile(defaultPageSize);
    const withoutPage = (page: number) => newFile.slice().fill(0, page * defaultPageSize, (page + 1) * defaultPageSize);
    const torn = [new Uint8Array(512), newFile.slice(0, 512), withoutPage(3)];
    const fleet = new Fleet({ seed: 1, size: torn.length, flags: [`--quorate-auto-join=${isOn}`] });
    for (const [at, { drive }] of fleet.machines.entries()) {
      const disk = new VirtualDisk(drive, new VirtualClock(fleet.world.scheduler));
      disk.makeDirectory(`${dataDir}/member/snap`);
      const file = disk.open(`${dataDir}/member/snap/db`, "createNew");
      file.writeSync(torn[at], 0);
      file.close();
    }
    fleet.start(...fleet.machines);
    await fleet.requireSettled();
    expect(await fleet.finish()).toEqual([]);
  },
);
