/** Turns the choices of a refusal into complete commands: the refused one, with other flags for the restore point. */
import { type Choice, refusalIn } from "../../../backup/judgement/refusal.ts";
import { messageOf } from "../../../base/errors.ts";
import { redactArguments } from "../../../base/redact.ts";
import { shellQuote } from "../../../base/shell-quote.ts";
import { CommandFailure, ExitCode } from "../../shared/failure.ts";
import type { FlagSpec } from "../../shared/flags.ts";

const targetFlags = ["to-time", "to-revision", "to-index"];

/** Returns any other error unchanged. A choice is omitted if the command lacks one of its flags. */
export function withChoices(error: unknown, args: readonly string[], specs: readonly FlagSpec[]): unknown {
  const isPossible = ({ flags }: Choice): boolean =>
    Object.keys(flags).every((flag) => specs.some(({ name }) => name === flag));
  const choices = refusalIn(error)?.choices.filter(isPossible) ?? [];
  if (choices.length === 0) return error;
  const lines = choices.map((choice) => `  # ${choice.description}\n  ${commandOf(redactArguments(args), choice)}`);
  const exitCode = error instanceof CommandFailure ? error.exitCode : ExitCode.Error;
  const message = `${messageOf(error)}\nNothing was changed. Select what to use:\n${lines.join("\n")}`;
  return new CommandFailure(exitCode, message, { cause: error });
}

function commandOf(args: readonly string[], { flags }: Choice): string {
  const names = Object.keys(flags);
  const replaced = ["base", ...names, ...(names.some((name) => targetFlags.includes(name)) ? targetFlags : [])].map(
    (name) => `--${name}`,
  );
  const end = args.includes("--") ? args.indexOf("--") : args.length;
  const kept = args
    .slice(0, end)
    .filter((word, at) => !replaced.includes(word.split("=")[0]) && !replaced.includes(args[at - 1]));
  const added = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
  return ["quorate", ...kept, ...added, ...args.slice(end)].map((word) => shellQuote(word)).join(" ");
}
