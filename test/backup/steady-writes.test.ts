/** Backups to a slow or hung volume while a client keeps writing. A complete member, in virtual time. */
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { afterEach, expect, test } from "vitest";
import type { BackupTool } from "../../src/backup/backup-tool.ts";
import { MemoryLimitError } from "../../src/backup/child-memory.ts";
import { MemberBackup } from "../../src/backup/continuous/member-backup.ts";
import { DirectoryStore } from "../../src/backup/store/directory-store.ts";
import { takeBackup } from "../../src/backup/take-backup.ts";
import { messageOf } from "../../src/base/errors.ts";
import { drill } from "../../src/offline/restore/drill.ts";
import { VirtualDisk, VirtualDrive } from "../../src/platform/virtual/index.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { CompactionRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { memberOf } from "../support/lost-volumes.ts";
import { propose, put } from "../support/member.ts";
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

/** Clients write 7 MB/s until the first base of 40 MB is stored, or for a minute. */
async function firstBase(bytesPerMs: number, syncMs: number) {
  const member = await start(40_000_000);
  const drive = new VirtualDrive({ seed: 1 });
  drive.bandwidth.bytesPerMs = bytesPerMs;
  const disk = new VirtualDisk(drive, fleet.machine("m1").platform!.clock);
  disk.times.syncMs = syncMs;
  const location = { kind: "directory", path: "/repository" } as const;
  const settings = { location, intervalMs: 1_000, baseIntervalMs: 3_600_000, retention, recipientSources: [] };
  const backup = new MemberBackup(settings, member, {
    store: new DirectoryStore({ ...member.platform, disk }, location.path),
    compress: (bytes) => Promise.resolve(gzipSync(bytes, { level: 0 })),
    recipients: () => Promise.resolve([]),
    tool: toolOf(member),
    verifyNewest: () => Promise.resolve(),
  });
  backup.start();
  member.lifecycle.every(valueBytes / 7_000, () => void write(member, 0));
  let lagMsMax = 0;
  let waitedMs = 0;
  for (; waitedMs < 60_000 && backup.window === undefined; waitedMs += 100) {
    await fleet.advance(100);
    lagMsMax = Math.max(lagMsMax, backup.lagMs);
  }
  backup.abandon();
  expect(backup.window).toBeDefined();
  return { lagMsMax, waitedMs };
}

test("a base leaves the changes enough of the repository's bandwidth", async () => {
  expect((await firstBase(10_000, 1)).lagMsMax).toBeLessThan(2_500);
});

test("a base does not wait for changes that the repository's latency delays", async () => {
  const { lagMsMax, waitedMs } = await firstBase(Infinity, 500);
  expect(lagMsMax).toBeGreaterThan(2_500);
  expect(waitedMs).toBeLessThan(25_000);
});

/** A backup without a child process, while 125 kB/s are written and compacted. 55 seconds of them exceed the quota. */
async function backUpUnderWrites(slowDown: (disk: VirtualDisk) => void) {
  const member = await start(2_000_000, ["--quota-backend-bytes=9000000"]);
  const { disk } = fleet.machine("m1").platform!;
  const failures: unknown[] = [];
  member.lifecycle.every(800, () => void write(member, 0).catch((error: unknown) => failures.push(error)));
  member.lifecycle.every(2_000, () => {
    const request = { revision: BigInt(member.store.currentRevision - 1), physical: false };
    propose(member, "compaction", CompactionRequest.encode(request).finish()).catch(() => undefined);
  });
  slowDown(disk);
  const tool = {
    ...toolOf(member),
    requireMemory() {
      throw new MemoryLimitError("no child fits");
    },
  };
  const { signal } = new AbortController();
  const outcome = takeBackup({ member, tool, signal, directory: "/backups", recipients: [], retention }).then(
    () => "saved",
    messageOf,
  );
  await fleet.advance(70_000);
  disk.readDelay = undefined;
  disk.resumeSyncs();
  await fleet.advance(100_000);
  return { outcome: await fleet.run(outcome), member, failures };
}

/** The reads of the backup hang from the `count`th on. */
function hangAtRead(count: number): (disk: VirtualDisk) => void {
  let reads = 0;
  return (disk) => (disk.readDelay = (path) => (path.startsWith("/backups") && ++reads >= count ? 90_000 : 0.02));
}

test.each([
  ["writes", (disk: VirtualDisk) => disk.stallSyncsBelow("/backups")],
  ["reads back", hangAtRead(1)],
  ["hashes", hangAtRead(12)],
])("a backup whose volume hangs while it %s the copy lets compactions free space", async (_, hang) => {
  const { outcome, member, failures } = await backUpUnderWrites(hang);
  expect(outcome).toContain("the volume of the backup does not respond");
  expect(member.backend.size).toBeLessThan(9_000_000);
  expect(failures).toEqual([]);
  expect(member.backend.openReaders).toBe(0);
});

test("a backup continues immediately after its volume has hung", async () => {
  const member = await start(2_000_000);
  const { disk } = fleet.machine("m1").platform!;
  let hangs = 1;
  disk.readDelay = (path) => (path.endsWith("/db") && hangs-- > 0 ? 20_000 : 0.02);
  const { signal } = new AbortController();
  const { clock } = member.platform;
  const startedMs = clock.monotonic();
  await fleet.run(
    takeBackup({ member, tool: toolOf(member), signal, directory: "/backups", recipients: [], retention }),
  );
  expect(clock.monotonic() - startedMs).toBeGreaterThan(20_000);
  expect(clock.monotonic() - startedMs).toBeLessThan(25_000);
});

test("a backup that is slow but progresses is completed", async () => {
  const { outcome } = await backUpUnderWrites(
    (disk) => (disk.readDelay = (path) => (path.startsWith("/backups") ? 5_000 : 0.02)),
  );
  expect(outcome).toBe("saved");
});
