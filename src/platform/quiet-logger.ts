/** A logger that writes only what an operator must know. */
import type { Logger } from "./logger.ts";

/** Warnings only: for steps inside another command that are not worth a line each. */
export function quiet(log: Logger): Logger {
  return { ...mute, withCaller: () => quiet(log), warn: (text, fields) => log.warn(text, fields) };
}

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
