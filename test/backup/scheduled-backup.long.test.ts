/** A member's scheduled backups: their contents, retention and failures. */
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Decrypter, generateX25519Identity, identityToRecipient } from "age-encryption";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { BackupScheduler } from "../../src/backup/backup-scheduler.ts";
import type { BackupSettings } from "../../src/backup/backup-settings.ts";
import { checksKey } from "../../src/backup/catalog.ts";
import { type BackupTool, createBackupTool } from "../../src/backup/backup-tool.ts";
import { ChildMemory } from "../../src/backup/child-memory.ts";
import { type BackupJob, takeBackup } from "../../src/backup/take-backup.ts";
import { EtcdError } from "../../src/wire/errors.ts";
import { registerBackupMetrics } from "../../src/http-api/metrics/backup-metrics.ts";
import { MetricsRegistry } from "../../src/http-api/metrics/registry.ts";
import { NodeClock } from "../../src/platform/node/clock.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { CompactionRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { eventually } from "../support/eventually.ts";
import { program, removeFolder, root, runSync, temporaryFolder } from "../support/process.ts";
import { propose, put, startReadyMember, testPlatform } from "../support/member.ts";

const parent = { member: { backend: { size: 0 }, store: { indexBytes: 0 } }, memory: new ChildMemory() };
const realTool = createBackupTool({ file: process.execPath, args: [join(root, "bin", "quorate")] }, parent);

let folder: string;
let member: Member;
let lines: string[];

beforeEach(async () => {
  folder = temporaryFolder();
  lines = [];
  member = await startReadyMember({ dataDir: join(folder, "data") }, testPlatform(lines));
  for (let index = 0; index < 50; index++) await put(member, `key${index}`, "x".repeat(1000));
});

afterEach(async () => {
  await member.stop();
  removeFolder(folder);
});

function job(changes: Partial<BackupJob> = {}): BackupJob {
  return {
    member,
    tool: realTool,
    directory: join(folder, "backups"),
    recipients: [],
    retention: { count: 0, ageMs: 0 },
    signal: new AbortController().signal,
    onVerified: () => undefined,
    ...changes,
  };
}

/** A schedule that is due every millisecond. */
function settings(changes: Partial<BackupSettings> = {}): BackupSettings {
  return {
    schedule: { next: (after) => after + 1 },
    directory: join(folder, "backups"),
    retention: { count: 2, ageMs: 0 },
    recipientSources: [],
    ...changes,
  };
}

/** Every file, except the row checks of the backups that exist. */
function backups(): string[] {
  const names = readdirSync(join(folder, "backups")).sort();
  return names.filter((name) => !names.some((backup) => name === checksKey(backup, "rows")));
}

test("backups are taken under concurrent writes, and the newest are retained", async () => {
  const scheduler = new BackupScheduler(settings(), member, realTool);
  scheduler.start();
  let written = 0;
  while (scheduler.successes < 3) await put(member, "written", String(++written));
  await scheduler.stop();
  expect(scheduler.failures).toBe(0);
  // Backups from the same second sort by revision.
  const names = backups().filter((name) => name.endsWith(".db"));
  expect(names).toHaveLength(2);
  // Each has a record and row checks.
  expect(readdirSync(join(folder, "backups"))).toHaveLength(6);
  const listed = runSync(program("quorate"), ["backup", "list", `--dir=${folder}/backups`]).stdout;
  expect(listed).toMatch(/^etcd-\w+-\d{8}T\d{6}Z-r\d+\.db +\d+ .* false +20.* good$/m);
  for (const name of names) {
    const path = join(folder, "backups", name);
    const verified = runSync(program("quorate"), ["backup", "verify", path]);
    expect(verified.stderr).toBe("");
    expect(verified.stdout).toMatch(/: a restored copy has HashKV \d+ at revision \d+, as recorded\n$/);
    const restore = ["snapshot", "restore", path, `--data-dir=${folder}/${name}.restored`];
    expect(runSync(program("etcdutl"), restore).code).toBe(0);
  }
});

test("a backup without a quorum is saved as unconfirmed, and counts as a failure", async () => {
  const readIndex: Member["readIndex"] = (done) => done(new EtcdError("timeout"));
  const isolated = Object.create(member, {
    readIndex: { value: readIndex },
    spaceGate: { value: member.spaceGate },
  }) as Member;
  const scheduler = new BackupScheduler(settings(), isolated, realTool);
  scheduler.start();
  await eventually("a backup has ended", () => scheduler.successes + scheduler.failures >= 1);
  await scheduler.stop();
  expect([scheduler.successes, scheduler.lastSuccessAt]).toEqual([0, 0]);
  expect(JSON.parse(readFileSync(join(folder, "backups", backups()[1]), "utf8"))).toMatchObject({ unconfirmed: true });
});

class StoppedClock extends NodeClock {
  override now(): number {
    return Date.UTC(2026, 0, 1);
  }
}

test("backups with the same second and revision, as from members that share a directory, do not overwrite each other", async () => {
  const platform = { ...member.platform, clock: new StoppedClock() };
  const stopped = Object.create(member, {
    platform: { value: platform },
    spaceGate: { value: member.spaceGate },
  }) as Member;
  const names: string[] = [];
  for (let number = 0; number < 2; number++) names.push((await takeBackup(job({ member: stopped }))).name);
  expect(names[0]).toContain("-20260101T000000Z-");
  expect(names[1]).toContain("-20260101T000001Z-");
  expect(backups()).toEqual(names.flatMap((name) => [name, `${name}.json`]));
});

test("the metrics describe the last backup, also after a restart", async () => {
  const scheduler = new BackupScheduler(settings(), member, realTool);
  scheduler.start();
  await eventually("a backup is taken", () => scheduler.successes >= 1);
  await scheduler.stop();
  const text = (counters: BackupScheduler): string => {
    const registry = new MetricsRegistry();
    registerBackupMetrics(registry, { scheduled: counters, continuous: undefined });
    return registry.text();
  };
  expect(text(scheduler)).toMatch(/^quorate_backup_runs_total\{result="success"\} [1-9]/m);
  const names = ["last_success_timestamp_seconds", "drill_last_success_timestamp_seconds", "last_size_bytes"];
  for (const name of [...names, "last_duration_seconds", "next_timestamp_seconds"]) {
    expect(text(scheduler)).toMatch(new RegExp(`^quorate_backup_${name} [0-9.]*[1-9]`, "m"));
  }
  const restarted = new BackupScheduler(settings({ schedule: { next: () => undefined } }), member, realTool);
  restarted.start();
  for (const name of names) expect(text(restarted)).toMatch(new RegExp(`^quorate_backup_${name} [1-9]`, "m"));
  expect(text(restarted)).toContain('quorate_backup_runs_total{result="success"} 0\n');
});

test("with a recipients file, backups are encrypted and no plaintext remains", async () => {
  const identity = await generateX25519Identity();
  const file = join(folder, "recipients.txt");
  writeFileSync(file, `# operators\n${await identityToRecipient(identity)}\n`);
  const scheduler = new BackupScheduler(settings({ recipientSources: [file] }), member, realTool);
  scheduler.start();
  await eventually("a backup has ended", () => scheduler.successes + scheduler.failures >= 1);
  await scheduler.stop();
  expect(lines.filter((line) => line.includes("failed to take"))).toEqual([]);
  const [name] = backups();
  expect(backups().every((each) => /\.db\.age(\.json)?$/.test(each))).toBe(true);
  const decrypter = new Decrypter();
  decrypter.addIdentity(identity);
  writeFileSync(join(folder, "plain.db"), await decrypter.decrypt(readFileSync(join(folder, "backups", name))));
  const status = runSync(program("etcdutl"), ["snapshot", "status", join(folder, "plain.db"), "-w", "json"]);
  expect(JSON.parse(status.stdout)).toMatchObject({ totalKey: 50 });
  writeFileSync(join(folder, "identity.txt"), `${identity}\n`);
  const encrypted = join(folder, "backups", name);
  const verified = runSync(program("quorate"), [
    "backup",
    "verify",
    encrypted,
    `--identity-file=${folder}/identity.txt`,
  ]);
  expect(verified.stdout).toContain("as recorded");
});

test("an aborted step ends only after its child has exited, so that the child leaves no files", async () => {
  const pidFile = join(folder, "pid");
  const script = `fs.writeFileSync(${JSON.stringify(pidFile)}, String(process.pid)); setTimeout(() => {}, 30_000);`;
  const tool = createBackupTool({ file: process.execPath, args: ["--eval", script] }, parent);
  const stopping = new AbortController();
  const verifying = tool.verify("snapshot.db", folder, stopping.signal);
  const pid = await eventually("the child runs", () => Number(readFileSync(pidFile, "utf8")) || false);
  stopping.abort();
  await expect(verifying).rejects.toThrow("aborted");
  expect(() => process.kill(pid, 0)).toThrow("ESRCH");
});

test("a backup is retried after a concurrent compaction", async () => {
  let calls = 0;
  const tool: BackupTool = {
    ...realTool,
    async verify(...args) {
      const output = await realTool.verify(...args);
      // Simulates a copy that was made before the latest compaction.
      return ++calls === 1 ? { ...output, compactRevision: 1 } : output;
    },
  };
  const request = CompactionRequest.encode({ revision: 20n, physical: true }).finish();
  await propose(member, "compaction", request);
  const { facts } = await takeBackup(job({ tool }));
  expect(calls).toBe(2);
  expect(facts).toMatchObject({ revision: 51, compactRevision: 20 });
});

test("a copy whose hash differs from the member's is discarded", async () => {
  const tool: BackupTool = {
    ...realTool,
    verify: async (...args) => ({ ...(await realTool.verify(...args)), hash: 1 }),
  };
  const check = vi.spyOn(member.integrity, "check");
  await expect(takeBackup(job({ tool }))).rejects.toThrow(/^the restored copy differs from the member: HashKV at/);
  expect(check).toHaveBeenCalledOnce();
  check.mockRestore();
  expect(backups()).toEqual([]);
});

test("a disputed backup replaces no older one, but one that a majority confirms does", async () => {
  const keepOne = job({ retention: { count: 1, ageMs: 0 } });
  await takeBackup(keepOne);
  vi.spyOn(member.integrity, "compare")
    .mockResolvedValueOnce({ outcome: "disputed", isCompared: true })
    .mockResolvedValueOnce({ outcome: "confirmed", isCompared: true });
  const disputed = await takeBackup(keepOne);
  expect(disputed.removed).toEqual([]);
  expect((await takeBackup(keepOne)).removed).toHaveLength(2);
  expect(lines.filter((line) => line.includes("did not confirm"))).toEqual([expect.stringContaining(disputed.name)]);
});

test("no backup is started without enough free space", async () => {
  vi.spyOn(member.platform.disk, "volume").mockResolvedValue({ freeBytes: 1 << 20, totalBytes: 1 << 30 });
  await expect(takeBackup(job())).rejects.toThrow(
    /^no space for a backup in .*: 1048576 bytes are free, \d+ are required/,
  );
  expect(backups()).toEqual([]);
});

/** Mounts a 64 KiB file system. Undefined if mounting is not permitted. */
function smallDisk(): string | undefined {
  const path = join(folder, "small");
  mkdirSync(path);
  return spawnSync("mount", ["-t", "tmpfs", "-o", "size=64k", "tmpfs", path]).status === 0 ? path : undefined;
}

test("a disk that fills up during a backup fails only that backup, and no files remain (skipped without mount)", async (context) => {
  const directory = smallDisk();
  if (directory === undefined) return context.skip();
  try {
    // Write more than the disk holds, and make the free-space check pass.
    for (let index = 0; index < 200; index++) await put(member, `more${index}`, "x".repeat(1000));
    vi.spyOn(member.platform.disk, "volume").mockResolvedValue({ freeBytes: 1 << 30, totalBytes: 1 << 30 });
    await expect(takeBackup(job({ directory }))).rejects.toThrow(/no space left on device/);
    expect(readdirSync(directory)).toEqual([]);
    await put(member, "still", "here");
    expect((await takeBackup(job())).facts.revision).toBe(252);
  } finally {
    spawnSync("umount", [directory]);
  }
});

test("an unwritable directory is logged and counted as a failure; the member and the next backup are unaffected", async () => {
  writeFileSync(join(folder, "backups"), "a file");
  const scheduler = new BackupScheduler(settings(), member, realTool);
  scheduler.start();
  await eventually("a backup has failed", () => scheduler.failures >= 1);
  const line = lines.find((each) => each.includes("failed to take the scheduled backup")) ?? "";
  expect(JSON.parse(line)).toMatchObject({ level: "error", error: expect.stringContaining("not a directory") });
  await put(member, "still", "here");
  removeFolder(join(folder, "backups"));
  await eventually("a backup is taken", () => scheduler.successes >= 1);
  await scheduler.stop();
});

test("the next backup removes the temporary files of a killed member", async () => {
  const leftover = join(folder, "backups", `.saving-${member.memberId.toString(16)}.part`);
  mkdirSync(`${leftover}.scratch/.verifying-1.drill/member`, { recursive: true });
  for (const name of [leftover, `${leftover}.age`]) writeFileSync(name, "half of a secret");
  const { name } = await takeBackup(job());
  expect(backups()).toEqual([name, `${name}.json`]);
});

test("backups do not overlap, and stopping the scheduler aborts the running one", async () => {
  let hasStarted = false;
  const tool: BackupTool = {
    ...realTool,
    verify: (_path, _scratch, signal) =>
      new Promise((_, reject) => {
        hasStarted = true;
        signal.addEventListener("abort", () => reject(signal.reason as Error));
      }),
  };
  const scheduler = new BackupScheduler(settings(), member, tool);
  scheduler.start();
  await eventually("two backups are skipped", () => hasStarted && scheduler.skipped >= 2);
  expect(scheduler.isRunning).toBe(true);
  await scheduler.stop();
  expect(scheduler).toMatchObject({ isRunning: false, failures: 0, successes: 0 });
  expect(existsSync(join(folder, "backups"))).toBe(true);
  expect(backups()).toEqual([]);
});
