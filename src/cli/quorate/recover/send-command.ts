/** `quorate recover send`: copies a new data directory to its machine. */
import { join } from "node:path";
import { messageOf } from "../../../base/errors.ts";
import { formatId } from "../../../membership/member.ts";
import { NodeDisk } from "../../../platform/node/disk.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import { ConsoleLogger } from "../../shared/console-logger.ts";
import { badArguments, CommandFailure, ExitCode } from "../../shared/failure.ts";
import { previousWalName, previousMemberName } from "../../../tools/recovery/plan.ts";
import { readDataDir } from "../../../tools/recovery/read-source.ts";
import { sshFlags, sshOptionsOf } from "./ssh-flags.ts";
import { formatRemotePath, parseRemotePath } from "../../../tools/recovery/remote-path.ts";
import { sendRemote } from "../../../tools/recovery/send-remote.ts";

export const sendCommand: Command = {
  name: "send",
  synopsis: "<new data directory> <[user@]host:/path>",
  summary: "Copies a data directory created by recover to its machine; existing data there is renamed",
  description:
    "Transfers the directory over ssh, and installs it when it is complete. The member on that machine must be stopped. Its old files are renamed and kept. After an interruption, run the command again.",
  example: "  quorate recover send /var/lib/etcd/recovered/m2 root@10.0.0.2:/var/lib/etcd",
  exitCodes: { 1: "The directory is corrupt or in use, the machine is unreachable, or it already has the new member." },
  ignoresOtherFormats: true,
  isOffline: true,
  completes: "file",
  showsProgress: "during I/O",
  flags: [
    ...sshFlags,
    {
      name: "wal-dir",
      completes: "directory",
      type: "string",
      initial: "",
      usage: "the member's WAL directory on that machine, if not in the data directory",
    },
  ],
  run: send,
};

async function send({ args, flags, terminal }: Invocation): Promise<void> {
  if (args.length !== 2)
    throw badArguments("recover send needs a new data directory and its destination on another machine");
  const [dataDir, target] = args;
  const disk = new NodeDisk(new ConsoleLogger(terminal.error, "recover/send-command.ts"));
  try {
    const to = parseRemotePath(disk, target);
    if (to === undefined) throw new Error(`${target} is not a remote path: use [user@]host:/path`);
    // Holds the lock, so that no member starts on the directory during the copy.
    const { source, release } = await readDataDir(disk, dataDir);
    try {
      if (source.clusterId === undefined) throw new Error(`${dataDir} is corrupt: ${source.damage.join("; ")}`);
      const names = { newClusterId: formatId(source.clusterId) };
      const isJson = flags.text("write-out") === "json";
      (isJson ? terminal.error : terminal.output).write(`copying ${dataDir} to ${formatRemotePath(to)}\n`);
      terminal.flush();
      await sendRemote({
        member: join(dataDir, "member"),
        to,
        walDir: flags.text("wal-dir"),
        previousMemberName: previousMemberName(names),
        previousWalName: previousWalName(names),
        sshOptions: sshOptionsOf(flags),
      });
      const result = { destination: formatRemotePath(to), previousMember: previousMemberName(names) };
      terminal.output.write(
        isJson ? `${JSON.stringify(result)}\n` : `Done. The previous data is now in ${result.previousMember}.\n`,
      );
    } finally {
      release();
    }
  } catch (error) {
    throw new CommandFailure(ExitCode.Error, messageOf(error), { cause: error });
  }
}
