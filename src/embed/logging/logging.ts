/**
 * The server log: JSON lines with etcd's keys (`level`, `ts`, `caller`, `msg`, fields), or the tab-separated console
 * format. As in etcd, each message is sampled: the first 100 lines per second, then every 100th.
 */
import { pino } from "pino";
import { redactUrls } from "../../base/redact.ts";
import type { Clock } from "../../platform/clock.ts";
import type { LogFields, Logger, LogLevel } from "../../platform/logger.ts";
import { LeveledLogger } from "../../platform/leveled-logger.ts";
import { type OutputOptions, Outputs } from "./outputs.ts";

const sampleFirst = 100;
const sampleThereafter = 100;
const samplePeriodMs = 1000;

const severity: Readonly<Record<LogLevel, number>> = { debug: 20, info: 30, warn: 40, error: 50, panic: 55, fatal: 60 };

export interface LoggingOptions extends OutputOptions {
  /** debug, info, warn, error, dpanic, panic or fatal, case-insensitive. Empty means info. */
  readonly level: string;
  readonly format: "json" | "console";
}

/** Thrown by {@link createLogger} for an invalid log level. */
export class UnknownLevelError extends Error {
  override readonly name = "UnknownLevelError";
}

/**
 * Opens the outputs and returns the root logger. Logging never blocks; queued lines are written when the process exits.
 *
 * @throws {UnknownLevelError}
 * @throws {Error} when a file cannot be opened.
 */
export function createLogger(options: LoggingOptions, clock: Clock): Logger {
  const level = options.level.toLowerCase() || "info";
  const minimum = level === "dpanic" ? severity.panic : severity[level as LogLevel];
  if (minimum === undefined) throw new UnknownLevelError(`unrecognized level: ${JSON.stringify(options.level)}`);
  const outputs = new Outputs(options, clock);
  const log = new StructuredLogger(lineWriter(options.format, outputs), minimum, clock, "", new Sampler());
  outputs.onDropped = (output, count) =>
    log.withCaller("embed/logging/logging.ts").warn("dropped log lines", { output, count });
  process.once("exit", (code) => outputs.finish(code));
  return log;
}

type WriteLine = (level: LogLevel, time: string, caller: string, message: string, fields: LogFields) => void;

function lineWriter(format: LoggingOptions["format"], outputs: Outputs): WriteLine {
  let level: LogLevel = "info";
  const stream = { write: (line: string) => outputs.write(redactUrls(line), level) };
  if (format === "console") {
    return (lineLevel, time, caller, message, { logger, ...fields }) => {
      const rest = Object.keys(fields).length === 0 ? "" : `\t${spacedJson(toJsonFields(fields))}`;
      level = lineLevel;
      const name = typeof logger === "string" ? `${logger}\t` : "";
      stream.write(`${time}\t${lineLevel}\t${name}${caller}\t${message}${rest}\n`);
    };
  }
  const logger = pino(
    {
      level: "trace",
      base: null,
      timestamp: false,
      customLevels: { panic: severity.panic },
      formatters: { level: (label) => ({ level: label }) },
    },
    stream,
  );
  return (lineLevel, time, caller, message, fields) => {
    level = lineLevel;
    // The message goes in as a field: pino would put it last, and etcd's lines have it before the fields.
    logger[lineLevel]({ ts: time, caller, msg: message, ...toJsonFields(fields) });
  };
}

/** On one line, with a space after commas and colons. */
function spacedJson(value: unknown): string {
  return JSON.stringify(value, null, 1).replace(/,\n */g, ", ").replace(/\n */g, "");
}

class StructuredLogger extends LeveledLogger {
  readonly #write: WriteLine;
  readonly #minimum: number;
  readonly #clock: Clock;
  readonly #caller: string;
  readonly #sampler: Sampler;

  constructor(write: WriteLine, minimum: number, clock: Clock, caller: string, sampler: Sampler) {
    super();
    this.#write = write;
    this.#minimum = minimum;
    this.#clock = clock;
    this.#caller = caller;
    this.#sampler = sampler;
  }

  enabled(level: LogLevel): boolean {
    return severity[level] >= this.#minimum;
  }

  log(level: LogLevel, message: string, fields: LogFields = {}): void {
    if (severity[level] < this.#minimum) return;
    const now = this.#clock.now();
    if (!this.#sampler.admits(level, message, now)) return;
    this.#write(level, timestamp(now), this.#caller, message, fields);
  }

  withCaller(caller: string): Logger {
    return new StructuredLogger(this.#write, this.#minimum, this.#clock, caller, this.#sampler);
  }
}

/** zap's sampling: counts lines by level and message within one second. */
class Sampler {
  #periodStart = 0;
  readonly #counts = new Map<string, number>();

  admits(level: LogLevel, message: string, now: number): boolean {
    if (now - this.#periodStart >= samplePeriodMs || now < this.#periodStart) {
      this.#periodStart = now;
      this.#counts.clear();
    }
    const key = `${level} ${message}`;
    const count = (this.#counts.get(key) ?? 0) + 1;
    this.#counts.set(key, count);
    return count <= sampleFirst || (count - sampleFirst) % sampleThereafter === 0;
  }
}

/** `2006-01-02T15:04:05.000000Z`; the clock has milliseconds, so the last three digits are zeros. */
function timestamp(now: number): string {
  return new Date(now).toISOString().replace("Z", "000Z");
}

/** Converts values that JSON cannot represent: a bigint to a decimal string, an error to its message. */
function toJsonFields(fields: LogFields): Record<string, unknown> {
  const out: Record<string, unknown> = {};
  for (const [key, value] of Object.entries(fields)) {
    if (typeof value === "bigint") out[key] = value.toString();
    else if (value instanceof Error) out[key] = value.message;
    else if (Array.isArray(value)) out[key] = value.map((item) => (typeof item === "bigint" ? item.toString() : item));
    else if (value !== undefined) out[key] = value;
  }
  return out;
}
