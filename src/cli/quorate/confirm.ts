/** Asks before a destructive change, but only on a terminal: a script is never interrupted. */
import { isatty } from "node:tty";
import type { Invocation } from "../shared/command.ts";
import { CommandFailure, ExitCode } from "../shared/failure.ts";
import type { FlagSpec } from "../shared/flags.ts";

export const yesFlag: FlagSpec = {
  name: "yes",
  shorthand: "y",
  type: "bool",
  initial: false,
  usage: "do not ask for confirmation on a terminal",
};

/** @throws {CommandFailure} unless the user agrees or is not asked. */
export async function confirmOnTerminal({ flags, terminal }: Invocation, question: string): Promise<void> {
  if (flags.bool("yes") || !isatty(0) || !isatty(2)) return;
  terminal.error.write(`${question} [y/N] `);
  for await (const { text } of terminal.lines()) {
    if (/^y(es)?$/i.test(text.trim())) return;
    break;
  }
  throw new CommandFailure(ExitCode.Error, "not confirmed, and nothing was changed; --yes confirms without asking");
}
