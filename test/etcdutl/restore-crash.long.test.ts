/**
 * Injects a power failure at each disk operation of a restore. Whichever unsynced writes survive, the data directory
 * holds either a complete member or none; if none, repeating the restore succeeds.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { restoreSnapshot } from "../../src/offline/restore/restore.ts";
import { DiskError } from "../../src/platform/disk.ts";
import type { VirtualPlatform } from "../../src/platform/virtual/index.ts";
import { memberConfig } from "../../src/server/contract/config.ts";
import { startMember } from "../../src/server/start-member.ts";
import { hashKv } from "../support/member.ts";
import { VirtualMachine } from "../support/virtual-machine.ts";

const path = join(import.meta.dirname, "../fixtures/snapshots/with-members/snapshot.db.gz");
const snapshot = new Uint8Array(gunzipSync(readFileSync(path)));

const walDirs = {
  "in the default directory": undefined,
  "nested in the member directory": "/lib/data/member/logs/of/wal",
  "next to the member directory": "/lib/data/wal",
  "outside the data directory": "/logs/wal",
};

async function writeSnapshot({ disk }: VirtualPlatform): Promise<void> {
  const file = disk.open("/snapshot.db", "createNew");
  await file.write(snapshot, 0);
  await file.sync();
  file.close();
  await disk.syncDirectory("/");
}

function restore(platform: VirtualPlatform, walDir: string | undefined): Promise<void> {
  return restoreSnapshot(platform, {
    snapshotPath: "/snapshot.db",
    dataDir: "/lib/data",
    walDir,
    name: "default",
    initialCluster: "default=http://localhost:2380",
    initialClusterToken: "etcd-cluster",
    skipHashCheck: false,
    bumpRevision: 5,
    initialMmapSize: 0n,
  });
}

/** Starts the member and checks its revision. @returns its HashKV. */
async function startAndHash(platform: VirtualPlatform, walDir: string | undefined): Promise<number> {
  const member = await startMember(memberConfig({ dataDir: "/lib/data", walDir }), platform);
  await member.whenReady();
  expect(member.store.currentRevision).toBe(300);
  const { hash } = hashKv(member, 0);
  await member.stop();
  return hash;
}

/** @returns what the crash left, or undefined if the restore finished before `operation`. */
async function crashAt(
  operation: number,
  walDir: string | undefined,
  seed = operation,
): Promise<"nothing" | "member" | undefined> {
  const machine = new VirtualMachine(seed);
  const platform = machine.boot();
  await machine.scheduler.run(writeSnapshot(platform));
  const hasCrashed = await machine.crashDuring(platform, operation, () => restore(platform, walDir));
  if (!hasCrashed) return undefined;
  const rebooted = machine.boot();
  const { disk } = rebooted;
  const hasMember = disk.exists("/lib/data/member");
  if (!hasMember) {
    // A partial restore must not start as an empty member, which would look like total data loss.
    if (disk.exists("/lib/data/member.restoring")) {
      await expect(machine.scheduler.run(startAndHash(rebooted, walDir))).rejects.toThrow("run the restore again");
    }
    await machine.scheduler.run(restore(rebooted, walDir));
  }
  expect(await machine.scheduler.run(startAndHash(rebooted, walDir)), `operation ${operation}`).toBe(expectedHash);
  return hasMember ? "member" : "nothing";
}

let expectedHash = 0;

test.each(Object.entries(walDirs))(
  "survives a power failure at every operation of a restore, with the WAL %s",
  async (_, walDir) => {
    const machine = new VirtualMachine(0);
    const platform = machine.boot();
    await machine.scheduler.run(writeSnapshot(platform));
    await machine.scheduler.run(restore(platform, walDir));
    expectedHash = await machine.scheduler.run(startAndHash(platform, walDir));

    const outcomes: string[] = [];
    for (let operation = 1; ; operation++) {
      const outcome = await crashAt(operation, walDir);
      if (outcome === undefined) break;
      outcomes.push(outcome);
    }
    expect(outcomes.length).toBeGreaterThan(25);
    expect(outcomes[0]).toBe("nothing");
    const last = outcomes.length;
    // At the last operation, the seed decides whether the final rename is durable.
    for (let seed = 100; seed < 108; seed++) outcomes.push((await crashAt(last, walDir, seed)) ?? "finished");
    expect(outcomes).toContain("member");
  },
  240_000,
);

test("a full disk is reported and leaves no files, and the restore succeeds once there is space", async () => {
  const machine = new VirtualMachine(1);
  const platform = machine.boot();
  await machine.scheduler.run(writeSnapshot(platform));
  machine.drive.capacity = snapshot.length * 1.5;
  await expect(machine.scheduler.run(restore(platform, undefined))).rejects.toThrow("no space left on device");
  expect(platform.disk.exists("/lib")).toBe(false);
  machine.drive.capacity = Infinity;
  await machine.scheduler.run(restore(platform, undefined));
  expect(await machine.scheduler.run(startAndHash(platform, undefined))).toBe(expectedHash);
});

test("reports the original error even if the cleanup fails too", async () => {
  const machine = new VirtualMachine(1);
  const platform = machine.boot();
  await machine.scheduler.run(writeSnapshot(platform));
  machine.drive.fault = (operation, at) => {
    if (operation === "rename") throw new DiskError("ENOSPC", at, "no space left on device");
    if (operation === "remove") throw new DiskError("EPERM", at, "operation not permitted");
  };
  await expect(machine.scheduler.run(restore(platform, undefined))).rejects.toThrow("no space left");
});
