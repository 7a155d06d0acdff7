/** The error for a word that names no command. */
import { oddCharacterHint } from "../../../base/odd-characters.ts";
import { type CommandPath, pathName } from "../../shared/command.ts";
import { suggestionText } from "../../shared/execute.ts";
import { CommandFailure } from "../../shared/failure.ts";
import { unknownCommandExitCode } from "./contract.ts";

export function unknownCommand(path: CommandPath, word: string): CommandFailure {
  const suggestions = suggestionText(path[path.length - 1], word).trimEnd();
  const problem = `unknown command ${JSON.stringify(word)} for "${pathName(path)}"${oddCharacterHint(word)}`;
  return new CommandFailure(unknownCommandExitCode, `${problem}${suggestions}\n${usageHint(path)}`);
}

export function usageHint(path: CommandPath): string {
  return `Run '${pathName(path)} --help' for usage.`;
}
