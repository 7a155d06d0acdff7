/** Asks before a destructive change, but only if standard input, output and error are all terminals. */
import { isatty } from "node:tty";
import type { Invocation } from "../shared/command.ts";
import { CommandFailure, ExitCode } from "../shared/failure.ts";
import type { FlagSpec } from "../shared/flags.ts";

export const yesFlag: FlagSpec = {
  name: "yes",
  shorthand: "y",
  type: "bool",
  initial: false,
  usage: "do not ask for confirmation on a terminal; QUORATE_YES=1 does the same",
};

/** @throws {CommandFailure} unless the user agrees or is not asked. */
export async function confirmOnTerminal({ flags, terminal }: Invocation, question: string): Promise<void> {
  // Earlier releases reject the flag but ignore the variable, so one script can serve both.
  const isConfirmed = flags.changed("yes")
    ? flags.bool("yes")
    : /^(1|true|y|yes)$/i.test(terminal.environment["QUORATE_YES"]?.trim() ?? "");
  if (isConfirmed || ![0, 1, 2].every((descriptor) => isatty(descriptor))) return;
  terminal.error.write(`${question} [y/N] `);
  for await (const { text } of terminal.lines()) {
    if (/^y(es)?$/i.test(text.trim())) return;
    break;
  }
  throw new CommandFailure(ExitCode.Error, "not confirmed, and nothing was changed; --yes confirms without asking");
}
