/**
 * `etcdctl snapshot save` downloads one member's database to a file that appears only when complete. `restore` and
 * `status` moved to etcdutl in 3.6, but Kubernetes' documentation and scripts still call them here, as in 3.5.
 */
import { messageOf } from "../../../base/errors.ts";
import { formatDuration } from "../../../base/duration.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import { restoreCommand, statusCommand } from "../../etcdutl/commands/snapshot.ts";
import { badArguments, CommandFailure, ExitCode } from "../../shared/failure.ts";
import { humanSize } from "../../../base/human-size.ts";
import { ToolLogger } from "../../shared/tool-logger.ts";
import { openContext } from "../connect.ts";
import { checkOutputPath, writeNewFile } from "../../shared/new-file.ts";
import { downloadSnapshot } from "../../../client/tools/snapshot-download.ts";

const example = `  # Save snapshot to a given file
  etcdctl snapshot save /backup/etcd-snapshot.db
  
  # Get snapshot from given address and save it to file
  etcdctl snapshot save --endpoints=127.0.0.1:3000 /backup/etcd-snapshot.db
  
  # Get snapshot from given address with certificates
  etcdctl --endpoints=https://127.0.0.1:2379 --cacert=/etc/etcd/ca.crt --cert=/etc/etcd/etcd.crt --key=/etc/etcd/etcd.key snapshot save /backup/etcd-snapshot.db
  
  # Get snapshot wih certain user and password
  etcdctl --user=root --password=password123 snapshot save /backup/etcd-snapshot.db
  
  # Get snapshot from given address with timeout
  etcdctl --endpoints=https://127.0.0.1:2379 --dial-timeout=20s snapshot save /backup/etcd-snapshot.db
  
  # Save snapshot with desirable time format
  etcdctl snapshot save /mnt/backup/etcd/backup_$(date +%Y%m%d_%H%M%S).db`;

export const snapshotCommand: Command = {
  name: "snapshot",
  synopsis: "<subcommand>",
  summary: "Manages etcd node snapshots",
  example,
  commands: [
    {
      name: "save",
      synopsis: "<filename>",
      summary: "Stores an etcd node backend snapshot to a given file",
      example,
      run: save,
    },
    deprecated(restoreCommand),
    deprecated(statusCommand),
  ],
};

function deprecated(command: Command): Command {
  return {
    ...command,
    // etcdctl 3.5 had no memory map size flag, so the default here is 0.
    flags:
      command.flags?.map((flag) =>
        flag.type === "unsigned" && flag.name === "initial-memory-map-size" ? { ...flag, initial: 0n } : flag,
      ) ?? [],
    isHidden: true,
    run(invocation) {
      invocation.terminal.error.write(`Deprecated: Use \`etcdutl snapshot ${command.name}\` instead.\n\n`);
      return command.run?.(invocation);
    },
  };
}

async function save(invocation: Invocation): Promise<void> {
  const { args, flags, terminal } = invocation;
  if (args.length !== 1) throw badArguments("snapshot save expects one argument <filename>");
  const [path] = args;
  const { endpoints, connect, timeoutMs } = await openContext(invocation);
  if (endpoints.length !== 1) {
    throw failure(`snapshot must be requested to one selected node, not multiple [${endpoints.join(" ")}]`);
  }
  const [endpoint] = endpoints;
  const log = new ToolLogger(terminal.error, { caller: "etcdctl/commands/snapshot.ts" });
  // Imported lazily, so that the other commands start faster.
  const { NodeDisk } = await import("../../../platform/node/disk.ts");
  // A large database can take long, so only an explicit `--command-timeout` applies.
  const options = flags.changed("command-timeout") ? { timeoutMs } : {};
  try {
    checkOutputPath(path);
    const client = await connect();
    const { clock } = client.channel;
    const version = await writeNewFile(new NodeDisk(log), path, async (file) => {
      log.info("created temporary db file", { path: file.path });
      const start = clock.monotonic();
      const { size, version: etcdVersion } = await downloadSnapshot(client, file, {
        endpoint,
        log,
        clientLog: new ToolLogger(terminal.error, { logger: "client", caller: "etcdctl/snapshot-download.ts" }),
        options,
        onProgress: ({ done, total }) => terminal.progress?.show(done, total),
      });
      const took = formatDuration(clock.monotonic() - start);
      log.info("fetched snapshot", { endpoint, size: humanSize(size), took, "etcd-version": etcdVersion });
      return etcdVersion;
    });
    log.info("saved", { path });
    terminal.output.write(`Snapshot saved at ${path}\n`);
    if (version !== "") terminal.output.write(`Server version ${version}\n`);
  } catch (error) {
    throw failure(messageOf(error)); // every failure of this command has the same exit code
  }
}

function failure(message: string): CommandFailure {
  return new CommandFailure(ExitCode.Interrupted, message);
}
