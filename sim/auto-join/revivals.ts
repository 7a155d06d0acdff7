/** An operator replaces a cluster while a majority of its members is down, and those members return. */
import { quorumSize } from "../../src/base/quorum.ts";
import { initialClusterOf, recoverMachines } from "../run/recover-machines.ts";
import type { Machine } from "../world/machine.ts";
import { Fleet } from "./fleet.ts";

export interface Scenario {
  readonly seed: number;
  readonly size: number;
  /** A recovery keeps the member list. A new installation has a shorter list, and the same DNS name. */
  readonly replacement: "recovery" | "installation";
  /** The old cluster has no member at the new cluster's URLs. */
  readonly isDisjoint: boolean;
  /** The old cluster ran without auto-join. */
  readonly predatesFlag?: boolean;
}

export interface Replaced {
  readonly fleet: Fleet;
  /** The members of the new cluster. */
  readonly current: Machine[];
  /** A quorum of the old cluster. */
  readonly retained: Machine[];
}

/** Returns with all machines down, before the new cluster's first start. */
export async function replaceCluster({
  seed,
  size,
  replacement,
  isDisjoint,
  predatesFlag = false,
}: Scenario): Promise<Replaced> {
  const fleet = new Fleet({
    seed,
    size,
    flags: replacement === "recovery" ? [] : ["--quorate-auto-join-dns-name=peers"],
  });
  const { machines, world } = fleet;
  const [current, retained] = [machines.slice(0, -quorumSize(size)), machines.slice(-quorumSize(size))];
  publish(fleet, machines);
  setAutoJoin(machines, !predatesFlag);
  fleet.start(...machines);
  await fleet.requireSettled();
  setAutoJoin(machines, true);
  await fleet.runFor(isDisjoint ? 6_000 : 1_000);
  for (const machine of current) {
    const id = machine.member?.memberId ?? 0n;
    fleet.halt(machine);
    if (!isDisjoint) continue;
    await fleet.runFor(5_000);
    await world.scheduler.run(Promise.resolve(retained[0].member?.changes.remove(id)));
  }
  await fleet.runFor(500);
  for (const machine of retained) fleet.halt(machine);
  fleet.abandon();
  publish(fleet, current);
  if (replacement === "recovery") {
    const flags = current.map((machine) => machine.flags);
    const refusal = await recoverMachines(
      { scheduler: world.scheduler, internet: world.internet, machines: current },
      current,
    );
    if (refusal !== undefined) throw new Error(refusal);
    for (const [at, machine] of current.entries()) machine.flags = flags[at];
  } else {
    for (const machine of current) {
      machine.replaceDrive(seed);
      machine.flags = [...machine.flags, `--initial-cluster=${initialClusterOf(current)}`];
    }
  }
  return { fleet, current, retained };
}

/** Takes effect at the next start. */
export function setAutoJoin(machines: readonly Machine[], isOn: boolean): void {
  for (const machine of machines) machine.flags = [...machine.flags, `--quorate-auto-join=${isOn}`];
}

/** Starts the machines, and lets their cluster acknowledge writes. */
export async function serve(fleet: Fleet, machines: readonly Machine[]): Promise<void> {
  fleet.start(...machines);
  await fleet.runFor(12_000);
  if (!machines.every(({ isServing }) => isServing)) throw new Error("the members do not serve");
}

export function publish({ world }: Fleet, machines: readonly Machine[]): void {
  world.internet.names.addresses.set(
    "peers",
    machines.map(({ host }) => host),
  );
}

export function isWaitingFor({ isUp, isServing, log }: Machine, reason: string): boolean {
  const wait = log.lines().findLast((line) => line.includes("waiting to join a cluster"));
  return isUp && !isServing && wait?.includes(reason) === true;
}

/**
 * One seeded run: the old members return in any order, between power failures. They must acknowledge no write, and the
 * new cluster must not restart. They join it once their volumes are replaced.
 */
export async function reviveCluster(seed: number): Promise<readonly string[]> {
  const predatesFlag = seed % 2 === 0 && seed % 5 < 3;
  const { fleet, current, retained } = await replaceCluster({
    seed,
    size: seed % 3 === 0 ? 5 : 3,
    replacement: seed % 2 === 0 ? "recovery" : "installation",
    isDisjoint: seed % 4 >= 2,
    predatesFlag,
  });
  const { random, problems } = fleet;
  await serve(fleet, current);
  const processes = current.map(({ platform }) => platform);
  for (let event = 0; event < 8; event++) {
    const machine = retained[random.below(retained.length)];
    if (machine.isUp) machine.powerFail();
    else machine.powerFailAtOperation(1 + random.below(60), () => fleet.restartSoon(machine));
    fleet.start(machine);
    await fleet.runFor(random.below(random.below(2) === 0 ? 50 : 2_000));
  }
  fleet.start(...retained);
  await fleet.runFor(10_000);
  const isWaiting = (machine: Machine): boolean => isWaitingFor(machine, "this member has data of cluster");
  if (!retained.every(isWaiting)) problems.push("a member of the old cluster does not wait");
  for (const machine of retained) fleet.wipe(machine);
  await fleet.requireSettled();
  if (current.some(({ platform }, at) => platform !== processes[at])) problems.push("the new cluster restarted");
  return fleet.finish();
}
