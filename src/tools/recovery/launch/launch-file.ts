/**
 * Reads a member's flags from the file that starts it: an etcd configuration file, an environment file, a systemd unit, a pod
 * manifest, a Compose file or a shell script. Each format is reduced to arguments and variables, which the server's parsers read.
 *
 * A flag that is overlooked could turn off client authentication, so whatever may set a flag is followed or reported.
 */
import { basename, dirname, isAbsolute, resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { messageOf } from "../../../base/errors.ts";
import { terminalText } from "../../../base/terminal-text.ts";
import { parseConfigFile } from "../../../embed/settings/config-file.ts";
import { type FlagName, isFlagName } from "../../../embed/settings/flags.ts";
import { YamlSyntaxError } from "../../../embed/settings/yaml-syntax-error.ts";
import { parseYamlDocuments, type YamlFile } from "../../../embed/settings/yaml-tree.ts";
import { type Container, parseContainers } from "./containers.ts";
import { type CommandFiles, type CommandFlags, containerFiles, etcdCommands, flagsOf } from "./etcd-command.ts";
import { displayed, type Files, type Launch, resolved } from "./launch.ts";
import { parseShellScript } from "./shell-script.ts";
import { fieldSeparator } from "./shell-words.ts";
import { parseEnvironmentFile, parseServiceUnit, splitWords, withDropIns, withoutReferences } from "./systemd.ts";

type Given = ReadonlyMap<FlagName, unknown>;

/** Something in the file that could describe the member. */
interface Candidate extends CommandFlags {
  readonly label: string;
}

/** Commands that cannot start a member, in a script that otherwise only sets variables. */
const inertCommands = new Set(["set", "[", "[[", "test", ":", "true", "echo", "case", "umask", "ulimit"]);

/**
 * @param names - the flags to read. Others may depend on the member's machine, and are not validated.
 * @throws {Error} that names the file and the cause.
 */
export function readLaunchFlags(path: string, names: readonly FlagName[], given: Files): CommandFlags {
  const files: Files = {
    ...given,
    read: (file, isOptional) => given.read(isOptional ? displayed(file) : resolved(file, "a file name"), isOptional),
  };
  const text = files.read(path, false) ?? "";
  try {
    const launches = parseLaunches(text, path, files);
    const candidates =
      launches?.map((launch, at) => ({ label: `command ${at + 1}`, ...launchFlags(launch, names, files) })) ??
      yamlCandidates(text, path, names, files);
    if (candidates.every(({ given }) => isDeepStrictEqual(given, candidates[0].given)))
      return {
        given: candidates.at(0)?.given ?? new Map(),
        doubts: [...new Set(candidates.flatMap(({ doubts }) => doubts))],
      };
    const labels = candidates.map(({ label }) => label).join(", ");
    throw new Error(`several members have different settings: ${labels}; give a file with only this member`);
  } catch (cause) {
    if (messageOf(cause).startsWith(path)) throw cause;
    const line = cause instanceof YamlSyntaxError ? `yaml: line ${cause.line}: ` : "";
    throw new Error(`${path}: ${line}${terminalText(messageOf(cause))}`, { cause });
  }
}

/**
 * A configuration file replaces all flags and variables. Doubts are an error unless a certificate and its key were found:
 * without them, the TLS settings are probably in the part that cannot be read.
 */
function launchFlags(launch: Launch, names: readonly FlagName[], files: Files): CommandFlags {
  const { given: own, doubts } = flagsOf(launch, [...names, "config-file"]);
  const file = own.get("config-file");
  const hasFile = typeof file === "string" && file !== "";
  const given = only(names, hasFile ? parseConfigFile(files.read(file, false) ?? "", file).given : own);
  const hasKeyPair = (["", "peer-"] as const).some(
    (side) => given.has(`${side}auto-tls`) || (given.has(`${side}cert-file`) && given.has(`${side}key-file`)),
  );
  if (doubts.length > 0 && !hasKeyPair) throw new Error(doubts[0]);
  return { given, doubts };
}

function only(names: readonly FlagName[], given: Given): Given {
  return new Map([...given].filter(([name]) => names.includes(name)));
}

/** Searches all documents. */
function yamlCandidates(text: string, path: string, names: readonly FlagName[], files: Files): Candidate[] {
  const documents = parseYamlDocuments(text);
  const containers = parseContainers(
    documents.map(({ root }) => root),
    (file, isOptional) => files.read(resolve(dirname(path), file), isOptional),
  );
  if (containers.length === 0) return configurations(documents, path, names);
  if (containers.some(({ isComposeService }) => isComposeService)) rejectComposeOverride(path, files);
  const members = containers.filter(runsEtcd);
  const candidates = (members.length > 0 ? members : containers).flatMap(({ label, launch }) =>
    etcdCommands(launch, containerFiles).map((command) => ({ label, ...launchFlags(command, names, files) })),
  );
  if (candidates.length === 0) throw noEtcdCommand((members.at(0) ?? containers[0]).launch);
  return members.length > 0 ? candidates : candidates.filter(({ given }) => given.size > 0);
}

function runsEtcd({ namesEtcd, launch }: Container): boolean {
  const variables = Object.keys(launch.environment);
  const hasVariables = variables.some((name) => /^ETCD_(DATA_DIR|LISTEN_\w+_URLS)$/.test(name));
  const namesProgram = ({ argv }: Launch): boolean => argv.length > 0 && !argv[0].startsWith("-");
  return namesEtcd || hasVariables || etcdCommands(launch, containerFiles).some(namesProgram);
}

/** Compose merges an override file without being told to. */
function rejectComposeOverride(path: string, files: Files): void {
  if (!/^(docker-)?compose\.ya?ml$/.test(basename(path))) return;
  const override = files.list(dirname(path)).find((name) => /^(docker-)?compose\.override\.ya?ml$/.test(name));
  if (override !== undefined)
    throw new Error(`${override} may change the settings; give the output of "docker compose config" instead`);
}

function noEtcdCommand({ argv }: Launch): Error {
  const program = displayed(argv.find((word) => word !== "exec") ?? "");
  return new Error(`no command starts etcd itself, and ${program} may add flags; give the file that starts etcd`);
}

/** The documents as etcd configuration files. etcd reads only the first, so that one is decisive if it sets any of the flags. */
function configurations(documents: readonly YamlFile[], path: string, names: readonly FlagName[]): Candidate[] {
  const read = (document: YamlFile): Candidate => ({
    label: `document (line ${document.root.line})`,
    given: only(names, parseConfigFile(document, path).given),
    doubts: [],
  });
  const first = read(documents[0]);
  if (first.given.size > 0) return [first];
  return documents
    .filter(({ root }) => root.kind === "section")
    .map(read)
    .filter(({ given }) => given.size > 0);
}

/** Detects the format, ignoring comments. Undefined for YAML and JSON. */
function parseLaunches(text: string, path: string, files: Files): Launch[] | undefined {
  const lines = text
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => /^[^#;]/.test(line));
  const [first = "---"] = lines;
  if (/^(---|%YAML|\{|\[\s*(\{|$)|(- +)?["']?[\w.-]+["']?\s*:)/.test(first)) return undefined;
  const near = filesNear(path, files);
  if (lines.some((line) => /^(\[Service\]$|(ExecStart|Environment(File)?)\s*=)/.test(line)))
    return startingEtcd([parseServiceUnit(withDropIns(text, path, files), path, files)], near);
  if (first.startsWith("-")) {
    const { commands, variables } = parseShellScript(text, {}, near.readSource);
    return [{ argv: commands.flatMap(({ argv }) => argv), environment: variables }];
  }
  const isCommand = (line: string): boolean =>
    /^((export|source|\.|if|case|eval|declare|readonly|exec|docker|podman)\s|\[\[? |\w+(\+=|=\())/.test(line) ||
    /^([^\s="']+\s+)*([^\s="']*\/)?etcd(\s|$)/.test(line);
  if (text.startsWith("#!") || lines.some(isCommand)) {
    const { commands, variables } = parseShellScript(text, {}, near.readSource);
    const active = commands.filter(({ argv }) => !inertCommands.has(argv[0]));
    return active.length === 0 ? [variablesAlone(variables)] : startingEtcd(active, near);
  }
  const environment = parseEnvironmentFile(text);
  // The YAML parser reports why a file in no known format is invalid.
  return Object.keys(environment).length === 0 ? undefined : [variablesAlone(environment)];
}

function startingEtcd(launches: readonly Launch[], files: CommandFiles): Launch[] {
  const commands = launches.flatMap((launch) => etcdCommands(launch, files));
  if (commands.length === 0) throw noEtcdCommand(launches[launches.length - 1]);
  return commands;
}

/** Distributions pass further flags in a variable such as DAEMON_ARGS. */
function variablesAlone(environment: Launch["environment"]): Launch {
  const argv = Object.entries(environment)
    .filter(([name, value]) => holdsFlags(name, value))
    .flatMap(([, value]) => splitWords(withoutReferences(value).replaceAll(fieldSeparator, " ")));
  return { argv: ["etcd", "--", ...argv], environment };
}

/** Variables such as NODE_OPTIONS are for other programs. */
function holdsFlags(name: string, value: string): boolean {
  if (/^((ETCD|DAEMON|EXTRA)\w*)?(ARGS|OPTS|OPTIONS|FLAGS)$/.test(name)) return true;
  const words = value.replaceAll(fieldSeparator, " ").matchAll(/(?:^|[\s"'])--?([\w-]+)/g);
  return [...words].some(([, flag]) => isFlagName(flag));
}

/** A relative path is taken to be next to the file. */
function filesNear(path: string, files: Files): CommandFiles {
  const read = (file: string): string => files.read(resolve(dirname(path), file), false) ?? "";
  return {
    readSource(file, hasChangedDirectory) {
      if (!isAbsolute(file) && hasChangedDirectory) throw new Error("the working directory is unknown");
      return read(file);
    },
    readEnvironment: read,
  };
}
