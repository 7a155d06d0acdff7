/** Steps shared by the tests of lost volumes and second clusters, on a virtual fleet. */
import { AlarmType } from "../../src/alarm/alarm-store.ts";
import { asError } from "../../src/base/errors.ts";
import { Inspector } from "../../src/tools/diagnosis/inspector.ts";
import { diagnose } from "../../src/tools/diagnosis/diagnose.ts";
import type { Finding } from "../../src/tools/diagnosis/types.ts";
import { createStderrLogger } from "../../src/platform/node/index.ts";
import { VirtualClock } from "../../src/platform/virtual/index.ts";
import { restoreSnapshot } from "../../src/offline/restore/restore.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { CompactionRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { get, propose, put, readIndex } from "./member.ts";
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
  const fleet = await VirtualFleet.bootstrap(1, flags);
  for (const name of ["m2", "m3"]) {
    await fleet.advance(6_000);
    await fleet.run(memberOf(fleet, "m1").changes.add([fleet.machine(name).peerUrl], false));
    await fleet.run(fleet.start(name, ["--join=http://10.0.0.1:2380"]));
  }
  await write(fleet, "m1", "acknowledged");
  return fleet;
}

export function memberOf(fleet: VirtualFleet, name: string): Member {
  return fleet.machine(name).running!.member;
}

/** Writes `value` to `count` keys, once the member can reach a leader, and waits for the backend commits. */
export async function write(fleet: VirtualFleet, name: string, value: string, count = 1): Promise<void> {
  const member = memberOf(fleet, name);
  await fleet.run(readIndex(member).catch(() => readIndex(member)));
  for (let number = 0; number < count; number++) await fleet.run(put(member, `key-${number}`, value));
  await fleet.advance(300);
}

/** The result of a linearizable read of the first key; `refused` if the member does not serve it. */
export async function read(fleet: VirtualFleet, name: string): Promise<string | undefined> {
  const member = fleet.machine(name).running?.member;
  if (member === undefined) return "refused";
  const value = readIndex(member).then(() => get(member, "key-0"));
  return fleet.run(value.catch(() => "refused"));
}

export async function compact(fleet: VirtualFleet, name: string): Promise<void> {
  const member = memberOf(fleet, name);
  const request = { revision: BigInt(member.store.currentRevision), physical: false };
  await fleet.run(propose(member, "compaction", CompactionRequest.encode(request).finish()));
  await fleet.advance(300);
}

export function backUp(fleet: VirtualFleet, name: string, path = "/etcd/member/snap/db"): Uint8Array {
  const file = fleet.diskOf(name).open(path, "read");
  const bytes = new Uint8Array(fleet.diskOf(name).stat(path).size);
  file.readSync(bytes, 0);
  file.close();
  return bytes;
}

/** Restores one of m1, m2 and m3 under its old ID. */
export async function restore(
  fleet: VirtualFleet,
  name: string,
  snapshot: Uint8Array,
  bumpRevision = 0,
): Promise<void> {
  fleet.wipe(name);
  const disk = fleet.diskOf(name);
  const file = disk.open("/backup.db", "create", 0o600);
  file.writeSync(snapshot, 0);
  file.close();
  const log = createStderrLogger("fatal", () => undefined);
  const host = { disk, log, clock: new VirtualClock(fleet.scheduler) };
  const initialCluster = ["m1", "m2", "m3"].map((each) => `${each}=${fleet.machine(each).peerUrl}`).join(",");
  const options = { name, initialCluster, initialClusterToken: "etcd-cluster", dataDir: "/etcd" };
  await fleet.run(
    restoreSnapshot(host, {
      ...options,
      snapshotPath: "/backup.db",
      skipHashCheck: true,
      initialMmapSize: 0n,
      walDir: undefined,
      bumpRevision,
    }),
  );
}

/** Leaves the directory as upstream etcd or an earlier release would have written it. */
export function removeIdentity(fleet: VirtualFleet, name: string): void {
  const disk = fleet.diskOf(name);
  for (const file of disk.list("/etcd/member")) {
    if (/^(directory|initial-state)-/.test(file)) disk.remove(`/etcd/member/${file}`);
  }
}

/** Members in virtual time report the real time that the test process waits for a CPU, which depends on the machine's load. */
export function withoutCpuStarvation(findings: readonly Finding[]): Finding[] {
  return findings.filter(({ check }) => check !== "cpu-starvation");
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
    const consistency = await fleet.run(inspector.compare(observation));
    return withoutCpuStarvation(diagnose(observation, { consistency }).findings);
  } finally {
    inspector.close();
  }
}

export function hasAlarm(fleet: VirtualFleet, name: string): boolean {
  return memberOf(fleet, name).alarms.isRaised(AlarmType.Corrupt);
}

/** The number of peers in the gauge `quorate_network_isolated_peers`. */
export function isolatedCount(fleet: VirtualFleet, name: string): number {
  return memberOf(fleet, name).integrity.isolatedMemberIds.length;
}
