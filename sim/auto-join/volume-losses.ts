/**
 * One seeded run of auto-join: volumes are lost in any number and order, between crashes and partitions. Besides the
 * invariants of {@link Fleet}, the cluster must become complete again if a majority of volumes survived at all times.
 */
import { quorumSize } from "../../src/base/quorum.ts";
import type { Machine } from "../world/machine.ts";
import { Fleet } from "./fleet.ts";

const eventCount = 14;

export interface VolumeLosses {
  readonly problems: readonly string[];
  readonly wipes: number;
  readonly writes: number;
  /** False if so many volumes were lost that the members may wait forever. */
  readonly mustRecover: boolean;
}

export async function loseVolumes(seed: number): Promise<VolumeLosses> {
  const flags = seed % 3 === 0 ? ["--wal-dir=/wal"] : [];
  const fleet = new Fleet({ seed, size: seed % 4 === 0 ? 5 : 3, flags });
  const { machines, random, world } = fleet;
  const tolerated = machines.length - quorumSize(machines.length);
  const mayLoseQuorum = seed % 2 === 1;
  /** The machines that have not served since they lost a volume. */
  const lost = new Set<Machine>();
  let mustRecover = true;
  let wipes = 0;
  const pick = (): Machine => machines[random.below(machines.length)];
  const wipe = (machine: Machine): void => {
    if (!mayLoseQuorum && !lost.has(machine) && lost.size === tolerated) return;
    fleet.wipe(machine);
    lost.add(machine);
    mustRecover &&= lost.size <= tolerated;
    wipes++;
  };
  const wipeAll = (): void => {
    for (const machine of machines) fleet.wipe(machine);
    lost.clear();
    mustRecover = true;
    wipes += machines.length;
  };
  const crash = (machine: Machine): void => {
    if (random.below(2) === 0) machine.kill();
    else machine.powerFail();
    fleet.restartSoon(machine);
  };
  const partition = (): void => {
    const [a, b] = [pick().host, pick().host];
    if (random.below(2) === 0) world.internet.cut(a, b);
    else world.internet.cutOneWay(a, b);
    world.scheduler.after(random.below(8_000), () => world.internet.heal(a, b));
  };
  const crashInDiskCall = (machine: Machine): void => {
    const { drive } = machine;
    const restart = (): void => void (machine.drive === drive && fleet.restartSoon(machine));
    machine.powerFailAtOperation(1 + random.below(80), restart);
  };
  for (const machine of machines) fleet.restartSoon(machine);
  for (let event = 0; event < eventCount; event++) {
    await fleet.runFor(random.below(random.below(2) === 0 ? 1_500 : 9_000));
    for (const machine of lost) if (machine.isServing) lost.delete(machine);
    const choice = random.below(20);
    if (choice < 7) wipe(pick());
    else if (choice < 11) crash(pick());
    else if (choice < 15) crashInDiskCall(pick());
    else if (choice < 19) partition();
    else wipeAll();
  }
  await fleet.runFor(10_000);
  if (mustRecover) await fleet.requireSettled();
  else await fleet.settle(machines, 20_000);
  await fleet.runFor(1_000);
  const writes = [...fleet.acknowledged.values()].reduce((sum, keys) => sum + keys.size, 0);
  return { problems: await fleet.finish(), wipes, writes, mustRecover };
}
