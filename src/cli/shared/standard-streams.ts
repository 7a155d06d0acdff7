/**
 * Writes to stdout and stderr as Go programs do. If the reader has closed the pipe, the process dies silently by
 * SIGPIPE. Other write errors, such as a full disk, drop the output and do not change the exit code: a put that
 * succeeded has succeeded even if it cannot be reported.
 */
import { writeSync } from "node:fs";
import { constants } from "node:os";
import { runPendingCleanups } from "./pending-cleanups.ts";

/** A shell reports death by a signal as this plus the signal number. */
const signalStatus = 128;

type Observer = (descriptor: 1 | 2, bytes: Uint8Array) => void;
let observer: Observer | undefined;

/** Replaces the observer, which is called before each write. */
export function observeStandardWrites(beforeWrite: Observer): void {
  observer = beforeWrite;
}

/** Blocks until everything is written or dropped. @param descriptor - 1: standard output, 2: standard error. */
export function writeStandard(descriptor: 1 | 2, part: string | Uint8Array): void {
  const bytes = typeof part === "string" ? Buffer.from(part, "utf8") : part;
  observer?.(descriptor, bytes);
  writeUnobserved(descriptor, bytes);
}

export function writeUnobserved(descriptor: 1 | 2, bytes: Uint8Array): void {
  for (let offset = 0; offset < bytes.length;) {
    try {
      offset += writeSync(descriptor, bytes, offset);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === "EPIPE") exitBySigpipe();
      if (code !== "EAGAIN") return;
      // Another process made the pipe non-blocking: wait for the reader to drain it.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
    }
  }
}

/** Node.js ignores SIGPIPE at startup. Adding and removing a listener restores the default action. */
function exitBySigpipe(): never {
  runPendingCleanups();
  // Windows has no such signal.
  if (process.platform === "win32") process.exit(1);
  const listener = (): void => undefined;
  process.on("SIGPIPE", listener);
  process.off("SIGPIPE", listener);
  process.kill(process.pid, "SIGPIPE");
  process.exit(signalStatus + constants.signals.SIGPIPE);
}
