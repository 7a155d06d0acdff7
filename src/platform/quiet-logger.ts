/** Loggers that suppress some or all output. */
import type { Logger } from "./logger.ts";

/** Passes only warnings, for steps that run inside another command. */
export function quiet(log: Logger): Logger {
  return { ...mute, withCaller: () => quiet(log), warn: (text, fields) => log.warn(text, fields) };
}

/** Discards everything. */
export const mute: Logger = {
  enabled: () => false,
  log: () => undefined,
  debug: () => undefined,
  info: () => undefined,
  warn: () => undefined,
  error: () => undefined,
  fatal: () => undefined,
  withCaller: () => mute,
};
