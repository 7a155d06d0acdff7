/** The kinds of command-line options, and the parser that checks and converts their values. */
import { parseArgs } from "node:util";
import { messageOf } from "../src/base/errors.ts";
import { UsageError } from "./usage-error.ts";

interface Option<Value> {
  readonly syntax?: "flag" | "repeated" | "positional";
  /** Completes "must be". */
  readonly expected: string;
  /** @returns undefined if the text is invalid. */
  readonly parse: (text: string) => Value | undefined;
  readonly default?: Value;
  /** The default with `--quick`. */
  readonly quick?: Value;
}

export type Options = Readonly<Record<string, Option<unknown>>>;

type ValueOf<Each> =
  Each extends Option<infer Value>
    ? Each extends { syntax: "repeated" | "positional" }
      ? Value[]
      : Each extends { default: unknown }
        ? Value
        : Value | undefined
    : never;
export type Values<Declared> = { readonly [Name in keyof Declared]: ValueOf<Declared[Name]> };

function numeric(expected: string, isValid: (value: number) => boolean): Option<number> {
  return { expected, parse: (text) => (text.trim() !== "" && isValid(Number(text)) ? Number(text) : undefined) };
}

export const count = numeric("a positive integer", (value) => Number.isSafeInteger(value) && value > 0);
export const positive = numeric("a positive number", (value) => Number.isFinite(value) && value > 0);
export const nonNegative = numeric("a number, 0 or more", (value) => value >= 0);
export const flag = withDefault<boolean>({ syntax: "flag", expected: "", parse: () => true }, false);

export function text(expected: string): Option<string> {
  return { expected, parse: (given) => given };
}

export function oneOf<const Value extends string | number>(...values: Value[]): Option<Value> {
  return { expected: values.join(" or "), parse: (given) => values.find((value) => String(value) === given) };
}

export function listOf<Value>({ expected, parse }: Option<Value>): Option<Value[]> {
  return {
    expected: `a comma-separated list, each ${expected}`,
    parse(given) {
      const values = given.split(",").filter(Boolean).map(parse);
      return values.every((value) => value !== undefined) ? values : undefined;
    },
  };
}

export function withDefault<Value>(
  option: Option<Value>,
  value: NoInfer<Value>,
  quick = value,
): Option<Value> & { default: Value } {
  return { ...option, default: value, quick };
}

/** @param ignored - options that are accepted with a warning, unless they are also declared. */
export function parseOptions(args: string[], declared: Options, ignored: Options = {}): Record<string, unknown> {
  const { values, positionals } = splitArguments(args, { ...ignored, ...declared });
  for (const name of Object.keys(values)) {
    if (!(name in declared)) console.error(`--${name} has no effect on this scenario`);
  }
  const valueOf = (name: string, option: Option<unknown>): unknown => {
    const given = option.syntax === "positional" ? positionals : (values[name] ?? []).map(String);
    const parsed = given.map((each) => {
      const value = option.parse(each);
      if (value === undefined) throw new UsageError(`--${name} must be ${option.expected}, not "${each}"`);
      return value;
    });
    if (option.syntax === "positional" || option.syntax === "repeated") return parsed;
    return parsed.at(-1) ?? ("quick" in values ? option.quick : option.default);
  };
  return Object.fromEntries(Object.entries(declared).map(([name, option]) => [name, valueOf(name, option)]));
}

function splitArguments(args: string[], declared: Options) {
  const options: Record<string, { type: "boolean" | "string"; multiple: true }> = {};
  let allowPositionals = false;
  for (const [name, { syntax }] of Object.entries(declared)) {
    if (syntax === "positional") allowPositionals = true;
    else options[name] = { type: syntax === "flag" ? "boolean" : "string", multiple: true };
  }
  try {
    return parseArgs({ args, options, allowPositionals });
  } catch (error) {
    throw new UsageError(`${messageOf(error)}; --help lists the options`);
  }
}

/** @returns one line of help per option. */
export function describeOptions(declared: Options): string[] {
  return Object.entries(declared).map(([name, { syntax, expected, default: value }]) => {
    if (syntax === "flag") return `  --${name}`;
    const usage = syntax === "positional" ? name.toUpperCase() : `--${name}`;
    const shown = [value].flat().join(",");
    return `  ${usage.padEnd(20)}${expected}${shown === "" ? "" : ` (default: ${shown})`}`;
  });
}

/** Resolves `--only`. @returns all names if it was not given. */
export function selectNames(only: readonly string[] | undefined, names: readonly string[]): readonly string[] {
  const unknown = only?.find((name) => !names.includes(name));
  if (unknown !== undefined)
    throw new UsageError(`unknown name "${unknown}" in --only; choose from ${names.join(",")}`);
  return only ?? names;
}
