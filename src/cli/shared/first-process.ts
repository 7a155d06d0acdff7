/**
 * The first process of a container (pid 1) hears nothing of a signal that it does not listen for: the system leaves out
 * what would end any other process. Ctrl-C and `docker stop` must end it all the same, and at once.
 */
import { constants } from "node:os";

const ending = ["SIGHUP", "SIGINT", "SIGQUIT", "SIGTERM"] as const;
/** What a shell shows for a process that a signal ended. */
const signalStatus = 128;

/** To be called early: from then on signals end this process where it is the first, unless somebody else listens for them. */
export function endFirstProcessOnSignals(): void {
  if (process.pid !== 1) return;
  for (const signal of ending) {
    process.on(signal, () => {
      if (process.listenerCount(signal) === 1) endBySignal(signal);
    });
  }
}

/** Ends this process as the signal would. Nobody may listen for it any more. */
export function endBySignal(signal: NodeJS.Signals): void {
  // Windows cannot send SIGHUP, and emulates the other signals with exit code 1.
  if (process.pid === 1 || process.platform === "win32") process.exit(signalStatus + constants.signals[signal]);
  process.kill(process.pid, signal);
}
