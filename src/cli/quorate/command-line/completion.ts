/** The hidden command `quorate __complete WORD... PARTIAL`, which the scripts of `quorate completion` call. */
import { type Command, type CommandPath, findCommand, shownCommands, withoutFlags } from "../../shared/command.ts";
import { flagAwaitingValue } from "../../shared/completion-command.ts";
import { commandFlagsOf, connectionFlagsOf } from "./contract.ts";

type Candidate = readonly [word: string, description?: string];

/**
 * One candidate per line, with a tab before its description, or one line `:file` or `:directory` if the shell is to
 * complete a path. For `--flag=value`, the candidates are values.
 */
export function completionLines(root: Command, args: readonly string[]): string {
  const found = complete(root, args.slice(0, -1), args.at(-1) ?? "");
  return typeof found === "string" ? `:${found}\n` : found.map((candidate) => `${candidate.join("\t")}\n`).join("");
}

function complete(root: Command, words: readonly string[], partial: string): Candidate[] | "file" | "directory" {
  const { path, rest } = findCommand(root, words);
  const { completes, commands } = path[path.length - 1];
  const flags = [...commandFlagsOf(path), ...connectionFlagsOf(path)];
  const matching = (all: readonly Candidate[], prefix = partial): Candidate[] =>
    all.filter(([word]) => word.startsWith(prefix));
  if (!words.includes("--")) {
    const flag = flagAwaitingValue(flags, words.at(-1) ?? "", partial);
    if (flag !== undefined) {
      const choices = (flag.choices ?? []).map((choice): Candidate => [choice]);
      return flag.completes ?? matching(choices, partial.replace(/^--[^=]*=/, ""));
    }
    if (partial.startsWith("-")) return matching(flags.map(({ name, usage }) => [`--${name}`, usage]));
  }
  const positional = withoutFlags(rest, path);
  if (completes === "file") return completes;
  if (completes === "command") {
    const topic = findCommand(root, positional);
    return topic.rest.length > 0 ? [] : matching(childrenOf(topic.path));
  }
  if (positional.length > 0) return [];
  return matching(commands === undefined ? (completes ?? []).map((word) => [word]) : childrenOf(path));
}

function childrenOf(path: CommandPath): Candidate[] {
  return shownCommands(path[path.length - 1]).map(({ name, summary }) => [name, summary]);
}
