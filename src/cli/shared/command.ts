/**
 * The command tree and command lookup, modelled on Go's cobra as etcd's tools use it. Any unambiguous prefix selects a
 * command, and flags may come before or after its name.
 */
import type { ClientSecurity } from "../../client/channel.ts";
import type { Explainer } from "../../client/tools/client.ts";
import type { FlagSet, FlagSpec } from "./flags.ts";
import type { Progress } from "./progress.ts";
import type { Terminal } from "./terminal.ts";

/** One command; `run` is absent for a command that only groups others. */
export interface Command {
  readonly name: string;
  /** What follows the name on the usage line. */
  readonly synopsis?: string;
  readonly summary: string;
  readonly description?: string;
  /** One command line per line. */
  readonly example?: string;
  /** `quorate` only: what each exit code means. The help adds 0 and the codes for invalid usage unless they are listed. */
  readonly exitCodes?: Readonly<Record<number, string>>;
  /** `quorate` only: the values of `--write-out`, checked before `run`. Default: `simple` and `json`. */
  readonly formats?: readonly string[];
  /** `quorate` only: etcdctl's other formats select `simple` instead of failing, because scripts may pass them. */
  readonly ignoresOtherFormats?: boolean;
  /** `quorate` only: the command never connects to a cluster, so help and completion omit the connection flags. */
  readonly isOffline?: boolean;
  /** `quorate` only: what the shell completes as positional arguments. Default: nothing. */
  readonly completes?: "file" | "command" | readonly string[];
  /** Flags of this command alone. */
  readonly flags?: readonly FlagSpec[];
  /** Flags of this command and all below it. */
  readonly sharedFlags?: readonly FlagSpec[];
  readonly commands?: readonly Command[];
  /** A deprecated command: matched only by its full name, and omitted from the help. */
  readonly isHidden?: boolean;
  /** The command may take long on a large database; see `Progress.start`. `with a table`: programs parse its `simple` format too. */
  readonly showsProgress?: Parameters<Progress["start"]>[0] | "with a table";
  /** Omits `[flags]` from the usage line. */
  readonly bareUsageLine?: boolean;
  /** Validates the positional arguments. @returns an error text, or undefined if they are valid. */
  readonly checkArguments?: (args: readonly string[], path: string) => string | undefined;
  /** A positional argument may be `NAME:PASSWORD`, which must not stay in the process list. */
  readonly takesCredentials?: boolean;
  /** Flags that must be given. */
  readonly requiredFlags?: readonly string[];
  /** The exit code for an unknown or invalid flag, if 1 has another meaning for this command. */
  readonly usageExitCode?: number;
  readonly run?: (invocation: Invocation) => Promise<void> | void;
}

/** The input of a command's `run`. */
export interface Invocation {
  readonly flags: FlagSet;
  /** Positional arguments. */
  readonly args: readonly string[];
  /** The arguments of the whole process, without the program's name. */
  readonly processArguments: readonly string[];
  readonly terminal: Terminal;
  /** The shared flags of the parent commands, which environment variables can also set. */
  readonly inheritedFlags: readonly FlagSpec[];
  readonly connectionSupport?: ConnectionSupport | undefined;
}

/** What `quorate` adds to etcdctl's way of connecting. */
export interface ConnectionSupport {
  /** Called if no connection flag or variable is set. It may set the flags. @returns the name of their origin. */
  detect(invocation: Invocation): Promise<string | undefined>;
  explainer(security: ClientSecurity | undefined): Explainer;
}

/** A program: its command tree and the versions that its help shows. */
export interface Program {
  readonly root: Command;
  readonly version: string;
  readonly apiVersion: string;
  /**
   * `sections`: etcdctl's help layout, on stdout even after an error. `plain`: cobra's default, which prints errors
   * twice. `summarized`: like `plain`, with the command's summary above the help.
   */
  readonly style: "sections" | "plain" | "summarized";
  /** Escapes control characters in all output. etcd's programs do not, because scripts depend on their bytes. */
  readonly escapesOutput?: boolean;
  /** Replaces cobra's help, errors and completion, which only etcd's programs must reproduce. */
  readonly execute?: (program: Program, args: readonly string[], terminal: Terminal) => Promise<void>;
  readonly connectionSupport?: ConnectionSupport;
}

/** A command and its ancestors, starting at the root. */
export type CommandPath = readonly [Command, ...Command[]];

/** Descends the tree as far as `args` names subcommands; `rest` is `args` without those names. */
export function findCommand(root: Command, args: readonly string[]): { path: CommandPath; rest: readonly string[] } {
  let path: CommandPath = [root];
  let rest = args;
  for (;;) {
    const [word] = withoutFlags(rest, path);
    const next = word === undefined ? undefined : childNamed(path[path.length - 1], word);
    if (next === undefined) return { path, rest };
    rest = removeFirst(rest, word, path);
    path = [...path, next];
  }
}

function childNamed(command: Command, word: string): Command | undefined {
  const children = command.commands ?? [];
  const exact = children.find((child) => child.name === word);
  if (exact !== undefined) return exact;
  const matches = children.filter((child) => child.name.startsWith(word) && child.isHidden !== true);
  return matches.length === 1 ? matches[0] : undefined;
}

/** A {@link Command.checkArguments}. */
export function takesNoArguments(args: readonly string[], path: string): string | undefined {
  const name = path.slice(path.indexOf(" ") + 1);
  return args.length === 0 ? undefined : `${name} takes no arguments, but got ${JSON.stringify(args[0])}`;
}

/** The visible subcommands, sorted by name. */
export function shownCommands(command: Command): Command[] {
  const shown = (command.commands ?? []).filter((child) => child.isHidden !== true);
  return shown.sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** The command's own visible flags. */
export function shownFlags(command: Command): FlagSpec[] {
  return [...(command.sharedFlags ?? []), ...(command.flags ?? [])].filter(({ isHidden }) => isHidden !== true);
}

/** All flags that the last command of a path accepts, `--help` included. */
export function flagsOf(path: CommandPath): FlagSpec[] {
  const command = path[path.length - 1];
  return [...path.flatMap((part) => part.sharedFlags ?? []), ...(command.flags ?? []), helpFlag(command)];
}

export function helpFlag(command: Command): FlagSpec {
  return { name: "help", shorthand: "h", type: "bool", initial: false, usage: `help for ${command.name}` };
}

/** `etcdctl lease grant`. */
export function pathName(path: readonly Command[]): string {
  return path.map((command) => command.name).join(" ");
}

/** The words of `args` that are neither flags nor values of flags, up to `--`. */
export function withoutFlags(args: readonly string[], path: CommandPath): string[] {
  const words: string[] = [];
  for (let index = 0; index < args.length; index++) {
    const argument = args[index];
    if (argument === "--") break;
    if (takesNextArgument(argument, path)) index++;
    else if (argument !== "" && !argument.startsWith("-")) words.push(argument);
  }
  return words;
}

/** `args` without the first occurrence of `word` that is not a flag's value. */
function removeFirst(args: readonly string[], word: string, path: CommandPath): string[] {
  for (let index = 0; index < args.length; index++) {
    const argument = args[index];
    if (argument === "--") break;
    if (takesNextArgument(argument, path)) index++;
    else if (argument === word) return [...args.slice(0, index), ...args.slice(index + 1)];
  }
  return [...args];
}

/** True for `--name` and `-n` whose value is the next argument. An unknown flag is assumed to take a value. */
function takesNextArgument(argument: string, path: CommandPath): boolean {
  if (!argument.startsWith("-") || argument.includes("=")) return false;
  if (!argument.startsWith("--") && argument.length !== 2) return false;
  const name = argument.replace(/^--?/, "");
  const spec = flagsOf(path).find((flag) => (argument.startsWith("--") ? flag.name : flag.shorthand) === name);
  return spec?.type !== "bool";
}
