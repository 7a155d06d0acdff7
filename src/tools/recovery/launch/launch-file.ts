/**
 * Reads a member's flags from the file that starts it: an etcd configuration file, an environment file, a systemd unit, a pod
 * manifest, a Compose file or a shell script. Each format is reduced to arguments and variables, which the server's parsers read.
 */
import { messageOf } from "../../../base/errors.ts";
import { variableText } from "../../../base/user-text.ts";
import { parseConfigFile } from "../../../embed/settings/config-file.ts";
import { variableOf } from "../../../embed/settings/environment.ts";
import { type FlagName, flags, isFlagName } from "../../../embed/settings/flags.ts";
import { parseArguments } from "../../../embed/settings/parse.ts";
import { parseYaml } from "../../../embed/settings/yaml-tree.ts";
import { parseContainers } from "./containers.ts";
import { etcdArguments, findUnresolved, type Launch } from "./launch.ts";
import { parseShellScript } from "./shell-script.ts";
import { parseEnvironmentFile, parseServiceUnit, type ReadFile, splitWords } from "./systemd.ts";

/**
 * @param names - the flags to read. Others may depend on the member's machine, and are not validated.
 * @throws {Error} that names the file and the cause.
 */
export function readLaunchFlags(
  path: string,
  names: readonly FlagName[],
  readFile: ReadFile,
): ReadonlyMap<FlagName, unknown> {
  const read = (file: string, isOptional = false): string => readFile(resolved(file, "a file name"), isOptional) ?? "";
  const text = read(path);
  try {
    const launches = parseLaunches(text, read)?.flatMap(unwrapShell);
    if (launches === undefined) return parseConfigFile(text, path).given;
    const candidates = launches.filter(
      ({ argv }) => launches.length === 1 || argv.length === 0 || etcdArguments(argv) !== undefined,
    );
    // A script can mention etcd in several commands. The command that starts the member sets the most flags.
    const given = candidates
      .map((launch) => flagsOf(launch, [...names, "config-file"]))
      .sort((a, b) => b.size - a.size)
      .at(0);
    // A configuration file replaces all flags and variables.
    const file = given?.get("config-file");
    return typeof file === "string" && file !== "" ? parseConfigFile(read(file), file).given : (given ?? new Map());
  } catch (cause) {
    throw messageOf(cause).startsWith(path) ? cause : new Error(`${path}: ${messageOf(cause)}`, { cause });
  }
}

/** Detects the format, ignoring comments. Undefined for an etcd configuration file. */
function parseLaunches(text: string, readFile: ReadFile): Launch[] | undefined {
  const lines = text
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => /^[^#;]/.test(line));
  const [first = "---"] = lines;
  if (/^(---|%YAML|\{|["']?[\w.-]+["']?\s*:)/.test(first)) {
    const containers = /\b(containers|services)\b/.test(text) ? parseContainers(parseYaml(text).root) : [];
    return containers.length > 0 ? containers : undefined;
  }
  if (lines.some((line) => /^(\[Service\]$|(ExecStart|Environment(File)?)\s*=)/.test(line)))
    return [parseServiceUnit(text, readFile)];
  if (first.startsWith("-")) return [{ argv: parseShellScript(text).flatMap(({ argv }) => argv), environment: {} }];
  const isCommand = (line: string): boolean => /^(export\s|([^\s="']+\s+)*([^\s="']*\/)?etcd(\s|$))/.test(line);
  if (text.startsWith("#!") || lines.some(isCommand)) return parseShellScript(text);
  const environment = parseEnvironmentFile(text);
  // The YAML parser reports why a file in no known format is invalid.
  if (Object.keys(environment).length === 0) return undefined;
  // Distributions pass further flags in a variable such as DAEMON_ARGS.
  return [
    {
      argv: Object.values(environment)
        .filter((value) => value.trimStart().startsWith("--"))
        .flatMap(splitWords),
      environment,
    },
  ];
}

function unwrapShell(launch: Launch): Launch[] {
  const [program = "", ...rest] = launch.argv;
  const option = /(^|\/)(ba|da)?sh$/.test(program) ? rest.findIndex((word) => /^-[a-z]*c[a-z]*$/.test(word)) : -1;
  return option < 0 ? [launch] : parseShellScript(rest.at(option + 1) ?? "", launch.environment);
}

function flagsOf({ argv, environment }: Launch, names: readonly FlagName[]): Map<FlagName, unknown> {
  const selected = names.flatMap((name) => {
    const value = variableText(environment[variableOf(name)] ?? "");
    return value === "" ? [] : [`--${name}=${resolved(value, variableOf(name))}`];
  });
  const args = etcdArguments(argv) ?? argv;
  for (let at = 0; at < args.length && args[at] !== "--"; at++) {
    const [, name = "", equals] = /^--?([^=]+)(=)?/.exec(args[at]) ?? [];
    if (!isFlagName(name)) continue;
    const words = args.slice(at, equals !== undefined || flags[name].kind.isBoolean ? at + 1 : at + 2);
    at += words.length - 1;
    if (names.includes(name)) selected.push(...words.map((word) => resolved(word, `--${name}`)));
  }
  return parseArguments(selected).given;
}

function resolved(text: string, what: string): string {
  const reference = findUnresolved(text);
  if (reference === undefined) return text;
  throw new Error(
    `${what} depends on ${reference}, whose value is not in the file; use a copy that spells the value out`,
  );
}
