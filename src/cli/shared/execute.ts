/**
 * Parses a command line and runs its command. The output follows cobra: `Error: ...` on stderr, and the usage on stdout
 * or stderr depending on the program's style.
 */
import { editDistance } from "../../base/edit-distance.ts";
import { oddCharacterHint } from "../../base/odd-characters.ts";
import { findCommand, flagsOf, pathName, withoutFlags, type Command, type Program } from "./command.ts";
import { ExitCode } from "./failure.ts";
import { FlagError, FlagSet, HelpRequested } from "./flags.ts";
import type { Terminal } from "./terminal.ts";
import { helpText, plainUsage } from "./usage.ts";
import { startProgress } from "./start-progress.ts";

/**
 * Finds and runs the command of `args`.
 *
 * @returns the exit code.
 * @throws whatever the command throws; a {@link CommandFailure} for an expected failure.
 */
export async function execute(program: Program, args: readonly string[], terminal: Terminal): Promise<number> {
  const { path, rest } = findCommand(program.root, args);
  const command = path[path.length - 1];
  const title = pathName(path);
  if (path.length === 1) {
    const [unknown] = withoutFlags(rest, path);
    if (unknown !== undefined) {
      const suggestions = suggestionText(command, unknown);
      const message = `Error: unknown command ${JSON.stringify(unknown)} for "${title}"${oddCharacterHint(unknown)}${suggestions}\n`;
      terminal.error.write(`${message}Run '${title} --help' for usage.\n`);
      if (program.style === "plain") terminal.error.write(message);
      return ExitCode.Error;
    }
  }
  const showUsage = () => terminal.output.write(helpText(program, path));
  const flags = new FlagSet(flagsOf(path));
  try {
    flags.parse(rest);
  } catch (error) {
    if (error instanceof HelpRequested) {
      showUsage();
      return ExitCode.Success;
    }
    if (!(error instanceof FlagError)) throw error;
    return usageError(error.message);
  }
  if (flags.bool("help") || command.run === undefined) {
    showUsage();
    return ExitCode.Success;
  }
  const problem = command.checkArguments?.(flags.arguments, title) ?? missingFlags(command, flags);
  if (problem !== undefined) return usageError(problem);
  startProgress(command, flags, terminal);
  await command.run({
    flags,
    args: flags.arguments,
    processArguments: args,
    terminal,
    inheritedFlags: path.slice(0, -1).flatMap((parent) => parent.sharedFlags ?? []),
  });
  return ExitCode.Success;

  function usageError(message: string): number {
    terminal.error.write(`Error: ${message}\n`);
    if (program.style === "plain") terminal.error.write(`${helpText(program, path)}\nError: ${message}\n`);
    else if (program.style === "summarized") terminal.error.write(`${plainUsage(path)}\n${message}`);
    else {
      showUsage();
      // cobra also prints the usage to stderr, where etcdctl's template yields only a newline.
      terminal.error.write("\n");
    }
    return command.usageExitCode ?? ExitCode.Error;
  }
}

export function missingFlags(command: Command, flags: FlagSet): string | undefined {
  const missing = (command.requiredFlags ?? []).filter((name) => !flags.changed(name));
  if (missing.length === 0) return undefined;
  return `required flag(s) ${missing.map((name) => `"${name}"`).join(", ")} not set`;
}

/** Suggests the commands within an edit distance of 2, and those that start with `word`. */
export function suggestionText(command: Command, word: string): string {
  const names = (command.commands ?? [])
    .map((child) => child.name)
    .filter((name) => editDistance(word.toLowerCase(), name.toLowerCase()) <= 2 || name.startsWith(word.toLowerCase()));
  return names.length === 0 ? "" : `\n\nDid you mean this?\n${names.map((name) => `\t${name}\n`).join("")}`;
}
