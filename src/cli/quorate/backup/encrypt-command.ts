/** `quorate backup encrypt`: a snapshot file, sealed to age recipients. */
import { NodeDisk } from "../../../platform/node/disk.ts";
import { tryRemove } from "../../../platform/try-remove.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import { cleaningUp } from "../../shared/clean-up.ts";
import { ConsoleLogger } from "../../shared/console-logger.ts";
import { badArguments } from "../../shared/failure.ts";
import { humanSize } from "../../../base/human-size.ts";
import { createEncrypter, encryptFile, type FileDigest } from "../../../backup/encrypt.ts";
import { isNameTaken } from "../../shared/new-file.ts";
import { recipientFlags, recipientsOf } from "./recipients.ts";

export const encryptCommand: Command = {
  name: "encrypt",
  synopsis: "<file> <new file>",
  summary: "Encrypts a snapshot file to age recipients",
  flags: recipientFlags,
  run: encrypt,
};

async function encrypt({ args, flags, terminal }: Invocation): Promise<void> {
  if (args.length !== 2) throw badArguments("backup encrypt needs an input file and an output file");
  const [source, target] = args;
  const recipients = recipientsOf(flags);
  if (recipients.length === 0) throw badArguments("backup encrypt needs --recipient or --recipients-file");
  const log = new ConsoleLogger(terminal.error, "backup/encrypt-command.ts");
  const disk = new NodeDisk(log);
  // What is there already is refused below, and must stay.
  let isComplete = isNameTaken(target);
  const cleanUp = (): void => {
    if (!isComplete) tryRemove(disk, target, log);
  };
  const output = await cleaningUp(cleanUp, async (): Promise<FileDigest> => {
    const digest = await encryptFile(disk, createEncrypter(recipients), source, target);
    isComplete = true;
    return digest;
  });
  terminal.output.write(
    flags.text("write-out") === "json"
      ? `${JSON.stringify(output)}\n`
      : `Wrote ${target} (${humanSize(output.size)}, encrypted to ${recipients.length} recipient(s))\n`,
  );
}
