/** Backups to a slow or hung volume while a client keeps writing. A complete member, in virtual time. */
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { afterEach, expect, test } from "vitest";
import type { BackupTool } from "../../src/backup/backup-tool.ts";
import { ContinuousBackup } from "../../src/backup/continuous/continuous-backup.ts";
import { DirectoryStore } from "../../src/backup/store/directory-store.ts";
import { drill } from "../../src/offline/restore/drill.ts";
import { VirtualDisk, VirtualDrive } from "../../src/platform/virtual/index.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { memberOf } from "../support/lost-volumes.ts";
import { put } from "../support/member.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

const retention = { count: 0, ageMs: 0 };
const valueBytes = 100_000;

let fleet: VirtualFleet;
afterEach(() => fleet.close());

async function start(databaseBytes: number, flags: readonly string[] = []): Promise<Member> {
  fleet = await VirtualFleet.bootstrap(1, flags);
  const member = memberOf(fleet, "m1");
  for (let number = 0; number < databaseBytes / valueBytes; number++) await fleet.run(write(member, number));
  return member;
}

function write(member: Member, number: number): Promise<unknown> {
  return put(member, `key-${number}`, "x".repeat(valueBytes));
}

function toolOf({ platform }: Member): BackupTool {
  return {
    verify: (path, scratch) => drill(platform, path, join(scratch, "drill")),
    encrypt: () => Promise.reject(new Error("there is no recipient")),
  };
}

test("a base leaves the changes enough of the repository's bandwidth", async () => {
  const member = await start(40_000_000);
  const drive = new VirtualDrive({ seed: 1 });
  drive.bandwidth.bytesPerMs = 10_000;
  const disk = new VirtualDisk(drive, fleet.machine("m1").platform!.clock);
  const location = { kind: "directory", path: "/repository" } as const;
  const settings = { location, intervalMs: 1_000, baseIntervalMs: 3_600_000, retention, recipientSources: [] };
  const backup = new ContinuousBackup(settings, member, {
    store: new DirectoryStore({ ...member.platform, disk }, location.path),
    compress: (bytes) => Promise.resolve(gzipSync(bytes, { level: 0 })),
    recipients: () => Promise.resolve([]),
    tool: toolOf(member),
    verifyNewest: () => Promise.resolve(),
  });
  backup.start();
  member.lifecycle.every(valueBytes / 7_000, () => void write(member, 0));
  let lagMsMax = 0;
  for (let waitedMs = 0; waitedMs < 60_000 && backup.window === undefined; waitedMs += 100) {
    await fleet.advance(100);
    lagMsMax = Math.max(lagMsMax, backup.lagMs);
  }
  backup.abandon();
  expect(backup.window).toBeDefined();
  expect(lagMsMax).toBeLessThan(2_500);
});
