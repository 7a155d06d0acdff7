/**
 * Parses and validates `--log-rotation-config-json`, with the error messages of Go's JSON decoder. Field names are
 * case-insensitive, and unknown fields are ignored.
 */
import { oddCharacterHint } from "../../base/odd-characters.ts";
import { JsonSplitter, JsonSyntaxError } from "../../http-api/gateway/json-splitter.ts";

export interface LogRotation {
  /** The file is rotated before it would exceed this size. */
  readonly maxBytes: number;
  /** Days to retain rotated files; 0 means no limit. */
  readonly maxAgeDays: number;
  /** The number of rotated files to retain; 0 means no limit. */
  readonly maxBackups: number;
  /** Use local time instead of UTC in the names of rotated files. */
  readonly localTime: boolean;
  /** Compress rotated files with gzip. */
  readonly compress: boolean;
}

const megabyte = 1024 * 1024;
const maxMegabytesDefault = 100;
const types = {
  maxsize: "int",
  maxage: "int",
  maxbackups: "int",
  localtime: "bool",
  compress: "bool",
  filename: "string",
} as const;

/** @throws {Error} with etcd's text. */
export function checkRotationOutputs(outputs: readonly string[]): void {
  const files = outputs.filter((output) => !["default", "stderr", "stdout"].includes(output));
  if (files.length > 1 || (files.length === 0 && outputs.length <= 1)) {
    throw new Error("--log-outputs requires a single file path when --log-rotate-config-json is defined");
  }
}

/** @throws {Error} with etcd's text. Negative values get quorate's own error; etcd accepts them and then logs nothing. */
export function parseLogRotation(json: string): LogRotation {
  const value = decode(json);
  if (value !== null && (typeof value !== "object" || Array.isArray(value))) {
    throw new Error(
      `invalid log rotation config: json: cannot unmarshal ${goType(value)} into Go value of type embed.logRotationConfig`,
    );
  }
  const fields = new Map<string, unknown>();
  for (const [key, field] of Object.entries(value ?? {})) {
    const name = key.toLowerCase();
    if (field === null || !Object.hasOwn(types, name)) continue;
    checkType(name as keyof typeof types, field, json);
    fields.set(name, field);
  }
  const number = (name: string): number => {
    const given = (fields.get(name) ?? 0) as number;
    if (given < 0) throw new Error(`invalid log rotation config: ${name} is ${given}, and must not be negative`);
    return given;
  };
  return {
    maxBytes: (number("maxsize") || maxMegabytesDefault) * megabyte,
    maxAgeDays: number("maxage"),
    maxBackups: number("maxbackups"),
    localTime: fields.get("localtime") === true,
    compress: fields.get("compress") === true,
  };
}

function decode(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch (cause) {
    const reason = `${goSyntaxError(json)}${oddCharacterHint(json)}`;
    throw new Error(`improperly formatted log rotation config: ${reason}`, { cause });
  }
}

function goSyntaxError(json: string): string {
  const bytes = Buffer.from(json.trimEnd());
  let hasValue = false;
  const onValue = (): void => void (hasValue = true);
  const splitter = new JsonSplitter({ valueBytesMax: bytes.length, onValue, onTooLarge: onValue });
  try {
    for (let index = 0; index < bytes.length; index++) {
      const byte = bytes.subarray(index, index + 1);
      if (hasValue && !/\s/.test(byte.toString()))
        return `invalid character '${byte.toString()}' after top-level value`;
      splitter.push(byte);
    }
  } catch (error) {
    if (error instanceof JsonSyntaxError) return error.message;
    throw error;
  }
  return "unexpected end of JSON input";
}

function checkType(name: keyof typeof types, value: unknown, json: string): void {
  const type = types[name];
  const isValid =
    type === "int" ? Number.isSafeInteger(value) : typeof value === (type === "bool" ? "boolean" : "string");
  if (isValid) return;
  const isNumber = type === "int" && typeof value === "number";
  // Go shows the number as it was written.
  const written = new RegExp(`"${name}"\\s*:\\s*([-+.\\deE]+)`, "i").exec(json)?.[1] ?? String(value);
  const actual = isNumber ? `number ${written}` : goType(value);
  throw new Error(
    `invalid log rotation config: json: cannot unmarshal ${actual} into Go struct field logRotationConfig.Logger.${name} of type ${type}`,
  );
}

function goType(value: unknown): string {
  if (Array.isArray(value)) return "array";
  return typeof value === "boolean" ? "bool" : typeof value;
}
