/** Steps shared by the tests of lost volumes and second clusters, on a virtual fleet. */
import { AlarmType } from "../../src/alarm/alarm-store.ts";
import { asError } from "../../src/base/errors.ts";
import { Inspector } from "../../src/diagnosis/inspector.ts";
import { diagnose } from "../../src/diagnosis/diagnose.ts";
import type { Finding } from "../../src/diagnosis/types.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { get, put, readIndex } from "./member.ts";
import { VirtualFleet } from "./virtual-fleet.ts";

export const isolation = "isolated a peer whose history differs";

/** Starts an initial member without waiting for it. The reason for a failed start becomes the machine's `failure`. */
export function launch(fleet: VirtualFleet, name: string, flags: readonly string[] = []): void {
  const machine = fleet.machine(name);
  fleet.restart(name, flags).catch((error: unknown) => (machine.failure ??= asError(error)));
}

export async function startAll(fleet: VirtualFleet, names: readonly string[], flags: readonly string[] = []) {
  await fleet.run(Promise.all(names.map((name) => fleet.restart(name, flags))));
}

/** m1 bootstraps alone, as with kubeadm; m2 and m3 join. */
export async function grownCluster(flags: readonly string[] = []): Promise<VirtualFleet> {
  const fleet = await VirtualFleet.found(1, flags);
  for (const name of ["m2", "m3"]) {
    await fleet.pass(6_000);
    await fleet.run(memberOf(fleet, "m1").changes.add([fleet.machine(name).peerUrl], false));
    await fleet.run(fleet.start(name, ["--join=http://10.0.0.1:2380"]));
  }
  await write(fleet, "m1", "acknowledged");
  return fleet;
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

/** The findings of `quorate doctor` with the endpoints of these members. */
export async function findingsOf(fleet: VirtualFleet, ...names: readonly string[]): Promise<readonly Finding[]> {
  const access = fleet.access(...names);
  const inspector = new Inspector({
    ...access,
    connect: (endpoint) => access.connect([endpoint]),
    logIn: () => Promise.resolve(undefined),
    httpGet: () => Promise.reject(new Error("no HTTP client")),
    serverCertificate: () => Promise.resolve(undefined),
  });
  try {
    await fleet.run(inspector.observe());
    const observation = await fleet.run(inspector.observe());
    return diagnose(observation, { consistency: await fleet.run(inspector.compare(observation)) }).findings;
  } finally {
    inspector.close();
  }
}

export function hasAlarm(fleet: VirtualFleet, name: string): boolean {
  return memberOf(fleet, name).alarms.isRaised(AlarmType.Corrupt);
}
