/** How the process ends: signals stop the member gracefully, faults of our own stop the process at once. */
import { isatty } from "node:tty";
import { asError } from "../../base/errors.ts";
import { DiskError } from "../../platform/disk.ts";
import type { Logger } from "../../platform/logger.ts";

/** What supervisors see. */
export const exitCodes = { stopped: 0, failed: 1, usage: 2, panicked: 2 } as const;

const signals = { SIGTERM: "terminated", SIGINT: "interrupt", SIGHUP: "hangup" } as const;

/**
 * Some wishes come twice: `timeout` and process managers signal a program and its whole group, which Ctrl-C has reached
 * already. A signal that comes later than this is a new wish.
 */
const echoMs = 2000;

/**
 * Calls `stop` once on the first signal that asks for it and exits with 0 when it is done. Another one, {@link echoMs}
 * later, exits at once.
 *
 * A hangup counts where a terminal is there to hang up. `nohup` takes all of them away, and Node.js undoes what else it does:
 * a program that was started with it must live on.
 */
export function stopOnSignals(log: Logger, stop: () => Promise<void>): void {
  let stoppingSince: number | undefined;
  const hasTerminal = [0, 1, 2].some((descriptor) => isatty(descriptor));
  for (const [signal, text] of Object.entries(signals)) {
    process.on(signal, () => {
      if (signal === "SIGHUP" && !hasTerminal) return ignored(log, text);
      if (stoppingSince !== undefined) {
        if (performance.now() - stoppingSince > echoMs) process.exit(exitCodes.failed);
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
  process.on("SIGUSR1", () => ignored(log, "user defined signal 1"));
  process.on("SIGUSR2", () => ignored(log, "user defined signal 2"));
}

function ignored(log: Logger, signal: string): void {
  log.info("received signal; ignoring it", { signal });
}

/** A bug of ours must not go on with half-changed state: log it and end, as a Go panic does. */
export function exitOnBugs(log: Logger): void {
  const end = (error: unknown): void => {
    const { message, stack } = asError(error);
    const text =
      error instanceof DiskError
        ? "disk error; stopping the member to protect its data"
        : "internal error; stopping the member to protect its data, please report it";
    log.fatal(text, {
      error: message,
      stacktrace: stack,
    });
    process.exit(exitCodes.panicked);
  };
  process.on("uncaughtException", end);
  process.on("unhandledRejection", end);
}
