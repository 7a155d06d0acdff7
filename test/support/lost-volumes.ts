/** Steps shared by the tests of lost volumes and second clusters, on a virtual fleet. */
import { AlarmType } from "../../src/alarm/alarm-store.ts";
import { asError } from "../../src/base/errors.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { get, put, readIndex } from "./member.ts";
import type { VirtualFleet } from "./virtual-fleet.ts";

export const isolation = "isolated a peer whose history differs";

/** Starts an initial member without waiting for it. The reason for a failed start becomes the machine's `failure`. */
export function launch(fleet: VirtualFleet, name: string, flags: readonly string[] = []): void {
  const machine = fleet.machine(name);
  fleet.restart(name, flags).catch((error: unknown) => (machine.failure ??= asError(error)));
}

export async function startAll(fleet: VirtualFleet, names: readonly string[], flags: readonly string[] = []) {
  await fleet.run(Promise.all(names.map((name) => fleet.restart(name, flags))));
}

export function memberOf(fleet: VirtualFleet, name: string): Member {
  return fleet.machine(name).running!.member;
}

/** Writes `value` to `count` keys, once the member can reach a leader, and lets the databases commit. */
export async function write(fleet: VirtualFleet, name: string, value: string, count = 1): Promise<void> {
  const member = memberOf(fleet, name);
  await fleet.run(readIndex(member).catch(() => readIndex(member)));
  for (let number = 0; number < count; number++) await fleet.run(put(member, `key-${number}`, value));
  await fleet.pass(300);
}

/** The result of a linearizable read of the first key; `refused` if the member does not serve it. */
export async function read(fleet: VirtualFleet, name: string): Promise<string | undefined> {
  const member = fleet.machine(name).running?.member;
  if (member === undefined) return "refused";
  const value = readIndex(member).then(() => get(member, "key-0"));
  return fleet.run(value.catch(() => "refused"));
}

export function hasAlarm(fleet: VirtualFleet, name: string): boolean {
  return memberOf(fleet, name).alarms.isRaised(AlarmType.Corrupt);
}
