/** Finds quorate's own settings where they have no effect: under a misspelled name, or overridden by another source. */
import { editDistance } from "../../base/edit-distance.ts";
import { variableText } from "../../base/user-text.ts";
import { variableOf } from "./environment.ts";
import { type FlagName, flagNames, type FlagValues } from "./flags.ts";
import { type ParsedArguments, parseValue } from "./parse.ts";

type Environment = Readonly<Record<string, string | undefined>>;

const ownFlags = flagNames.filter((name) => name.startsWith("quorate-"));
const typosMax = 2;
/** Repeating any other flag is a usual way to override it. */
const listLikeFlags: readonly FlagName[] = [
  "quorate-backup-age-recipients",
  "quorate-audit-rules",
  "quorate-limits-file",
];

/** The setting that a key or a variable names, apart from case, separators and small typos. */
export function resembledFlag(text: string): FlagName | undefined {
  const letters = (name: string): string => name.toLowerCase().replace(/^etcd|[^a-z\d]/g, "");
  const given = letters(text);
  if (!given.startsWith("q")) return undefined;
  return ownFlags
    .filter((name) => Math.abs(letters(name).length - given.length) <= typosMax)
    .map((name) => ({ name, typos: editDistance(given, letters(name)) }))
    .sort((a, b) => a.typos - b.typos)
    .find(({ typos }) => typos <= typosMax)?.name;
}

/** For a member with a configuration file. */
export function overriddenByFile({ given }: ParsedArguments, environment: Environment, values: FlagValues): string[] {
  return ownFlags.flatMap((name) => {
    const text = variableText(environment[variableOf(name)] ?? "");
    if (!given.has(name) && text === "") return [];
    if (JSON.stringify(given.get(name) ?? parsedOrText(name, text)) === JSON.stringify(values[name])) return [];
    const source = given.has(name) ? `--${name}` : variableOf(name);
    return [`${source} has no effect with --config-file: set ${name} in the file`];
  });
}

/** For a member without a configuration file. @param given - from the flags and the variables. */
export function ignoredSettings(
  { overridden }: ParsedArguments,
  environment: Environment,
  given: ReadonlyMap<FlagName, unknown>,
): string[] {
  const repeated = listLikeFlags
    .filter((name) => overridden.has(name))
    .map((name) => {
      const advice =
        name === "quorate-backup-age-recipients" ? "separate the recipients with commas" : "merge the files";
      return `--${name} is repeated, and only its last value is used: ${advice}`;
    });
  // Kubernetes sets NAME_PORT for each Service.
  const misspelled = Object.keys(environment).flatMap((variable) => {
    const name = environment[variable] && !variable.endsWith("_PORT") ? resembledFlag(variable) : undefined;
    if (name === undefined || given.has(name) || variable === variableOf(name)) return [];
    return [`the variable ${variable} has no effect: write ${variableOf(name)}`];
  });
  return [...repeated, ...misspelled];
}

function parsedOrText(name: FlagName, text: string): unknown {
  try {
    return parseValue(name, text);
  } catch {
    return text;
  }
}
