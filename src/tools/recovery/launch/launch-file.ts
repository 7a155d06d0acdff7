/**
 * Reads a member's flags from the file that starts it: an etcd configuration file, an environment file, a systemd unit, a pod
 * manifest, a Compose file or a shell script. Each format is reduced to arguments and variables, which the server's parsers read.
 */
import { isDeepStrictEqual } from "node:util";
import { messageOf } from "../../../base/errors.ts";
import { terminalText } from "../../../base/terminal-text.ts";
import { variableText } from "../../../base/user-text.ts";
import { parseConfigFile } from "../../../embed/settings/config-file.ts";
import { variableOf } from "../../../embed/settings/environment.ts";
import { type FlagName, flags, isFlagName } from "../../../embed/settings/flags.ts";
import { parseArguments } from "../../../embed/settings/parse.ts";
import { YamlSyntaxError } from "../../../embed/settings/yaml-syntax-error.ts";
import { parseYamlDocuments, type YamlFile } from "../../../embed/settings/yaml-tree.ts";
import { parseWorkloads, type Workload } from "./containers.ts";
import { etcdArguments, findUnresolved, type Launch } from "./launch.ts";
import { parseShellScript } from "./shell-script.ts";
import { parseEnvironmentFile, parseServiceUnit, type ReadFile, splitWords } from "./systemd.ts";

type Given = ReadonlyMap<FlagName, unknown>;

/**
 * @param names - the flags to read. Others may depend on the member's machine, and are not validated.
 * @throws {Error} that names the file and the cause.
 */
export function readLaunchFlags(path: string, names: readonly FlagName[], readFile: ReadFile): Given {
  const read = (file: string, isOptional = false): string => readFile(resolved(file, "a file name"), isOptional) ?? "";
  const text = read(path);
  try {
    const launches = parseLaunches(text, read);
    const given = launches === undefined ? yamlFlags(text, path, names) : memberFlags(launches, names);
    // A configuration file replaces all flags and variables.
    const file = given.get("config-file");
    return typeof file === "string" && file !== "" ? parseConfigFile(read(file), file).given : given;
  } catch (cause) {
    if (messageOf(cause).startsWith(path)) throw cause;
    const line = cause instanceof YamlSyntaxError ? `yaml: line ${cause.line}: ` : "";
    throw new Error(`${path}: ${line}${messageOf(cause)}`, { cause });
  }
}

/** A script can mention etcd in several commands. The command that starts the member sets the most flags. */
function memberFlags(wrapped: readonly Launch[], names: readonly FlagName[]): Given {
  const launches = wrapped.flatMap(unwrapShell);
  const candidates = launches.filter(
    ({ argv }) => launches.length === 1 || argv.length === 0 || etcdArguments(argv) !== undefined,
  );
  const sets = candidates.map((launch) => flagsOf(launch, [...names, "config-file"]));
  return sets.sort((a, b) => b.size - a.size).at(0) ?? new Map();
}

/** Searches all documents. @throws {Error} if several of them could describe the member, and they differ. */
function yamlFlags(text: string, path: string, names: readonly FlagName[]): Given {
  const documents = parseYamlDocuments(text);
  const workloads = documents.flatMap(({ root }) => parseWorkloads(root));
  const candidates =
    workloads.length > 0
      ? (workloads.some(runsEtcd) ? workloads.filter(runsEtcd) : workloads).map(({ label, launches }) => ({
          label,
          given: memberFlags(launches, names),
        }))
      : configurations(documents, path, names);
  const found = candidates.filter(({ given }) => given.size > 0);
  if (found.every(({ given }) => isDeepStrictEqual(given, found[0].given))) return found.at(0)?.given ?? new Map();
  const labels = terminalText(found.map(({ label }) => label).join(", "));
  throw new Error(`several members have different settings: ${labels}; give a file with only this member's document`);
}

function runsEtcd({ namesEtcd, launches }: Workload): boolean {
  const namesProgram = ({ argv }: Launch): boolean => (etcdArguments(argv) ?? argv).length < argv.length;
  const hasVariables = ({ environment }: Launch): boolean => variableOf("data-dir") in environment;
  return namesEtcd || launches.flatMap(unwrapShell).some((launch) => namesProgram(launch) || hasVariables(launch));
}

/** The documents as etcd configuration files. etcd reads only the first, so that one is decisive if it sets any of the flags. */
function configurations(
  documents: readonly YamlFile[],
  path: string,
  names: readonly FlagName[],
): { readonly label: string; readonly given: Given }[] {
  const read = (document: YamlFile): { label: string; given: Given } => ({
    label: `document (line ${document.root.line})`,
    given: new Map([...parseConfigFile(document, path).given].filter(([name]) => names.includes(name))),
  });
  const first = read(documents[0]);
  return first.given.size > 0 ? [first] : documents.filter(({ root }) => root.kind === "section").map(read);
}

/** Detects the format, ignoring comments. Undefined for YAML and JSON. */
function parseLaunches(text: string, readFile: ReadFile): Launch[] | undefined {
  const lines = text
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => /^[^#;]/.test(line));
  const [first = "---"] = lines;
  if (/^(---|%YAML|\{|\[\s*(\{|$)|(- +)?["']?[\w.-]+["']?\s*:)/.test(first)) return undefined;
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
