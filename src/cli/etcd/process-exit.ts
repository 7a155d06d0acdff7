/** Process exit: signals stop the member gracefully, and uncaught errors stop the process immediately. */
import { isatty } from "node:tty";
import { asError } from "../../base/errors.ts";
import type { Logger } from "../../platform/logger.ts";
import { uncaughtError } from "./fatal-errors.ts";

/** The exit codes that supervisors see. */
export const exitCodes = { stopped: 0, failed: 1, usage: 2, panicked: 2 } as const;

const signals = { SIGTERM: "terminated", SIGINT: "interrupt", SIGHUP: "hangup" } as const;

/**
 * One stop request may arrive twice: `timeout` and process managers signal both a program and its process group, which
 * Ctrl-C has already reached. A signal later than this counts as a second request.
 */
const duplicateSignalMs = 2000;

/**
 * Calls `stop` on the first termination signal and exits with 0 when it finishes. A further signal more than
 * {@link duplicateSignalMs} later exits immediately.
 *
 * SIGHUP counts only if a standard stream is a terminal. `nohup` redirects those streams, but Node.js resets the
 * ignored SIGHUP, and a process started with `nohup` must keep running.
 */
export function stopOnSignals(log: Logger, stop: () => Promise<void>): void {
  let stoppingSince: number | undefined;
  const hasTerminal = [0, 1, 2].some((descriptor) => isatty(descriptor));
  for (const [signal, text] of Object.entries(signals)) {
    process.on(signal, () => {
      if (signal === "SIGHUP" && !hasTerminal) return logIgnored(log, text);
      if (stoppingSince !== undefined) {
        if (performance.now() - stoppingSince > duplicateSignalMs) process.exit(exitCodes.failed);
        return;
      }
      stoppingSince = performance.now();
      log.info("received signal; shutting down", { signal: text });
      stop().then(
        () => process.exit(exitCodes.stopped),
        (error: unknown) => {
          log.fatal("failed to stop", { error: asError(error) });
          process.exit(exitCodes.failed);
        },
      );
    });
  }
  process.on("SIGUSR1", () => logIgnored(log, "user defined signal 1"));
  process.on("SIGUSR2", () => logIgnored(log, "user defined signal 2"));
}

function logIgnored(log: Logger, signal: string): void {
  log.info("received signal; ignoring it", { signal });
}

/** Logs an uncaught error and exits, like a Go panic: the process must not continue with half-updated state. */
export function exitOnBugs(log: Logger): void {
  const end = (error: unknown): void => {
    const { message, fields } = uncaughtError(asError(error));
    log.fatal(message, fields);
    process.exit(exitCodes.panicked);
  };
  process.on("uncaughtException", end);
  process.on("unhandledRejection", end);
}
