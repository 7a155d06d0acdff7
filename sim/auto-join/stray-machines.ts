/** A machine with stale, cloned or restored data boots repeatedly while a healthy cluster serves. */
import { VirtualDrive } from "../../src/platform/virtual/index.ts";
import { copyContents } from "../../test/support/copied-drive.ts";
import { recoverMachines } from "../run/recover-machines.ts";
import type { Machine } from "../world/machine.ts";
import { Fleet } from "./fleet.ts";
import { serve, setAutoJoin } from "./revivals.ts";

export const strayKinds = [
  "a stale volume of an earlier cluster",
  "a stale volume of a removed member",
  "a stale volume of the former sole voter",
  "a clone of a stopped member",
  "a clone after --force-new-cluster",
  "a restored copy at a member's URL",
  "a restored copy at a removed member's URL",
  "a clone of a running member",
] as const;

type StrayKind = (typeof strayKinds)[number];

function copyOfDrive({ drive }: Machine): VirtualDrive {
  const copy = new VirtualDrive({ seed: 1 });
  copyContents(drive.root, copy.root);
  return copy;
}

/** One seeded run. No healthy member may exit, and each must acknowledge writes, also after a rolling restart. */
export async function bootStrayMachine(kind: StrayKind, seed: number): Promise<readonly string[]> {
  const fleet = new Fleet({ seed, size: 1 });
  const { random, problems, world } = fleet;
  const healthy = [fleet.addMachine(), fleet.addMachine(), fleet.addMachine()];
  const stray = await prepare(fleet, kind, healthy);
  const clusterId = healthy[0].member?.clusterId ?? 0n;
  const writes = fleet.acknowledged.get(clusterId) ?? new Map<string, number>();
  const boots = healthy.map((machine) => machine.boots);
  const checkServing = async (restarts: number): Promise<void> => {
    await fleet.runFor(12_000);
    const recent = [...writes].filter(([, atMs]) => atMs > world.nowMs - 3_000);
    for (const [at, machine] of healthy.entries()) {
      if (machine.boots !== boots[at] + restarts) problems.push(`${machine.name} has exited`);
      if (!recent.some(([key]) => key.startsWith(`${machine.name}-`))) problems.push(`${machine.name} does not serve`);
    }
  };

  stray.wallOffsetMs = (random.below(3) - 1) * 3_600_000;
  // During a partition, or without the flag, a stray sole voter begins to serve.
  for (const isLast of [false, false, true]) {
    stray.powerFail();
    setAutoJoin([stray], isLast || random.below(2) === 0);
    if (random.below(2) === 0) for (const { host } of healthy) world.internet.cut(stray.host, host);
    fleet.start(stray);
    await fleet.runFor(random.below(8_000));
    world.internet.healAll();
    await fleet.runFor(random.below(3_000));
  }
  await checkServing(0);
  for (const machine of healthy) {
    machine.kill();
    fleet.start(machine);
    await fleet.runFor(5_000);
  }
  await checkServing(1);

  // The stray machine may exit, and may have acknowledged writes of its own.
  fleet.halt(stray);
  await fleet.runFor(100);
  for (const key of writes.keys()) if (key.startsWith(`${stray.name}-`)) writes.delete(key);
  const isExpected = (problem: string): boolean =>
    problem.startsWith(`${stray.name} exited (refused)`) || problem.endsWith("while another cluster exists");
  return (await fleet.finish()).filter((problem) => !isExpected(problem));
}

/** Grows a cluster from its first machine, and stops that machine. @returns the stray machine, which is down. */
async function prepare(fleet: Fleet, kind: StrayKind, healthy: readonly Machine[]): Promise<Machine> {
  const { scheduler, internet } = fleet.world;
  const [first] = fleet.machines;
  await serve(fleet, [first]);
  const soleVoter = copyOfDrive(first);
  if (kind === "a stale volume of an earlier cluster") fleet.wipe(first);
  fleet.start(...healthy);
  await fleet.requireSettled();
  const firstId = first.member?.memberId ?? 0n;
  fleet.halt(first);
  await fleet.runFor(6_000);
  const removeFirst = () => scheduler.run(Promise.resolve(healthy[0].member?.changes.remove(firstId)));
  const restoreFirst = async (): Promise<void> => {
    const { flags } = first;
    // Recovery refuses while it reaches a quorum.
    for (const { host } of healthy) internet.cut("10.0.9.9", host);
    const refusal = await recoverMachines({ scheduler, internet, machines: [first] }, [first]);
    if (refusal !== undefined) throw new Error(refusal);
    first.flags = flags;
  };
  const cloneOf = (machine: Machine): Machine => {
    const clone = fleet.addMachine();
    clone.drive = copyOfDrive(machine);
    return clone;
  };
  switch (kind) {
    case "a stale volume of an earlier cluster":
      first.drive = soleVoter;
      break;
    case "a stale volume of a removed member":
      await removeFirst();
      break;
    case "a stale volume of the former sole voter":
      await removeFirst();
      first.drive = soleVoter;
      break;
    case "a clone of a stopped member":
      return cloneOf(first);
    case "a clone of a running member":
      await removeFirst();
      return cloneOf(healthy[1]);
    case "a clone after --force-new-cluster": {
      const clone = cloneOf(healthy[0]);
      const { flags } = clone;
      clone.flags = [...flags, "--quorate-auto-join=false", "--force-new-cluster"];
      await serve(fleet, [clone]);
      fleet.halt(clone);
      clone.flags = flags;
      return clone;
    }
    case "a restored copy at a member's URL":
      await restoreFirst();
      break;
    case "a restored copy at a removed member's URL":
      await removeFirst();
      await restoreFirst();
  }
  return first;
}
