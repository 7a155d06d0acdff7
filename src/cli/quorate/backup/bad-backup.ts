/** The exit of a command that has done its work on a backup, which is bad. */
import { CommandFailure } from "../../shared/failure.ts";

export const badBackupExitCode = 3;

export function badBackup(reasons: readonly string[]): CommandFailure {
  return new CommandFailure(badBackupExitCode, reasons.map((reason) => `the backup is bad: ${reason}`).join("\n"));
}
