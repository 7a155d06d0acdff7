/** Validates the arguments of the public API. Unknown options are errors: ignoring a misspelled one could change the wrong keys. */
import { types } from "node:util";
import { copyBytes, emptyBytes, prefixEnd } from "../../base/bytes.ts";
import type { CallOptions, Data, Keys, LeaseId } from "./types.ts";

/** In etcd's convention: an empty `rangeEnd` selects only `key`, and a single zero byte means no upper bound. */
export interface KeyRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

const zeroByte = Uint8Array.of(0);
const callFields = ["timeoutMs", "signal"];
const loneSurrogate = /\p{Surrogate}/u;

export function checkFields(object: unknown, what: string, known: readonly string[]): void {
  if (typeof object !== "object" || object === null || Array.isArray(object)) {
    throw new TypeError(`${what} must be an object`);
  }
  for (const name in object) {
    if (!known.includes(name)) {
      throw new TypeError(`${what}: unknown property ${JSON.stringify(name)}; expected ${known.join(", ")}`);
    }
  }
}

/** @returns the names of {@link CallOptions} and of a method's own options. */
export function optionNames(...own: readonly string[]): readonly string[] {
  return [...own, ...callFields];
}

export function checkOptions(options: CallOptions, known: readonly string[] = callFields): void {
  checkFields(options, "options", known);
  const { timeoutMs, signal } = options;
  if (timeoutMs !== undefined && !(typeof timeoutMs === "number" && timeoutMs > 0)) {
    throw new RangeError("timeoutMs must be a positive number");
  }
  if (signal !== undefined && typeof signal?.addEventListener !== "function") {
    throw new TypeError("signal must be an AbortSignal");
  }
}

export function integerOf(value: unknown, what: string, min: number): number {
  if (typeof value !== "number") throw new TypeError(`${what} must be a number`);
  if (!Number.isSafeInteger(value) || value < min) {
    throw new RangeError(`${what} must be an integer of at least ${min}, not ${value}`);
  }
  return value;
}

export function flagOf(value: unknown, what: string): boolean {
  if (value !== undefined && typeof value !== "boolean") throw new TypeError(`${what} must be a boolean`);
  return value === true;
}

export function choiceOf<T>(value: unknown, what: string, choices: Readonly<Record<string, T>>): T {
  if (typeof value === "string" && Object.hasOwn(choices, value)) return choices[value];
  throw new TypeError(`${what} must be one of ${Object.keys(choices).join(", ")}`);
}

export function textOf(value: unknown, what: string): string {
  if (typeof value !== "string" || value === "") throw new TypeError(`${what} must be a non-empty string`);
  return value;
}

/** Bytes are borrowed, not copied. */
export function bytesOf(data: Data, what: string): Uint8Array {
  if (typeof data !== "string") {
    if (!types.isUint8Array(data)) throw new TypeError(`${what} must be a string or a Uint8Array`);
    return data;
  }
  const bytes = Buffer.from(data);
  if (bytes.length !== data.length && loneSurrogate.test(data)) {
    throw new TypeError(`${what} contains a lone surrogate, which UTF-8 cannot encode`);
  }
  return bytes;
}

export function keyOf(key: Data): Uint8Array {
  const bytes = bytesOf(key, "key");
  if (bytes.length === 0) throw new RangeError("key must not be empty");
  return bytes;
}

/** The result is owned, so it can be used for later pages and reconnections. */
export function rangeOf(keys: Keys): KeyRange {
  if (typeof keys === "string") return { key: keyOf(keys), rangeEnd: emptyBytes };
  if (types.isUint8Array(keys)) return { key: copyBytes(keyOf(keys)), rangeEnd: emptyBytes };
  if (typeof keys !== "object" || keys === null) {
    throw new TypeError("keys must be a string, a Uint8Array, { prefix } or { start, end }");
  }
  if ("prefix" in keys) {
    checkFields(keys, "keys", ["prefix"]);
    const prefix = bytesOf(keys.prefix, "prefix");
    return { key: lowerBound(prefix), rangeEnd: prefixEnd(prefix) };
  }
  checkFields(keys, "keys", ["start", "end"]);
  const key = lowerBound(bytesOf(keys.start, "start"));
  if (keys.end === undefined) return { key, rangeEnd: zeroByte };
  const end = bytesOf(keys.end, "end");
  // This also excludes the two values of `end` that etcd would interpret differently.
  if (Buffer.compare(key, end) >= 0) throw new RangeError("end must be greater than start");
  return { key, rangeEnd: copyBytes(end) };
}

function lowerBound(start: Uint8Array): Uint8Array {
  return start.length === 0 ? zeroByte : copyBytes(start);
}

export function leaseIdOf(lease: LeaseId): bigint {
  const id: unknown = typeof lease === "object" ? lease?.id : lease;
  if (typeof id !== "bigint") throw new TypeError("lease must be a Lease or a bigint");
  if (BigInt.asIntN(64, id) !== id) throw new RangeError("a lease ID must be a signed 64-bit integer");
  return id;
}
