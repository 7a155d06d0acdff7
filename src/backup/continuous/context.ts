/** The dependencies shared by the components of continuous backup. */
import type { Logger } from "../../platform/logger.ts";
import type { Member } from "../../server/contract/member.ts";
import type { ContinuousSettings } from "../backup-settings.ts";
import type { BackupTool, TimelineVerifier } from "../backup-tool.ts";
import type { ObjectStore } from "../store/object-store.ts";

/** The work that leaves the event loop or the process. The simulator replaces it. */
export interface BackupHost {
  readonly store: ObjectStore;
  readonly tool: BackupTool;
  readonly compress: (bytes: Uint8Array) => Promise<Uint8Array>;
  /** The current age recipients. @throws {Error} if their file is unreadable. */
  readonly recipients: () => readonly string[];
  readonly verifyNewest: TimelineVerifier;
}

export interface BackupContext extends BackupHost {
  readonly member: Member;
  readonly settings: ContinuousSettings;
  readonly log: Logger;
  /** Aborted when the member stops. */
  readonly signal: AbortSignal;
  readonly counters: {
    readonly failures: Record<"changes" | "base" | "retention", number>;
    gaps: number;
    uploadedBytes: number;
  };
}
