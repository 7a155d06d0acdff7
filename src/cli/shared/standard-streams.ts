/**
 * Writing to standard output and standard error with the manners of Go programs: when the reader is gone the process ends by
 * SIGPIPE, without a word; what cannot be written for another reason, such as a full disk, is lost, and the outcome of the
 * command stays what it is. A value that was stored is stored, whoever could not be told.
 */
import { writeSync } from "node:fs";
import { constants } from "node:os";

/** What a shell shows for a process that a signal ended. */
const signalStatus = 128;

/** Returns when all is written or lost. @param descriptor - 1: standard output, 2: standard error. */
export function writeStandard(descriptor: 1 | 2, part: string | Uint8Array): void {
  const bytes = typeof part === "string" ? Buffer.from(part, "utf8") : part;
  for (let offset = 0; offset < bytes.length;) {
    try {
      offset += writeSync(descriptor, bytes, offset);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === "EPIPE") endBySigpipe();
      if (code !== "EAGAIN") return;
      // A pipe that another process made non-blocking: wait until the reader has taken something.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1);
    }
  }
}

/** Node ignores the signal from its start on; a listener that is taken off again brings back what the system does. */
function endBySigpipe(): never {
  // Windows has no such signal.
  if (process.platform === "win32") process.exit(1);
  const listener = (): void => undefined;
  process.on("SIGPIPE", listener);
  process.off("SIGPIPE", listener);
  process.kill(process.pid, "SIGPIPE");
  process.exit(signalStatus + constants.signals.SIGPIPE);
}
