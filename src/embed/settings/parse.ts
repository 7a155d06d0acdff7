/**
 * Parses the command line like Go's `flag` package: `-x`, `--x`, `--x=v`, `--x v`, and boolean flags without a value.
 * `--` or the first positional argument ends the flags. If a flag is repeated the last value wins, except that feature
 * gates accumulate.
 */
import { messageOf } from "../../base/errors.ts";
import { oddCharacterProblem, oddCharacterHint } from "../../base/odd-characters.ts";
import { flags, ignoredFlags, isFlagName, type FlagName } from "./flags.ts";
import { parseFeatureGates } from "./feature-gates.ts";

export interface ParsedArguments {
  /** Only the flags that were set, by name. */
  readonly given: Map<FlagName, unknown>;
  /** The flags that were repeated with another value. */
  readonly overridden: ReadonlySet<FlagName>;
  /** The obsolete flags that were set, which are accepted and ignored. */
  readonly ignored: readonly string[];
  /** The positional arguments after the flags. */
  readonly rest: readonly string[];
  readonly help: boolean;
}

/** An invalid command line. It is printed with the usage text, and the exit code is 2. */
export class UsageError extends Error {
  override readonly name = "UsageError";
}

/** @throws {UsageError} with the text of Go's `flag` package. */
export function parseArguments(args: readonly string[]): ParsedArguments {
  const given = new Map<FlagName, unknown>();
  const overridden = new Set<FlagName>();
  const ignored: string[] = [];
  let index = 0;
  while (index < args.length) {
    const argument = args[index];
    if (argument === "--") {
      index++;
      break;
    }
    // The padding of a member's /proc/PID/cmdline. A single empty argument, as from an unset variable, remains an error.
    if (argument === "" && args[index + 1] === "") {
      while (args[index] === "") index++;
      continue;
    }
    if (argument.length < 2 || !argument.startsWith("-")) break;
    index++;
    const body = argument.replace(/^--?/, "");
    if (body === "" || body.startsWith("-") || body.startsWith("="))
      throw new UsageError(`bad flag syntax: ${argument}`);
    const equals = body.indexOf("=");
    const name = equals < 0 ? body : body.slice(0, equals);
    let value = equals < 0 ? undefined : body.slice(equals + 1);
    if (name === "help" || name === "h") return { given, overridden, ignored, rest: [], help: true };
    const isIgnored = ignoredFlags.includes(name);
    if (!isFlagName(name) && !isIgnored) throw new UsageError(`flag provided but not defined: -${name}`);
    const isSwitch = isIgnored || (isFlagName(name) && flags[name].kind.isBoolean);
    if (value === undefined && !isSwitch) {
      if (index >= args.length) throw new UsageError(`flag needs an argument: -${name}`);
      value = args[index++];
    }
    if (isFlagName(name)) {
      const parsed = parseFlag(name, value ?? "true", value === undefined ? "switch" : "flag");
      if (given.has(name) && String(given.get(name)) !== String(parsed)) overridden.add(name);
      const earlier = name === "feature-gates" ? given.get(name) : undefined;
      given.set(name, earlier === undefined ? parsed : `${earlier as string},${parsed as string}`);
    } else {
      ignored.push(name);
    }
  }
  return { given, overridden, ignored, rest: args.slice(index), help: false };
}

function parseFlag(name: FlagName, value: string, form: "switch" | "flag"): unknown {
  try {
    return parseValue(name, value);
  } catch (cause) {
    const reason = messageOf(cause);
    const text = JSON.stringify(value);
    if (flags[name].kind.isBoolean && form === "flag") {
      throw new UsageError(`invalid boolean value ${text} for -${name}: ${reason}`);
    }
    throw new UsageError(`invalid value ${text} for flag -${name}: ${reason}`);
  }
}

/**
 * Parses a flag's value. A value with typographic quotes or spaces, as pasted from a document, is rejected with an
 * error that names the character.
 *
 * @throws {Error} whose message is the bare reason.
 */
export function parseValue(name: FlagName, value: string): unknown {
  const problem = oddCharacterProblem(value);
  if (problem !== undefined) throw new Error(problem);
  if (name === "feature-gates") parseFeatureGates(value);
  try {
    return flags[name].kind.parse(value);
  } catch (cause) {
    const hint = oddCharacterHint(value);
    if (hint === "") throw cause;
    throw new Error(`${messageOf(cause)}${hint}`, { cause });
  }
}
