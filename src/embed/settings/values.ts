/**
 * The types of flag values and their parsers. The error messages are those that Go's `flag` package and etcd's value
 * types print after `invalid value "x" for flag -name: `.
 */
import { parseDuration } from "../../base/duration.ts";
import { checkUrls } from "../../membership/peer-urls.ts";

export interface ValueKind<T> {
  /** A boolean flag needs no value: `--pre-vote` is `--pre-vote=true`. */
  readonly isBoolean: boolean;
  /** The type of this value in a configuration file. */
  readonly fileType: FileType;
  /** @throws {Error} whose message is the reason alone. */
  parse(text: string): T;
}

/** The Go type that a YAML value is decoded into; its name appears in decoding errors. */
export type FileType =
  | "string"
  | "bool"
  | "uint"
  | "int"
  | "int64"
  | "uint32"
  | "uint64"
  | "time.Duration"
  | "[]string";

const parseError = new Error("parse error");

export const text: ValueKind<string> = { isBoolean: false, fileType: "string", parse: (t) => t };

export const bool: ValueKind<boolean> = {
  isBoolean: true,
  fileType: "bool",
  parse(value) {
    if (["1", "t", "T", "true", "TRUE", "True"].includes(value)) return true;
    if (["0", "f", "F", "false", "FALSE", "False"].includes(value)) return false;
    throw parseError;
  },
};

/**
 * Like Go's `strconv.ParseInt(s, 0, bits)`, but clamps to the safe integer range. The values are sizes, times and
 * counts, for which anything that large means "unlimited".
 */
function integer(fileType: FileType, min: bigint, max: bigint): ValueKind<number> {
  return {
    isBoolean: false,
    fileType,
    parse(value) {
      if (!/^[+-]?(0[xX](_?[0-9a-fA-F])+|0[bB](_?[01])+|0[oO]?(_?[0-7])+|[0-9](_?[0-9])*)$/.test(value))
        throw parseError;
      const negative = value.startsWith("-");
      let digits = value.replace(/^[+-]/, "").replaceAll("_", "");
      if (/^0[0-7]+$/.test(digits)) digits = `0o${digits.slice(1)}`;
      const parsed = negative ? -BigInt(digits) : BigInt(digits);
      if (parsed < min || parsed > max) throw new Error("value out of range");
      const safe = BigInt(Number.MAX_SAFE_INTEGER);
      return Number(parsed > safe ? safe : parsed < -safe ? -safe : parsed);
    },
  };
}

export const uint = integer("uint", 0n, 2n ** 64n - 1n);
export const uint64 = integer("uint64", 0n, 2n ** 64n - 1n);
export const uint32 = integer("uint32", 0n, 0xffff_ffffn);
export const int = integer("int", -(2n ** 63n), 2n ** 63n - 1n);
export const int64 = integer("int64", -(2n ** 63n), 2n ** 63n - 1n);

/** Milliseconds, with fraction. */
export const duration: ValueKind<number> = {
  isBoolean: false,
  fileType: "time.Duration",
  parse(value) {
    try {
      return parseDuration(value);
    } catch {
      throw parseError;
    }
  },
};

/** A comma-separated list, in the order given. */
export const strings: ValueKind<readonly string[]> = {
  isBoolean: false,
  fileType: "[]string",
  parse: (value) => (value === "" ? [] : value.split(",")),
};

/** A comma-separated list, deduplicated and sorted. */
export const uniqueStrings: ValueKind<readonly string[]> = {
  ...strings,
  parse: (value) => [...new Set(strings.parse(value))].sort(),
};

/** Log outputs. Like {@link uniqueStrings}, but an empty string is an output with an empty name, which fails to open. */
export const outputs: ValueKind<readonly string[]> = {
  ...strings,
  parse: (value) => [...new Set(value.split(","))].sort(),
};

/** One of a fixed set of strings. */
export function oneOf<const T extends string>(...valid: readonly T[]): ValueKind<T> {
  return {
    isBoolean: false,
    fileType: "string",
    parse(value) {
      const found = valid.find((word) => word === value);
      if (found === undefined) throw new Error("invalid value");
      return found;
    },
  };
}

/** Adds the rejected value to the error, as etcd's `SelectiveStringsValue` does. */
export function quotingRejected<T>(kind: ValueKind<T>): ValueKind<T> {
  return {
    ...kind,
    parse(value) {
      try {
        return kind.parse(value);
      } catch (cause) {
        throw new Error(`invalid value ${JSON.stringify(value)}`, { cause });
      }
    },
  };
}

/** Comma-separated URLs, deduplicated and sorted. An empty string is an empty list. */
export const urls: ValueKind<readonly string[]> = {
  isBoolean: false,
  fileType: "string",
  parse: (value) => (value === "" ? [] : parseUrls(value.split(","))),
};

/** As {@link urls}, with `*` standing for every origin. */
export const origins: ValueKind<readonly string[]> = {
  ...urls,
  parse: (value) => (value === "*" ? ["*"] : urls.parse(value)),
};

/** etcd's rules for a list of URLs. @throws {Error} with etcd's text. */
export function parseUrls(list: readonly string[]): readonly string[] {
  return [...new Set(checkUrls(list))];
}
