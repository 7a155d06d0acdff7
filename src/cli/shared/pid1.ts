/**
 * The kernel does not deliver a signal to a container's PID 1 unless it has a handler. Ctrl-C and `docker stop` must
 * still terminate the process immediately.
 */
import { constants } from "node:os";

const terminationSignals = ["SIGHUP", "SIGINT", "SIGQUIT", "SIGTERM"] as const;
/** A shell reports death by a signal as this plus the signal number. */
const signalStatus = 128;

/** Call at startup. As PID 1, the process then exits on termination signals that have no other listener. */
export function exitOnSignalsAsPid1(): void {
  if (process.pid !== 1) return;
  for (const signal of terminationSignals) {
    process.on(signal, () => {
      if (process.listenerCount(signal) === 1) exitBySignal(signal);
    });
  }
}

/** Terminates this process as the signal's default action would. The caller must have removed its listeners. */
export function exitBySignal(signal: NodeJS.Signals): void {
  // Windows cannot send SIGHUP, and emulates the other signals with exit code 1.
  if (process.pid === 1 || process.platform === "win32") process.exit(signalStatus + constants.signals[signal]);
  process.kill(process.pid, signal);
}
