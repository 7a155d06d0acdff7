/** The formats, flags and exit codes of a command. Help, the reference, completion and errors all read them here. */
import { type Command, type CommandPath, helpFlag, shownCommands, shownFlags } from "../../shared/command.ts";
import { ExitCode } from "../../shared/failure.ts";
import type { FlagSpec } from "../../shared/flags.ts";

/** For a word that names no command. */
export const unknownCommandExitCode = 2;

export const formatFlagName = "write-out";

/** The global flags that name TLS files. */
const fileFlags = ["cacert", "cert", "key"];
/** Accepted so that one set of flags serves etcdctl and quorate, but without effect. */
const etcdctlOnlyFlags = ["hex"];

export function formatsOf(command: Command): readonly string[] {
  return command.formats ?? ["simple", "json"];
}

/** In ascending order. */
export function exitCodesOf(command: Command): [code: string, meaning: string][] {
  return Object.entries({
    [ExitCode.Success]: "Success.",
    [ExitCode.BadArguments]: "A flag or an argument is unknown, missing or invalid.",
    ...(command.run === undefined && { [unknownCommandExitCode]: "The command is unknown." }),
    ...(command.run !== undefined &&
      command.ignoresOtherFormats !== true && {
        [ExitCode.BadFeature]: "--write-out names a format that only etcdctl has.",
      }),
    ...command.exitCodes,
  });
}

export function exampleLines({ example = "" }: Command): string[] {
  return example.split("\n").flatMap((line) => line.trim() || []);
}

/** The visible flags of the last command of `path`, without the connection flags. */
export function commandFlagsOf(path: CommandPath): FlagSpec[] {
  const command = path[path.length - 1];
  const inherited = path.slice(1, -1).flatMap(({ sharedFlags = [] }) => sharedFlags);
  const own = path.length === 1 ? (command.flags ?? []) : shownFlags(command);
  const choices = formatsOf(command);
  const usage = `output format: ${choices.join(", ")}`;
  const format: FlagSpec = { name: formatFlagName, shorthand: "w", type: "string", initial: "simple", usage, choices };
  return [...own, ...inherited, ...(command.run === undefined ? [] : [format]), helpFlag(command)].filter(
    ({ isHidden }) => isHidden !== true,
  );
}

/** etcdctl's global flags, unless the command never connects or has a flag of the same name. */
export function connectionFlagsOf(path: CommandPath): FlagSpec[] {
  if (path[path.length - 1].isOffline === true) return [];
  const taken = [formatFlagName, ...etcdctlOnlyFlags, ...commandFlagsOf(path).map(({ name }) => name)];
  return (path[0].sharedFlags ?? [])
    .filter(({ name }) => !taken.includes(name))
    .map((spec) => (fileFlags.includes(spec.name) ? { ...spec, completes: "file" } : spec));
}

/** The path of each runnable command below the last command of `path`. */
export function runnablePaths(path: CommandPath): CommandPath[] {
  return shownCommands(path[path.length - 1]).flatMap((child) => {
    const childPath: CommandPath = [...path, child];
    return [...(child.run === undefined ? [] : [childPath]), ...runnablePaths(childPath)];
  });
}
