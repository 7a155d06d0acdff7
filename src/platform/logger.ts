/**
 * Structured logs with etcd's field names. A line is `{"level","ts","caller","msg",...fields}`; the sink prints it.
 * Fields are plain JSON values; a `bigint` is printed as a decimal string, an `Error` as its message under `error`.
 */
export type LogLevel = "debug" | "info" | "warn" | "error" | "panic" | "fatal";

export type LogFields = Readonly<Record<string, unknown>>;

export interface Logger {
  /** Lets a caller skip building expensive fields for a disabled level. */
  enabled(level: LogLevel): boolean;
  log(level: LogLevel, message: string, fields?: LogFields): void;
  debug(message: string, fields?: LogFields): void;
  info(message: string, fields?: LogFields): void;
  warn(message: string, fields?: LogFields): void;
  error(message: string, fields?: LogFields): void;
  /** Logs at level `fatal`. Unlike zap's, it does not exit the process. */
  fatal(message: string, fields?: LogFields): void;
  /** A logger whose lines have this `caller`: a source file such as `server/consensus/raft-loop.ts`. */
  withCaller(caller: string): Logger;
}
