/** Validates the backup settings before the member starts, so that a mistake is reported immediately. */
import { existsSync, statSync } from "node:fs";
import { dirname } from "node:path";
import { promisify } from "node:util";
import { gzip } from "node:zlib";
import { commandOf } from "../platform/node/own-program.ts";
import { probeFilter } from "../platform/node/system-call-filter.ts";
import { loadUserText, readUserText } from "../platform/node/user-file.ts";
import type { Platform } from "../platform/platform.ts";
import type { BackupCounters } from "../server/contract/backup-counters.ts";
import type { Member } from "../server/contract/member.ts";
import type { BackupScheduler } from "./backup-scheduler.ts";
import { type BackupSettings, type ContinuousSettings, resolveRecipients } from "./backup-settings.ts";
import type { Parent } from "./backup-tool.ts";
import { ChildMemory } from "./child-memory.ts";
import type { BackupHost } from "./continuous/context.ts";
import type { MemberBackup } from "./continuous/member-backup.ts";

export interface RunningBackups extends BackupCounters {
  readonly scheduled: BackupScheduler | undefined;
  readonly continuous: MemberBackup | undefined;
}

interface AllBackupSettings {
  readonly backup: BackupSettings | undefined;
  readonly continuousBackup: ContinuousSettings | undefined;
  readonly memoryLimit: { readonly bytes: number | undefined };
}

/**
 * Sends no request to a store: an unreachable store must not keep a member from starting.
 *
 * @param host - replaces the store and the child processes of continuous backup.
 * @returns a function that starts the backups once the member is ready; undefined when none are configured.
 * @throws {Error} for an invalid recipient, an unreadable file, or a directory that is a file.
 */
export async function prepareBackups(
  { backup, continuousBackup, memoryLimit }: AllBackupSettings,
  platform: Platform,
  host?: BackupHost,
): Promise<((member: Member) => RunningBackups) | undefined> {
  if (backup === undefined && continuousBackup === undefined) return undefined;
  // Backup processes must not compete with the member at its own priority.
  if (host === undefined) probeFilter("setpriority");
  const memory = new ChildMemory(memoryLimit.bytes);
  const schedule = backup && (await prepareSchedule(backup, platform, memory));
  const continuous = continuousBackup && (await prepareContinuous(continuousBackup, platform, memory, host));
  return (member) => ({ scheduled: schedule?.(member), continuous: continuous?.(member) });
}

/** The modules are loaded here, so a member without backups starts without them. */
async function prepareSchedule(
  settings: BackupSettings,
  platform: Platform,
  memory: ChildMemory,
): Promise<(member: Member) => BackupScheduler> {
  const [{ BackupScheduler: Scheduler }, { createBackupTool }, { openStore }] = await Promise.all([
    import("./backup-scheduler.ts"),
    import("./backup-tool.ts"),
    import("./store/open-store.ts"),
  ]);
  if (settings.bucket === undefined) rejectNonDirectory("dir", settings.directory);
  await checkRecipients(settings.recipientSources);
  const store = settings.bucket && (await openStore(platform, settings.bucket));
  return (member) => {
    const scheduler = new Scheduler(
      settings,
      member,
      createBackupTool(commandOf("quorate"), { member, memory }),
      store,
    );
    scheduler.start();
    return scheduler;
  };
}

async function prepareContinuous(
  settings: ContinuousSettings,
  platform: Platform,
  memory: ChildMemory,
  hostOverride: BackupHost | undefined,
): Promise<(member: Member) => MemberBackup> {
  const { MemberBackup: Backup } = await import("./continuous/member-backup.ts");
  const hostOf = hostOverride === undefined ? await prepareHost(settings, platform, memory) : () => hostOverride;
  return (member) => {
    const backup = new Backup(settings, member, hostOf(member));
    backup.start();
    return backup;
  };
}

/** Opens the store. @returns the host for a member with such a database. */
export async function prepareHost(
  { location, recipientSources }: ContinuousSettings,
  platform: Platform,
  memory: ChildMemory,
): Promise<(member: Parent["member"]) => BackupHost> {
  const [{ createBackupTool, createVerifier }, { openStore }] = await Promise.all([
    import("./backup-tool.ts"),
    import("./store/open-store.ts"),
  ]);
  if (location.kind === "directory") rejectNonDirectory("url", location.path);
  await checkRecipients(recipientSources);
  const store = await openStore(platform, location);
  const program = commandOf("quorate");
  return (member) => ({
    store,
    tool: createBackupTool(program, { member, memory }),
    // Large chunks mean few round trips to the thread pool.
    compress: (bytes) => promisify(gzip)(bytes, { level: 1, chunkSize: 256 << 10 }),
    recipients: () => loadRecipients(recipientSources),
    verifyNewest: createVerifier(program, { member, memory }, location),
  });
}

async function loadRecipients(sources: readonly string[]): Promise<string[]> {
  const texts = new Map<string, string>();
  for (const source of sources) if (!source.startsWith("age1")) texts.set(source, await loadUserText(source));
  return resolveRecipients(sources, (path) => texts.get(path) ?? "");
}

async function checkRecipients(sources: readonly string[]): Promise<void> {
  const { createEncrypter } = await import("./encrypt.ts");
  createEncrypter(resolveRecipients(sources, readUserText));
}

/** A missing directory is created when it is needed: its file system may be mounted later. */
function rejectNonDirectory(flag: "dir" | "url", directory: string): void {
  let path = directory;
  while (!existsSync(path) && dirname(path) !== path) path = dirname(path);
  if (!existsSync(path) || statSync(path).isDirectory()) return;
  throw new Error(
    `--quorate-backup-${flag}=${directory}: ${path} is not a directory; specify a directory to write backups to`,
  );
}
