/** Recognizes a command that starts a member, also through a shell, `sudo` or a container runtime, and reads its flags. */
import { basename } from "node:path";
import { messageOf } from "../../../base/errors.ts";
import { variableText } from "../../../base/user-text.ts";
import { variableOf } from "../../../embed/settings/environment.ts";
import { type FlagName, flags, isFlagName } from "../../../embed/settings/flags.ts";
import { parseArguments } from "../../../embed/settings/parse.ts";
import { containerVariable, displayed, type Launch, otherVariables, parseAssignment, resolved } from "./launch.ts";
import { parseShellScript, type ReadSource } from "./shell-script.ts";
import { parseContainerEnvironment } from "./systemd.ts";

const runtimes = new Set(["docker", "podman", "nerdctl", "ctr", "rkt"]);
/** Programs that pass their arguments and variables on. Any other program may add flags. */
const wrappers = new Set([
  ...runtimes,
  ..."exec command env time nohup setsid timeout stdbuf nice ionice chrt taskset numactl".split(" "),
  ..."sudo runuser setpriv gosu su-exec tini dumb-init start-stop-daemon node".split(" "),
]);
const printers = new Set(["echo", "printf", "logger", "pgrep", "pkill", "grep"]);
/** The options of wrappers whose value cannot set a flag. */
const harmlessOptions = /^(-[uvVpgh]|--(user|volume|mount|publish|net|network|hostname|restart|pidfile))$/;
const nestedShellsMax = 4;

export interface CommandFiles {
  readonly readSource: ReadSource;
  /** For `--env-file`. */
  readonly readEnvironment: (path: string) => string;
}

/** A container has other files than this machine. */
export const containerFiles: CommandFiles = {
  readSource() {
    throw new Error("the file is in a container");
  },
  readEnvironment(path) {
    throw new Error(`${displayed(path)} is in a container`);
  },
};

/** The commands that start a member, with the variables that their wrappers set. `launch` may run a script with `sh -c`. */
export function etcdCommands(launch: Launch, files: CommandFiles, depth = 0): Launch[] {
  const { argv } = launch;
  const shell = argv.findIndex((word) => /(^|\/)(a|ba|da|k|z)?sh$/.test(word));
  const option = shell < 0 ? -1 : argv.findIndex((word, at) => at > shell && /^-[a-z]*c[a-z]*$/.test(word));
  if (option < 0) return startsEtcd(argv) ? [withWrapperVariables(launch, files)] : [];
  if (depth === nestedShellsMax) throw new Error(`more than ${nestedShellsMax} shells are nested`);
  const outer = withWrapperVariables({ ...launch, argv: argv.slice(0, shell) }, files);
  const inner = isContainerRun(outer.argv) ? containerFiles : files;
  const { commands } = parseShellScript(argv.at(option + 1) ?? "", outer.environment, inner.readSource);
  return commands
    .flatMap((command) => etcdCommands(command, inner, depth + 1))
    .map((command) => ({ ...command, argv: [...outer.argv, ...command.argv] }));
}

/** The program or the image. A subcommand such as `gateway` starts no member. */
function isEtcd(argv: readonly string[], at: number): boolean {
  const word = argv[at];
  const isNamed = /(^|\/)(etcd|quorate)([-:@\d][^/]*)?$/.test(word) && !/^-|\.(sh|bash|env|ya?ml)$/.test(word);
  return isNamed && !/^\w/.test(argv.at(at + 1) ?? "");
}

function flagOf(word: string): { readonly name: string; readonly hasValue: boolean } {
  const [, name = "", equals] = /^--?([^=]+)(=)?/.exec(word) ?? [];
  return { name, hasValue: equals !== undefined };
}

function isContainerRun(argv: readonly string[]): boolean {
  return argv.some((word) => runtimes.has(basename(word))) && argv.some((word) => word === "run" || word === "create");
}

/** A container without a command runs the program of its image. */
function usesImageProgram(argv: readonly string[]): boolean {
  return argv.length === 0 || argv[0].startsWith("-");
}

function startsEtcd(argv: readonly string[]): boolean {
  if (argv.some((word) => /^--?(version|help)$/.test(word))) return false;
  if (usesImageProgram(argv)) return true;
  const at = argv.findLastIndex((_, at) => isEtcd(argv, at));
  if (at < 0 || printers.has(basename(argv[0]))) return false;
  if (isEtcd(argv, 0) || isContainerRun(argv)) return true;
  if (argv.some((_, at) => isEtcd(argv, at) && isFlagName(flagOf(argv.at(at + 1) ?? "").name))) return true;
  // Without a flag, the word may be a user, a service or a directory, so only wrappers and their options may precede it.
  const isWrapping = (word: string, index: number): boolean =>
    (wrappers.has(basename(word)) && !runtimes.has(basename(word))) ||
    (index > 0 && /^([-\d\0]|\w+=)/.test(word)) ||
    takesValue(argv[index - 1] ?? "") ||
    /^--[^=]+$|(^|\/)(gosu|su-exec)$/.test(argv[index - 1] ?? "");
  return !harmlessOptions.test(argv[at - 1]) && argv.slice(0, at).every(isWrapping);
}

/** Moves `env NAME=value`, `-e NAME` and `--env-file` to the environment. The first two override the files. */
function withWrapperVariables({ argv, environment }: Launch, files: CommandFiles): Launch {
  const fromFiles = {};
  const fromWords = {};
  const rest: string[] = [];
  const isContainer = isContainerRun(argv);
  for (let at = 0; at < argv.length; at++) {
    const word = argv[at];
    const [, option, attached] = /^(--env-file|--(?:set-)?env|-[dit]*e)(?:(?:=|(?=[A-Z\0]))(.*))?$/s.exec(word) ?? [];
    if (isContainer && option !== undefined) {
      const value = attached ?? argv.at(++at) ?? "";
      if (option !== "--env-file") Object.assign(fromWords, containerVariable(value, environment));
      else Object.assign(fromFiles, parseContainerEnvironment(files.readEnvironment(value)));
    } else if (parseAssignment(word) !== undefined && !takesValue(argv[at - 1] ?? "")) {
      Object.assign(fromWords, containerVariable(word));
    } else rest.push(word);
  }
  return { argv: rest, environment: { ...environment, ...fromFiles, ...fromWords } };
}

function takesValue(word: string): boolean {
  const { name, hasValue } = flagOf(word);
  return isFlagName(name) ? !hasValue && !flags[name].kind.isBoolean : harmlessOptions.test(word);
}

export interface CommandFlags {
  readonly given: ReadonlyMap<FlagName, unknown>;
  /** Why the command may set further flags. */
  readonly doubts: readonly string[];
}

/** @throws {Error} if the value of one of the flags cannot be determined. */
export function flagsOf({ argv, environment }: Launch, names: readonly FlagName[]): CommandFlags {
  const doubts: string[] = [];
  const check = (reject: () => unknown): void => {
    try {
      reject();
    } catch (error) {
      doubts.push(messageOf(error));
    }
  };
  check(() => resolved(environment[otherVariables] ?? "", "the environment"));
  const selected = names.flatMap((name) => {
    const value = variableText(environment[variableOf(name)] ?? "");
    return value === "" ? [] : [`--${name}=${resolved(value, variableOf(name))}`];
  });
  const isKnown = usesImageProgram(argv) || isEtcd(argv, 0) || wrappers.has(basename(argv[0]));
  const starter = isKnown ? argv.find((word, at) => word.endsWith(".sh") && !takesValue(argv[at - 1] ?? "")) : argv[0];
  if (starter !== undefined)
    doubts.push(`etcd is started by ${displayed(starter)}, which may add flags; use a copy that starts etcd directly`);
  for (let at = 0; at < argv.length; at++) {
    const words = argv.slice(at, takesValue(argv[at]) ? at + 2 : at + 1);
    at += words.length - 1;
    const { name } = flagOf(words[0]);
    if (isFlagName(name) && names.includes(name)) selected.push(...words.map((word) => resolved(word, `--${name}`)));
    else check(() => rejectHiddenFlags(words));
  }
  return { given: parseArguments(selected).given, doubts };
}

/** An unknown value is harmless inside a path or another flag's value, but not where a flag could stand. */
function rejectHiddenFlags(words: readonly string[]): void {
  for (const word of words) if (/\$\{.*\s--/s.test(displayed(word))) resolved(word, "the command line");
  // Only the name of a flag counts, and nothing of a path or an image.
  const head = words[0].startsWith("-") ? words[0].split("=")[0] : words[0];
  if (/^[^-]/.test(head) && /^[^\s{$]*[/:]/.test(head)) return;
  resolved(head, "the command line");
  if (/[{$`]/.test(head))
    throw new Error(`the argument ${JSON.stringify(head)} is not understood; use a copy that spells the flags out`);
}
