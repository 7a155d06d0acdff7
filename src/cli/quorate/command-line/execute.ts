/** Parses a command line of `quorate`, checks it against the command's declaration, and runs the command. */
import { variableText } from "../../../base/user-text.ts";
import { globalFlags, variableOf } from "../../etcdctl/global-flags.ts";
import { type Command, findCommand, flagsOf, pathName, type Program, withoutFlags } from "../../shared/command.ts";
import { missingFlags } from "../../shared/execute.ts";
import { badArguments, CommandFailure, ExitCode } from "../../shared/failure.ts";
import { FlagError, FlagSet } from "../../shared/flags.ts";
import type { Terminal } from "../../shared/terminal.ts";
import { withChoices } from "./choices.ts";
import { completionLines } from "./completion.ts";
import { formatFlagName, formatsOf } from "./contract.ts";
import { helpOf } from "./help.ts";
import { unknownCommand, usageHint } from "./unknown-command.ts";
import { startProgress } from "../../shared/start-progress.ts";

const etcdctlFormats = globalFlags.find(({ name }) => name === formatFlagName)?.choices ?? [];

/** Other spellings of the first argument. */
const aliases = new Map([
  ["--version", "version"],
  ["-version", "version"],
  ["-help", "help"],
]);

/** @throws whatever the command throws; a {@link CommandFailure} for an invalid command line. */
export async function execute(program: Program, given: readonly string[], terminal: Terminal): Promise<void> {
  if (given[0] === "__complete") return terminal.output.write(completionLines(program.root, given.slice(1)));
  const args = given.map((word, index) => (index === 0 ? (aliases.get(word) ?? word) : word));
  const { path, rest } = findCommand(program.root, args);
  const command = path[path.length - 1];
  // findCommand accepts any unambiguous prefix, which a new command could make ambiguous.
  if (path.length > 1 && !args[0].startsWith("-") && args[0] !== path[1].name) throw unknownCommand([path[0]], args[0]);
  const asksForHelp = path.length > 1 && command.synopsis === undefined && /^-?help$/.test(rest.join(" "));
  if (asksForHelp) return terminal.output.write(helpOf(path));

  const flags = new FlagSet(flagsOf(path));
  const usageError = (message: string): CommandFailure => badArguments(`${message}\n${usageHint(path)}`);
  // Flags of the intended command would be reported as unknown, so a mistyped name is checked first.
  const first = withoutFlags(rest.slice(0, 1), path).at(0);
  if (command.run === undefined && first !== undefined) throw unknownCommand(path, first);
  try {
    flags.parse(rest);
  } catch (error) {
    throw error instanceof FlagError ? usageError(error.message) : error;
  }
  if (command.run === undefined && flags.arguments.length > 0) throw unknownCommand(path, flags.arguments[0]);
  if (flags.bool("help") || command.run === undefined) return terminal.output.write(helpOf(path));
  checkFormat(command, flags);
  const problem = command.checkArguments?.(flags.arguments, pathName(path)) ?? missingFlags(command, flags);
  if (problem !== undefined) throw usageError(problem);
  startProgress(command, flags, terminal);
  const invocation = {
    flags,
    args: flags.arguments,
    processArguments: args,
    terminal: withoutForeignFormat(command, terminal),
    inheritedFlags: path.slice(0, -1).flatMap((parent) => parent.sharedFlags ?? []),
    connectionSupport: program.connectionSupport,
  };
  try {
    await command.run(invocation);
  } catch (error) {
    throw withChoices(error, args, flagsOf(path));
  }
}

/** @throws {CommandFailure} for a format that the command lacks. */
function checkFormat(command: Command, flags: FlagSet): void {
  const [format, formats] = [flags.text(formatFlagName), formatsOf(command)];
  if (formats.includes(format)) return;
  const isEtcdctls = etcdctlFormats.includes(format);
  if (isEtcdctls && command.ignoresOtherFormats === true) return flags.set(formatFlagName, "simple");
  throw new CommandFailure(
    isEtcdctls ? ExitCode.BadFeature : ExitCode.BadArguments,
    `--write-out must be one of ${formats.join(", ")}, not ${JSON.stringify(format)}`,
  );
}

/** Hides `ETCDCTL_WRITE_OUT` if the command lacks that format: the variable was set for etcdctl. */
function withoutForeignFormat(command: Command, terminal: Terminal): Terminal {
  const { [variableOf(formatFlagName)]: format, ...environment } = terminal.environment;
  const isUsable = format === undefined || formatsOf(command).includes(variableText(format));
  return isUsable ? terminal : { ...terminal, environment };
}
