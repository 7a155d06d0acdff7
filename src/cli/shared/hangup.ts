/**
 * A program started with `nohup` inherits an ignored SIGHUP. Node.js resets that before any JavaScript runs, and again in
 * its child processes. The shell launchers in bin/ record the disposition in a variable. Single executables and npm's
 * launchers start without a shell, so there it is inferred.
 */
import { accessSync, constants } from "node:fs";
import { delimiter, join } from "node:path";
import { isatty } from "node:tty";

const variable = "QUORATE_HANGUP";

let isIgnored = false;

/** Ignores SIGHUP if the process was started that way. Call it once, at startup. */
export function restoreHangupDisposition(): void {
  const recorded = process.env[variable];
  Reflect.deleteProperty(process.env, variable);
  isIgnored = recorded === undefined ? mayRunUnderNohup() : recorded === "ignored";
  if (isIgnored) process.on("SIGHUP", () => undefined);
}

export function hangupIsIgnored(): boolean {
  return isIgnored;
}

/** The command to spawn instead of `words`, so that the child ignores SIGHUP if this process does. */
export function inheritingHangup(words: readonly string[]): readonly string[] {
  // A missing program must fail in spawn, where the caller reports it as upstream does.
  if (!isIgnored || !canExecute("/bin/sh") || !canExecute(words[0])) return words;
  return ["/bin/sh", "-c", 'trap "" HUP; exec "$@"', "sh", ...words];
}

/** True unless `nohup` can be ruled out: interrupting a backup does more harm than ignoring a signal. */
function mayRunUnderNohup(): boolean {
  if (process.platform === "win32" || process.pid === 1) return false;
  // nohup redirects both streams if they are terminals.
  return !isatty(1) && !isatty(2);
}

function canExecute(program: string): boolean {
  const folders = program.includes("/") ? [""] : (process.env["PATH"] ?? "/usr/bin:/bin").split(delimiter);
  return folders.some((folder) => {
    try {
      accessSync(join(folder, program), constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
}
