/** The dependencies shared by the components of continuous backup. */
import type { Logger } from "../../platform/logger.ts";
import type { Entry } from "../../wire/raft/types.ts";
import type { ContinuousSettings } from "../backup-settings.ts";
import type { BackupTool, TimelineVerifier } from "../backup-tool.ts";
import { refusalMessage } from "../repository/encryption.ts";
import type { ObjectStore } from "../store/object-store.ts";
import { EncryptionGuard } from "./encryption-guard.ts";
import { Recipients } from "./recipients.ts";
import type { SourceMember } from "./source.ts";

/** The work that leaves the event loop or the process. The simulator replaces it. */
export interface BackupHost {
  readonly store: ObjectStore;
  readonly tool: BackupTool;
  readonly compress: (bytes: Uint8Array) => Promise<Uint8Array>;
  /** The current age recipients. Rejects if their file is unreadable. */
  readonly recipients: () => Promise<readonly string[]>;
  readonly verifyNewest: TimelineVerifier;
}

/** The part of the host that does not depend on where the member runs. */
export interface UploadHost extends Omit<BackupHost, "tool"> {
  /** Continues the counts of an earlier backup in this process. */
  readonly counters?: UploadCounters;
}

export interface UploadCounters {
  readonly failures: Record<"changes" | "base" | "retention", number>;
  gaps: number;
  uploadedBytes: number;
}

export function zeroCounters(): UploadCounters {
  return { failures: { changes: 0, base: 0, retention: 0 }, gaps: 0, uploadedBytes: 0 };
}

export interface BackupContext extends Omit<UploadHost, "recipients"> {
  readonly member: SourceMember;
  readonly settings: ContinuousSettings;
  readonly log: Logger;
  readonly recipients: Recipients;
  /** Provides {@link store}. */
  readonly encryption: EncryptionGuard;
  /** `CommittedLog.read` for concurrent callers. */
  readonly readLog: (from: number, bytesMax: number) => Promise<readonly Entry[] | undefined>;
  /** Aborted when the member stops. */
  readonly signal: AbortSignal;
  readonly counters: UploadCounters;
}

export function createContext(
  settings: ContinuousSettings,
  member: SourceMember,
  host: UploadHost,
  signal: AbortSignal,
): BackupContext {
  let reading: Promise<unknown> = Promise.resolve();
  const { clock } = member.platform;
  const log = member.platform.log.withCaller("backup/continuous/continuous-backup.ts");
  const recipients = new Recipients(host.recipients, clock);
  const encryption = new EncryptionGuard({
    store: host.store,
    recipients,
    clock,
    signal,
    allowsUnencrypted: settings.allowsUnencrypted === true,
    takeoverMsMin: takeoverMsMin(settings),
    isAlone: () => isAlone(member),
    onRefused: (error) => reportProblem({ log, member }, refusalMessage, { error }),
  });
  return {
    ...host,
    store: encryption.store,
    member,
    settings,
    signal,
    log,
    recipients,
    encryption,
    counters: host.counters ?? zeroCounters(),
    readLog(from, bytesMax) {
      const entries = reading.then(() => member.committedLog.read(from, bytesMax));
      reading = entries.then(() => undefined).catch(() => undefined);
      return entries;
    },
  };
}

/** Members wait in the order of their IDs, so that usually only one of them acts. */
export function rankOf({ membership, memberId }: SourceMember): number {
  return membership.voters().filter(({ id }) => id < memberId).length;
}

/** Logs an error, and adds it to the member's event log. */
export function reportProblem(
  { log, member }: Pick<BackupContext, "log" | "member">,
  message: string,
  fields: Record<string, unknown>,
): void {
  log.error(message, fields);
  member.events?.record({ kind: "backup", level: "problem", summary: message[0].toUpperCase() + message.slice(1) });
}

/** The period of the backup loop. */
export const tickMs = 100;

/** How long a member leaves the work to others. */
export interface Waits {
  readonly isAlone: boolean;
  /** This member's delay after those with lower IDs. */
  readonly rankMs: number;
  /** The lag at which it takes over. */
  readonly takeoverMs: number;
}

export function waitsOf({ member, settings }: BackupContext): Waits {
  const rankMs = rankOf(member) * settings.intervalMs;
  return { isAlone: isAlone(member), rankMs, takeoverMs: takeoverMsMin(settings) + rankMs };
}

function isAlone({ membership, memberId }: BackupContext["member"]): boolean {
  return membership.voters().every(({ id }) => id === memberId);
}

function takeoverMsMin({ intervalMs }: ContinuousSettings): number {
  return 2 * intervalMs + 1_000;
}
