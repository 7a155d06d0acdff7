import { expect, test } from "vitest";
import type { Machine } from "../world/machine.ts";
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
