/** `quorate recover` for simulated machines. */
import { executeRecovery, type Findings, prepare } from "../../src/tools/recovery/prepare.ts";
import { DirectoryInode } from "../../src/platform/virtual/drive.ts";
import { createVirtualPlatform, VirtualDrive } from "../../src/platform/virtual/index.ts";
import { copyContents } from "../../test/support/copied-drive.ts";
import { dataDir, type Machine } from "../world/machine.ts";
import { SimLog } from "../world/sim-log.ts";
import type { World } from "../world/world.ts";

/** Recovers from the disks of `survivors`, and gives every machine its new disk. @returns the reason, if recovery is refused. */
export async function recoverMachines(
  { scheduler, internet, machines }: Pick<World, "scheduler" | "internet" | "machines">,
  survivors: readonly Machine[],
  onFindings?: (findings: Findings) => void,
): Promise<string | undefined> {
  const drive = new VirtualDrive({ seed: 1 });
  const log = new SimLog(() => scheduler.nowMs, "fatal");
  const platform = createVirtualPlatform({ scheduler, drive, internet, host: "10.0.9.9", seed: 1, log });
  for (const machine of survivors) {
    const target = new DirectoryInode(0o700);
    drive.root.change(new Map([[machine.name, target]]));
    const source = machine.drive.find(dataDir);
    if (source?.kind === "directory") copyContents(source, target);
  }
  const from = survivors.map(({ name }) => `/${name}`);
  const prepared = await scheduler.run(
    prepare(platform, { from, to: "/new", initialCluster: initialClusterOf(machines) }),
  );
  onFindings?.(prepared.findings);
  if (prepared.work === undefined) return prepared.refusal ?? "";
  await scheduler.run(executeRecovery({ platform, onProgress: () => undefined }, prepared, prepared.work));
  for (const machine of machines) {
    machine.drive = new VirtualDrive({ seed: 2 });
    const target = new DirectoryInode(0o700);
    machine.drive.root.change(new Map([[dataDir.slice(1), target]]));
    copyContents(drive.find(`/new/${machine.name}`) as DirectoryInode, target);
    machine.drive.root.commitTo(Infinity);
    machine.flags = flagsOf(machine, []);
  }
  return undefined;
}

export function initialClusterOf(machines: readonly Machine[]): string {
  return machines.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join();
}

export function flagsOf({ name, clientUrl, peerUrl }: Machine, more: readonly string[]): string[] {
  return [
    `--name=${name}`,
    `--data-dir=${dataDir}`,
    `--listen-client-urls=${clientUrl}`,
    `--advertise-client-urls=${clientUrl}`,
    `--listen-peer-urls=${peerUrl}`,
    `--initial-advertise-peer-urls=${peerUrl}`,
    ...more,
  ];
}
