/** Redacts the secrets of a command line, also those in positional arguments, which only the command's declaration identifies. */
import { type Mask, redactArguments, redactPassword } from "../../base/redact.ts";
import { type Command, findCommand, withoutFlags } from "./command.ts";

export function redactCommandLine(root: Command, args: readonly string[], mask: Mask): string[] {
  const { path, rest } = findCommand(root, args);
  const redacted = redactArguments(args, mask);
  if (path[path.length - 1].takesCredentials !== true) return redacted;
  const positional = [...withoutFlags(rest, path), ...(rest.includes("--") ? rest.slice(rest.indexOf("--")) : [])];
  return redacted.map((word, index) => (positional.includes(args[index]) ? redactPassword(word, mask) : word));
}
