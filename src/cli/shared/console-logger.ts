/**
 * etcdutl's log format on stderr: tab-separated columns, with the fields as JSON that contains spaces:
 *
 *     2026-11-25T01:42:34Z	info	etcdutl/restore.ts	restoring snapshot	{"path": "snapshot.db"}
 *
 * Source: zap's console encoder as etcdutl/etcdutl/common.go sets it up.
 */
import { redactUrls } from "../../base/redact.ts";
import type { LogFields, Logger, LogLevel } from "../../platform/logger.ts";
import { LeveledLogger } from "../../platform/leveled-logger.ts";
import { formatTimestamp } from "../../platform/node/stderr-logger.ts";
import type { Sink } from "./terminal.ts";

export class ConsoleLogger extends LeveledLogger {
  readonly #sink: Sink;
  readonly #caller: string;

  constructor(sink: Sink, caller: string) {
    super();
    this.#sink = sink;
    this.#caller = caller;
  }

  enabled(level: LogLevel): boolean {
    return level !== "debug";
  }

  log(level: LogLevel, message: string, fields?: LogFields): void {
    if (!this.enabled(level)) return;
    const parts = [secondsOf(formatTimestamp()), level, this.#caller, message];
    if (fields !== undefined) parts.push(spacedJson(fields));
    this.#sink.write(redactUrls(`${parts.join("\t")}\n`));
  }

  withCaller(caller: string): Logger {
    return new ConsoleLogger(this.#sink, caller);
  }
}

/** RFC 3339, without a fraction. */
function secondsOf(timestamp: string): string {
  return timestamp.replace(/\.\d+/, "").replace(/([+-]\d\d)(\d\d)$/, "$1:$2");
}

/** JSON with a space after each colon and comma. */
function spacedJson(value: unknown): string {
  if (value instanceof Error) return JSON.stringify(value.message);
  if (typeof value === "bigint") return String(value);
  if (Array.isArray(value)) return `[${value.map(spacedJson).join(", ")}]`;
  if (typeof value !== "object" || value === null) return JSON.stringify(value ?? null);
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  return `{${fields.map(([name, field]) => `${JSON.stringify(name)}: ${spacedJson(field)}`).join(", ")}}`;
}
