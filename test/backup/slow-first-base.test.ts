/** Three members with a continuous backup, in virtual time. The first base takes a quarter of an hour. */
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { expect, onTestFinished, test, vi } from "vitest";
import { MemberBackup } from "../../src/backup/continuous/member-backup.ts";
import { DirectoryStore } from "../../src/backup/store/directory-store.ts";
import { drill } from "../../src/offline/restore/drill.ts";
import { sleep } from "../../src/platform/sleep.ts";
import { VirtualDisk, VirtualDrive } from "../../src/platform/virtual/index.ts";
import { memberOf } from "../support/lost-volumes.ts";
import { put } from "../support/member.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

const baseMs = 900_000;
const location = { kind: "directory", path: "/repository" } as const;
const retention = { count: 0, ageMs: 0 };
const settings = { location, intervalMs: 10_000, baseIntervalMs: 3_600_000, retention, recipientSources: [] };

test.each([
  { databaseBytes: 1_500_000_000, isTakenOver: false },
  { databaseBytes: 1_000_000, isTakenOver: true },
])(
  "a standby allows the first base a time that grows with the database: %o",
  async ({ databaseBytes, isTakenOver }) => {
    const fleet = await VirtualFleet.bootstrap(3, ["--heartbeat-interval=1000", "--election-timeout=5000"]);
    onTestFinished(() => fleet.close());
    const drive = new VirtualDrive({ seed: 1 });
    const takingBase = new Set<string>();
    const start = (name: string): MemberBackup => {
      const member = memberOf(fleet, name);
      const { platform } = member;
      vi.spyOn(member.backend, "size", "get").mockReturnValue(databaseBytes);
      const backup = new MemberBackup(settings, member, {
        store: new DirectoryStore(
          { ...platform, disk: new VirtualDisk(drive, fleet.machine(name).platform!.clock) },
          location.path,
        ),
        compress: (bytes) => Promise.resolve(gzipSync(bytes, { level: 0 })),
        recipients: () => Promise.resolve([]),
        tool: {
          async verify(path, scratch) {
            takingBase.add(name);
            await sleep(platform.clock, baseMs);
            return drill(platform, path, join(scratch, "drill"));
          },
          encrypt: () => Promise.reject(new Error("there is no recipient")),
        },
        verifyNewest: () => Promise.resolve(),
      });
      backup.start();
      return backup;
    };
    const backups = ["m1", "m2", "m3"].map(start);
    const writer = memberOf(fleet, "m1");
    writer.lifecycle.every(10_000, () => void put(writer, "key", "value"));
    await fleet.advance(baseMs + 120_000);
    const hasBase = backups.some(({ window }) => window !== undefined);
    for (const backup of backups) backup.abandon();
    expect(hasBase).toBe(true);
    expect(takingBase.size > 1).toBe(isTakenOver);
  },
);
