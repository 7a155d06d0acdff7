/** age recipients from the command line or from a file with one per line, where `#` starts a comment line. */
import { messageOf } from "../../../base/errors.ts";
import { keysOfLines } from "../../../base/user-text.ts";
import { badArguments } from "../../shared/failure.ts";
import type { FlagSet, FlagSpec } from "../../shared/flags.ts";
import { readUserText } from "../../../platform/node/user-file.ts";

export const recipientFlags: readonly FlagSpec[] = [
  {
    name: "recipient",
    type: "list",
    initial: [],
    usage: "age recipient (age1...) to encrypt to; may be repeated",
  },
  {
    name: "recipients-file",
    completes: "file",
    type: "string",
    initial: "",
    usage: "file with one age recipient per line",
  },
];

/** For a command that writes to a repository. */
export const allowUnencryptedFlag: FlagSpec = {
  name: "allow-unencrypted",
  type: "bool",
  initial: false,
  usage: "store unencrypted backups even if the newest one in the repository is encrypted",
};

/** @throws {CommandFailure} if recipients are given too. */
export function allowsUnencrypted(flags: FlagSet): boolean {
  const isAllowed = flags.bool(allowUnencryptedFlag.name);
  if (isAllowed && (flags.list("recipient").length > 0 || flags.text("recipients-file") !== ""))
    throw badArguments("--allow-unencrypted excludes --recipient and --recipients-file");
  return isAllowed;
}

/** The recipients of both flags. @throws {CommandFailure} if the file is unreadable or empty. */
export function recipientsOf(flags: FlagSet): string[] {
  const path = flags.text("recipients-file");
  return [...flags.list("recipient"), ...(path === "" ? [] : readLines(path, "recipient"))];
}

/** Reads a file of age recipients or identities. @throws {CommandFailure} */
export function readLines(path: string, kind: "recipient" | "identity"): string[] {
  let text: string;
  try {
    text = readUserText(path);
  } catch (error) {
    throw badArguments(messageOf(error));
  }
  const lines = keysOfLines(text);
  // An empty recipients file would silently produce an unencrypted backup.
  if (lines.length === 0) throw badArguments(`${path} holds no ${kind}`);
  return lines;
}
