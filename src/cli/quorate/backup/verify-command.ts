/** `quorate backup verify`: the restore drill on a file that is there already. No member is needed. */
import { dirname, join } from "node:path";
import { NodeClock } from "../../../platform/node/clock.ts";
import { NodeDisk } from "../../../platform/node/disk.ts";
import { tryRemove } from "../../../platform/try-remove.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import { cleaningUp } from "../../shared/clean-up.ts";
import { ConsoleLogger } from "../../shared/console-logger.ts";
import { badArguments, CommandFailure, ExitCode } from "../../shared/failure.ts";
import type { VerifyOutput } from "../../../backup/backup-tool.ts";
import { readFacts } from "../../../backup/catalog.ts";
import { drill } from "../../../restore/drill.ts";
import { decryptFile } from "../../../backup/encrypt.ts";
import { readLines } from "./recipients.ts";

export const verifyCommand: Command = {
  name: "verify",
  synopsis: "<file>",
  summary:
    "Restores a backup or snapshot file into a temporary directory and compares its HashKV with the recorded value",
  flags: [
    {
      name: "scratch-dir",
      type: "string",
      initial: "",
      usage: "directory for the test restore; default: the directory of the file",
    },
    { name: "identity-file", type: "string", initial: "", usage: "file with age identities, for an encrypted backup" },
  ],
  run: verify,
};

async function verify({ args, flags, terminal }: Invocation): Promise<void> {
  if (args.length !== 1) throw badArguments("backup verify needs one file");
  const [path] = args;
  const log = new ConsoleLogger(terminal.error, "backup/verify-command.ts");
  const disk = new NodeDisk(log);
  const isSealed = path.endsWith(".age");
  const identityFile = flags.text("identity-file");
  if (isSealed && identityFile === "") throw badArguments(`${path} is encrypted: give --identity-file`);
  const scratch = join(flags.text("scratch-dir") || dirname(path), `.verifying-${process.pid}`);
  const plain = isSealed ? `${scratch}.part` : path;
  const cleanUp = (): void => {
    if (isSealed) tryRemove(disk, plain, log);
    tryRemove(disk, `${scratch}.drill`, log, { recursive: true });
  };
  const output = await cleaningUp(cleanUp, async (): Promise<VerifyOutput> => {
    if (isSealed) await decryptFile(disk, readLines(identityFile, "identity"), path, plain);
    const hash = await drill({ disk, clock: new NodeClock(), log }, plain, `${scratch}.drill`);
    const facts = readFacts(disk, `${path}.json`);
    const asNoted = facts && facts.hash === hash.hash && facts.revision === hash.hashRevision;
    return asNoted === undefined ? hash : { ...hash, asNoted };
  });
  const { hash, hashRevision, asNoted } = output;
  const text = `${path}: a restored copy has HashKV ${hash} at revision ${hashRevision}`;
  if (asNoted === false) throw new CommandFailure(ExitCode.Error, `${text}, which differs from the recorded value`);
  const end = asNoted === undefined ? "" : ", as noted";
  terminal.output.write(flags.text("write-out") === "json" ? `${JSON.stringify(output)}\n` : `${text}${end}\n`);
}
